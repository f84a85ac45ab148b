"""A crontab of a host, and the steps of its hand-over as they show from outside."""

import re
from collections.abc import Callable

from harness.python.times import until
from hosts.cron.company import GIVE, TAKE, Company, Job
from hosts.cron.hosts import Host

SPOOL = "/var/spool/cron/crontabs"
MARK = re.compile(rb"^#belfry cron/\S+ \S+# ", re.MULTILINE)
STEPS = {
    TAKE: ("created", "copied", "staged", "edited", "one-resumed", "all-resumed"),
    GIVE: ("one-paused", "all-paused", "staged-back", "restored", "one-deleted", "all-deleted"),
}


class Crontab:
    """A file with two lines that Belfry takes, `witness NAME-a` and `witness NAME-b`, and with any further `lines`."""

    def __init__(self, company: Company, host: Host, name: str, path: str, lines: bytes = b"") -> None:
        self.company, self.host, self.name, self.path = company, host, name, path
        self.owner = path.removeprefix(f"{SPOOL}/") if path.startswith(SPOOL) else None
        self.source = f"--user {self.owner}" if self.owner else path
        self.jobs = [Job(host, f"{name}-a", self.owner or "shop"), Job(host, f"{name}-b", self.owner or "anna")]
        # The exit code of a take-over. It is 1 if a line stays with cron.
        self.status = 0

        a, b = (f"{'' if self.owner else job.user}\t/usr/local/bin/witness {job.name}" for job in self.jobs)
        content = (
            f"# Geprüft für {name}: in Latin-1, and with spaces at the end  \n\n"
            'GREETING = "good day"\n'
            f"# The first line.\n* * * * * {a}\n"
            f"#* * * * * {a}\n"
            f"  */1\t*  * * 0-7 {b}%first line%100\\% of the second%\n"
        ).encode("latin-1") + lines
        if self.owner:
            host.add_users(self.owner)
            host.write("/root/crontab", content)
            host.run(f"crontab -u {self.owner} /root/crontab")
        else:
            host.write(path, content, 0o600 if len(name) % 2 else 0o644)
        self.original, self.original_rights = self.content(), self.rights()

    def content(self) -> bytes:
        content = self.host.path(self.path).read_bytes()
        # `crontab` writes three lines of its own, with the time, and `crontab -l` leaves them out.
        return content.split(b"\n", 3)[3] if self.owner else content

    def rights(self) -> tuple[int, int, int]:
        status = self.host.path(self.path).stat()
        return status.st_uid, status.st_gid, status.st_mode

    def command(self, direction: str) -> str:
        return f"belfry import crontab {self.source} -N cron {direction} --yes --timeout 60s"

    def states(self) -> list[str]:
        return [it["state"] for it in self.company.schedules(f"{self.host.name}-witness-{self.name}-")]

    def marks(self) -> int:
        return len(MARK.findall(self.content()))

    def has_copy(self) -> bool:
        for file in self.host.path("/var/lib/belfry-cron").glob("[!.]*"):
            try:
                if file.is_file() and file.read_bytes().endswith(self.original):
                    return True
            except FileNotFoundError:
                continue
        return False

    def is_staged(self) -> bool:
        """Reports whether the next content waits in a file of its own."""
        if self.owner:
            return any(self.host.path("/var/lib/belfry-cron").glob(f"*_{self.owner}.new"))
        file = self.host.path(self.path)
        return any(file.parent.glob(f".{file.name}.*"))

    def step(self, name: str) -> Callable[[], bool]:
        """The sign that a command has made this step."""
        count = len(self.jobs)
        return {
            "created": lambda: bool(self.states()),
            "copied": self.has_copy,
            "staged": self.is_staged,
            "edited": lambda: self.marks() > 0,
            "one-resumed": lambda: self.marks() > 0 and "ACTIVE" in self.states(),
            "all-resumed": lambda: self.marks() > 0 and self.states() == ["ACTIVE"] * count,
            "one-paused": lambda: "PAUSED" in self.states(),
            "all-paused": lambda: "ACTIVE" not in self.states(),
            "staged-back": self.is_staged,
            "restored": lambda: self.marks() == 0,
            "one-deleted": lambda: self.marks() == 0 and self.states().count("PAUSED") < count,
            "all-deleted": lambda: self.marks() == 0 and "PAUSED" not in self.states(),
        }[name]

    def move(self, direction: str) -> str:
        said = self.host.run(self.command(direction), self.status if direction == TAKE else 0)
        self.check_taken() if direction == TAKE else self.check_restored()
        return said

    def check_taken(self) -> None:
        assert self.marks() == len(self.jobs), self.content()
        assert MARK.sub(b"", self.content()) == self.original
        assert self.rights() == self.original_rights
        assert self.states().count("ACTIVE") == len(self.jobs), self.states()
        assert self.has_copy()

    def check_restored(self) -> None:
        assert self.content() == self.original
        assert self.rights() == self.original_rights
        if self.owner:
            assert self.host.run(f"crontab -l -u {self.owner}").encode("latin-1") == self.original

    def wait_until_schedules_are_gone(self) -> None:
        until(f"the schedules of {self.name} to go", lambda: not self.states())
