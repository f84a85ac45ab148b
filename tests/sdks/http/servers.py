"""Starts the receivers of the manual inside the small applications of apps/, with PostgreSQL and nginx."""

import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from harness.python.checkout import ROOT
from harness.python.postgres import Postgres
from harness.python.processes import reserve_port, running
from harness.python.times import until
from sdks.http.payment import KEY

HERE = Path(__file__).parent
RECEIVERS = ROOT / "docs/receivers"
SPRING = ["spring3-jdbc", "spring3-core", "spring3-beans", "spring3-transaction", "commons-logging"]


def listens(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def postgres() -> Iterator[Postgres]:
    """A database with the receivers' table."""
    with closing(Postgres("127.0.0.1")) as database:
        database.sql((RECEIVERS / "schema.sql").read_text())
        yield database


class Service:
    """The method named after a language starts its receiver, and returns the URL."""

    def __init__(self, folder: Path, database: Postgres, stack: ExitStack) -> None:
        for sources in (RECEIVERS, HERE / "apps"):
            shutil.copytree(sources, folder, dirs_exist_ok=True)
        self.folder = folder
        self.stack = stack
        self.port = reserve_port()
        self.reminders = folder / "reminders"
        self.reminders.touch()
        self.environment = os.environ | {
            "REMINDERS": str(self.reminders),
            "PORT": str(self.port),
            "SIGNING_KEY": KEY,
            "DATABASE_URL": f"postgresql://127.0.0.1:{database.port}/postgres?user=postgres&sslmode=disable",
            "DATABASE_DSN": f"pgsql:host=127.0.0.1;port={database.port};user=postgres",
        }

    def rails(self) -> str:
        return self.serve("puma", "-I.", "--environment=production", f"--bind=tcp://127.0.0.1:{self.port}")

    def java(self) -> str:
        jars = ":".join(f"/usr/share/java/{name}.jar" for name in ["gson", "postgresql", *SPRING])
        self.build("javac", "-cp", jars, "Jobs.java", "Work.java")
        return self.serve("java", "-cp", f".:{jars}", "Work")

    def go(self) -> str:
        self.environment |= {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
        self.build("go", "build", "-o", "billing", "jobs.go", "main.go")
        self.serve("./billing")
        return self.nginx(f"proxy_pass http://127.0.0.1:{self.port};")

    def php(self) -> str:
        pool = f"listen = 127.0.0.1:{self.port}\npm = static\npm.max_children = 4\nclear_env = no\n"
        (self.folder / "fpm.conf").write_text(f"[global]\nerror_log = {self.folder}/fpm.log\n[jobs]\n{pool}")
        program = max(Path("/usr/sbin").glob("php-fpm*"))
        self.serve(str(program), "--nodaemonize", "--allow-to-run-as-root", "-y", f"{self.folder}/fpm.conf")
        script = f"fastcgi_param SCRIPT_FILENAME {self.folder}/jobs.php;"
        return self.nginx(f"include /etc/nginx/fastcgi_params; {script} fastcgi_pass 127.0.0.1:{self.port};")

    def balancer(self, first: str, second: str) -> str:
        """Sends starts to the first instance while that lives, and all else to the second."""
        other = f"location /jobs/status {{ proxy_pass {second}/status; }}"
        fallback = f"location @second {{ proxy_pass {second.removesuffix('/jobs')}; }}"
        return self.nginx(f"proxy_pass {first}; proxy_intercept_errors on; error_page 502 = @second;", other + fallback)

    def build(self, *command: str) -> None:
        subprocess.run(command, cwd=self.folder, env=self.environment, check=True)

    def serve(self, *command: str) -> str:
        self.process = self.stack.enter_context(running(*command, cwd=self.folder, env=self.environment))
        until("the receiver", lambda: self.process.poll() is not None or listens(self.port))
        assert self.process.poll() is None
        return f"http://127.0.0.1:{self.port}/jobs"

    def nginx(self, location: str, others: str = "") -> str:
        port = reserve_port()
        (self.folder / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
            http {{
                access_log access.log;
                server {{ listen 127.0.0.1:{port}; location /jobs {{ {location} }} {others} }}
            }}
        """)
        self.stack.enter_context(running("/usr/sbin/nginx", "-p", self.folder, "-c", "nginx.conf"))
        until("nginx", lambda: listens(port))
        return f"http://127.0.0.1:{port}/jobs"
