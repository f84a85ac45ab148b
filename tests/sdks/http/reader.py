"""A reader of the manual: a cluster with a key, and one shell that follows a page."""

import json
import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness.python.checkout import ROOT, binary
from harness.python.cluster import started
from harness.python.processes import running
from harness.python.times import until


class Reader:
    """An administrator on the nodes' host."""

    def __init__(self, page: str, node_count: int, folder: Path, stack: ExitStack) -> None:
        self.page = (ROOT / "docs" / page).read_text()
        self.folder = folder
        (folder / "bin").mkdir()
        (folder / "bin/belfry").symlink_to(binary())
        self.cluster = stack.enter_context(started(folder, node_count))
        environment = {name: value for name, value in os.environ.items() if not name.startswith("BELFRY_")} | {
            "PATH": f"{folder}/bin:{os.environ['PATH']}",
            "HOME": str(folder),
            "BELFRY_ENDPOINT": self.cluster.endpoint,
            "BELFRY_KEY_FILE": "cluster.key",
        }
        self.shell = stack.enter_context(running("bash", cwd=folder, env=environment, stdin=subprocess.PIPE))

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
        until("the end of the commands", code.exists)
        return int(code.read_text()), printed.read_text()

    def run(self, commands: str) -> str:
        code, printed = self.attempt(commands)
        assert code == 0, printed
        return printed

    def belfry(self, arguments: str) -> Any:
        return json.loads(self.run(f"belfry -o json {arguments}"))
