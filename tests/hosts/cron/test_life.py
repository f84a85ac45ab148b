"""Life after a take-over, beside a real cron and systemd: what jobs see, outages, restored lines and clones."""

import time
from functools import partial

from harness.python.times import seconds, until
from hosts.cron.company import GIVE, TAKE, Company, Job, next_instant, side_by_side, sleep_until
from hosts.cron.crontabs import Crontab
from hosts.cron.hosts import Host
from hosts.cron.timers import EXACT, Timer, enable, start, start_unit, write_unit

# `look NAME` writes all that it sees to a file that is named after its scheduler.
LOOK = """#!/bin/sh
{ id; pwd; umask; nice; ulimit -a; cat; env | sort; } >"/var/lib/witness/seen/$1-${BELFRY_RUN:+belfry}.new"
mv "/var/lib/witness/seen/$1-${BELFRY_RUN:+belfry}.new" "/var/lib/witness/seen/$1-${BELFRY_RUN:+belfry}"
"""
ENVIRONMENT = """export RAILS_ENV=production
export https_proxy="http://proxy.example:3128"
REGION=south # until May
PLAIN=$HOME/x
JOINED=a\\
b
PATH=/opt/bin
HOME=/nowhere
LANG=C
"""
RULES = 'CACHE DEFAULT=@{HOME}/cache\nWHO DEFAULT=nobody OVERRIDE="@{PAM_USER} in ${REGION}"\nEMPTY DEFAULT=""\n'
# These describe one start of a unit. Programs change their logging when they see them.
OF_A_UNIT = ("INVOCATION_ID=", "JOURNAL_STREAM=", "SYSTEMD_EXEC_PID=", "TRIGGER_")


def seen(host: Host, name: str) -> list[str]:
    file = host.path(f"/var/lib/witness/seen/{name}")
    until(name, file.exists)
    return [line for line in file.read_text().splitlines() if not line.startswith(("BELFRY_", *OF_A_UNIT))]


def report(company: Company) -> str:
    return company.cluster.call("report -N cron").stdout


def is_refused(company: Company, schedule: str) -> bool:
    return "not started" in str(company.cluster.rows(schedule))


def test_jobs_see_the_same(company: Company) -> None:
    host = start(company)
    host.write("/usr/local/bin/look", LOOK, 0o755)
    host.run("install -d -m 1777 /var/lib/witness/seen")
    host.write("/etc/environment", ENVIRONMENT)
    host.write("/etc/security/pam_env.conf", RULES)
    host.write("/etc/default/locale", "LANG=C.UTF-8\n")
    lines = [f"* * * * * {user} /usr/local/bin/look line-{user}%input\n" for user in ("root", "shop")]
    host.write("/etc/cron.d/looks", "".join(lines))
    host.run("printf 'PATH=/bin\\n* * * * * /usr/local/bin/look own-root\\n' | crontab -")
    timers = {"timer-plain": "", "timer-root": "User=root", "timer-shop": "User=shop"}
    for name, user in timers.items():
        host.write(f"/etc/systemd/system/{name}.timer", f"[Timer]\nOnCalendar=minutely\n{EXACT}\n")
        service = f"[Service]\nType=oneshot\n{user}\nEnvironment=A=b\nExecStart=/usr/local/bin/look {name}\n"
        host.write(f"/etc/systemd/system/{name}.service", service)
    units = " ".join(f"{name}.timer" for name in timers)
    host.run(f"systemctl set-environment 'SITE=a \"b\" $c' && systemctl start cron {units}")
    start_unit(company, host, "root,shop")
    names = ["line-root", "line-shop", "own-root", *timers]
    sleep_until(next_instant(60) + 5)
    before = {name: seen(host, f"{name}-") for name in names}
    assert {"HOME=/root", "RAILS_ENV=production", "CACHE=/root/cache"} <= set(before["line-root"])

    for source in ("crontab /etc/cron.d/looks", "crontab --user root", f"systemd {units}"):
        assert "Nobody may hear of a failure" in host.run(f"belfry import {source} -N cron {TAKE} --yes")
    sleep_until(next_instant(60))
    assert {name: seen(host, f"{name}-belfry") for name in names} == before
    assert host.call("grep -rE 'BELFRY_(CRON|TOKEN|ENDPOINT)' /var/lib/witness/seen").returncode == 1


def test_lines_that_come_back_or_change(company: Company) -> None:
    host = start(company)
    names = ("restored", "copied", "edited", "set", "deleted", "slow")
    restored, copied, edited, set_anew, deleted, slow = (
        Crontab(company, host, it, f"/etc/cron.d/{it}") for it in names
    )
    timer, removed, upgraded = (Timer(company, host, it, EXACT) for it in ("timer", "removed", "upgraded"))
    host.run("systemctl start cron")
    start_unit(company, host)
    enable(host, [timer, removed, upgraded])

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
        timer.drop_in.unlink()
        host.run("systemctl daemon-reload && systemctl start timer.timer")
        time.sleep(1)
        assert passes(timer.job)[1] == 1

    def is_removed() -> None:
        removed.tell([TAKE])
        host.run("systemctl disable removed.timer && rm /etc/systemd/system/removed.timer && systemctl daemon-reload")
        assert passes(removed.job)[1] == 0
        assert "belfry schedule delete cron/web-1-removed" in host.run(removed.command(TAKE), 1)
        assert not removed.drop_ins()

    def has_a_new_service() -> None:
        upgraded.tell([TAKE])
        host.run("sed -i 's/=hello/=goodbye/' /etc/systemd/system/upgraded.service && systemctl daemon-reload")
        assert passes(upgraded.job)[1] == 0
        assert "or its service was edited" in host.run(upgraded.command(TAKE), 1)
        host.run(f"{upgraded.command(GIVE)} && systemctl disable upgraded.timer && {upgraded.command(TAKE)}")
        host.run("systemctl enable upgraded.timer")
        upgraded.job.wait_for(next_instant(upgraded.job.period), by_belfry=True)

    lines = (comes_back, is_copied, is_edited, has_a_new_variable, is_deleted, overlaps)
    side_by_side({it.__name__: it for it in (*lines, starts_again, is_removed, has_a_new_service)})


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
    timer.drop_in.write_bytes(mark)
    host.run(f"cp -p /root/undone {undone.path} && systemctl stop retaken.timer && systemctl daemon-reload")
    host.run(f"{given.command(GIVE)} && touch {back.path} && systemctl start belfry-cron")
    given.jobs[0].wait_for(minute, by_belfry=True)
    for job in doubled:
        (schedule,) = company.schedules(f"-{job.name}")
        until(f"the refusal of {job.name}", partial(is_refused, company, schedule["name"]))
        assert job.instants().count(minute) == 1


def test_a_late_run_after_a_copy_came_and_went(company: Company) -> None:
    host = start(company)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")
    host.run("systemctl start cron")
    start_unit(company, host)
    crontab.move(TAKE)
    host.run("systemctl stop belfry-cron")
    copy = host.write("/etc/cron.d/copy", crontab.original)
    minute = next_instant(60)
    crontab.jobs[0].wait_for(minute, by_belfry=False)
    sleep_until(minute + 3)
    copy.unlink()
    host.run("systemctl start belfry-cron")
    until("the refusal", partial(is_refused, company, "web-1-witness-shop-a -N cron"))
    assert crontab.jobs[0].instants().count(minute) == 1


def test_a_give_back_names_owed_periods(company: Company) -> None:
    host = start(company)
    host.run("systemctl start cron")
    start_unit(company, host)
    host.write("/etc/cron.d/fails", "* * * * * shop /bin/false\n")
    command = "belfry import crontab /etc/cron.d/fails -N cron"
    host.run(f"{command} {TAKE} --yes")
    sleep_until(next_instant(60))
    until("the failure", lambda: "FAILED" in str(company.cluster.rows("-N cron")))
    assert "owes 1 period(s)" in host.run(f"{command} {GIVE}", 1)


def test_a_night_without_the_host(company: Company) -> None:
    """The clock of the cluster passes a night while the host's executor is away."""
    cluster = company.cluster
    cluster.set_clock(int(time.time()))
    host = start(company)
    host.write(
        "/etc/cron.d/night", "".join(f"0 {hour} * * * shop /usr/local/bin/witness at-{hour}\n" for hour in (1, 4))
    )
    timers = [Timer(company, host, "skips", EXACT), Timer(company, host, "makes-up", "Persistent=true")]
    for timer in timers:
        host.run(f"sed -i 's/^OnCalendar=.*/OnCalendar=02:00/' /etc/systemd/system/{timer.name}.timer")
    host.run("systemctl enable --now cron skips.timer makes-up.timer")
    start_unit(company, host)
    for source in ("crontab /etc/cron.d/night", "systemd skips.timer makes-up.timer"):
        host.run(f"belfry import {source} -N cron {TAKE} --yes")
    host.run("systemctl stop belfry-cron")
    jobs = [Job(host, name, "shop") for name in ("at-1", "at-4", "skips", "makes-up")]
    before = [len(job.starts()) for job in jobs]

    def starts() -> list[int]:
        return [len(job.starts()) - count for job, count in zip(jobs, before, strict=True)]

    def is_waiting_or_missed() -> bool:
        rows = cluster.rows("-N cron")
        return len(rows) >= len(jobs) and [row["state"] for row in rows].count("DUE") == 1

    # Noon of the day after tomorrow, on the host.
    cluster.set_clock(next_instant(86400) + 86400 + 6 * 3600 + 1800)
    cluster.retries = True
    until("the rows of the night", is_waiting_or_missed)
    host.run("systemctl start belfry-cron")
    until("the persistent timer", lambda: starts()[3])
    assert starts() == [0, 0, 0, 1]
    assert {"web-1-witness-at-1", "web-1-witness-at-4", "web-1-skips"} <= {
        name.split("/")[-1] for cause in cluster.attention() for name in cause.get("schedules", [])
    }
    cluster.run("repair cron/web-1-witness-at-1 --yes --reason outage")
    until("the repair", lambda: starts()[0])
    assert starts()[1:] == [0, 0, 1]


def test_two_hosts_of_one_name(company: Company) -> None:
    first = start(company)
    second = company.add_host("web-1", "second")
    write_unit(second)
    second.boot_systemd()
    second.add_users("shop", "anna")
    second.log_in(company.add_account("both", "*"))
    own, other = (Crontab(company, host, "shop", "/etc/cron.d/shop") for host in (first, second))
    for host in company.hosts:
        host.run("systemctl start cron")
    start_unit(company, first)
    own.move(TAKE)

    # The second host starts later, in the same namespace.
    start_unit(company, second, count=2)
    assert "Two executors" in company.cluster.wait_for_cause("OPEN_HAND_OVER")["text"]
    assert "two executors" in second.run(other.command(TAKE), 1)
    assert "nothing to give back" in second.run(other.command(GIVE))
    minute = next_instant(60)
    for job, twin in zip(own.jobs, other.jobs, strict=True):
        job.wait_for(minute, by_belfry=True)
        twin.wait_for(minute, by_belfry=False)

    # In a namespace of its own, it has its own schedules.
    second.run("echo BELFRY_CRON_NAMESPACE=books >>/etc/belfry/cron.env && systemctl restart belfry-cron")
    company.cluster.wait_for_end_of("OPEN_HAND_OVER")
    second.run(other.command(TAKE).replace("-N cron", "-N books"))
    minute = next_instant(60)
    for job in own.jobs + other.jobs:
        job.wait_for(minute, by_belfry=True)
    second.run(other.command(GIVE).replace("-N cron", "-N books"))
    own.check_taken()

    # A full copy of the first host's disk has its marks and its id. A new name sets it apart.
    for path in ("/etc/machine-id", "/etc/belfry/cron.env", own.path):
        second.path(path).write_bytes(first.path(path).read_bytes())
    second.run("systemctl restart belfry-cron")
    company.cluster.wait_for_cause("OPEN_HAND_OVER")
    assert "two executors" in second.run(other.command(GIVE), 1)
    second.run("hostname web-2 && systemctl daemon-reload && systemctl restart belfry-cron")
    company.cluster.wait_for_end_of("OPEN_HAND_OVER")
    second.run(f"{other.command(GIVE)} --accept-changes")
    other.check_restored()
    own.check_taken()
