"""Programs that were written against the last release run unchanged: its examples, and the recipes of its manual."""

import asyncio
import runpy
import threading

import pytest
from conftest import Node, Start, released

import belfry


@pytest.fixture
def client(node: Node, monkeypatch: pytest.MonkeyPatch) -> belfry.Client:
    monkeypatch.setenv("BELFRY_NAMESPACE", "released")
    return belfry.Client()


def test_the_service_and_its_trigger(client: belfry.Client, program: Start) -> None:
    service = program((released() / "shop.py").read_text())
    service.until(lambda: client.find_schedule("report") is not None)
    trigger = program((released() / "trigger.py").read_text())
    trigger.says("SUCCEEDED  an invoice for customer 7")
    trigger.says("no schedule")
    # The watch begins at some time after that line.
    client.ensure("report", every=1, handler="report")
    trigger.says("+00:00 SUCCEEDED")
    client.forget("report")
    service.terminate()
    assert service.ends()[0] == 0


def test_tests_without_a_cluster() -> None:
    shop = runpy.run_path(str(released() / "shop.py"))
    trial = shop["executor"].trial("invoice", {"customer": 0})
    assert trial.result == "failed for good"
    assert trial.message == "there is no customer 0"
    run = belfry.Run.trial()
    shop["invoice"](run, {"customer": 7})
    run.cancel_trial()
    with pytest.raises(belfry.Cancelled):
        run.check()


def test_serve_and_stop_in_an_event_loop(client: belfry.Client) -> None:
    executor, loops = belfry.Executor(), []

    @executor.handler("served")
    async def served() -> None:
        loops.append(asyncio.get_running_loop())

    async def service() -> None:
        serving = asyncio.create_task(executor.serve())
        assert (await asyncio.to_thread(client.trigger("served").wait, 60)).succeeded
        executor.stop()
        assert (await serving).succeeded == 1
        assert loops == [asyncio.get_running_loop()]

    client.ensure("served", handler="served")
    asyncio.run(service())


def test_run_and_stop_in_another_thread(client: belfry.Client) -> None:
    executor = belfry.Executor()
    executor.handler("threaded")(lambda: print("done"))
    thread = threading.Thread(target=executor.run, daemon=True)
    thread.start()
    client.ensure("threaded", handler="threaded")
    assert client.trigger("threaded").wait(60).output == "done\n"
    executor.stop()
    thread.join()
