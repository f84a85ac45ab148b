"""Reminders that failed or are moved."""

from datetime import UTC, datetime, timedelta

import pytest
from conftest import Node, executor_with, serving
from harness.python.times import PATIENCE, until

import belfry


def test_a_corrected_reminder_warns_and_runs_with_again(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    client = belfry.Client(namespace="corrected")
    due = datetime.now(UTC)
    sent = []

    def mail(_: belfry.Run, address: str) -> None:
        if "@" not in address:
            raise belfry.NoRetry("a bad address")
        sent.append(address)

    with serving(executor_with(mail, namespaces=["corrected"])):
        client.remind("order-7", due, mail, "ada")
        until("it has failed", lambda: client.runs(states=["FAILED"]))
        client.remind("order-7", due, mail, "ada@example.org")
        client.remind("order-7", due, mail, "ada@example.org", again=True)
        until("it is sent", lambda: client.runs(states=["SUCCEEDED"]))
    assert sent == ["ada@example.org"]
    assert caplog.text.count("this call runs nothing") == 1


@pytest.mark.parametrize("waits_for", ["executor", "retry"])
def test_a_moved_reminder_cancels_its_waiting_run(node: Node, waits_for: str) -> None:
    namespace = f"moved-{waits_for}"
    client = belfry.Client(namespace=namespace)
    due = datetime.now(UTC)
    tried = []

    def mail(day: str) -> None:
        tried.append(day)
        if day == "Tuesday":
            raise ConnectionError("the mail server is down")

    executor = executor_with(mail, namespaces=namespace)
    client.remind("visit", due - timedelta(seconds=1), mail, "Tuesday", retries=1, retry_backoff=600)
    (first,) = until("it is due", client.runs)
    if waits_for == "retry":
        with executor:
            until("it has failed once", lambda: tried)
    client.remind("visit", due, mail, "Friday")
    assert client.wait(first.name, PATIENCE).state == "CANCELLED"
    with executor:
        until("it is sent", lambda: client.runs(states=["SUCCEEDED"]))
    assert tried == (["Tuesday", "Friday"] if waits_for == "retry" else ["Friday"])
