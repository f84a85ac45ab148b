"""The stand-in and a real node, by the same tests."""

import asyncio
import copy
import itertools
import pickle
from datetime import UTC, datetime, timedelta, timezone
from typing import Any
from zoneinfo import ZoneInfo

import pytest

import belfry
from belfry.testing import FakeAsyncClient, FakeClient

BERLIN = ZoneInfo("Europe/Berlin")
EIGHT = datetime(2099, 7, 1, 8, tzinfo=BERLIN)
NAMESPACES = (f"both-{number}" for number in itertools.count())


@pytest.fixture(params=["stand-in", "node"])
def endpoint(request: pytest.FixtureRequest) -> str | None:
    return str(request.getfixturevalue("node").endpoint) if request.param == "node" else None


@pytest.fixture
def client(endpoint: str | None) -> belfry.Client:
    return (belfry.Client if endpoint else FakeClient)(endpoint, namespace=next(NAMESPACES))


def found(client: belfry.Client, name: str) -> belfry.ScheduleInfo:
    schedule = client.find_schedule(name)
    assert schedule is not None
    return schedule


def test_a_trigger_gives_declared_parameters_only(client: belfry.Client) -> None:
    settings = belfry.Settings(
        handler="nobody", params={"region": "eu", "customer": None}, param_choices={"region": ["eu", "us"]}
    )
    client.ensure("export", **settings)
    assert settings.items() <= found(client, "export").settings.items()
    run = client.trigger("export", params={"customer": "7"}, request_id="export-7")
    assert run.params == {"region": "eu", "customer": "7"}
    assert [listed.params for listed in client.runs("export")] == [run.params]
    for wrong in ({}, {"customer": "7", "region": "mars"}, {"customer": "7", "colour": "red"}, {"customer": "7\n"}):
        with pytest.raises(belfry.InvalidArgument):
            client.trigger("export", params=wrong)
    with pytest.raises(belfry.InvalidArgument):
        client.trigger("export", params={"customer": "8"}, request_id="export-7")


def test_a_chain_is_stored_and_triggered_as_a_whole(client: belfry.Client) -> None:
    load = belfry.Settings(handler="nobody", after=["extract:ended"])
    client.ensure_all([("load", load), ("extract", belfry.Settings(handler="nobody", cron="@yearly"))])
    assert load.items() <= found(client, "load").settings.items()
    if isinstance(client, FakeClient):
        return  # It stores `after`, and has no chains.
    assert found(client, "load").next_time == found(client, "extract").next_time
    client.trigger("extract", downstream=True)
    assert [run.state for run in client.runs("load")] == ["DUE"]
    with pytest.raises(belfry.BelfryError, match="forms a cycle"):
        client.ensure("extract", handler="nobody", after="load")


def test_a_reminder_is_read_back_moved_and_forgotten(client: belfry.Client) -> None:
    @belfry.Executor().handler("send-reminder")
    def send(_: belfry.Run, order: dict[str, int]) -> None: ...

    client.remind("appointment-7", EIGHT, send, {"id": 7}, tz=BERLIN, labels={"clinic": "north"}, retries=3)
    reminder = found(client, "appointment-7")
    assert (reminder.state, reminder.next_time, reminder.tz) == ("ACTIVE", EIGHT, "Europe/Berlin")
    assert (reminder.payload, reminder.labels) == ({"id": 7}, {"clinic": "north"})
    assert belfry.Settings(at=EIGHT, handler="send-reminder", retries=3).items() <= reminder.settings.items()

    moved: belfry.Settings = {**reminder.settings, "at": EIGHT + timedelta(days=1)}
    assert client.ensure("appointment-7", **moved).settings == moved
    client.forget("appointment-7")
    client.forget("appointment-7")
    assert client.find_schedule("appointment-7") is None


def test_an_update_keeps_the_pause_and_what_it_does_not_name(client: belfry.Client) -> None:
    client.ensure("kept", cron="0 9 1 1 *", exclude_cron="* * 24 12 *", handler="h", priority=7, no_retry_codes=[3])
    with pytest.raises(belfry.InvalidArgument, match="reason: is required"):
        client.pause("kept", "")
    paused = client.pause("kept", "holidays")
    assert (paused.state, paused.pause_reason) == ("PAUSED", "holidays")
    with pytest.raises(belfry.InvalidArgument, match="would end the recurrence"):
        client.ensure("kept", at=EIGHT, handler="h")
    kept = client.ensure("kept", at=EIGHT, every=365 * 86_400, start=EIGHT, handler="h", no_retry_codes=[], tz=UTC)
    assert (kept.state, kept.settings["priority"], kept.tz, kept.next_time) == ("PAUSED", 7, "UTC", EIGHT)
    assert not kept.settings.keys() & {"cron", "exclude_cron", "no_retry_codes"}
    assert client.resume("kept").state == "ACTIVE"
    assert client.ensure("kept", handler="h", reset="priority").settings["priority"] == 5
    # Only the stored policy makes this a mistake.
    client.ensure("kept", handler="h", overlap="allow")
    with pytest.raises(belfry.InvalidArgument, match="SINCE_SUCCESS needs"):
        client.ensure("kept", handler="h", window="since-success")


@pytest.mark.parametrize("empty", [{"cron": None}, {"cron": []}, {"every": None}, {"after": None}])
def test_an_empty_setting_ends_no_timing(client: belfry.Client, empty: Any) -> None:
    for _ in ("new", "by hand"):
        client.ensure("bill", handler="h", **empty)
    client.ensure("bill", at=EIGHT, handler="h", **empty)
    with pytest.raises(belfry.InvalidArgument, match="would end the timing of bill"):
        client.ensure("bill", handler="h", **empty)
    answers = client.ensure_all((name, empty | {"handler": "h"}) for name in ("a", "bill", "b"))
    assert [isinstance(answer, belfry.InvalidArgument) for answer in answers] == [False, True, False]
    assert found(client, "bill").next_time == EIGHT
    assert client.ensure("bill", handler="h").next_time is None


def test_no_items_and_a_wrong_payload_are_logged(client: belfry.Client, caplog: pytest.LogCaptureFixture) -> None:
    @belfry.Executor().handler("dun")
    def dun(_: belfry.Run, due: datetime) -> None: ...

    client.remind("right", EIGHT, dun, EIGHT)
    assert caplog.messages == []
    client.remind("wrong", EIGHT, dun, "soon")
    assert "wrong: the handler 'dun' cannot read this payload" in caplog.text
    client.ensure("tenants", handler="h", each=[])
    assert "tenants: `each` is empty" in caplog.text


def test_resume_with_a_reason_spares_other_pauses(client: belfry.Client) -> None:
    client.ensure("pay", at=EIGHT, handler="h")
    client.pause("pay", "audit")
    client.pause("pay", "deploy")
    assert client.resume("pay", reason="deploy").pause_reason == "audit"
    with pytest.raises(ValueError, match="reason is empty"):
        client.resume("pay", reason="")
    assert client.resume("pay").state == "ACTIVE"


def test_lists_of_rules_are_read_back(client: belfry.Client) -> None:
    hour, day = timedelta(hours=1), timedelta(days=1)
    rules = belfry.Settings(every=[hour, day], phase=[timedelta(0), hour / 2], at=[EIGHT, EIGHT + day, EIGHT + 2 * day])
    assert rules.items() <= client.ensure("lists", **rules | belfry.Settings(handler="h")).settings.items()


@pytest.mark.parametrize(
    ("payload", "value", "setting"),
    [
        (None, None, None),
        (0, 0, 0),
        ("ä", "ä", "ä"),
        (b'{"a": 1}', {"a": 1}, b'{"a": 1}'),
        (b"null", None, b"null"),
        (b"\xff", b"\xff", b"\xff"),
        (b'"\\ud800"', b'"\\ud800"', b'"\\ud800"'),
    ],
)
def test_a_payload_is_read_back_so_that_ensure_keeps_its_bytes(
    client: belfry.Client, payload: object, value: object, setting: object
) -> None:
    stored = client.ensure("payload", handler="h", payload=payload)
    assert (stored.payload, stored.settings.get("payload")) == (value, setting)


@pytest.mark.parametrize(
    ("name", "settings", "error", "words"),
    [
        ("appointment:7", {}, belfry.InvalidArgument, "replace the other characters, as in `appointment-7`"),
        ("x" * 129, {}, belfry.InvalidArgument, "129 bytes: at most 128"),
        ("wrong", {"cron": "every day"}, belfry.InvalidArgument, r"timing.include\[0\]"),
        ("wrong", {"at": datetime(2020, 1, 1, tzinfo=BERLIN)}, belfry.InvalidArgument, "must be in the future"),
        ("wrong", {"payload": bytes(300_000)}, belfry.InvalidArgument, "limits.payload_bytes_max"),
        ("wrong", {"lease": 1}, belfry.InvalidArgument, "lease_duration"),
        ("wrong", {"tz": "Berlin"}, belfry.InvalidArgument, "Europe/Berlin"),
        ("wrong", {"tz": timezone(timedelta(hours=2))}, ValueError, "tz: .* has no IANA name"),
        ("wrong", {"handler": found}, ValueError, "handler: found is not a handler"),
        ("wrong", {"every": [60, 90], "phase": 5}, TypeError, "phase: give one for each interval"),
        ("wrong", {"retrys": 3}, TypeError, "retrys: a schedule has no such setting"),
    ],
)
def test_mistakes_are_refused(
    client: belfry.Client, name: str, settings: dict[str, Any], error: type[Exception], words: str
) -> None:
    given: dict[str, Any] = {"handler": "h", **settings}
    with pytest.raises(error, match=words):
        client.ensure(name, **given)
    assert list(client.schedules()) == []


def test_every_call_names_the_fix_for_a_key(client: belfry.Client) -> None:
    for call in (client.forget, client.find_schedule, client.trigger):
        with pytest.raises(belfry.InvalidArgument, match="as in `appointment-7`"):
            call("appointment:7")


def test_a_reminder_may_be_late(client: belfry.Client) -> None:
    past = datetime(2020, 1, 1, tzinfo=BERLIN)
    assert client.remind("late", past, "h").settings["at"] == past


def test_batches_answer_for_each_and_lists_are_filtered(client: belfry.Client) -> None:
    shop = belfry.Settings(handler="h", labels={"team": "shop"})
    answers = client.ensure_all([("b", shop), ("a b", shop), ("a", shop), ("c", belfry.Settings(handler="h"))])
    assert [isinstance(answer, belfry.InvalidArgument) for answer in answers] == [False, True, False, False]
    assert list(client.schedules("team=shop")) == [answers[2], answers[0]]
    assert client.forget_all(["a", "b", "none"]) == [None] * 3
    assert list(client.schedules()) == [answers[3]]


def test_triggers_with_one_request_id_make_one_run(client: belfry.Client) -> None:
    client.ensure_all((name, belfry.Settings(handler="nobody-has-it")) for name in ("export", "other"))
    first, again = (client.trigger("export", request_id="click-7") for _ in range(2))
    second = client.trigger("export")
    assert first.name == again.name != second.name
    assert [(run.name, run.state) for run in client.runs("export")] == [(second.name, "DUE"), (first.name, "DUE")]
    assert client.runs("other") == client.runs(states=["FAILED"]) == []
    with pytest.raises(belfry.InvalidArgument) as reused:
        client.trigger("other", request_id="click-7")
    with pytest.raises(belfry.NotFound) as missing:
        client.trigger("none")
    assert (reused.value.reason, missing.value.reason) == ("REQUEST_ID_REUSED", "SCHEDULE_NOT_FOUND")
    with pytest.raises(belfry.InvalidArgument, match="request_id: has 65 bytes"):
        client.trigger("export", request_id="x" * 65)
    with pytest.raises(ValueError, match="request_id is empty"):
        client.trigger("export", request_id="")
    with pytest.raises(belfry.NotFound):
        client.runs("none")
    assert len(client.runs("export", limit=0)) == 2

    client.forget("export")
    cancelled = client.find_run(first.name)
    assert cancelled is not None
    assert (cancelled.schedule, cancelled.state, cancelled.reason) == ("export", "CANCELLED", "SCHEDULE_DELETED")


def test_coroutines_have_the_same_calls(endpoint: str | None) -> None:
    async def main(client: belfry.AsyncClient) -> None:
        await client.remind("order-7", EIGHT, "nobody-has-it", 7)
        assert [schedule.payload async for schedule in client.schedules()] == [7]
        runs = await asyncio.gather(*(client.trigger("order-7", request_id="click-8") for _ in range(3)))
        assert {run.name for run in runs} == {run.name for run in await client.runs()}
        assert len(await client.runs()) == 1
        assert await client.is_connected()

    asyncio.run(main((belfry.AsyncClient if endpoint else FakeAsyncClient)(endpoint, namespace=next(NAMESPACES))))


def test_the_stand_in_says_what_it_does_not_do() -> None:
    client = FakeClient()
    client.ensure("export", handler="export")
    with pytest.raises(NotImplementedError, match="a stand-in runs nothing, so it has no `wait`"):
        client.trigger("export").wait()
    with pytest.raises(NotImplementedError, match="no `downstream`"):
        client.trigger("export", downstream=True)
    assert FakeClient().find_schedule("export") is None


def test_results_are_hashed_and_copied() -> None:
    client = FakeClient()
    schedule, run = client.ensure("export", handler="export", payload=7), client.trigger("export")
    assert pickle.loads(pickle.dumps(schedule)).payload == copy.deepcopy(schedule).payload == 7
    assert len({schedule, copy.deepcopy(schedule), run}) == 2


def book(client: belfry.Client, appointment: int, at: datetime) -> None:
    client.remind(f"appointment-{appointment}", at - timedelta(days=1), "remind", appointment)


def test_a_booking_sets_a_reminder() -> None:
    client = FakeClient()
    book(client, 7, datetime(2099, 7, 2, 8, tzinfo=BERLIN))
    [reminder] = client.schedules()
    assert (reminder.next_time, reminder.payload) == (datetime(2099, 7, 1, 8, tzinfo=BERLIN), 7)
