"""The packaged belfry-cron.service under a real systemd: its users, and a reboot."""

import time
from functools import partial

from harness.python.times import until
from hosts.cron.company import GIVE, TAKE, Company, next_instant, side_by_side, sleep_until
from hosts.cron.timers import EXACT, INSTANT, PERIOD, PERSISTENT, Timer, enable, judge, start, start_unit


def test_a_reboot_in_between(company: Company) -> None:
    host = start(company)
    start_unit(company, host)
    # The events before the reboot, and those after it.
    halves = [
        ([TAKE], [INSTANT, GIVE]),
        (["stopped"], [INSTANT, TAKE, INSTANT, GIVE]),
        (["barred"], [INSTANT, TAKE, INSTANT, GIVE]),
        ([TAKE, INSTANT, "paused"], [INSTANT, GIVE]),
        ([TAKE, INSTANT, "unbarred"], [INSTANT, GIVE]),
        ([TAKE, INSTANT, GIVE], []),
    ]
    stories = {
        Timer(company, host, f"{kind}{number}", settings): story
        for kind, settings in (("exact", EXACT), ("persistent", PERSISTENT))
        for number, story in enumerate(halves)
    }
    first = enable(host, list(stories))
    begun_at = int(time.time())
    side_by_side({timer.name: partial(timer.tell, before) for timer, (before, _) in stories.items()})

    # A shutdown kills the jobs that systemd has started, so it comes between two instants.
    sleep_until(next_instant(PERIOD) + 5)
    until("all jobs to end", lambda: not any(timer.job.open_starts() for timer in stories))
    down_at = int(time.time())
    host.reboot_systemd()
    up_at = int(time.time())
    company.wait_for_executors(1)
    for timer, (before, _) in stories.items():
        if before[-1] in (TAKE, GIVE):
            timer.check_with(by_belfry=before[-1] == TAKE)
    side_by_side({timer.name: partial(timer.tell, after) for timer, (_, after) in stories.items()})

    def may_lack(timer: Timer) -> range:
        """systemd skips instants while it is down. A timer that starts at boot skips or merges those since its stop."""
        last_event = stories[timer][0][-1]
        return {
            "stopped": range(begun_at, up_at + 1),
            "unbarred": range(begun_at, up_at + 1),
            GIVE: range(down_at, up_at + 1),
        }.get(last_event, range(0))

    judge(first, may_lack)


def test_the_unit_needs_its_users(company: Company) -> None:
    host = start(company)
    host.run("systemctl start belfry-cron", 1)
    host.write("/etc/belfry/cron.env", "BELFRY_CRON_NAMESPACE=cron\n")
    host.run("systemctl start belfry-cron")
    until("the unit to fail", lambda: host.call("systemctl is-failed belfry-cron").returncode == 0)
    assert host.run("systemctl show --value --property NRestarts belfry-cron") == "0\n"
