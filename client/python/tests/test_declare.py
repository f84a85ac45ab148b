"""Declared sets of schedules, by the stand-in and a real node."""

import asyncio
import itertools
from typing import Any

import pytest
from conftest import Node

import belfry
from belfry.testing import FakeClient

NAMESPACES = (f"declared-{number}" for number in itertools.count())
PAY = belfry.schedule("pay", cron="@yearly", handler="pay", priority=7)
TIDY = belfry.schedule("tidy", cron="@yearly", handler="tidy")


@pytest.fixture(params=[FakeClient, belfry.Client])
def client(request: pytest.FixtureRequest, node: Node) -> belfry.Client:
    kind: type[belfry.Client] = request.param
    return kind(namespace=next(NAMESPACES))


def actions(declaration: belfry.Declaration) -> dict[str, str]:
    return {entry.name: entry.action for entry in declaration.schedules}


def stored(client: belfry.Client) -> dict[str, belfry.ScheduleInfo]:
    return {info.name.rpartition("/")[2]: info for info in client.schedules()}


def test_a_second_version_renames_resets_and_retires(client: belfry.Client) -> None:
    client.ensure("tidy", handler="tidy")
    assert actions(client.declare("shop", [PAY, TIDY], version=1)) == {"pay": "CREATED", "tidy": "ADOPTED"}
    client.pause("pay", "audit")
    payments = belfry.schedule("payments", cron="@yearly", handler="pay", formerly="pay")
    for dry_run in (True, False):
        second = client.declare("shop", [payments], version=2, dry_run=dry_run)
        assert actions(second) == {"payments": "RENAMED", "tidy": "RETIRED"}
    restart = client.declare("shop", [PAY, TIDY], version=1)
    assert (restart.applied, restart.version) == (False, 2)

    now = stored(client)
    assert {name: info.state for name, info in now.items()} == {"payments": "PAUSED", "tidy": "COMPLETED"}
    assert now["payments"].settings["priority"] == 5
    assert actions(client.declare("shop", [payments, TIDY], version=3)) == {"payments": "UNCHANGED", "tidy": "RESTORED"}


def test_a_likely_mistake_changes_nothing(client: belfry.Client) -> None:
    client.declare("shop", [PAY], version=1)
    with pytest.raises(belfry.FailedPrecondition, match="remove"):
        client.declare("shop", [], version=2)
    renamed = belfry.schedule("payments", cron="@yearly", handler="pay")
    for owner, schedules, hint in [
        ("shop", [], "remove"),
        ("shop", [TIDY, renamed], "formerly"),
        ("other", [TIDY, PAY], "shop"),
    ]:
        with pytest.raises(belfry.FailedPrecondition, match=hint) as raised:
            client.declare(owner, schedules, version=2, remove="typo")
        assert raised.value.reason == "SET_REFUSED"
    assert list(stored(client)) == ["pay"]
    assert actions(client.declare("shop", [], version=2, remove=["pay"])) == {"pay": "RETIRED"}


@pytest.mark.parametrize("wrong", [{}, {"cron": None}, {"after": []}, {"cron": "61"}, {"every": 60, "by_hand": True}])
def test_a_wrong_timing_is_refused_by_name(client: belfry.Client, wrong: Any) -> None:
    with pytest.raises(belfry.InvalidArgument, match="bill"):
        client.declare("shop", [PAY, belfry.schedule("bill", handler="h", **wrong)], version=1)


def test_an_empty_rule_is_refused_beside_after(client: belfry.Client) -> None:
    unset: Any = None
    with pytest.raises(belfry.InvalidArgument, match="close has an empty `cron`"):
        client.declare("shop", [PAY, belfry.schedule("close", cron=unset, after="pay", handler="close")], version=1)


def test_by_hand_after_and_items_that_grow(client: belfry.Client) -> None:
    for version, tenants in enumerate([[], ["a"]], 1):
        close = belfry.schedule("close", after="bill", handler="close")
        bill = belfry.schedule("bill", cron="@yearly", each=tenants, each_max=2, handler="bill")
        export = belfry.schedule("export", by_hand=True, handler="export")
        declaration = client.declare("shop", [close, bill, export], version=version)
    assert actions(declaration) == {"close": "UNCHANGED", "bill": "UPDATED", "export": "UNCHANGED"}


def test_a_change_without_a_new_version_is_logged(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    client = belfry.AsyncClient(namespace=next(NAMESPACES))
    assert asyncio.run(client.declare("shop", [PAY], version=1)).applied
    assert asyncio.run(client.declare("shop", [PAY], version=1)).warnings == []
    ignored = asyncio.run(client.declare("shop", [PAY, TIDY], version=1))
    assert caplog.messages == ignored.warnings != []
