"""`belfry dev`: nodes without a key, and one executor."""

import re
from pathlib import Path

from harness.python.cli import Cli
from harness.python.processes import end
from harness.python.times import until


class DevCluster(Cli):
    """A running cluster. `endpoint` is its address for gRPC, and `web` that for REST."""

    def __init__(self, folder: Path, count: int, program: str | None = None) -> None:
        super().__init__(folder, program)
        words = [self.program, "dev", f"--nodes={count}", "--no-demo", "--api=127.0.0.1:0", f"--data={folder}/data"]
        self.process = self.spawn("dev", words, {}, stdout="out")
        try:
            self.endpoint, self.web = until("the addresses of `belfry dev`", self._addresses).groups()
        except BaseException:
            self.close()
            raise

    def _addresses(self) -> re.Match[str] | None:
        assert self.process.poll() is None, self.last_words()
        return re.search(r"belfry on http://(\S+): .*\n.*http://([^\s/]+).*\n", (self.folder / "dev.out").read_text())

    def login(self, account: str | None = None) -> dict[str, str]:
        return {"BELFRY_ENDPOINT": self.endpoint}

    def close(self) -> None:
        try:
            end(self.process)
        finally:
            super().close()
