"""Gives each test its company, ends its processes, and prints their last words for a failure."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hosts.cron.company import Company


@pytest.fixture
def company(tmp_path: Path) -> Iterator[Company]:
    company = Company(tmp_path)
    yield company
    # pytest shows this only for a test that has failed.
    for host in company.hosts:
        if host.init:
            print(host.call("journalctl --lines=40 --unit='belfry-*'").stdout, file=sys.stderr)
    company.close()
    print(company.cluster.last_words(), file=sys.stderr)
