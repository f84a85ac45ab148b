"""An executor with signing keys, and the schedule `pay`."""

import base64
import json
import os
import subprocess
import uuid
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness.python.checkout import binary
from harness.python.processes import running
from harness.python.times import until

# Executors have the first two, as during a rotation.
OLD_KEY, KEY, WRONG_KEY = ("whsec_" + base64.b64encode(os.urandom(32)).decode() for _ in range(3))


class Payment:
    """One run in a namespace of its own.

    The work in apps/ gets the folder as its body. It notes `began` and `paid` in the file `witness`,
    and waits between the two for a file such as `1.pay` or `1.fail`, named after its attempt.
    With `1.block` it does not ask whether it is cancelled. Its process id is in the file `pid`.
    """

    def __init__(self, endpoint: str, folder: Path, stack: ExitStack) -> None:
        namespace = f"n{uuid.uuid4().hex}"
        self.folder = folder
        self.stack = stack
        self.command = [binary(), "--endpoint", endpoint, "--namespace", namespace]
        self.key_file = folder / "keys" / namespace / "jobs"
        self.key_file.parent.mkdir(parents=True)
        self.key_file.write_text(f"{OLD_KEY}\n{KEY}\n")
        (folder / "witness").touch()
        self.start_executor()

    def start_executor(self) -> None:
        keys = self.key_file.parent
        flags = ["--offer=http", f"--signing-keys={keys.parent}", f"--allow-namespace={keys.name}", "--grace=1s"]
        self.executor = self.stack.enter_context(running(*self.command, "executor", *flags))

    def belfry(self, *arguments: str) -> Any:
        return json.loads(subprocess.check_output([*self.command, "-o", "json", *arguments]))

    def start(self, url: str, *flags: str, schedule: str = "pay") -> None:
        target = ["--url", url, "--sign=jobs", f"--body={self.folder}", "--param=city=Zürich 東京"]
        self.belfry("schedule", "create", schedule, "--at=2099-01-01T00:00:00Z", *target, *flags)
        self.name = self.belfry("schedule", "trigger", schedule)["name"]

    def run(self) -> Any:
        return self.belfry("run", "get", self.name)

    def shows(self, progress: str) -> None:
        until("the progress", lambda: progress in self.run().get("progress", ""))

    def order(self, name: str) -> None:
        (self.folder / name).touch()

    def cancel(self) -> None:
        self.belfry("run", "cancel", self.name, "--reason=test", "--yes")

    def repair(self) -> None:
        """Settles the UNKNOWN run as failed, and goes on with the run of its repair."""
        self.belfry("run", "resolve", self.name, "--failed", "--reason=test")
        known = self.names()
        self.belfry("repair", "pay", "--reason=test", "--yes")
        until("the run of the repair", lambda: self.names() - known)
        (self.name,) = self.names() - known

    def names(self) -> set[str]:
        return {run["name"] for run in self.belfry("run", "list", "pay")["runs"]}

    def witness(self) -> str:
        return " ".join((self.folder / "witness").read_text().split())

    def ends(self, state: str, witness: str = "") -> Any:
        until("the end of the run", lambda: self.run()["state"] not in ("DUE", "RUNNING"))
        run = self.run()
        assert (run["state"], self.witness()) == (state, witness), run
        return run
