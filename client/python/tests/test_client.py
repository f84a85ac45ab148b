"""The clients of a real node."""

import asyncio
import os
import signal
import threading
from datetime import UTC, datetime, timedelta
from types import MappingProxyType
from typing import Any

import pytest
from conftest import Node, Start, serving

import belfry


def soon() -> datetime:
    return datetime.now(UTC) + timedelta(hours=1)


@pytest.fixture
def client(node: Node) -> belfry.Client:
    return belfry.Client(node.endpoint)


def test_a_schedule_is_ensured_triggered_and_found(client: belfry.Client) -> None:
    executor = belfry.Executor()

    @executor.handler("greet")
    def greet(_: belfry.Run, whom: str) -> None:
        print("hello", whom)

    with serving(executor):
        made = client.ensure("greet", cron="0 9 * * 1-5", tz="Europe/Berlin", handler="greet", payload="Ann")
        assert made.name == "namespaces/default/schedules/greet"
        assert made.state == "ACTIVE"
        assert made.next_time is not None
        assert made.next_time > datetime.now(UTC)
        run = client.trigger("greet").wait(timeout=60)
    assert (run.state, run.output, run.succeeded, run.schedule) == ("SUCCEEDED", "hello Ann\n", True, "greet")
    assert run.begin_time is not None
    assert client.find_run(run.name) == run
    assert [found.name for found in client.runs("greet", states=["SUCCEEDED"])] == [run.name]
    assert client.find_run("greet/20261123T020000Z") is None


def test_an_update_keeps_what_it_does_not_name(client: belfry.Client, node: Node) -> None:
    client.ensure("kept", every=timedelta(hours=1), command="true", description="by a person")
    assert client.pause("kept", "holidays").pause_reason == "holidays"
    assert client.ensure("kept", every=7200, command=["true", "x"]).state == "PAUSED"
    assert client.resume("kept").state == "ACTIVE"
    assert [schedule.name.split("/")[-1] for schedule in client.schedules("kept")] == ["kept"]
    client.ensure("kept", every=7200, command="true", start_deadline=60, priority=7)
    client.ensure("kept", every=7200, command="true", reset=["policies", "priority"])
    kept = node.json("schedule", "get", "kept")
    assert "start_deadline" not in kept["policies"], kept
    assert kept["priority"] == 5, kept
    client.forget("kept")
    client.forget("kept")
    assert client.find_schedule("kept") is None


def test_a_quartz_expression_counts_sunday_as_1(client: belfry.Client) -> None:
    made = client.ensure("quartz", quartz="0 0 9 ? 1 2-6 2099", exclude_quartz="* * * ? * 5", handler="x")
    # 1 January 2099 is a Thursday.
    assert made.next_time == datetime(2099, 1, 2, 9, tzinfo=UTC)
    with pytest.raises(belfry.InvalidArgument, match="--cron '0 9 L "):
        client.ensure("quartz", quartz="0 0 9 L * ?", handler="x")
    client.forget("quartz")


URL = "https://shop.example/health"


@pytest.mark.parametrize(
    ("settings", "flags"),
    [
        (belfry.Settings(command="date", env={"TZ": "UTC"}, stdin="x"), "--command date --env TZ=UTC --stdin x"),
        (
            belfry.Settings(command=["id", "-u"], user="shop", secrets={"KEY": "shop"}),
            "--user shop --secret KEY=shop -- id -u",
        ),
        (
            belfry.Settings(image="backup:3", command="date", workdir="/data"),
            "--image backup:3 --command date --workdir /data",
        ),
        (belfry.Settings(image="backup:3"), "--image backup:3"),
        (belfry.Settings(http_post=URL, body="day=7"), f"--http-post {URL} --body day=7"),
        (
            belfry.Settings(http_post=URL, body={"day": 7}, headers={"X-Team": "shop"}),
            f'--http-post {URL} --body {{"day":7}} --header Content-Type:application/json --header X-Team:shop',
        ),
        (
            belfry.Settings(url=URL, http_method="GET", secret_headers={"Authorization": "shop"}, success_codes=[204]),
            f"--url {URL} --http-method GET --secret-header Authorization=shop --success-code 204",
        ),
    ],
)
def test_a_target_has_the_keywords_of_the_flags(
    client: belfry.Client, node: Node, settings: belfry.Settings, flags: str
) -> None:
    client.ensure("by-keywords", **settings)
    node("schedule", "create", "by-flags", "--every", "1h", *flags.split())
    made = [node.json("schedule", "get", name)["target"] for name in ("by-keywords", "by-flags")]
    assert made[0] == made[1]
    client.forget("by-flags")


def test_a_late_reminder_runs_once_and_stays_until_it_is_sent(client: belfry.Client, node: Node) -> None:
    executor, attempts = belfry.Executor(), []

    @executor.handler("mail")
    def mail(_: belfry.Run, order: int) -> None:
        attempts.append(order)
        if len(attempts) <= 2:
            raise ConnectionError("the mail server is away")

    def remind() -> None:
        client.remind("late-7", at, "mail", 7, retries=1, retry_backoff=1, owes="each")

    at = datetime.now(UTC) - timedelta(hours=1)
    with serving(executor):
        remind()
        while not (runs := client.runs("late-7")):
            pass
        assert client.wait(runs[0].name, 60).state == "FAILED"
        remind()
        assert node.json("schedule", "get", "late-7")["liveness"]["owes"].endswith("EACH")
        node("run", "repeat", runs[0].name, "--reason", "the mail server is back", "--wait")
        remind()
    assert client.find_schedule("late-7") is None
    assert attempts == [7, 7, 7]
    with pytest.raises(belfry.InvalidArgument, match="allow_past"):
        client.ensure("late-8", at=at, handler="mail")


def test_reminders_by_the_thousand(client: belfry.Client) -> None:
    at = soon()
    settings = [(f"order-{number}", belfry.Settings(at=at, handler="remind", payload=number)) for number in range(1200)]
    settings[7] = ("order 7", settings[7][1])
    answers = client.ensure_all(settings)
    failed = [answer for answer in answers if isinstance(answer, belfry.BelfryError)]
    assert len(answers) == 1200
    assert answers[7] is failed[0]
    assert len(failed) == 1
    assert isinstance(failed[0], belfry.InvalidArgument)
    client.remind("order-1", at + timedelta(hours=1), "remind", 1)
    moved = client.find_schedule("order-1")
    assert moved is not None
    assert moved.next_time is not None
    assert moved.next_time > at
    assert client.forget_all(f"order-{number}" for number in range(1200)) == [None] * 1200


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"cron": 7}, "cron: "),
        ({"at": datetime(2100, 1, 1)}, "at: give a datetime with a time zone"),
        ({"every": -1}, "every: -1 is not a valid duration"),
        ({"every": 60, "handler": "x", "payload": {1}}, "payload: "),
        ({"every": 60, "command": "true", "payload": 1}, "payload: only a handler takes it"),
        ({"every": 60, "command": "true", "handler": "x"}, "command: handler already names the target"),
        ({"every": 60, "env": {"A": "b"}}, "env: only a command or a container takes it"),
        ({"every": 60, "http_post": "https://shop.example", "http_method": "GET"}, "http_post already sets"),
        ({"every": 60, "http_post": "https://shop.example", "body": {1}}, "body: "),
        ({"every": 60, "command": "true", "stdin": 7}, "stdin: "),
        ({"every": 60, "handler": "x", "overlap": "both"}, "overlap: .* write hold-one, skip, "),
        ({"every": 60, "handler": "x", "colour": "red"}, "colour: a schedule has no such setting"),
        ({"every": 60, "handler": "x", "retries": -1}, "retries: "),
    ],
)
def test_wrong_settings_are_named(client: belfry.Client, settings: dict[str, Any], words: str) -> None:
    with pytest.raises((TypeError, ValueError), match=words):
        client.ensure("wrong", **settings)


def test_mappings_need_not_be_dicts(client: belfry.Client, node: Node) -> None:
    one, secrets = MappingProxyType({"A": "b"}), MappingProxyType({"KEY": "shop"})
    client.ensure("mapped", command="true", env=one, secrets=secrets, labels=one, executor_labels=one)
    mapped = node.json("schedule", "get", "mapped")
    assert mapped["target"]["command"]["environment"] == mapped["labels"] == {"A": "b"}
    client.ensure("mapped", command="true", labels={}, executor_labels={})
    mapped = node.json("schedule", "get", "mapped")
    assert mapped["labels"] == mapped["executor_labels"] == {}


def test_a_schedule_that_was_to_be_deleted_can_stay(client: belfry.Client, node: Node) -> None:
    is_deleted = []
    for then_delete in ({"then_delete": True}, {}, {"then_delete": False}):
        client.ensure("stays", at=soon(), handler="x", **then_delete)  # type: ignore[arg-type]
        is_deleted.append(node.json("schedule", "get", "stays")["completion_action"] == "COMPLETION_ACTION_DELETE")
    assert is_deleted == [True, True, False]


def test_errors_are_exceptions_by_kind(client: belfry.Client) -> None:
    with pytest.raises(belfry.NotFound) as missing:
        client.trigger("none")
    assert missing.value.reason == "SCHEDULE_NOT_FOUND"
    with pytest.raises(belfry.InvalidArgument, match="cron") as wrong:
        client.ensure("wrong", cron="every day", handler="x")
    assert "timing.include[0]" in wrong.value.fields[0][0]
    client.ensure("waits", handler="nobody-has-it")
    with pytest.raises(belfry.NotEnded, match="has not ended within"):
        client.trigger("waits").wait(timeout=0)
    with pytest.raises(ValueError, match="it has no port"):
        belfry.Client("nowhere")
    with pytest.raises(ValueError, match="credentials: "):
        belfry.Client(token="not one")
    with pytest.raises(ValueError, match=r"states: .* write DUE, RUNNING, "):
        client.runs(states=["failed"])  # type: ignore[list-item]
    assert client.is_connected()


def test_a_watch_tells_of_runs(client: belfry.Client) -> None:
    client.ensure("watched", handler="nobody-has-it")
    changes = client.watch("watched")
    # A watch begins with its first read, so go on triggering until it tells of one.
    is_told = threading.Event()

    def trigger() -> None:
        while not is_told.wait(0.05):
            client.trigger("watched")

    triggers = threading.Thread(target=trigger)
    triggers.start()
    assert next(changes).schedule == "watched"
    is_told.set()
    triggers.join()
    waiting = client.runs("watched", states=["DUE"])[0]
    assert client.cancel(waiting.name, "by the test").state == "CANCELLED"
    later = client.trigger("watched").name.split("/")[-1]
    assert client.cancel(f"watched/{later}", "by the test").state == "CANCELLED"


def test_coroutines_call_at_once(node: Node) -> None:
    async def main() -> None:
        client = belfry.AsyncClient(node.endpoint)
        made = await asyncio.gather(*(client.ensure(f"async-{n}", handler="nobody-has-it") for n in range(20)))
        assert len({schedule.name for schedule in made}) == 20
        run = await client.trigger("async-1")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.wait(run.name), 0.05)
        with pytest.raises(belfry.NotFound):
            await client.trigger("none")
        assert len([schedule async for schedule in client.schedules("async-")]) == 20
        assert await client.is_connected()

    asyncio.run(main())
    asyncio.run(main())


def test_ctrl_c_ends_a_wait(client: belfry.Client, program: Start) -> None:
    client.ensure("waits-long", handler="nobody-has-it")
    started = program(
        "import belfry\nrun = belfry.Client().trigger('waits-long')\nprint('waiting', flush=True)\nrun.wait()"
    )
    started.says("waiting")
    started.terminate(signal.SIGINT)
    code, rest = started.ends()
    assert code == -signal.SIGINT
    assert "KeyboardInterrupt" in rest


def test_a_forked_process_connects_anew(client: belfry.Client) -> None:
    assert client.is_connected()
    child = os.fork()
    if child == 0:
        os._exit(0 if client.is_connected() else 1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert client.is_connected()


def test_under_gevent_a_call_lets_other_greenlets_run(program: Start) -> None:
    # The wait ends only if the main greenlet runs meanwhile.
    started = program("""
from gevent import monkey
monkey.patch_all()
import belfry, gevent

client = belfry.Client()
client.ensure("green", handler="nobody-has-it")
run = client.trigger("green")
waiters = [gevent.spawn(run.wait, 30) for _ in range(3)]
gevent.sleep(0)
waiters.pop().kill()
client.cancel(run.name, "by the test")
print([waiter.get().state for waiter in waiters])
try:
    client.trigger("none")
except belfry.NotFound as error:
    print(error.reason)
""")
    assert started.ends() == (0, "['CANCELLED', 'CANCELLED']\nSCHEDULE_NOT_FOUND\n")
