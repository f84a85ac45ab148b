"""Reminders that failed."""

from datetime import datetime, timezone

import pytest
from conftest import Node, executor_with, serving
from surroundings import until

import belfry


def test_a_corrected_reminder_warns_and_runs_with_again(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    client = belfry.Client(namespace="corrected")
    due = datetime.now(timezone.utc)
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
