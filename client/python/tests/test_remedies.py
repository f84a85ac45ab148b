"""Settling, repeating, repairing and dismissing, judged by the calls of the handler."""

import asyncio
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest
from conftest import Node, serving

import belfry


class Bank:
    """A handler that raises the errors of a list, one for each call, and then succeeds."""

    def __init__(self) -> None:
        self.errors: list[Exception] = []
        self.calls = 0

    def charge(self) -> None:
        self.calls += 1
        if self.errors:
            raise self.errors.pop(0)


@pytest.fixture
def client(node: Node) -> belfry.Client:
    return belfry.Client(node.endpoint)


@pytest.fixture
def bank(node: Node) -> Iterator[Bank]:
    bank, executor = Bank(), belfry.Executor(node.endpoint)
    executor.handler("remedies")(lambda: bank.charge())
    with serving(executor):
        yield bank


def first_run(client: belfry.Client, name: str) -> belfry.RunInfo:
    """The ended run of a reminder that is due, and that stays after a success."""
    client.remind(name, datetime.now(UTC), "remedies", then_delete=False, owes="each")
    while not (runs := client.runs(name)):
        pass
    return client.wait(runs[0].name, 60)


def test_a_repeat_has_the_values_of_its_trigger(node: Node, client: belfry.Client) -> None:
    seen: list[dict[str, str]] = []
    executor = belfry.Executor(node.endpoint)

    @executor.handler("regional")
    def export(run: belfry.Run) -> None:
        seen.append(run.params)

    export(belfry.Run.trial(params={"region": "us", "dry_run": "no"}))
    client.ensure("regional", handler=export, params={"region": "eu", "dry_run": "no"})
    with serving(executor):
        run = client.trigger("regional", params={"region": "us"}).wait(60)
        client.repeat(run.name, "once more", force=True).wait(60)
    assert seen == [{"region": "us", "dry_run": "no"}] * 3


def refusal(client: belfry.Client, run: belfry.RunInfo) -> str | None:
    with pytest.raises(belfry.FailedPrecondition) as refused:
        client.repeat(run.name, "again")
    return refused.value.reason


@pytest.mark.parametrize("kind", ["instant", "trigger"])
def test_an_unknown_run_is_repeated_once_and_only_after_it_is_settled(
    client: belfry.Client, bank: Bank, kind: str
) -> None:
    bank.errors = [belfry.ResultUnknown("the line broke")]
    if kind == "instant":
        run = first_run(client, "unsure")
    else:
        client.ensure("unsure-trigger", handler="remedies")
        run = client.trigger("unsure-trigger").wait(60)
    assert (run.state, run.reason) == ("UNKNOWN", "RESULT_UNKNOWN")
    assert run.reason_text
    assert refusal(client, run) == "RUN_UNKNOWN"
    assert client.resolve(run.name, "did-not-run", "the bank has no booking").state == "SKIPPED"
    done = client.repeat(run.name, "the line is back").wait(60)
    assert done.succeeded
    assert (refusal(client, run), bank.calls) == ("NOT_OWED", 2)
    with pytest.raises(belfry.FailedPrecondition, match="has done this work already"):
        client.repeat(run.name, "it has failed", force=True)
    assert client.repeat(done.name, "the customer asked", force=True).wait(60).succeeded
    assert bank.calls == 3


def test_a_run_that_did_its_work_is_not_repeated(client: belfry.Client, bank: Bank) -> None:
    bank.errors = [belfry.ResultUnknown("the line broke")]
    run = first_run(client, "booked")
    with pytest.raises(ValueError, match=r"outcome: .* write did-run, failed or did-not-run"):
        client.resolve(run.name, "succeeded", "the bank has the booking")  # type: ignore[arg-type]
    assert client.resolve(run.name, "did-run", "the bank has the booking").succeeded
    assert (refusal(client, run), bank.calls) == ("NOT_OWED", 1)


def test_coroutines_settle_repeat_and_dismiss(client: belfry.Client, node: Node, bank: Bank) -> None:
    bank.errors = [belfry.ResultUnknown("the line broke"), ValueError("no funds")]
    run = first_run(client, "owing")
    assert run.nominal_time is not None
    at, moment = run.nominal_time, timedelta(milliseconds=1)

    async def main(client: belfry.AsyncClient) -> None:
        assert (await client.resolve(run.name, "failed", "the bank refused")).state == "FAILED"
        assert (await client.wait((await client.repeat(run.name, "again")).name, 60)).state == "FAILED"
        assert await client.dismiss("owing", "too early", end=at) == 0

    asyncio.run(main(belfry.AsyncClient(node.endpoint)))
    assert client.dismiss("owing", "too late", start=at + moment) == 0
    assert client.dismiss("owing", "paid in cash", start=at, end=at + moment) == 1
    assert (client.dismiss("owing", "paid in cash"), bank.calls) == (0, 2)


def test_a_repair_runs_unknown_work_once_and_only_with_a_verdict(client: belfry.Client, bank: Bank) -> None:
    bank.errors = [belfry.ResultUnknown("the line broke")]
    run = first_run(client, "repaired")
    unsure = client.repair("repaired", reason="the line is back")
    assert (unsure.has_work, unsure.unknown_runs) == (False, [run.name])
    assert not client.wait_for_repair(unsure, 60).succeeded

    verdicts: dict[str, belfry.Resolution] = {run.name: "did-not-run"}
    plan = client.repair("repaired", verdicts=verdicts, dry_run=True)
    assert ([entry.run_count for entry in plan.entries], bank.calls) == ([1], 1)
    with pytest.raises(ValueError, match="dry run"):
        client.wait_for_repair(plan)
    with pytest.raises(ValueError, match="schedules is empty"):
        client.repair([], reason="a search found nothing")

    repair = client.repair([plan.entries[0].schedule], verdicts=verdicts, reason="the bank has no booking")
    assert repair.entries == plan.entries
    assert client.wait_for_repair(repair, 60).succeeded
    assert (client.repair("repaired", reason="once more").has_work, bank.calls) == (False, 2)


def test_coroutines_repair_and_record_work_done_by_hand(client: belfry.Client, node: Node, bank: Bank) -> None:
    bank.errors = [ValueError("no funds"), ValueError("no funds")]
    run = first_run(client, "cash")

    async def main(client: belfry.AsyncClient) -> None:
        assert not (await client.repair("cash", end=run.nominal_time, dry_run=True)).has_work
        failed = await client.wait_for_repair(await client.repair("cash", reason="again"), 60)
        assert (failed.succeeded, failed.unsuccessful_count, len(failed.steps)) == (False, 1, 1)
        done = await client.repair("cash", mode="done", reason="paid in cash")
        assert (await client.wait_for_repair(done, 60)).succeeded

    asyncio.run(main(belfry.AsyncClient(node.endpoint)))
    assert bank.calls == 2


def test_a_wait_for_a_repair_ends_at_its_timeout(client: belfry.Client, node: Node) -> None:
    executor, may_end = belfry.Executor(node.endpoint), threading.Event()

    @executor.handler("broken")
    def broken() -> None:
        raise ValueError("no funds")

    @executor.handler("lasting")
    def lasting() -> None:
        may_end.wait(60)

    with serving(executor):
        client.ensure("lasting", handler=broken)
        client.trigger("lasting").wait(60)
        client.ensure("lasting", handler=lasting)
        with pytest.raises(belfry.NotEnded):
            client.wait_for_repair(client.repair("lasting", reason="it is fixed"), 0.05)
        may_end.set()


def test_a_running_run_has_its_progress(client: belfry.Client, node: Node) -> None:
    executor, is_read = belfry.Executor(node.endpoint), threading.Event()

    @executor.handler("progressing")
    def progressing(run: belfry.Run) -> None:
        run.progress("3 of 10")
        is_read.wait(60)

    client.ensure("progressing", handler=progressing)
    with serving(executor):
        name = client.trigger("progressing").name
        while (run := client.find_run(name)) and not run.progress and not run.ended:
            is_read.wait(0.05)
        is_read.set()
    assert run is not None
    assert run.progress == "3 of 10"
