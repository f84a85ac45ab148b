"""The command line of a cluster, and the processes around that cluster."""

import json
import os
import shlex
import signal
import subprocess
import sys
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from harness.python.checkout import binary
from harness.python.processes import Process, end
from harness.python.times import PATIENCE, until

Json = dict[str, Any]
# The clusters that have not been closed.
OPEN: set[Cli] = set()


class Cli(ABC):
    """Each process works in `folder`, and has its log there.

    A command is a line, which is split as a shell would split it, and further words, which stay as they are.
    """

    def __init__(self, folder: Path, program: str | None = None) -> None:
        self.folder, self.program = folder, program or binary()
        # The caller's variables and login may name a real cluster.
        self.environment = {"PATH": os.defpath, "HOME": str(folder), "TZ": "UTC", "NO_COLOR": "1"}
        # Whether `run` and `ask` repeat a command until it succeeds.
        self.retries = False
        self.children: list[Process] = []
        self.last_answer = ""
        OPEN.add(self)

    @abstractmethod
    def login(self, account: str | None = None) -> dict[str, str]:
        """The variables with which a command reaches the cluster."""

    def ask(self, line: str, *words: str) -> Json:
        """Runs a command that must succeed, and returns its JSON."""
        answer: Json = json.loads(self.run(f"--output json {line}", *words))
        return answer

    def run(self, line: str, *words: str, account: str | None = None) -> str:
        """Runs a command that must succeed, and returns its output."""

        def attempt() -> subprocess.CompletedProcess[str] | None:
            done = self.call(line, *words, account=account)
            assert done.returncode == 0 or self.retries, done
            if done.returncode == 0:
                return done
            print(done.stderr, end="", file=sys.stderr)
            return None

        return until(f"`belfry {' '.join([line, *words])}` to succeed", attempt).stdout

    def call(
        self, line: str, *words: str, account: str | None = None, program: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail."""
        done = subprocess.run(
            [program or self.program, *shlex.split(line), *words],
            env=self.environment | self.login(account),
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )
        self.last_answer = f"$ {shlex.join(done.args)}\n{done.stdout[:4000]}{done.stderr}"
        return done

    def launch(self, name: str, line: str, account: str | None = None) -> Process:
        """Starts a command, and does not wait for it. Its stdout is added to NAME.out, and its stderr to NAME.log."""
        return self.spawn(name, [self.program, *shlex.split(line)], self.login(account), stdout="out")

    def spawn(self, name: str, words: Sequence[str], environment: dict[str, str], stdout: str = "log") -> Process:
        """Starts any program, which `close` ends. Its output goes to NAME.log, unless `stdout` is another suffix."""
        environment = self.environment | environment
        with (self.folder / f"{name}.{stdout}").open("ab") as out, (self.folder / f"{name}.log").open("ab") as log:
            child = subprocess.Popen(
                words, env=environment, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=out, stderr=log
            )
        self.children.append(child)
        return child

    def last_words(self) -> str:
        """The last command with its output, and the end of each log."""
        logs = (f"{log}:\n" + "\n".join(log.read_text().splitlines()[-8:]) for log in sorted(self.folder.glob("*.log")))
        return "\n\n".join([self.last_answer, *logs])

    def close(self) -> None:
        OPEN.discard(self)
        for child in self.children:
            end(child, signal.SIGKILL)
