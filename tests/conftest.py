"""Shows the logs of a cluster that several tests share."""

import sys
from collections.abc import Iterator

import pytest

from harness.python.cli import OPEN


@pytest.fixture(autouse=True)
def last_words() -> Iterator[None]:
    yield
    # pytest shows this only for a test that has failed.
    for cluster in OPEN:
        print(cluster.last_words(), file=sys.stderr)
