"""The repository, and the program under test."""

import subprocess
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


@cache
def binary() -> str:
    """Builds the `belfry` of this checkout, unless BELFRY_BINARY names another."""
    return subprocess.check_output([ROOT / "tests/harness/belfry.sh"], text=True).strip()
