"""A timer of a host with a real systemd, and the steps of its hand-over as they show from outside."""

from collections.abc import Callable, Sequence
from itertools import cycle
from pathlib import Path
from threading import Semaphore

from harness.python.times import until
from hosts.cron.company import GIVE, TAKE, Company, Job, next_instant, note, sleep_until
from hosts.cron.hosts import UNIT, Host

PERIOD = 20
# The next instant passes. After a complete command, the scheduler that has the timer must run it.
INSTANT = "instant"
# A give-back during which another program reloads systemd, just before the timer starts.
RELOADED = "reloaded"
STEPS = {
    TAKE: ("created", "stopped", "barred", "resumed"),
    GIVE: ("paused", "unbarred", "started", "tidied", "deleted"),
}
# Each step of both directions is in a pair.
PAIRS = list(zip(cycle(STEPS[TAKE]), STEPS[GIVE]))
# A stepped command calls `systemctl` at each of its stops. More of them would only wait for a processor.
STEPPING = Semaphore(3)
EXACT = "AccuracySec=1s"
PERSISTENT = f"{EXACT}\nPersistent=true"


class Timer:
    def __init__(self, company: Company, host: Host, name: str, settings: str, period: int = PERIOD) -> None:
        self.company, self.host, self.name = company, host, name
        self.job = Job(host, name, "shop", period)
        self.is_persistent = PERSISTENT in settings
        self.drop_in = host.path(f"/etc/systemd/system/{name}.timer.d/belfry.conf")
        calendar = "minutely" if period == 60 else f"*:*:0/{period}"
        timer = f"[Timer]\nOnCalendar={calendar}\n{settings}\n[Install]\nWantedBy=timers.target\n"
        service = (
            f"[Service]\nType=oneshot\nUser=shop\nEnvironment=GREETING=hello\nExecStart=/usr/local/bin/witness {name}\n"
        )
        host.write(f"/etc/systemd/system/{name}.timer", timer)
        host.write(f"/etc/systemd/system/{name}.service", service)

    def command(self, direction: str) -> str:
        return f"belfry import systemd {self.name}.timer -N cron {direction} --yes --timeout 60s"

    def states(self) -> list[str]:
        return [it["state"] for it in self.company.schedules(f"{self.host.name}-{self.name}")]

    def drop_ins(self) -> list[Path]:
        root = Path(f"/proc/{self.host.init}/root")
        return [file for top in ("etc", "run") for file in root.glob(f"{top}/systemd/system/{self.name}.timer.d/*")]

    def is_active(self) -> bool:
        return self.host.call(f"systemctl is-active {self.name}.timer").returncode == 0

    def step(self, name: str) -> Callable[[], bool]:
        """The sign that a command has made this step."""
        return {
            "created": lambda: bool(self.states()),
            "stopped": lambda: not self.is_active(),
            "barred": self.drop_in.exists,
            "resumed": lambda: self.states() == ["ACTIVE"],
            "paused": lambda: self.states() != ["ACTIVE"],
            "unbarred": lambda: not self.drop_in.exists(),
            "started": lambda: not self.drop_in.exists() and self.is_active(),
            "tidied": lambda: not self.drop_ins(),
            "deleted": lambda: not self.drop_in.exists() and self.states() != ["PAUSED"],
        }[name]

    def check_with(self, by_belfry: bool) -> None:
        assert self.drop_in.exists() == by_belfry
        assert self.is_active() != by_belfry
        if by_belfry:
            assert self.states() == ["ACTIVE"]
        else:
            assert not self.drop_ins()
            loaded = self.host.run(f"systemctl show --value --property Persistent {self.name}.timer")
            assert (loaded == "yes\n") == self.is_persistent
            self.host.run(f"systemctl is-enabled {self.name}.timer")
            until(f"the schedule of {self.name} to go", lambda: not self.states())

    def reload(self, _: int) -> None:
        self.host.run("systemctl daemon-reload")

    def tell(self, story: Sequence[str]) -> None:
        by_belfry: bool | None = None
        for event in story:
            if event == INSTANT:
                instant = next_instant(self.job.period)
                sleep_until(instant + 3)
                if by_belfry is not None:
                    self.job.wait_for(instant, by_belfry)
            elif event in (TAKE, GIVE):
                note(f"{self.name}: {event}\n{self.host.run(self.command(event))}")
                by_belfry = event == TAKE
                self.check_with(by_belfry)
            elif event == RELOADED:
                done = self.host.interrupt(self.command(GIVE), self.step("unbarred"), self.reload)
                assert done.returncode == 0, done
                by_belfry = False
                self.check_with(by_belfry)
            else:
                with STEPPING:
                    self.host.kill_at(self.command(TAKE if event in STEPS[TAKE] else GIVE), self.step(event))
                note(f"{self.name}: killed at {event}, with {self.states()}")
                by_belfry = None


def start(company: Company) -> Host:
    """Boots a host with the packaged unit."""
    host = company.add_host("web-1")
    host.boot_systemd()
    host.add_users("shop", "anna")
    company.found()
    write_unit(host)
    return host


def write_unit(host: Host) -> None:
    host.write(f"/usr/lib/systemd/system/{UNIT.name}", UNIT.read_text())
    settings = "".join(f"{name}={value}\n" for name, value in host.executor_settings().items())
    host.write("/etc/belfry/executor.env", settings, 0o600)


def start_unit(company: Company, host: Host, users: str = "shop,anna", count: int = 1) -> None:
    host.run(f"echo BELFRY_CRON_USERS={users} | tee /etc/belfry/cron.env")
    host.run("systemctl enable --now belfry-cron")
    company.wait_for_executors(count)


def enable(host: Host, timers: Sequence[Timer]) -> dict[Timer, int]:
    """Starts the timers, and returns the first instant that systemd has run for each."""
    host.run("systemctl enable --now " + " ".join(f"{timer.name}.timer" for timer in timers))
    return {timer: until(f"systemd to start {timer.name}", timer.job.instants)[0] for timer in timers}


def judge(first: dict[Timer, int], may_lack: Callable[[Timer], range] = lambda _: range(0)) -> None:
    last = {timer: next_instant(timer.job.period) for timer in first}
    for timer in first:
        timer.job.wait_for(last[timer], by_belfry=False)
        timer.job.check(first[timer], last[timer], may_lack(timer))
        timer.check_with(by_belfry=False)
    starts = [start for timer in first for start in timer.job.starts()]
    by_belfry = sum(bool(start.window_start) for start in starts)
    note(f"{len(first)} timers: {len(starts)} starts, {by_belfry} of them by Belfry")
