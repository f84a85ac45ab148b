"""The surroundings of a service in production: PostgreSQL, and three nodes with a cluster key."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import psycopg
import pytest
from conftest import BELFRY, reserve_port

Found = TypeVar("Found")

# Seconds after which a wait has failed. Only a test that fails waits that long.
PATIENCE = 90


def until(what: str, find: Callable[[], Found | None]) -> Found:
    """Waits until ``find`` gives something true, and gives that back."""
    deadline = time.monotonic() + PATIENCE
    while not (found := find()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.1)
    return found


class Postgres:
    """A server that listens only on a socket in its folder."""

    def __init__(self) -> None:
        found = shutil.which("pg_ctl") or max(map(str, Path("/usr/lib/postgresql").glob("*/bin/pg_ctl")), default=None)
        if found is None:
            pytest.fail("the services need PostgreSQL: install it, or put pg_ctl on the PATH")
        self._program = str(found)
        # PostgreSQL refuses to run as root, and another user cannot enter the folders of pytest.
        self._user = "nobody" if os.geteuid() == 0 else None
        self.folder = tempfile.mkdtemp(prefix="belfry-postgres-")
        if self._user:
            shutil.chown(self.folder, self._user)
        self.control("initdb", "-o", "--username=postgres --auth=trust --encoding=UTF8 --no-locale --no-sync")
        self.control("start", "-o", f"-h '' -k {self.folder} -p 5432 -F -c max_prepared_transactions=1")

    def control(self, *arguments: str) -> None:
        command = [self._program, "--pgdata=data", "--log=log", "--silent", "--timeout", str(PATIENCE), *arguments]
        subprocess.run(command, cwd=self.folder, user=self._user, check=True)

    def variables(self, database: str) -> dict[str, str]:
        return {"PGHOST": self.folder, "PGPORT": "5432", "PGUSER": "postgres", "PGDATABASE": database}

    def sql(self, database: str, statements: str) -> list[Any]:
        """Gives back the first column of the result."""
        with psycopg.connect(host=self.folder, port=5432, user="postgres", dbname=database, autocommit=True) as server:
            rows = server.execute(statements)
            return [row[0] for row in rows] if rows.description else []

    def close(self) -> None:
        self.control("stop", "--mode=immediate")
        shutil.rmtree(self.folder)


class Cluster:
    """Nodes, each in a process of its own. ``settings`` are those of ``--set``."""

    def __init__(self, folder: Path, *settings: str, nodes: int = 3) -> None:
        self._folder, self._key, self._settings = folder, folder / "cluster.key", settings
        subprocess.run([BELFRY, "key", "new", self._key], check=True, capture_output=True)
        self._addresses = {
            node: {kind: f"127.0.0.1:{reserve_port()}" for kind in ("api", "peer", "admin")}
            for node in range(1, nodes + 1)
        }
        members = ", ".join(
            f'{{ id = {node}, api = "{own["api"]}", peer = "{own["peer"]}" }}' for node, own in self._addresses.items()
        )
        (folder / "cluster.toml").write_text(
            f'[cluster]\nbootstrap = true\nmembers = [{members}]\n[security]\nkey_file = "{self._key}"\n'
        )
        self.endpoints = ",".join(own["api"] for own in self._addresses.values())
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        for node in self._addresses:
            self.start(node)

    def start(self, node: int) -> None:
        command = [str(BELFRY), "node", "--config=cluster.toml", f"--id={node}", f"--data={node}", "--set=listen.web="]
        command += [f"--set=listen.{kind}={address}" for kind, address in self._addresses[node].items()]
        command += [f"--set={setting}" for setting in self._settings]
        with (self._folder / f"{node}.log").open("a") as log:
            self._processes[node] = subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log)

    def kill(self, node: int) -> None:
        self._processes[node].kill()
        self._processes[node].wait()

    def __call__(self, *arguments: str) -> str:
        """The output of a command, once the cluster can carry it out."""
        command = [str(BELFRY), "--endpoint", self.endpoints, "--key-file", str(self._key), *arguments]

        def attempt() -> subprocess.CompletedProcess[str] | None:
            done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
            return done if done.returncode == 0 else None

        return until(f"`belfry {' '.join(arguments)}` succeeds", attempt).stdout

    def json(self, *arguments: str) -> Any:
        return json.loads(self("-o", "json", *arguments))

    def leader(self) -> int:
        return int(until("a node leads", lambda: self.json("cluster", "status").get("leader_id")))

    def ready_executors(self) -> set[str]:
        """The ids of the executors that take runs."""
        executors = self.json("executor", "list").get("executors", [])
        return {executor["executor_id"] for executor in executors if not executor["draining"]}

    def close(self) -> None:
        for node in self._processes:
            self.kill(node)
