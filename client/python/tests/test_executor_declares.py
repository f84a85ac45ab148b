"""Executors that declare their schedules, on a node with a key and without a cluster."""

import asyncio
import contextlib
import itertools
import logging
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from conftest import executor_with
from harness.python.cluster import Cluster, started
from harness.python.times import PATIENCE, until

import belfry
from belfry.testing import FakeAsyncClient, FakeClient

NAMESPACES = (f"shop-{number}" for number in itertools.count())
PAY = belfry.schedule("pay", cron="@yearly", handler="pay")
DUNNING = belfry.schedule("dunning", cron="@yearly", handler="dunning")
SCORE = belfry.schedule("score", every=1, handler="score")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("declares")
    with started(folder, 1, "dispatch.roll_back_after=1s") as node:
        yield node


@pytest.fixture
def client(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> belfry.Client:
    """Puts a new namespace and the token of its service into the environment."""
    name = next(NAMESPACES)
    cluster.run("account", "set", name, "--edit", name, "--edit", "other", "--execute", "default")
    monkeypatch.setenv("BELFRY_ENDPOINT", cluster.endpoint)
    monkeypatch.setenv("BELFRY_NAMESPACE", name)
    monkeypatch.setenv("BELFRY_TOKEN", cluster.run("account", "token", name).strip())
    return belfry.Client(timeout=PATIENCE)


def release(*schedules: belfry.Schedule, remove: str | tuple[str, ...] = (), **options: Any) -> belfry.Executor:
    """A process of a service, with a handler for each of its schedules."""
    executor = belfry.Executor(**options)
    for name in {str(schedule.settings["handler"]) for schedule in schedules}:
        executor.handler(name)(lambda run: print(run.schedule))
    executor.declare("shop", schedules, remove=remove)
    return executor


@contextlib.contextmanager
def connected(executor: belfry.Executor) -> Iterator[None]:
    """A start waits only for some seconds, which a busy machine may need."""
    with executor:
        until("the executor is connected", executor.is_connected)
        yield


def active(client: belfry.Client) -> set[str]:
    return {info.name.rpartition("/")[2] for info in client.schedules() if info.state == "ACTIVE"}


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes a start wait for the answer on a busy machine, too."""
    monkeypatch.setattr("belfry.executor._ANSWER_WAIT", PATIENCE)


def in_a_block(executor: belfry.Executor, block: Callable[[], object]) -> None:
    with executor:
        block()


def in_an_event_loop(executor: belfry.Executor, block: Callable[[], object]) -> None:
    async def lifespan() -> None:
        async with executor:
            await asyncio.to_thread(block)

    asyncio.run(lifespan())


Enter = Callable[[belfry.Executor, Callable[[], object]], None]
both_ways = pytest.mark.parametrize("enter", [in_a_block, in_an_event_loop])


@both_ways
@pytest.mark.usefixtures("patient")
def test_the_schedules_exist_when_the_first_start_returns(
    client: belfry.Client, enter: Enter, caplog: pytest.LogCaptureFixture
) -> None:
    executor = release(PAY, DUNNING)

    def block() -> None:
        assert executor.is_connected()
        assert active(client) == {"pay", "dunning"}
        assert client.trigger("pay").wait(PATIENCE).output == "pay\n"

    enter(executor, block)
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []


def test_the_former_set_returns_after_a_roll_back_and_not_at_a_restart(client: belfry.Client) -> None:
    old = release(PAY, DUNNING)
    with connected(old):
        assert active(client) == {"pay", "dunning"}
    with connected(release(PAY, SCORE, remove="dunning")):
        assert active(client) == {"pay", "score"}
        with connected(release(PAY, DUNNING)):
            until("the new schedule has run", lambda: client.runs("score", states=["SUCCEEDED"]))
            assert active(client) == {"pay", "score"}
    until("a run has no executor", lambda: client.runs("score", states=["DUE"]))
    with connected(old):
        until("the former set is in force", lambda: active(client) == {"pay", "dunning"})
        assert client.trigger("dunning").wait(PATIENCE).succeeded
    assert client.runs("score", states=["DUE"]) == []
    assert "WITHDRAWN" in {run.reason for run in client.runs("score", states=["SKIPPED"])}


@both_ways
@pytest.mark.usefixtures("patient")
def test_a_refused_set_fails_the_start(client: belfry.Client, enter: Enter) -> None:
    in_a_block(release(PAY), lambda: None)
    payments = belfry.schedule("payments", cron="@yearly", handler="pay")
    with pytest.raises(belfry.InvalidArgument, match="formerly"):
        enter(release(payments), lambda: pytest.fail("the service has started"))
    assert active(client) == {"pay"}
    enter(release(payments, remove="pay"), lambda: None)
    assert active(client) == {"payments"}


@pytest.mark.usefixtures("patient", "client")
def test_an_account_that_may_not_edit_fails_the_start() -> None:
    for start in (belfry.Executor.start, belfry.Executor.run):
        with pytest.raises(belfry.PermissionDenied, match="foreign"):
            start(release(PAY, namespaces="foreign"))


def test_a_service_starts_while_the_cluster_is_down(
    cluster: Cluster, client: belfry.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("belfry.executor._ANSWER_WAIT", 0.1)
    executor = release(PAY)

    def block() -> None:
        assert not executor.is_connected()

    cluster.kill(cluster.nodes)
    try:
        in_an_event_loop(executor, block)
        executor.start()
        block()
    finally:
        cluster.nodes[0].start()
    try:
        until("the executor is connected", executor.is_connected)
        assert client.trigger("pay").wait(PATIENCE).succeeded
    finally:
        executor.stop()
        executor.join()


@pytest.mark.usefixtures("patient", "client")
def test_a_refusal_after_a_start_without_a_cluster_ends_nothing(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    in_a_block(release(PAY), lambda: None)
    monkeypatch.setattr("belfry.executor._ANSWER_WAIT", 0.1)
    executor = release(belfry.schedule("payments", cron="@yearly", handler="pay"))
    cluster.kill(cluster.nodes)
    try:
        executor.start()
        until("the log names the way out", lambda: "start `belfry dev`" in caplog.text)
    finally:
        cluster.nodes[0].start()
    try:
        until("the log has the refusal", lambda: "formerly" in caplog.text)
    finally:
        executor.stop()
        executor.join()


@pytest.mark.usefixtures("patient")
def test_a_cancelled_start_leaves_no_executor(cluster: Cluster, client: belfry.Client) -> None:
    executor = release(PAY)

    async def lifespan() -> None:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(executor.__aenter__(), 0.05)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    cluster.kill(cluster.nodes)
    try:
        asyncio.run(lifespan())
    finally:
        cluster.nodes[0].start()
    assert executor.join().started == 0


def test_it_takes_only_the_runs_of_its_own_namespace(client: belfry.Client) -> None:
    other = belfry.Client(namespace="other", timeout=PATIENCE)
    other.ensure("pay", handler="pay")
    foreign = other.trigger("pay")
    with connected(release(PAY)):
        assert client.trigger("pay").wait(PATIENCE).succeeded
    assert [run.state for run in other.runs("pay")] == ["DUE"]
    other.cancel(foreign.name, "no executor is meant to take it")
    with pytest.raises(ValueError, match="set BELFRY_NAMESPACE"):
        release(PAY, namespaces=["a", "b"]).start()


@pytest.mark.parametrize(
    ("owner", "schedules", "remove", "words"),
    [
        ("shop", [belfry.schedule("bill", cron="61 * * * *", handler="bill")], [], "bill: "),
        ("shop", [belfry.schedule("bill", cron="@daily", tz="Europe/Bonn", handler="bill")], [], "Europe/Bonn"),
        ("shop", [belfry.schedule("bill", handler="bill")], [], "bill has no timing"),
        ("shop", [PAY, PAY], [], "pay twice"),
        ("shop", [PAY], ["pay"], "which is in the set"),
        ("my shop", [PAY], [], "owner"),
    ],
)
def test_a_mistake_raises_at_the_call(
    owner: str, schedules: list[belfry.Schedule], remove: list[str], words: str
) -> None:
    executor = belfry.Executor()
    with pytest.raises(belfry.InvalidArgument, match=words):
        executor.declare(owner, schedules, remove=remove)
    executor.declare("shop", [PAY])


@pytest.mark.usefixtures("client")
def test_an_executor_declares_once_and_before_its_start() -> None:
    with pytest.raises(RuntimeError, match="in one call"):
        release(PAY).declare("other", [SCORE])
    with executor_with(lambda: None) as executor, pytest.raises(RuntimeError, match="before the start"):
        executor.declare("shop", [PAY])


def test_a_stand_in_has_the_declared_schedules() -> None:
    executor = release(PAY, SCORE, namespaces="staging")
    fake = FakeClient.of(executor)
    assert [info.name for info in fake.schedules()] == [f"namespaces/staging/schedules/{it}" for it in ("pay", "score")]
    assert asyncio.run(FakeAsyncClient.of(executor).trigger("pay")).state == "DUE"
    with pytest.raises(ValueError, match="declares no schedules"):
        FakeClient.of(belfry.Executor())
