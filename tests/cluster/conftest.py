"""Gives each test its clusters, ends their processes, and prints their last words for a failure.

The tests take the steps of docs/disaster-recovery.md and docs/runbooks.md. They need libfaketime, openssl and nm.
"""

import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.python.shop import Clusters

signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.fixture
def clusters(tmp_path: Path) -> Iterator[Clusters]:
    clusters = Clusters(tmp_path)
    yield clusters
    for cluster in clusters.all:
        cluster.close()
        # pytest shows this only for a test that has failed.
        print(cluster.last_words(), file=sys.stderr)
