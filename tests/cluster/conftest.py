"""Gives each test its clusters, ends their processes, and prints their last words for a failure."""

import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab import Lab
from shop import hour

signal.signal(signal.SIGTERM, signal.default_int_handler)


class Labs:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.all: list[Lab] = []

    def new(self, count: int, program: str | None = None) -> Lab:
        """A cluster at 00:30 that has not started."""
        folder = self.folder / f"cluster-{len(self.all) + 1}"
        folder.mkdir()
        self.all.append(Lab(program or os.environ["BELFRY_BINARY"], folder, count, hour(0.5)))
        return self.all[-1]


@pytest.fixture
def labs(tmp_path: Path) -> Iterator[Labs]:
    labs = Labs(tmp_path)
    yield labs
    for lab in labs.all:
        lab.close()
        # pytest shows this only for a test that has failed.
        print(lab.last_words(), file=sys.stderr)
