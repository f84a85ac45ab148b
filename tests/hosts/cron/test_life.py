"""Life after a take-over, beside a real cron and systemd: what jobs see, outages and clones."""

import time

from harness.python.times import until
from hosts.cron.company import GIVE, TAKE, Company, Job, next_instant, sleep_until
from hosts.cron.crontabs import Crontab
from hosts.cron.hosts import Host
from hosts.cron.timers import EXACT, Timer, start, start_unit, write_unit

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
