"""Waiting for the runs of a schedule with items."""

import asyncio
import threading

import pytest
from conftest import Node, executor_with, serving

import belfry


def test_the_run_of_a_trigger_stands_for_all_items(node: Node) -> None:
    client = belfry.AsyncClient(namespace="all-items")
    may_end = threading.Event()

    def work(run: belfry.Run) -> None:
        if run.item == "a-b":
            may_end.wait(60)
            raise belfry.NoRetry("this tenant is gone")

    async def check() -> None:
        # The name of the second item's run sorts before that of the first.
        await client.ensure("bill", handler="work", each=["a", "a-b", "c"])
        first = (await client.trigger("bill")).name
        assert (await client.wait(first, 60, all_items=False)).succeeded
        with pytest.raises(belfry.NotEnded, match="bill@a/"):
            await client.wait(first, 0.05)
        may_end.set()
        ended = await client.wait(first, 60)
        assert (ended.schedule, ended.state) == ("bill@a-b", "FAILED")
        assert (await client.wait(first.replace("@a", "@c"), 60)).succeeded
        assert (await client.wait((await client.trigger("bill@a")).name, 60)).succeeded

    with serving(executor_with(work, slots=3, namespaces=["all-items"])):
        asyncio.run(check())
