"""Timers go from a real systemd to Belfry and back."""

from functools import partial

from hosts.cron.company import GIVE, IS_LONG, TAKE, Company, side_by_side
from hosts.cron.timers import EXACT, INSTANT, PAIRS, PERSISTENT, RELOADED, Timer, enable, judge, start, start_unit


def test_each_instant_runs_once(company: Company) -> None:
    host = start(company)
    start_unit(company, host)
    plain = [TAKE, TAKE, INSTANT, GIVE, GIVE]
    stories = {
        Timer(company, host, "exact", EXACT): plain,
        Timer(company, host, "persistent", PERSISTENT): plain,
        Timer(company, host, "random", f"{PERSISTENT}\nRandomizedDelaySec=8"): [*plain, INSTANT, *plain],
        Timer(company, host, "reloaded", EXACT): [TAKE, INSTANT, RELOADED],
        Timer(company, host, "inexact", "", period=60): [TAKE, INSTANT, GIVE],
    }
    for number, (taking, giving) in enumerate(PAIRS):
        late = [taking, INSTANT, TAKE, INSTANT, giving, INSTANT, GIVE]
        undone = [taking, INSTANT, GIVE, TAKE, INSTANT, giving, INSTANT, TAKE, GIVE]
        stories[Timer(company, host, f"late{number}", EXACT)] = late
        stories[Timer(company, host, f"undone{number}", PERSISTENT)] = undone
        if IS_LONG:
            stories[Timer(company, host, f"kept{number}", PERSISTENT)] = late
            stories[Timer(company, host, f"back{number}", EXACT)] = undone
    first = enable(host, list(stories))
    side_by_side({timer.name: partial(timer.tell, story) for timer, story in stories.items()})
    judge(first)


def test_one_timer_alone(company: Company) -> None:
    """The reload of another command can hide the state that a killed one has left. Here no other command runs."""
    host = start(company)
    start_unit(company, host)
    timer = Timer(company, host, "alone", EXACT)
    first = enable(host, [timer])
    for taking, giving in PAIRS:
        timer.tell([taking, TAKE, giving, GIVE])
        if IS_LONG:
            timer.tell([taking, GIVE, TAKE, giving, TAKE, GIVE])
    judge(first)
