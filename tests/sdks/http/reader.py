"""A reader of the manual: a cluster with a key, and one shell that follows a page."""

import json
import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from conftest import BELFRY, running, until
from servers import reserve_port

ROOT = Path(__file__).parents[2]


class Reader:
    """An administrator on the nodes' host. `endpoint` has their ports for gRPC, and `web` those for REST."""

    def __init__(self, page: str, node_count: int, folder: Path, stack: ExitStack) -> None:
        self.page = (ROOT / "docs" / page).read_text()
        self.folder = folder
        self.stack = stack
        (folder / "bin").mkdir()
        (folder / "bin/belfry").symlink_to(BELFRY)
        subprocess.run([BELFRY, "key", "new", folder / "cluster.key"], check=True)
        ports = [reserve_port() for _ in range(4 * node_count)]
        self.api, peers, admins, self.web = ([f"127.0.0.1:{ports.pop()}" for _ in range(node_count)] for _ in range(4))
        members = ", ".join(f'{{id = {n + 1}, api = "{self.api[n]}", peer = "{peers[n]}"}}' for n in range(node_count))
        for n in range(node_count):
            (folder / f"{n}.toml").write_text(f"""
                node.id = {n + 1}
                security.key_file = "cluster.key"
                cluster = {{members = [{members}], bootstrap = true}}
                listen = {{api = "{self.api[n]}", peer = "{peers[n]}", admin = "{admins[n]}", web = "{self.web[n]}"}}
            """)
        self.nodes = [self.start_node(n) for n in range(node_count)]
        self.endpoint = ",".join(self.api)
        environment = {name: value for name, value in os.environ.items() if not name.startswith("BELFRY_")} | {
            "PATH": f"{folder}/bin:{os.environ['PATH']}",
            "HOME": str(folder),
            "BELFRY_ENDPOINT": self.endpoint,
            "BELFRY_KEY_FILE": "cluster.key",
        }
        self.shell = stack.enter_context(running("bash", cwd=folder, env=environment, stdin=subprocess.PIPE))
        until(lambda: self.attempt("belfry account list")[0] == 0)

    def start_node(self, n: int) -> subprocess.Popen[str]:
        return self.stack.enter_context(running(BELFRY, "node", f"--config={n}.toml", f"--data={n}", cwd=self.folder))

    def block(self, words: str) -> str:
        """The one block of commands that has these words."""
        (block,) = (block for block in re.findall(r"```sh\n(.*?)```", self.page, re.DOTALL) if words in block)
        return str(block)

    def attempt(self, commands: str) -> tuple[int, str]:
        """Runs commands in the shell. Returns the exit code of the last one that failed, and the output."""
        assert self.shell.stdin
        printed, code = self.folder / "printed", self.folder / "code"
        code.unlink(missing_ok=True)
        script = f"code=0; trap 'code=$?' ERR\n{{\n{commands}\n}} < /dev/null > printed\ntrap - ERR\n"
        self.shell.stdin.write(f"{script}echo $code > code.new; mv code.new code\n")
        self.shell.stdin.flush()
        until(code.exists)
        return int(code.read_text()), printed.read_text()

    def run(self, commands: str) -> str:
        code, printed = self.attempt(commands)
        assert code == 0, printed
        return printed

    def belfry(self, arguments: str) -> Any:
        return json.loads(self.run(f"belfry -o json {arguments}"))
