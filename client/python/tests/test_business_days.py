"""Holds the business days of a real node against numpy and dateutil. Each case follows from its seed."""

import json
import os
import random
import subprocess
import urllib.request
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any, Literal

import numpy as np
import pytest
from conftest import Node
from dateutil import rrule
from harness.python.checkout import binary

NAMES = ["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"]
ZONES = ["UTC", "Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Pacific/Kiritimati"]
FIRST_SEED = int(os.environ.get("BELFRY_TEST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + 25)

# The oracles get a year on both sides of the years that are compared, because instants move across their ends.
START, END = datetime(2027, 1, 1), datetime(2032, 1, 1)
YEARS = ("2028", "2029", "2030")


def call(node: Node, method: str, path: str, body: object) -> Any:
    url, headers = f"http://{node.web}/v1/namespaces/days{path}", {"Content-Type": "application/json"}
    request = urllib.request.Request(url, json.dumps(body).encode(), headers, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
        return json.load(answer)


def check(node: Node, chance: random.Random, rule: dict[str, Any], expected: Any, **more: Any) -> None:
    """Compares the days on which a rule fires, and checks that each fire keeps its time of day."""
    timing = {"include": [{"calendar": {**rule, "times": ["09:30"]}}], "time_zone": chance.choice(ZONES), **more}
    request = {"timing": timing, "count": 800, "from_time": "2027-12-25T00:00:00Z"}
    fires = [fire["local_time"].split()[1:3] for fire in call(node, "POST", ":previewTiming", request)["fires"]]
    days = sorted({str(day)[:10] for day in expected if str(day).startswith(YEARS)})
    assert [fire for fire in fires if fire[0].startswith(YEARS)] == [[day, "09:30:00"] for day in days], timing


def working_days(node: Node, chance: random.Random) -> tuple[np.busdaycalendar, dict[str, Any]]:
    """A workweek and holidays, some of them for weeks: for numpy, and as the fields of a timing."""
    week = chance.sample(range(7), chance.randint(3, 7))
    firsts = [START.date() + timedelta(chance.randrange(5 * 365)) for _ in range(60)]
    days = [str(first + timedelta(more)) for first in firsts for more in range(chance.choice([1, 1, 1, 2, 5, 40]))]
    for name, part in (("even", days[::2]), ("odd", days[1::2])):
        call(node, "PUT", f"/calendars/{name}", {"days": part, "time_zone": chance.choice(["", *ZONES])})
    calendars = [{"calendar": name, "mode": "EXCLUDE"} for name in ("even", "odd")]
    oracle = np.busdaycalendar([day in week for day in range(7)], np.array(days, "datetime64[D]"))
    return oracle, {"workweek": ",".join(NAMES[day] for day in week), "calendars": calendars}


@pytest.mark.parametrize("seed", SEEDS)
def test_instants_move_as_numpy_rolls_them(node: Node, seed: int) -> None:
    chance = random.Random(seed)
    oracle, fields = working_days(node, chance)
    month_days = [chance.choice([1, -1]) * chance.randint(1, 31) for _ in range(chance.randint(1, 4))]
    named = np.array(list(rrule.rrule(rrule.MONTHLY, START, until=END, bymonthday=month_days)), "datetime64[D]")
    rolls: dict[str, Literal["forward", "backward", "nat"]] = {"NEXT": "forward", "PREVIOUS": "backward", "SKIP": "nat"}
    for policy, roll in rolls.items():
        expected = np.busday_offset(named, 0, roll=roll, busdaycal=oracle)
        check(node, chance, {"month_days": month_days}, expected, on_holiday=f"ON_HOLIDAY_{policy}", **fields)


@pytest.mark.parametrize("seed", SEEDS)
def test_working_days_are_counted_as_numpy_counts_them(node: Node, seed: int) -> None:
    chance = random.Random(seed)
    oracle, fields = working_days(node, chance)
    numbers = [chance.choice([1, -1]) * chance.randint(1, most) for most in (3, 12, 25)]
    months = np.arange("2028-01", "2031-01", dtype="datetime64[M]")
    expected: list[Any] = []
    for number in numbers:
        first, offset = (months, number - 1) if number > 0 else (months + np.timedelta64(1, "M"), number)
        days = np.busday_offset(first.astype("datetime64[D]"), offset, roll="forward", busdaycal=oracle)
        expected.extend(days[days.astype("datetime64[M]") == months])
    check(node, chance, {"workdays": numbers}, expected, **fields)


@pytest.mark.parametrize("seed", SEEDS)
def test_weeks_are_counted_as_dateutil_counts_them(node: Node, seed: int) -> None:
    chance = random.Random(seed)
    first, weeks = START + timedelta(chance.randrange(700)), chance.randint(1, 9)
    weekdays = chance.sample(range(7), chance.randint(1, 3))
    expected = rrule.rrule(rrule.WEEKLY, first, weeks, wkst=first.weekday(), until=END, byweekday=weekdays)
    rule = {"weekdays": [{"day": NAMES[day]} for day in weekdays], "weeks": weeks, "from_date": str(first.date())}
    check(node, chance, rule, expected)


@pytest.mark.parametrize("seed", range(12))
def test_an_import_expands_rules_as_dateutil_does(node: Node, tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    events, expected = [], set[date]()
    for number in range(6):
        day, month, nth = chance.choice(NAMES)[:2], chance.randint(1, 12), chance.choice([-2, -1, 1, 2, 3, 4])
        forms = [
            "YEARLY",
            f"YEARLY;BYMONTH={month}",
            f"YEARLY;BYMONTH={month};BYDAY={nth}{day}",
            f"YEARLY;BYWEEKNO={month};BYDAY={day}",
            f"MONTHLY;BYMONTHDAY={nth * 7}",
            f"MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS={nth}",
            f"WEEKLY;WKST=SU;BYDAY=SU,{day}",
        ]
        end = chance.choice(["", f";COUNT={chance.randint(1, 40)}", f";UNTIL=2029{month:02}15"])
        text = f"FREQ={chance.choice(forms)};INTERVAL={chance.randint(1, 3)}{end}"
        start = rrule.rrulestr(text, dtstart=datetime(2024, 1, 1) + timedelta(chance.randrange(700)))[0]
        found = rrule.rrulestr(text, dtstart=start).between(START, END - timedelta(1), inc=True)
        expected.update(one.date() for one in found)
        events.append(f"BEGIN:VEVENT\nUID:{number}\nDTSTART;VALUE=DATE:{start:%Y%m%d}\nRRULE:{text}\nEND:VEVENT\n")
    file = tmp_path / "rules.ics"
    file.write_text(f"BEGIN:VCALENDAR\n{''.join(events)}END:VCALENDAR\n")
    name = f"days/rules-{seed}"
    stored = node.json("calendar", "import", name, str(file), "--from", "2027-01-01", "--until", "2031-12-31")
    assert stored["days"] == sorted(map(str, expected)), events
    assert stored["complete_until"] == "2031-12-31"


def test_an_import_leaves_out_working_days_and_names_events_without_a_length(node: Node, tmp_path: Path) -> None:
    events = [
        "SUMMARY:Rest\nDTSTART;VALUE=DATE:20271001\nX-APPLE-SPECIAL-DAY:WORK-HOLIDAY",
        "SUMMARY:Work\nDTSTART;VALUE=DATE:20271009\nX-APPLE-SPECIAL-DAY:ALTERNATE-WORKDAY",
        "SUMMARY:Moment\nDTSTART:20271225T000000",
    ]
    text = "".join(f"BEGIN:VEVENT\n{event}\nEND:VEVENT\n" for event in events)
    file = tmp_path / "feed.ics"
    file.write_text(f"BEGIN:VCALENDAR\n{text}END:VCALENDAR\n")
    words = ["calendar", "import", "days/marked", str(file), "--from", "2027-01-01", "-o", "json"]
    done = subprocess.run([binary(), "--endpoint", node.endpoint, *words], capture_output=True, text=True, check=True)
    assert json.loads(done.stdout)["days"] == ["2027-10-01"]
    assert "event `Moment` has no length" in done.stderr


def test_an_import_takes_events_by_name_and_notes_the_end_of_the_file(node: Node) -> None:
    samples = Path(__file__).parents[2] / "cli/tests/data/calendars"

    def imported(file: str, flags: str) -> Any:
        return node.json("calendar", "import", "days/feed", str(samples / file), "--from", "2027-01-01", *flags.split())

    national = "--until 2027-12-31 --only PUBLIC --except shire"
    assert imported("holidays.ics", national)["days"] == ["2027-05-31", "2027-12-27"]
    assert imported("holidays.ics", f"{national} --also village")["days"] == ["2027-05-31", "2027-07-14", "2027-12-27"]
    company = imported("company.ics", "--only move")
    assert (len(company["days"]), len(company["periods"]), company["complete_until"]) == (3, 1, "2027-12-31")
    again = imported("holidays.ics", national)
    assert (again["days"], again["periods"]) == (["2027-05-31", "2027-12-27"], company["periods"])


def test_an_import_adds_days_and_working_days_beside_an_unreadable_event(node: Node, tmp_path: Path) -> None:
    events = [
        "SUMMARY:Rest\nDESCRIPTION:Work on the 9th\nDTSTART:20271001",
        "SUMMARY:Work\nDTSTART:20271009T090000\nDTEND:20271009T180000",
        "SUMMARY:Party\nDTSTART;TZID=Nowhere:20271010T150000\nDURATION:PT3H",
    ]
    text = "".join(f"BEGIN:VEVENT\n{event}\nEND:VEVENT\n" for event in events)
    file = tmp_path / "feed.ics"
    file.write_text(f"BEGIN:VCALENDAR\n{text}END:VCALENDAR\n")
    node.json("calendar", "set", "days/merged", "--day", "2026-12-31")
    words = ["calendar", "import", "days/merged", str(file), "--from", "2027-01-01", "--working", "work"]
    refused = subprocess.run(
        [binary(), "--endpoint", node.endpoint, *words], capture_output=True, text=True, check=False
    )
    assert refused.returncode == 2
    assert "event `Party`: unknown time zone" in refused.stderr
    typo = [binary(), "--endpoint", node.endpoint, *words, "--except", "party", "--except", "Motehr"]
    assert "no event has `Motehr`" in subprocess.run(typo, capture_output=True, text=True, check=False).stderr
    assert node.json("calendar", "get", "days/merged")["days"] == ["2026-12-31"]
    stored = node.json(*words, "--except", "party")
    assert stored["days"] == ["2026-12-31", "2027-10-01"]
    assert (stored["working_days"], stored["periods"]) == (["2027-10-09"], [])
