"""A cluster of three nodes with one executor."""

import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pytest

BELFRY = os.environ["BELFRY_BINARY"]


@dataclass
class Cluster:
    endpoint: str
    web: str

    def run(self, *arguments: str, program: str = BELFRY) -> subprocess.CompletedProcess[str]:
        command = [program, "--endpoint", self.endpoint, *arguments]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def __call__(self, *arguments: str) -> Any:
        """The JSON of a command that must succeed."""
        done = self.run("-o", "json", *arguments)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)


def until(is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_so():
        assert time.monotonic() < deadline
        time.sleep(0.2)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    data = str(tmp_path_factory.mktemp("cluster") / "data")
    command = [BELFRY, "dev", "--nodes", "3", "--no-demo", "--api", "127.0.0.1:0", "--data", data]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            line = next(line for line in process.stdout if "belfry on http://" in line)
            web = process.stdout.readline().split("http://")[1].strip().rstrip("/")
            yield Cluster(line.split("http://")[1].split(": ")[0], web)
        finally:
            process.terminate()
            process.communicate()
