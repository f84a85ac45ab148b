"""Gives all tests one node, and each its payment."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from harness.python.dev import DevCluster
from sdks.http.payment import Payment


@pytest.fixture(scope="session")
def endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with closing(DevCluster(tmp_path_factory.mktemp("cluster"), 1)) as cluster:
        yield cluster.endpoint


@pytest.fixture
def payment(endpoint: str, tmp_path: Path) -> Iterator[Payment]:
    with ExitStack() as stack:
        yield Payment(endpoint, tmp_path, stack)
