"""The repository, the program under test, and that of the last release."""

import subprocess
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
RELEASES = ROOT / "tests/harness/releases"
# The commit of the last release.
LAST_RELEASE = (RELEASES / "last").read_text().strip()


@cache
def binary() -> str:
    """Builds the `belfry` of this checkout, unless BELFRY_BINARY names another."""
    return subprocess.check_output([ROOT / "tests/harness/belfry.sh"], text=True).strip()


@cache
def released_binary() -> str:
    """Builds the `belfry` of the last release."""
    return subprocess.check_output([RELEASES / "program.sh"], text=True).strip()
