"""The servers of the trial: PostgreSQL, and three nodes with a key. All listen on loopback."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

PATIENCE_SECONDS = 150


def until(what: str, find: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := find()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.3)
    return found


def reserve_port() -> int:
    """Reserves a port for a server until this process ends: see tests/harness/rust/port.rs."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port: int = holder.getsockname()[1]
        if sys.platform == "linux":
            holder.detach()
    return port


def spawn(stack: contextlib.ExitStack, command: list[str], log: Path, **options: Any) -> subprocess.Popen[bytes]:
    """Starts a process that ends with the stack, and does not get the Ctrl-C of the terminal."""
    with log.open("ab") as output:
        process = subprocess.Popen(
            command, stdout=output, stderr=output, cwd=log.parent, start_new_session=True, **options
        )
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


class Postgres:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        found = max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None) or shutil.which("pg_ctl")
        assert found, "install PostgreSQL, or put pg_ctl on the PATH"
        self._programs = Path(found).resolve().parent
        # PostgreSQL refuses to run as root.
        self._user = "nobody" if os.geteuid() == 0 else None
        self._folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="belfry-postgres-"))
        if self._user:
            shutil.chown(self._folder, self._user)
        self.port = reserve_port()
        self._control("initdb", "-o", "--username=postgres --auth=trust --no-locale --no-sync")
        self._control("start", "-o", f"-h 127.0.0.1 -k {self._folder} -p {self.port} -F")
        stack.callback(self._control, "stop", "--mode=immediate")

    def sql(self, statements: str) -> list[list[str]]:
        server = f"postgresql://postgres@127.0.0.1:{self.port}/postgres"
        command = [str(self._programs / "psql"), server, "-XqAt", "-c", statements]
        return [line.split("|") for line in subprocess.check_output(command, text=True).splitlines()]

    def _control(self, *arguments: str) -> None:
        command = [str(self._programs / "pg_ctl"), "--pgdata=data", "--log=log", "--silent", *arguments]
        subprocess.run(command, cwd=self._folder, user=self._user, check=True)


class Cluster:
    def __init__(self, stack: contextlib.ExitStack, folder: Path) -> None:
        self._program, self._folder = str(Path(os.environ["BELFRY_BINARY"]).resolve()), folder
        addresses = [f"127.0.0.1:{reserve_port()}" for _ in range(9)]
        api, peer, admin = addresses[:3], addresses[3:6], addresses[6:]
        self.endpoint = ",".join(api)
        subprocess.run([self._program, "key", "new", "cluster.key"], cwd=folder, check=True, capture_output=True)
        members = ", ".join(f'{{ id = {i + 1}, api = "{api[i]}", peer = "{peer[i]}" }}' for i in range(3))
        config = f'[cluster]\nbootstrap = true\nmembers = [{members}]\n[security]\nkey_file = "cluster.key"\n'
        (folder / "cluster.toml").write_text(config)
        self.nodes = []
        for i in range(3):
            listen = {"api": api[i], "peer": peer[i], "admin": admin[i], "web": ""}
            command = [self._program, "node", "--config=cluster.toml", f"--id={i + 1}", f"--data=node{i + 1}"]
            command += [f"--set=listen.{name}={address}" for name, address in listen.items()]
            self.nodes.append(spawn(stack, command, folder / f"node{i + 1}.log"))
        until("the cluster answers", lambda: self.run("schedule", "list", check=False).returncode == 0)

    def run(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        variables = {"BELFRY_ENDPOINT": self.endpoint, "BELFRY_KEY_FILE": "cluster.key"}
        result = subprocess.run(
            [self._program, *words], cwd=self._folder, env=variables, capture_output=True, text=True, check=False
        )
        assert result.returncode == 0 or not check, f"{words}: {result.stderr}"
        return result

    def runs(self, schedule: str) -> list[dict[str, Any]]:
        answer = json.loads(self.run("run", "list", schedule, "--limit", "1000", "-o", "json").stdout)
        return list(answer["runs"] if isinstance(answer, dict) else answer)

    def leader(self) -> subprocess.Popen[bytes]:
        pattern = re.compile(r'"leader_id": ?([1-9])')
        found = until("there is a leader", lambda: pattern.search(self.run("cluster", "status", "-o", "json").stdout))
        return self.nodes[int(found[1]) - 1]
