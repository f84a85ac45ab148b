"""The examples of the release 6776d48, as they were. Do not edit them."""
