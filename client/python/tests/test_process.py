"""Executors in the life of a process: start, exit, signals, forks and children."""

import asyncio
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import Node, Start, executor_with, result_of

import belfry

# The run ends only once the executor drains, and then needs a pool of threads. The main thread waits for its input.
_DRAINED = """
import belfry, concurrent.futures, signal, sys, threading, time
executor = belfry.Executor(grace=60)

@executor.handler({name!r})
def work():
    print("begun")
    while executor.is_connected():
        time.sleep(0.01)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(print, "paid").result()

{start}
sys.stdin.read()
"""

_ASYNC = """
import asyncio
async def main():
    async with executor:
        await asyncio.Event().wait()
asyncio.run(main())
"""

_ENDS = {
    "exit": ("executor.start()", None, 0),
    "sigterm": ("executor.start()", signal.SIGTERM, -signal.SIGTERM),
    "ctrl-c": ("executor.start()", signal.SIGINT, -signal.SIGINT),
    "own-handler": ("signal.signal(signal.SIGTERM, lambda *_: sys.exit(3)); executor.start()", signal.SIGTERM, 3),
    "daemon": ("threading.Thread(target=executor.run, daemon=True).start()", None, 0),
    "idle-pool": ("(p := concurrent.futures.ThreadPoolExecutor()).submit(int); executor.start()", None, 0),
    "async": (_ASYNC, signal.SIGTERM, -signal.SIGTERM),
    "block": ("with executor: sys.stdin.read()", None, 0),
}


@pytest.mark.parametrize("kind", _ENDS)
def test_the_end_of_a_process_waits_for_its_runs(node: Node, program: Start, kind: str) -> None:
    name, (start, number, exit_code) = f"end-{kind}", _ENDS[kind]
    started = program(_DRAINED.format(name=name, start=start))
    client = belfry.Client()
    client.ensure(name, handler=name)
    run = client.trigger(name)
    started.says("begun")
    started.terminate(number) if number else started.close_input()
    code, rest = started.ends()
    assert (code, "paid" in rest) == (exit_code, True), rest
    assert run.wait(60).succeeded


@pytest.mark.parametrize(
    "start",
    [
        "threading.Thread(target=executor.run).start()",
        "executor.start(); threading.Thread(target=sys.stdin.read).start()",
    ],
)
def test_an_executor_goes_on_while_other_threads_keep_the_program_going(node: Node, program: Start, start: str) -> None:
    name = f"goes-on-{len(start)}"
    source = f"""
import belfry, sys, threading
executor = belfry.Executor()
executor.handler({name!r})(lambda: print(threading.main_thread().is_alive()))
{start}
threading.Thread(target=lambda: (threading.main_thread().join(), print("main has ended")), daemon=True).start()
"""
    program(source).says("main has ended")
    assert result_of(node, name)["output_tail"] == "False\n"


def test_a_drain_that_is_cut_short_names_its_runs(node: Node, program: Start) -> None:
    source = _DRAINED.format(name="cut", start="executor.start()")
    started = program(
        source.replace("    with concurrent", "    print('drains'); time.sleep(3600)\n    with concurrent")
    )
    client = belfry.Client()
    client.ensure("cut", handler="cut")
    run = client.trigger("cut")
    started.says("begun")
    started.close_input()
    started.says("drains")
    started.terminate(signal.SIGINT)
    assert f"run {run.name} was given up in attempt 1 of 1" in started.ends()[1]


def test_a_block_in_an_event_loop_drains_and_can_be_entered_again(node: Node) -> None:
    executor, begun = belfry.Executor(), threading.Event()

    @executor.handler("lifespan")
    async def work() -> None:
        begun.set()
        while executor.is_connected():
            await asyncio.sleep(0.01)

    async def lifespan() -> None:
        client = belfry.AsyncClient()
        await client.ensure("lifespan", handler="lifespan")
        begun.clear()
        async with executor:
            with pytest.raises(RuntimeError, match="already running"):
                executor.start()
            run = await client.trigger("lifespan")
            assert await asyncio.to_thread(begun.wait, 60)
        found = await client.find_run(run.name)
        assert found is not None
        assert found.succeeded

    for _ in range(2):
        asyncio.run(lifespan())
        assert executor.join().succeeded == 1


_POOLS = """
import asyncio, belfry, multiprocessing, signal, sys, time, warnings
warnings.simplefilter("ignore")
executor = belfry.Executor()

@executor.handler({name!r})
def work():
    for _ in range(5):
        # The end of the block sends SIGTERM to a worker that sleeps.
        with multiprocessing.get_context("fork").Pool(2) as pool:
            print(next(pool.imap_unordered(time.sleep, [0, 3600])))

async def lifespan():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, executor.stop)
    await executor.serve()

{start}
"""


@pytest.mark.parametrize("start", ["executor.run()", "executor.start(); executor.join()", "asyncio.run(lifespan())"])
def test_a_handler_can_use_a_pool_of_forked_processes(node: Node, program: Start, start: str) -> None:
    name = f"forks-{len(start)}"
    program(_POOLS.format(name=name, start=start))
    run = result_of(node, name, "--attempt-timeout", "60s")
    assert (run["state"], run["output_tail"]) == ("SUCCEEDED", "None\n" * 5)
    assert belfry.Client().trigger(name).wait(60).succeeded, "the signals of the children have not stopped the parent"


def test_a_forked_process_neither_stops_nor_starts_the_executor_of_its_parent(node: Node, program: Start) -> None:
    source = """
import belfry, os, sys, warnings
warnings.simplefilter("ignore")
executor = belfry.Executor()
executor.handler("parent")(lambda: None)
executor.start()
if os.fork() == 0:
    try:
        executor.start()
    except RuntimeError as error:
        sys.exit(print(error))
print("the child exited with", os.wait()[1])
sys.stdin.read()
"""
    started = program(source)
    started.says("start executors after the fork")
    started.says("the child exited with 0")
    assert result_of(node, "parent")["state"] == "SUCCEEDED"


def test_gevent_is_refused_with_the_way_out(program: Start) -> None:
    source = """
from gevent import monkey; monkey.patch_all()
import belfry
executor = belfry.Executor()
executor.handler("green")(lambda: None)
executor.start()
"""
    code, said = program(source).ends()
    assert code == 1
    assert "run the executor in a process of its own" in said


def test_start_under_uvicorn_is_warned_of(node: Node, program: Start) -> None:
    source = """
import belfry, uvicorn
executor = belfry.Executor()
executor.handler("uvicorn")(lambda: None)

def application():
    executor.start()
    return lambda *_: None

uvicorn.run(application, factory=True, port=0, lifespan="off")
"""
    program(source).says("use `async with executor:` in the lifespan")


def test_django_has_no_connection_left_after_an_attempt(node: Node, program: Start, tmp_path: Path) -> None:
    source = f"""
import belfry, django, django.conf
database = {{"ENGINE": "django.db.backends.sqlite3", "NAME": {str(tmp_path / "db")!r}, "CONN_MAX_AGE": None}}
django.conf.settings.configure(DATABASES={{"default": database}})
django.setup()
from asgiref.sync import sync_to_async
from django.db import connections
executor, used = belfry.Executor(), []

def query():
    print([one.connection is None for one in used])
    used.append(connections["default"])
    used[-1].cursor().execute("select 1")

@executor.handler("django-async")
async def work():
    await sync_to_async(query)()

executor.handler("django")(query)
executor.run()
"""
    program(source)
    assert result_of(node, "django")["output_tail"] == "[]\n"
    assert result_of(node, "django-async")["output_tail"] == "[True]\n"
    assert belfry.Client().trigger("django").wait(60).output == "[True, True]\n"


def test_a_command_writes_to_its_run_and_fails_with_its_last_line() -> None:
    script = "echo looking; echo permission denied >&2; exit 2"
    trial = executor_with(lambda run: run.command(["sh", "-c", script])).trial("work")
    assert trial.output.startswith("looking\npermission denied\nTraceback")
    assert trial.message.endswith("exit status 2. Its last line: permission denied")
    assert belfry.Run.trial().command(script, shell=True, check=False) == 2


def test_commands_do_not_wait_for_the_pool_of_the_loop_nor_start_after_a_cancel(tmp_path: Path) -> None:
    async def test() -> None:
        loop, goes_on, run = asyncio.get_running_loop(), threading.Event(), belfry.Run.trial()
        loop.set_default_executor(ThreadPoolExecutor(1))
        busy = loop.run_in_executor(None, goes_on.wait, 60)
        assert await run.command_async(["true"]) == 0
        assert not busy.done()
        goes_on.set()
        run.cancel_trial()
        with pytest.raises(belfry.Cancelled):
            await run.command_async(["touch", tmp_path / "started"])

    asyncio.run(test())
    assert not (tmp_path / "started").exists()


def test_a_command_can_write_its_data_to_a_file(tmp_path: Path) -> None:
    run = belfry.Run.trial()
    with (tmp_path / "dump").open("wb") as dump:
        run.command(["sh", "-c", "echo data; echo note >&2"], stdout=dump)
    assert ((tmp_path / "dump").read_text(), run.output) == ("data\n", "note\n")


@pytest.mark.parametrize("kind", ["function", "coroutine"])
def test_a_command_and_its_children_end_with_their_run(node: Node, kind: str) -> None:
    # Every process of the command holds the pipe, so it can be read to its end only when all are gone.
    read, write = os.pipe()
    child = "import signal, time; signal.signal(signal.SIGTERM, signal.SIG_IGN); time.sleep(3600)"
    arguments = ["sh", "-c", 'trap "exit 0" TERM; "$0" -c "$1" & wait', sys.executable, child]

    def function(run: belfry.Run) -> None:
        run.command(arguments, pass_fds=[write])

    async def coroutine(run: belfry.Run) -> None:
        await run.command_async(arguments, pass_fds=[write])

    with executor_with(function if kind == "function" else coroutine, f"command-{kind}"):
        assert result_of(node, f"command-{kind}", "--attempt-timeout", "1s")["state"] == "TIMED_OUT"
    os.close(write)
    with os.fdopen(read) as pipe:
        assert pipe.read() == ""
