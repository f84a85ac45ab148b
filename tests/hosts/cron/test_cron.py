"""Crontabs go from Debian's cron to Belfry and back. Each file has a story of its own, and all run at once."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from threading import Lock, Semaphore
from zoneinfo import ZoneInfo

from harness.python.times import PATIENCE, until
from hosts.cron.company import GIVE, IS_LONG, TAKE, Company, Job, next_instant, note, side_by_side, sleep_until
from hosts.cron.crontabs import SPOOL, STEPS, Crontab
from hosts.cron.hosts import ZONE, Host

# The number of commands that run at once. More would only wait for a processor.
TURNS = 4
# The next full minute passes. After a complete command, the scheduler that has the lines must run it.
MINUTE = "minute"
# The next command begins three seconds before the full minute.
EDGE = "edge"


def stories() -> dict[str, list[str]]:
    """The stories of the killed commands. The name of a step stands for a command that is killed there."""
    found = {}
    for number, (taking, giving) in enumerate(zip(STEPS[TAKE], STEPS[GIVE], strict=True)):
        found[f"late{number}"] = [taking, MINUTE, TAKE, MINUTE, giving, MINUTE, GIVE]
        found[f"undone{number}"] = [taking, MINUTE, GIVE, TAKE, MINUTE, giving, MINUTE, TAKE, GIVE]
        if IS_LONG:
            found[f"soon{number}"] = [taking, TAKE, MINUTE, giving, GIVE]
            found[f"back{number}"] = [taking, GIVE, MINUTE, TAKE, MINUTE, giving, TAKE, MINUTE, GIVE]
            found[f"twice{number}"] = [taking, MINUTE, MINUTE, TAKE, MINUTE, giving, MINUTE, MINUTE, GIVE]
    return found


class Operator:
    def __init__(self, company: Company) -> None:
        self.company = company
        self.turns, self.taking_all = Semaphore(TURNS), Lock()

    @contextmanager
    def turn(self, count: int = 1) -> Iterator[None]:
        with self.taking_all:
            for _ in range(count):
                assert self.turns.acquire(timeout=5 * PATIENCE)
        try:
            yield
        finally:
            self.turns.release(count)

    def tell(self, crontab: Crontab, story: Sequence[str]) -> None:
        by_belfry: bool | None = False
        for event in story:
            if event == MINUTE:
                minute = next_instant(60)
                sleep_until(minute + 5)
                for job in crontab.jobs:
                    if by_belfry is not None:
                        job.wait_for(minute, by_belfry)
            elif event == EDGE:
                sleep_until(next_instant(60) - 3)
            elif event in (TAKE, GIVE):
                self.move(crontab, event)
                by_belfry = event == TAKE
            else:
                with self.turn():
                    crontab.host.kill_at(crontab.command(TAKE if event in STEPS[TAKE] else GIVE), crontab.step(event))
                note(f"{crontab.name}: killed at {event}, with {crontab.marks()} marks and {crontab.states()}")
                by_belfry = None

    def move(self, crontab: Crontab, direction: str) -> None:
        with self.turn():
            said = crontab.move(direction)
        note(f"{crontab.name}: {direction}\n{said}")
        if direction == GIVE:
            crontab.wait_until_schedules_are_gone()

    def lose_leaders(self, crontab: Crontab) -> None:
        """The leader dies after the file has changed, and before the schedules have. The command goes on."""
        cluster = self.company.cluster
        for direction, step in ((TAKE, "edited"), (GIVE, "restored")):
            # An executor cannot be asked while it looks for the new leader, so no other command runs.
            with self.turn(TURNS):
                done = crontab.host.interrupt(
                    crontab.command(direction), crontab.step(step), lambda _: cluster.kill([cluster.leader()])
                )
                assert done.returncode == 0, done.stdout
                (dead,) = (node for node in cluster.nodes if not node.is_alive())
                note(f"{crontab.name}: the leader {dead.name} was killed at {step}")
                cluster.start([dead])
                self.company.wait_for_executors(3)
            if direction == TAKE:
                crontab.check_taken()
                minute = next_instant(60)
                for job in crontab.jobs:
                    job.wait_for(minute, by_belfry=True)

    def read_report(self, crontab: Crontab) -> None:
        """The report names a take-over that was killed after its edit, until the same command has finished it."""

        def is_reported() -> bool:
            time.sleep(2)
            concerns = self.company.cluster.attention()
            return any(it["cause"] == "OPEN_HAND_OVER" and crontab.name in str(it) for it in concerns)

        self.tell(crontab, ["edited", MINUTE])
        until("the open hand-over in the report", is_reported)
        self.move(crontab, TAKE)
        assert not is_reported()
        self.tell(crontab, [GIVE])

    def outlast(self, crontab: Crontab) -> None:
        """One job of cron runs across the take-over. One of Belfry runs across the give-back, while the next waits."""
        job = crontab.jobs[0]
        assert job.open_starts() > 0
        self.move(crontab, TAKE)
        job.wait_for(next_instant(60), by_belfry=True)
        crontab.jobs[1].wait_for(next_instant(60), by_belfry=True)
        with self.turn():
            crontab.move(GIVE)
        job.wait_for(next_instant(60), by_belfry=False)
        assert job.open_starts() == len(job.starts()), "a job has ended early"
        assert crontab.states(), "the schedule has gone before its run has ended"
        job.host.path(f"/var/lib/witness/hold-{job.name}").unlink()
        crontab.wait_until_schedules_are_gone()


def intrude(company: Company, host: Host) -> None:
    """Another team shares the pool. Its commands reach only the unprivileged executor."""
    token = company.add_account("team", "team")
    belfry = f"BELFRY_TOKEN={token} belfry --timeout 60s"
    create = "--by-hand --command 'id -un >>/var/lib/witness/ids'"
    bound = f"--user root --executor-label cron-host={host.name}"
    host.run(f"{belfry} schedule create bound -N cron {create} {bound}", 4)
    for name, flags in (("bound", bound), ("root", "--user root"), ("plain", "")):
        host.run(f"{belfry} schedule create {name} -N team {create} {flags}")
    host.run(f"{belfry} schedule trigger bound -N team")
    host.run(f"{belfry} schedule trigger root -N team --wait", 8)
    host.run(f"{belfry} schedule trigger plain -N team --wait")


def test_each_minute_runs_once(company: Company) -> None:
    web, other = company.add_host("web-1"), company.add_host("web-2")
    for host in company.hosts:
        host.boot()
        host.add_users("shop", "anna", "worker")
    ids = web.write("/var/lib/witness/ids", "", 0o666)
    operator = Operator(company)
    crontabs: list[Crontab] = []
    tales: dict[str, Callable[[], None]] = {}

    def add(
        name: str, story: Sequence[str] | Callable[[Crontab], None], path: str = "", lines: bytes = b"", on: Host = web
    ) -> Crontab:
        crontab = Crontab(company, on, name, path or f"/etc/cron.d/{name}", lines)
        crontabs.append(crontab)
        tales[f"{name} on {on.name}"] = (
            partial(story, crontab) if callable(story) else partial(operator.tell, crontab, story)
        )
        return crontab

    for name, story in stories().items():
        add(name, story)
        if IS_LONG or name in ("late3", "undone2"):
            add(f"own{name}", story, f"{SPOOL}/{name}")
    add("anna", ["edited", TAKE, TAKE, MINUTE, "restored", GIVE, GIVE], f"{SPOOL}/anna")
    add("leader", operator.lose_leaders)
    add("report", operator.read_report)
    add("slow", operator.outlast)
    web.write("/var/lib/witness/hold-slow-a", "")
    # Both hosts have this file.
    add("both", [TAKE, MINUTE, MINUTE, GIVE])
    add("both", [EDGE, TAKE, EDGE, GIVE], on=other)

    hour = datetime.now(ZoneInfo(ZONE)).hour
    lines = (
        f"* {hour},{(hour + 1) % 24} * * * root /usr/local/bin/witness system-zone\n"
        "@reboot root /usr/local/bin/witness boot\n"
        "* * * * * shop /usr/local/bin/witness latin # Grüße\n"
        "* * * * * worker /usr/local/bin/witness not-allowed\n"
    )
    system = add("system", [TAKE, TAKE, MINUTE, MINUTE, GIVE, GIVE], "/etc/crontab", lines.encode("latin-1"))
    system.jobs.append(Job(web, "system-zone", "root"))
    system.status = 1
    staying = [Job(web, "latin", "shop"), Job(web, "not-allowed", "worker")]
    folders = [host.path(folder) for host in company.hosts for folder in ("/etc/cron.d", SPOOL)]
    files = [sorted(folder.iterdir()) for folder in folders]

    for host in company.hosts:
        host.spawn("cron", "cron -f", {})
    company.found()
    web.start_cron_executor(",".join(sorted({job.user for crontab in crontabs for job in crontab.jobs})))
    other.start_cron_executor("shop,anna")
    unprivileged = "setpriv --reuid worker --regid worker --clear-groups belfry executor"
    web.spawn("executor", unprivileged, web.executor_settings())
    company.wait_for_executors(3)
    intrude(company, web)

    jobs = [job for crontab in crontabs for job in crontab.jobs] + staying
    first = {job: until(f"cron to start {job.name}", job.instants)[0] for job in jobs}
    side_by_side(tales)

    last = next_instant(60)
    for job in jobs:
        job.wait_for(last, by_belfry=False)
    for job in jobs:
        job.check(first[job], last)
    for crontab in crontabs:
        crontab.check_restored()
        assert crontab.jobs[1].starts()[0].surroundings.endswith(" good day first line,100% of the second,")
    assert not [start for job in staying for start in job.starts() if start.window_start]
    assert len(Job(web, "boot", "root").starts()) == 1
    assert [sorted(folder.iterdir()) for folder in folders] == files
    assert not company.schedules()
    assert "OPEN_HAND_OVER" not in company.cluster.causes()
    assert ids.read_text() == "worker\n"
    assert [row["state"] for row in company.cluster.rows("bound -N team")] == ["DUE"]

    starts = [start for job in jobs for start in job.starts()]
    by_belfry = sum(bool(start.window_start) for start in starts)
    note(f"{len(jobs)} lines in {len(crontabs)} files: {len(starts)} starts, {by_belfry} of them by Belfry")
