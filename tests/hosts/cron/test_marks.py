"""Marked lines and timers that come back, change or go. A run looks at its entry before it starts (HANDS-6)."""

import time
from functools import partial

from harness.python.times import seconds, until
from hosts.cron.company import GIVE, TAKE, Company, Job, next_instant, side_by_side, sleep_until
from hosts.cron.crontabs import Crontab
from hosts.cron.timers import EXACT, PERSISTENT, Timer, enable, start, start_unit


def report(company: Company) -> str:
    return company.cluster.call("report -N cron").stdout


def is_refused(company: Company, schedule: str) -> bool:
    return "not started" in str(company.cluster.rows(schedule))


def test_lines_that_come_back_or_change(company: Company) -> None:
    host = start(company)
    names = ("restored", "copied", "edited", "set", "deleted", "slow")
    restored, copied, edited, set_anew, deleted, slow = (
        Crontab(company, host, it, f"/etc/cron.d/{it}") for it in names
    )
    timers = [Timer(company, host, it, EXACT) for it in ("timer", "removed", "upgraded", "disabled", "unmarked")]
    timer, removed, upgraded, disabled, unmarked = timers
    masked = Timer(company, host, "masked", PERSISTENT, period=60)
    host.run("mv /etc/systemd/system/masked.* /usr/lib/systemd/system")
    host.run("systemctl start cron")
    start_unit(company, host)
    enable(host, [*timers, masked])

    def passes(job: Job) -> tuple[int, int]:
        """Lets a minute pass that Belfry must leave out. Returns it, and the number of its starts."""
        instant = next_instant(job.period)
        sleep_until(instant)
        until(f"the refusal of {job.name}", lambda: "not started" in str(row_at(job, instant)))
        sleep_until(instant + 5)
        return instant, job.instants().count(instant)

    def row_at(job: Job, instant: int) -> object:
        (schedule,) = company.schedules(f"-{job.name}")
        rows = company.cluster.rows(schedule["name"])
        return [row for row in rows if seconds(row["nominal_time"]) == instant]

    def change(crontab: Crontab, script: str) -> None:
        crontab.move(TAKE)
        host.run(f"sed -i -E '{script}' {crontab.path}")

    def comes_back() -> None:
        job = restored.jobs[0]
        change(restored, "s/^#belfry [^#]*# //")
        instant, count = passes(job)
        assert count == 1
        until("the report", lambda: "not started" in report(company))
        restored.move(TAKE)
        # cron has done that work, so a repair asks.
        host.call(f"belfry repair cron/web-1-witness-{job.name} --yes --reason again")
        job.wait_for(next_instant(60), by_belfry=True)
        assert job.instants().count(instant) == 1

    def is_copied() -> None:
        change(copied, "s/^#belfry [^#]*# (.*-a)$/&\\n\\1/")
        host.write("/etc/cron.d/other", copied.original.splitlines(keepends=True)[-1])
        instant, count = passes(copied.jobs[0])
        assert (count, copied.jobs[1].instants().count(instant)) == (1, 1)
        assert "is active in /etc/cron.d/other" in str(row_at(copied.jobs[1], instant))
        assert "repeats the line" in host.run(copied.command(TAKE), 1)
        assert "has the same text" in host.run(copied.command(TAKE).replace("copied", "other"), 1)

    def is_edited() -> None:
        change(edited, "/^#belfry/s/edited-a$/edited-c/")
        assert passes(edited.jobs[0])[1] == 0
        assert "give it back and take it over again" in host.run(edited.command(TAKE), 1)
        host.run(f"{edited.command(GIVE)} && {edited.command(TAKE)}")
        Job(host, "edited-c", "shop").wait_for(next_instant(60), by_belfry=True)

    def has_a_new_variable() -> None:
        change(set_anew, "s/good day/good night/")
        assert passes(set_anew.jobs[0])[1] == 0
        assert "a variable above it was edited" in host.run(set_anew.command(TAKE), 1)

    def is_deleted() -> None:
        deleted.move(TAKE)
        host.path(deleted.path).unlink()
        assert passes(deleted.jobs[0])[1] == 0
        flags = "--only web-1-witness-deleted-a --accept-changes"
        assert flags in host.run(deleted.command(TAKE), 1)
        assert "deleted-b does not run" in host.run(f"{deleted.command(TAKE)} {flags}", 1)
        deleted.jobs[0].wait_for(next_instant(60), by_belfry=True)

    def overlaps() -> None:
        slow.move(TAKE)
        hold = host.write("/var/lib/witness/hold-slow-a", "")
        for _ in range(2):
            slow.jobs[0].wait_for(next_instant(60), by_belfry=True)
        assert slow.jobs[0].open_starts() >= 2
        hold.unlink()

    def starts_again() -> None:
        timer.tell([TAKE])
        before = next_instant(timer.job.period)
        timer.job.wait_for(before, by_belfry=True)
        timer.drop_in.unlink()
        host.run("systemctl daemon-reload && systemctl start timer.timer")
        time.sleep(1)
        assert (passes(timer.job)[1], timer.job.instants().count(before)) == (1, 1)

    def is_removed() -> None:
        removed.tell([TAKE])
        host.run("systemctl disable removed.timer && rm /etc/systemd/system/removed.timer && systemctl daemon-reload")
        assert passes(removed.job)[1] == 0
        plan = host.run(removed.command(TAKE).replace("--yes", ""), 1)
        assert "belfry schedule delete cron/web-1-removed --dismiss" in plan
        assert removed.drop_ins()
        host.run(f"belfry schedule delete cron/web-1-removed --dismiss && {removed.command(GIVE)}")
        assert not removed.drop_ins()

    def is_disabled() -> None:
        disabled.tell([TAKE])
        host.run("systemctl disable disabled.timer")
        assert passes(disabled.job)[1] == 0
        host.run("systemctl enable disabled.timer")
        disabled.job.wait_for(next_instant(disabled.job.period), by_belfry=True)

    def loses_its_mark() -> None:
        unmarked.tell([TAKE])
        unmarked.drop_in.unlink()
        assert passes(unmarked.job)[1] == 0

    def is_masked_and_returns() -> None:
        masked.tell([TAKE])
        minute = next_instant(60)
        masked.job.wait_for(minute, by_belfry=True)
        assert "systemctl unmask" in host.run(f"systemctl mask masked.timer && {masked.command(TAKE)}", 1)
        masked.drop_in.unlink()
        host.run("systemctl unmask masked.timer && systemctl daemon-reload && systemctl start masked.timer")
        time.sleep(3)
        assert masked.job.instants().count(minute) == 1

    def has_a_new_service() -> None:
        upgraded.tell([TAKE])
        host.run("sed -i 's/=hello/=goodbye/' /etc/systemd/system/upgraded.service && systemctl daemon-reload")
        assert passes(upgraded.job)[1] == 0
        assert "or its service was edited" in host.run(upgraded.command(TAKE), 1)
        host.run(f"{upgraded.command(GIVE)} && systemctl disable upgraded.timer && {upgraded.command(TAKE)}")
        host.run("systemctl enable upgraded.timer")
        upgraded.job.wait_for(next_instant(upgraded.job.period), by_belfry=True)

    lines = (comes_back, is_copied, is_edited, has_a_new_variable, is_deleted, overlaps)
    units = (starts_again, is_removed, is_disabled, loses_its_mark, is_masked_and_returns, has_a_new_service)
    side_by_side({it.__name__: it for it in (*lines, *units)})


def test_late_runs_look_at_their_lines(company: Company) -> None:
    """The executor is away at the full minute. Some entries are back by then, and one is given back afterwards."""
    host = start(company)
    back, undone, given = (Crontab(company, host, it, f"/etc/cron.d/{it}") for it in ("back", "undone", "given"))
    timer = Timer(company, host, "retaken", EXACT, period=60)
    host.run("systemctl enable --now cron retaken.timer")
    start_unit(company, host)
    for crontab in (back, undone, given):
        crontab.move(TAKE)
    timer.tell([TAKE])
    sleep_until(next_instant(60) + 5)
    host.run(f"systemctl stop belfry-cron && cp -p {undone.path} /root")
    mark = timer.drop_in.read_bytes()
    timer.drop_in.unlink()
    host.run("systemctl daemon-reload && systemctl start retaken.timer")
    for crontab in (back, undone):
        host.path(crontab.path).write_bytes(crontab.original)
    minute = next_instant(60)
    doubled = (back.jobs[0], undone.jobs[0], timer.job)
    for job in doubled:
        job.wait_for(minute, by_belfry=False)
    sleep_until(minute + 3)
    assert "Start belfry-cron on web-1" in str(company.cluster.wait_for_cause("NO_EXECUTOR"))
    given.move(GIVE)
    timer.drop_in.write_bytes(mark)
    host.run(f"cp -p /root/undone {undone.path} && systemctl stop retaken.timer && systemctl daemon-reload")
    host.run(f"touch {back.path} && systemctl start belfry-cron")
    given.jobs[0].wait_for(minute, by_belfry=True)
    for job in doubled:
        (schedule,) = company.schedules(f"-{job.name}")
        until(f"the refusal of {job.name}", partial(is_refused, company, schedule["name"]))
        assert job.instants().count(minute) == 1


def test_late_runs_after_edits_of_other_crontabs(company: Company) -> None:
    """A hand-over of another crontab stops no late run, and does not hide a copy that cron has run."""
    host = start(company)
    copied, waiting, other = (Crontab(company, host, it, f"/etc/cron.d/{it}") for it in ("copied", "waiting", "other"))
    host.run("systemctl start cron")
    start_unit(company, host)
    for crontab in (copied, waiting, other):
        crontab.move(TAKE)
    sleep_until(next_instant(60) + 5)
    copy = host.write("/etc/cron.d/copy", copied.original)

    def passes_without_the_executor() -> int:
        host.run("systemctl stop belfry-cron")
        minute = next_instant(60)
        copied.jobs[0].wait_for(minute, by_belfry=False)
        sleep_until(minute + 3)
        return minute

    minute = passes_without_the_executor()
    other.move(GIVE)
    copy.unlink()
    host.run("systemctl start belfry-cron")
    waiting.jobs[0].wait_for(minute, by_belfry=True)
    until("the refusal", partial(is_refused, company, "web-1-witness-copied-a -N cron"))
    assert copied.jobs[0].instants().count(minute) == 1

    # Now cron ignores the copy before the hand-over can see it.
    copy.write_bytes(copied.original)
    minute = passes_without_the_executor()
    copy.chmod(0o664)
    host.run(copied.command(GIVE))
    host.run("systemctl start belfry-cron")
    until("the refusal", lambda: str(company.cluster.rows("web-1-witness-copied-a -N cron")).count("it is late") == 2)
    assert copied.jobs[0].instants().count(minute) == 1


def test_a_line_that_returns_just_after_the_minute(company: Company) -> None:
    """cron reads its files a second after the full minute, so a run does not look before then."""
    host = start(company)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")
    host.run("systemctl start cron")
    start_unit(company, host)
    crontab.move(TAKE)
    minute = next_instant(60)
    sleep_until(minute + 0.6)
    host.path(crontab.path).write_bytes(crontab.original)
    job = crontab.jobs[0]
    until("a start", lambda: minute in job.instants() or is_refused(company, "web-1-witness-shop-a -N cron"))
    sleep_until(minute + 8)
    assert job.instants().count(minute) <= 1
