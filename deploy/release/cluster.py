"""A temporary cluster on loopback, for the scripts of this folder."""

import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

# The limit of each wait, in seconds: an instrumented program on a busy machine is slow.
PATIENCE = 300
# A starved leader stays the leader, and a short run still has checkpoints.
SETTINGS = ["raft.election_min_ms=1000", "raft.election_max_ms=2000", "raft.checkpoint_interval=10s"]


class Failure(SystemExit):
    """Ends the script with a message."""


class CallFailure(Failure):
    """A command of the CLI has failed."""

    def __init__(self, done: subprocess.CompletedProcess[str]) -> None:
        super().__init__(f"{' '.join(done.args)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
        self.output = done.stdout


class Cluster:
    """One node for each program. The first program is also the client and the executor."""

    def __init__(self, programs: list[str], folder: Path) -> None:
        self.programs = [os.path.abspath(program) for program in programs]
        self.folder = folder
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        addresses = reserve_addresses(3 * len(programs))
        self.apis, self.peers, self.admins = addresses[::3], addresses[1::3], addresses[2::3]
        # The caller's variables and login may name a real cluster.
        self.env = {"PATH": os.defpath, "HOME": str(folder), "BELFRY_ENDPOINT": ",".join(self.apis)}

    def start(self, *, secured: bool) -> None:
        common = [*SETTINGS, "node.host=127.0.0.1", "cluster.bootstrap=true", "cluster.join=" + ",".join(self.peers)]
        if secured:
            self.call("key", "new", "key")
            self.env["BELFRY_KEY_FILE"] = "key"
            common.append("security.key_file=key")
        for n, program in enumerate(self.programs):
            listen = [f"api={self.apis[n]}", f"peer={self.peers[n]}", f"admin={self.admins[n]}", "web="]
            settings = common + [f"listen.{one}" for one in listen]
            self.spawn(f"node-{n}", program, "node", f"--data=node-{n}", *(f"--set={one}" for one in settings))
        self.wait_until("all nodes vote", lambda: all(map(self.sees_all_voters, self.apis)))
        self.spawn("executor", self.programs[0], "executor")

    def stop(self) -> None:
        """Ends all processes by SIGTERM: an instrumented program writes its counts when it exits."""
        for name, process in reversed(self.processes.items()):
            process.terminate()
            if process.wait(PATIENCE) != 0:
                raise Failure(f"{name} ended with {process.returncode}")

    def call(self, *words: str) -> str:
        """Runs a command of the CLI, and returns its output."""
        command = [self.programs[0], "--timeout=1m", *words]
        done = subprocess.run(
            command, cwd=self.folder, env=self.env, input="", capture_output=True, text=True, timeout=PATIENCE
        )
        if done.returncode != 0:
            raise CallFailure(done)
        return done.stdout

    def status(self, api: str) -> Any:
        return json.loads(self.call("cluster", "status", "--output=json", f"--endpoint={api}"))

    def hand_over(self, api: str) -> None:
        """Makes a node the leader."""

        def leads() -> bool:
            node = self.status(api)["node_id"]
            self.call("cluster", "transfer-leader", f"--to={node}")
            return bool(self.status(api)["leader_id"] == node)

        self.wait_until(f"{api} leads", leads)

    def wait_until(self, what: str, holds: Callable[[], bool]) -> None:
        """Asks again after a failed call, too: the cluster may be between two leaders."""
        end = time.monotonic() + PATIENCE
        while True:
            try:
                if holds():
                    return
            except CallFailure:
                if time.monotonic() > end:
                    raise
            for name, process in self.processes.items():
                if process.poll() is not None:
                    raise Failure(f"{name} ended with {process.returncode}")
            if time.monotonic() > end:
                raise Failure(f"timed out waiting until {what}")
            time.sleep(0.5)

    def sees_all_voters(self, api: str) -> bool:
        return sum(bool(node.get("voter")) for node in self.status(api)["nodes"]) == len(self.apis)

    def spawn(self, name: str, *command: str) -> None:
        with open(self.folder / f"{name}.log", "wb") as log:
            self.processes[name] = subprocess.Popen(command, cwd=self.folder, env=self.env, stdout=log, stderr=log)


@contextmanager
def running(programs: list[str], *, secured: bool) -> Iterator[Cluster]:
    """Starts a cluster, and leaves nothing of it behind. A failure prints the end of each log."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    for program in programs:
        if not os.access(program, os.X_OK):
            raise Failure(f"there is no program {program}")
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(programs, Path(folder))
        try:
            cluster.start(secured=secured)
            yield cluster
            cluster.stop()
        except Failure, subprocess.TimeoutExpired:
            for log in sorted(cluster.folder.glob("*.log")):
                print(f"-- {log.name}", *log.read_text().splitlines()[-10:], sep="\n", file=sys.stderr)
            raise
        finally:
            for process in cluster.processes.values():
                process.kill()
                process.wait()


def reserve_addresses(count: int) -> list[str]:
    """On Linux the ports stay reserved for the nodes until this process ends: see tests/harness/rust/port.rs."""
    with ExitStack() as stack:
        addresses = []
        for _ in range(count):
            holder = stack.enter_context(socket.socket())
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            holder.bind(("127.0.0.1", 0))
            addresses.append(f"127.0.0.1:{holder.getsockname()[1]}")
            if sys.platform == "linux":
                holder.detach()
        return addresses
