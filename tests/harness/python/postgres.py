"""The database of a service under test."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness.python.processes import reserve_port
from harness.python.times import PATIENCE


class Postgres:
    """A server that listens on a socket in its folder, and on `host` if there is one."""

    def __init__(self, host: str = "") -> None:
        found = shutil.which("pg_ctl") or max(map(str, Path("/usr/lib/postgresql").glob("*/bin/pg_ctl")), default=None)
        assert found, "install PostgreSQL, or put pg_ctl on the PATH"
        self._programs, self.port = Path(found).resolve().parent, reserve_port()
        # PostgreSQL refuses to run as root, and another user cannot enter the folders of pytest.
        self._user = "nobody" if os.geteuid() == 0 else None
        self.folder = tempfile.mkdtemp(prefix="belfry-postgres-")
        if self._user:
            shutil.chown(self.folder, self._user)
        self.control("initdb", "-o", "--username=postgres --auth=trust --encoding=UTF8 --no-locale --no-sync")
        self.control("start", "-o", f"-h '{host}' -k {self.folder} -p {self.port} -F -c max_prepared_transactions=1")

    def control(self, *arguments: str) -> None:
        command = [
            f"{self._programs}/pg_ctl",
            "--pgdata=data",
            "--log=log",
            "--silent",
            "--timeout",
            str(PATIENCE),
            *arguments,
        ]
        subprocess.run(command, cwd=self.folder, user=self._user, check=True)

    def variables(self, database: str) -> dict[str, str]:
        return {"PGHOST": self.folder, "PGPORT": str(self.port), "PGUSER": "postgres", "PGDATABASE": database}

    def sql(self, statements: str, database: str = "postgres") -> str:
        """Returns a line for each row, with `|` between its columns."""
        command = [f"{self._programs}/psql", "-XAtqc", statements]
        return subprocess.check_output(command, env=self.variables(database), text=True).strip()

    def close(self) -> None:
        self.control("stop", "--mode=immediate")
        shutil.rmtree(self.folder)
