"""A node for the tests, and executors in processes of their own."""

import atexit
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import IO, Any

import pytest
from harness.python.checkout import ROOT
from harness.python.dev import DevCluster

import belfry


class Node(DevCluster):
    """`belfry dev`, whose commands see the variables that a test has set."""

    def login(self, account: str | None = None) -> dict[str, str]:
        return os.environ | super().login(account)

    def __call__(self, *arguments: str) -> str:
        """The output of a command."""
        done = self.call("", *arguments)
        assert done.returncode in (0, 8), done.stderr  # 8: the run did not succeed
        return done.stdout

    def json(self, *arguments: str) -> Any:
        return json.loads(self("-o", "json", *arguments))


def result_of(node: Node, name: str, *flags: str, payload: str = "") -> dict[str, Any]:
    """Creates a schedule for the handler of this name, triggers it, and gives back its run."""
    payload_flags = ["--payload", payload] if payload else []
    node("schedule", "create", name, "--cron", "@yearly", "--handler", name, *payload_flags, *flags)
    run = node.json("schedule", "trigger", name, "--wait")
    result: dict[str, Any] = node.json("run", "get", run["name"])
    return result


@cache
def released() -> Path:
    """A folder with the examples of the last release."""
    folder = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, folder)
    subprocess.run([ROOT / "tests/harness/releases/examples.sh", folder, "client/python/examples"], check=True)
    return Path(folder)


def executor_with(function: object, name: str = "work", **settings: Any) -> belfry.Executor:
    executor = belfry.Executor(**settings)
    executor.handler(name)(function)  # type: ignore[type-var]
    return executor


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    node = Node(tmp_path_factory.mktemp("node"), 1)
    os.environ["BELFRY_ENDPOINT"] = node.endpoint
    yield node
    node.close()


class Program:
    """A program in Python that a test has written."""

    def __init__(self, source: str) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-u", "-c", source],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    @property
    def _out(self) -> IO[str]:
        assert self._process.stdout is not None
        return self._process.stdout

    def says(self, text: str) -> None:
        """Waits until a line has this text."""
        seen = []
        for line in self._out:
            seen.append(line)
            if text in line:
                return
        raise AssertionError(f"it never said {text!r}:\n{''.join(seen)}")

    def until(self, is_so: Callable[[], bool]) -> None:
        """Waits until something is so, or the program has ended."""
        while not is_so():
            assert self._process.poll() is None, self._out.read()
            time.sleep(0.02)

    def terminate(self, number: int = signal.SIGTERM) -> None:
        self._process.send_signal(number)

    def close_input(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()

    def ends(self) -> tuple[int, str]:
        """Waits for the end, and gives back the exit code and the rest of the output."""
        rest = self._out.read()
        return self._process.wait(), rest

    def close(self) -> None:
        if self._process.poll() is None:
            self._process.kill()
        self._process.wait()
        self._out.close()


Start = Callable[[str], Program]


@pytest.fixture
def program(node: Node) -> Iterator[Start]:
    programs = []

    def start(source: str) -> Program:
        programs.append(Program(source))
        return programs[-1]

    yield start
    for started in programs:
        started.close()


@contextmanager
def serving(executor: belfry.Executor) -> Iterator[None]:
    """Runs an executor in a thread."""
    thread = threading.Thread(target=executor.run)
    thread.start()
    try:
        yield
    finally:
        executor.stop()
        thread.join()
