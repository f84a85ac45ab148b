"""Stages half a year of a monthly payout under a false clock, and exports it: `stage.py FOLDER`.

| instant in 2026 | its story |
|---|---|
| 25 February | it succeeds |
| 25 March | it fails, and anna pays by hand in April |
| 25 April | its executor dies, and ben gives the verdict after the next export |
| 25 May | it fails, and anna edits the schedule and repairs it |
| 25 June | the node is down, and the run of July stands for it |
| 25 August | it succeeds, and the cluster is then restored from a snapshot of 20 August |

The schedule of the same name in the namespace `other` fails each month.
"""

import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from datetime import datetime
from pathlib import Path

# The limit of each wait, in seconds.
PATIENCE = 120


def reserve_port() -> int:
    """Reserves a port for a server until this process ends: see tests/harness/rust/port.rs."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port: int = holder.getsockname()[1]
        holder.detach()
    return port


class Shop:
    """One node with a key and its executor, on loopback."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.program = os.environ["BELFRY_BINARY"]
        self.api, self.peer, self.admin = (f"127.0.0.1:{reserve_port()}" for _ in range(3))
        [faketime] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        # The caller's variables and login may name a real cluster.
        self.env = {"PATH": os.defpath, "HOME": str(folder), "BELFRY_ENDPOINT": self.api}
        self.env |= {"LD_PRELOAD": str(faketime), "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        self.call("key", "new", "key", by=None)

    def set_clock(self, moment: str) -> None:
        """Sets the clock of the processes that start from now on."""
        self.env["FAKETIME"] = f"{round(datetime.fromisoformat(f'2026-{moment}Z').timestamp() - time.time()):+}"

    @contextmanager
    def on(self, moment: str, *, data: str = "data") -> Iterator[None]:
        """Runs the node from a moment of 2026 on."""
        self.set_clock(moment)
        settings = [f"listen.api={self.api}", f"listen.peer={self.peer}", f"listen.admin={self.admin}", "listen.web="]
        settings.append("security.key_file=key")
        with self.process("node", "--id=1", f"--data={data}", *(f"--set={one}" for one in settings)):
            self.call("schedule", "list")
            yield

    def executor(self) -> AbstractContextManager[subprocess.Popen[bytes]]:
        return self.process("executor", "--key-file=key", "--name=worker")

    @contextmanager
    def process(self, *words: str) -> Iterator[subprocess.Popen[bytes]]:
        with open(self.folder / "log", "ab") as log:
            child = subprocess.Popen([self.program, *words], cwd=self.folder, env=self.env, stdout=log, stderr=log)
        try:
            yield child
            child.terminate()
            child.wait(PATIENCE)
        finally:
            child.kill()
            child.wait()

    def call(self, *words: str, by: str | None = "key") -> str:
        """Runs a command with the cluster key, or with the token of an account."""
        login = [] if by is None else ["--key-file=key"] if by == "key" else [f"--token-file={by}"]
        command = [self.program, "--timeout=1m", *login, *words]
        done = subprocess.run(
            command, cwd=self.folder, env=self.env, input="", capture_output=True, text=True, timeout=PATIENCE
        )
        assert done.returncode == 0, f"{words} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def wait_for_run(self, day: str, state: str, schedule: str = "billing/payout") -> None:
        def is_listed() -> bool:
            return f"/2026{day}T" in self.call("run", "list", schedule, f"--state={state}", "--output=name")

        wait_until(f"the run of {day} is {state}", is_listed)

    def export(self, archive: Path) -> None:
        self.call("archive", "export", str(archive), "--name=history", by="archive")


def wait_until(what: str, holds: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < end, f"timed out waiting until {what}"
        time.sleep(0.1)


def live_a_year(shop: Shop, archive: Path) -> None:
    payout, bank = "billing/payout", shop.folder / "bank"
    monthly = ["--cron=0 6 25 * *", "--owes=each", "--misfire=coalesce", "--lease=5s"]
    with shop.on("02-10T09:00:00"):
        for name, right in [("anna", "--edit=billing"), ("ben", "--run=billing"), ("archive", "--view=*")]:
            shop.call("account", "set", name, right)
            (shop.folder / name).touch(0o600)
            (shop.folder / name).write_text(shop.call("account", "token", name, "--expires=never"))
        shop.call("schedule", "create", payout, *monthly, "--command=. ./bank", by="anna")
        shop.call("schedule", "create", "other/payout", *monthly, "--command=false")
        shop.export(archive)

    bank.write_text("true")
    with shop.on("02-25T06:00:01"), shop.executor():
        shop.wait_for_run("0225", "succeeded")

    bank.write_text("false")
    with shop.on("03-25T06:00:01"), shop.executor():
        shop.wait_for_run("0325", "failed")
        shop.wait_for_run("0325", "failed", "other/payout")
        shop.export(archive)
    with shop.on("04-01T10:00:00"):
        shop.call("repair", payout, "--done", "--reason=paid by hand", "--yes", by="anna")

    bank.write_text("touch begun; read -r line < fifo")
    os.mkfifo(shop.folder / "fifo")
    with shop.on("04-25T06:00:01"), shop.executor() as executor:
        wait_until("the payout has begun", (shop.folder / "begun").exists)
        # The command ends with the last writer of its pipe.
        with open(shop.folder / "fifo", "r+b", buffering=0):
            executor.kill()
            shop.wait_for_run("0425", "unknown")
        shop.export(archive)
        shop.call("run", "resolve", f"{payout}/20260425T060000Z", "--did-run", "--reason=the bank has it", by="ben")

    bank.write_text("false")
    with shop.on("05-25T06:00:01"), shop.executor():
        shop.wait_for_run("0525", "failed")
        shop.call("schedule", "update", payout, "--command=true", by="anna")
        shop.call("repair", payout, "--reason=the command is fixed", "--yes", "--wait", by="anna")

    # Only an instant that is late takes in the one before it.
    with shop.on("07-25T07:00:00"):
        # An executor that is there before the row of July would run June on its own.
        shop.wait_for_run("0625", "merged")
        with shop.executor():
            shop.wait_for_run("0725", "succeeded")
    with shop.on("08-20T02:00:00"):
        shop.call("cluster", "snapshot", "save", "august.snapshot")
    with shop.on("08-25T06:00:01"), shop.executor():
        shop.wait_for_run("0825", "succeeded")
        shop.export(archive)

    shop.set_clock("08-26T09:00:00")
    addresses = [f"--api={shop.api}", f"--peer={shop.peer}"]
    shop.call("cluster", "snapshot", "restore", "august.snapshot", "--data=restored", "--node-id=1", *addresses)
    with shop.on("08-26T09:05:00", data="restored"):
        shop.wait_for_run("0825", "skipped")
        shop.export(archive)


def stage(folder: Path, archive: Path) -> Shop:
    """Works in an empty folder. A failure prints the end of the log."""
    shop = Shop(folder)
    try:
        live_a_year(shop, archive)
    except BaseException:
        print(*(folder / "log").read_text().splitlines()[-30:], sep="\n", file=sys.stderr)
        raise
    return shop


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        stage(Path(scratch), Path(sys.argv[1]).resolve())
