"""Holds the keywords against the flags, by the schedules of client/every-field.txt, which set every field."""

import shlex
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from conftest import Node

import belfry
from belfry import Settings
from belfry.testing import FakeClient

LINES = (Path(__file__).parents[2] / "every-field.txt").read_text().splitlines()
FLAGS = dict(line.split(": ", 1) for line in LINES if not line.startswith("#"))

MINUTE, HOUR = timedelta(minutes=1), timedelta(hours=1)
YEAR_2098, YEAR_2099 = (datetime(year, 1, 1, tzinfo=UTC) for year in (2098, 2099))
MONDAY = "years=2099 months=1 days=1,2,3,4,5,6,7 weekdays=MON#1 times=09:00"


def hourly(settings: Settings) -> Settings:
    return {"every": HOUR, "handler": "h", **settings}


KEYWORDS: dict[str, Settings] = {
    "rules": Settings(
        cron="0 9 * * *",
        quartz="0 0 10 ? * 2",
        every=2 * HOUR,
        phase=5 * MINUTE,
        at=YEAR_2099,
        at_local="2099-12-24T18:00",
        calendar_rule=MONDAY,
        handler="h",
    ),
    "exclusions": hourly(
        Settings(
            exclude_cron="0 9 * * *",
            exclude_quartz="0 0 10 ? * 2",
            exclude_every=24 * HOUR,
            exclude_phase=3 * HOUR,
            exclude_at=YEAR_2099,
            exclude_at_local="2099-12-24T18:00",
            exclude_calendar_rule=MONDAY,
        )
    ),
    "bounds": hourly(
        Settings(
            tz="Europe/Berlin",
            start=YEAR_2098,
            end=YEAR_2099,
            spread=MINUTE,
            calendar="open",
            exclude_calendar="closed",
            freeze_calendar="frozen",
        )
    ),
    "payday": Settings(
        calendar_rule="weekdays=FRI weeks=2 from=2027-01-08 times=09:00",
        on_holiday="previous",
        workweek="SUN-THU",
        handler="h",
    ),
    "closing": Settings(
        calendar_rule="workdays=-1 times=18:00",
        exclude_calendar_rule="weekdays=FRI workdays=-1 weeks=2 from=2027-01-08 times=18:00",
        on_holiday="next",
        handler="h",
    ),
    "working": Settings(cron="0 9 * * *", on_holiday="skip", handler="h"),
    "never": Settings(cron="0 0 30 2 *", quartz="0 0 0 30 2 ?", allow_never=True, handler="h"),
    "delay": Settings(delay=HOUR, handler="h", payload={"order": 7}),
    "chain": Settings(after=["extract", "rates:ended", "load:failed"], handler="h"),
    "shell": Settings(
        every=HOUR, command="date", env={"A": "b"}, secrets={"KEY": "shop"}, workdir="/data", user="shop", stdin=b"text"
    ),
    "program": Settings(every=HOUR, command=["id", "-u"]),
    "container-shell": Settings(
        every=HOUR, image="backup:3", command="date", env={"A": "b"}, workdir="/data", user="shop", stdin=b"text"
    ),
    "container-options": Settings(
        every=HOUR,
        image="backup:3",
        command=["id", "-u"],
        volumes=["/srv/in:/in:ro", "cache:/cache"],
        network="shop",
        memory="512MiB",
        cpus=0.5,
        pull=True,
    ),
    "container-program": Settings(every=HOUR, image="backup:3", command=["id", "-u"]),
    "request": Settings(
        every=HOUR,
        url="https://shop.example/",
        http_method="PUT",
        headers={"X-Team": "shop"},
        secret_headers={"Authorization": "shop"},
        body=b"text",
        success_codes=[204],
    ),
    "placement": hourly(
        Settings(
            pool="mail",
            executor_labels={"zone": "eu"},
            priority=7,
            labels={"team": "shop"},
            description="text",
            max_runs=100,
        )
    ),
    "items": hourly(Settings(each=["a", "b"], each_max=1)),
    "roster": hourly(Settings(each_executor=True, each_forget_after=120 * MINUTE)),
    "limits": hourly(
        Settings(start_deadline=MINUTE, attempt_timeout=2 * MINUTE, lease=3 * MINUTE, cancel_grace=4 * MINUTE)
    ),
    "failures": hourly(
        Settings(
            on_unknown="retry",
            retries=2,
            retry_backoff=MINUTE,
            retry_max_backoff=2 * MINUTE,
            no_retry_codes=[64],
            pause_after_failures=3,
        )
    ),
    "params": Settings(
        cron="0 0 30 2 *",
        allow_never=True,
        handler="h",
        params={"region": "eu", "customer": None},
        param_choices={"region": ["eu", "us"]},
    ),
    "upkeep": hourly(
        Settings(
            keep_for=2 * HOUR,
            keep_count=50,
            start_grace=MINUTE,
            success_within=3 * HOUR,
            warn_after=4 * MINUTE,
            done_within=5 * HOUR,
        )
    ),
    "defaults": hourly(
        Settings(
            overlap="hold-one",
            misfire="coalesce",
            on_unknown="hold",
            window="since-instant",
            owes="latest",
            then_delete=False,
            no_liveness=False,
        )
    ),
    "no-defaults": hourly(
        Settings(
            overlap="skip",
            misfire="skip",
            on_unknown="pause",
            window="since-success",
            owes="each",
            then_delete=True,
            no_liveness=True,
        )
    ),
    "buffer-all": hourly(
        Settings(overlap="buffer-all", overlap_limit=3, misfire="fire-all", misfire_limit=4, misfire_window=5 * HOUR)
    ),
    "allow": hourly(Settings(overlap="allow", on_unknown="fail")),
    "cancel-running": hourly(Settings(overlap="cancel-running")),
}


@pytest.fixture(scope="module")
def client(node: Node) -> belfry.Client:
    for day, calendar in enumerate(("open", "closed", "frozen"), start=1):
        node("-N", "fields", "calendar", "set", calendar, "--day", f"2098-06-0{day}")
    for named in ("extract", "rates", "load"):
        node("schedule", "create", f"fields/{named}", "--cron", "0 0 1 1 *", "--handler", "h")
    return belfry.Client(node.endpoint, namespace="fields")


def declaration(node: Node, name: str) -> dict[str, Any]:
    """The schedule as the node has it, without the fields that only nodes set."""
    schedule = node.json("schedule", "get", f"fields/{name}")
    own = ("name", "uid", "etag", "generation", "create_time", "update_time", "status")
    return {field: value for field, value in schedule.items() if field not in own}


@pytest.mark.parametrize("name", FLAGS)
def test_the_keywords_set_what_the_flags_set_and_are_read_back(client: belfry.Client, node: Node, name: str) -> None:
    assert name in KEYWORDS, f"declare the line `{name}` of client/every-field.txt in KEYWORDS"
    node("schedule", "create", f"fields/{name}-flags", *shlex.split(FLAGS[name]))
    by_flags = declaration(node, f"{name}-flags")
    if name == "defaults":
        # A node fills in defaults, so only a change shows that their keywords are heeded.
        client.ensure(name, **KEYWORDS["no-defaults"])
    read_back = client.ensure(name, **KEYWORDS[name]).settings
    assert declaration(node, name) == by_flags, (
        "add the keyword in belfry/settings.py, src/schedule/mod.rs and KEYWORDS"
    )

    client.ensure(f"{name}-copy", **read_back)
    assert declaration(node, f"{name}-copy") == by_flags, "read the field back in src/schedule/stored.rs"
    if name != "defaults":
        assert KEYWORDS[name].items() <= read_back.items()
    assert FakeClient().ensure(name, **KEYWORDS[name]).settings == read_back
    client.forget_all([name, f"{name}-flags", f"{name}-copy"])
