"""Executors of a real node."""

import asyncio
import logging
import signal
import threading

import pytest
from conftest import Node, Start, result_of, serving

import belfry


def test_functions_and_coroutines_run(node: Node) -> None:
    executor = belfry.Executor(slots=4)

    @executor.handler("function")
    def function(run: belfry.Run, order: dict[str, int]) -> None:
        print("customer", order["customer"], run.schedule, run.attempt)

    @executor.handler("coroutine")
    async def coroutine(run: belfry.Run, order: bytes) -> None:
        await asyncio.sleep(0)
        print(order.decode(), run.fencing_token > 0)

    with serving(executor):
        run = result_of(node, "function", payload='{"customer": 7}')
        assert (run["state"], run["output_tail"]) == ("SUCCEEDED", "customer 7 function 1\n")
        run = result_of(node, "coroutine", payload="no json")
        assert (run["state"], run["output_tail"]) == ("SUCCEEDED", "no json True\n")


def test_each_item_gets_a_run(node: Node) -> None:
    executor = belfry.Executor()
    items: list[str | None] = []

    @executor.handler("shards")
    def shards(run: belfry.Run) -> None:
        items.append(run.item)
        if run.item == "b":
            raise LookupError("no such shard")

    client = belfry.Client()
    client.ensure("shards", handler="shards", each=["a", "b", "c"], each_max=1)
    with serving(executor):
        run = client.trigger("shards").wait(60)
    assert (items, run.state, run.schedule) == (["a", "b", "c"], "FAILED", "shards@b")
    assert (belfry.Run.trial(item="a").item, belfry.Run.trial().item) == ("a", None)


def test_failures_are_retried_unless_they_say_no(node: Node) -> None:
    executor = belfry.Executor()

    @executor.handler("again")
    def again(run: belfry.Run) -> None:
        if run.attempt < 3:
            raise LookupError("not yet")

    @executor.handler("never")
    def never() -> None:
        raise belfry.NoRetry("there is no customer 7")

    with serving(executor):
        retries = ("--retries", "5", "--retry-backoff", "1s")
        run = result_of(node, "again", *retries)
        assert (run["state"], run["attempt"]) == ("SUCCEEDED", 3)
        run = result_of(node, "never", *retries)
        assert (run["state"], run["attempt"]) == ("FAILED", 1)
        assert "there is no customer 7" in run["message"]


def test_a_timeout_reaches_code_that_asks_and_code_that_does_not(node: Node) -> None:
    executor = belfry.Executor(slots=3)
    ended = {name: threading.Event() for name in ("asks", "loops", "awaits")}

    @executor.handler("asks")
    def asks(run: belfry.Run) -> None:
        try:
            run.sleep(3600)
        finally:
            ended["asks"].set()

    @executor.handler("loops")
    def loops() -> None:
        try:
            while True:
                threading.Event().wait(0.01)
        finally:
            ended["loops"].set()

    @executor.handler("awaits")
    async def awaits() -> None:
        try:
            await asyncio.sleep(3600)
        finally:
            ended["awaits"].set()

    with serving(executor):
        for name, end in ended.items():
            run = result_of(node, name, "--attempt-timeout", "1s")
            assert run["state"] == "TIMED_OUT", name
            assert end.wait(60), name


def test_an_unknown_result_after_the_timeout_is_not_retried(node: Node) -> None:
    executor = belfry.Executor()

    @executor.handler("pays-slowly")
    async def pays_slowly() -> None:
        try:
            await asyncio.sleep(3600)
        except asyncio.CancelledError as stop:
            raise belfry.ResultUnknown("payment sent") from stop

    with serving(executor):
        run = result_of(node, "pays-slowly", "--attempt-timeout", "1s", "--retries", "1")
    assert (run["state"], run["attempt"]) == ("UNKNOWN", 1)


def test_many_blocking_functions_run_at_once(node: Node) -> None:
    count = 20
    executor = belfry.Executor(slots=count)
    meet = threading.Barrier(count)

    @executor.handler("meet")
    def together() -> None:
        meet.wait(60)

    with serving(executor):
        node("schedule", "create", "meet", "--cron", "@yearly", "--handler", "meet", "--overlap", "allow")
        node("schedule", "set", "meet", "--overlap-limit", str(count))
        for _ in range(count - 1):
            node("schedule", "trigger", "meet")
        assert node.json("schedule", "trigger", "meet", "--wait")["state"] == "SUCCEEDED"


def test_serves_in_the_event_loop_of_a_program(node: Node) -> None:
    executor = belfry.Executor()

    async def main() -> belfry.Summary:
        loop = asyncio.get_running_loop()

        @executor.handler("same-loop")
        async def same_loop() -> None:
            assert asyncio.get_running_loop() is loop

        serving = asyncio.create_task(executor.serve())
        run = await asyncio.to_thread(result_of, node, "same-loop")
        assert run["state"] == "SUCCEEDED", run["message"]
        executor.stop()
        return await serving

    assert asyncio.run(main()).succeeded == 1


def test_a_cancelled_serve_drains(node: Node) -> None:
    executor = belfry.Executor()
    begun, goes_on, ended = asyncio.Event(), asyncio.Event(), []

    @executor.handler("drains")
    async def drains() -> None:
        begun.set()
        await goes_on.wait()
        ended.append(True)

    async def main() -> None:
        client = belfry.AsyncClient(node.endpoint)
        await client.ensure("drains", handler="drains")
        serving = asyncio.create_task(executor.serve())
        run = await client.trigger("drains")
        await begun.wait()
        serving.cancel()
        await asyncio.sleep(0)
        goes_on.set()
        with pytest.raises(asyncio.CancelledError):
            await serving
        assert (await client.wait(run.name, 60)).succeeded

    asyncio.run(main())
    assert ended == [True]


_PROGRAM = """
import belfry, time
executor = belfry.Executor(slots=2, grace={grace})

@executor.handler({name!r})
def work(run):
    print("begun", flush=True)
    {body}

print("ended", executor.run())
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_lets_running_runs_end(node: Node, program: Start, number: int) -> None:
    name = f"drain-{number}"
    source = _PROGRAM.format(name=name, grace=60, body="while not stop.is_set(): time.sleep(0.01)")
    started = program(
        "import threading, sys; stop = threading.Event()\n"
        "threading.Thread(target=lambda: (sys.stdin.read(), stop.set()), daemon=True).start()\n" + source
    )
    node("schedule", "create", name, "--cron", "@yearly", "--handler", name)
    run = node.json("schedule", "trigger", name)
    started.says("begun")
    started.terminate(number)
    started.close_input()
    code, rest = started.ends()
    assert code == 0, rest
    assert "succeeded=1" in rest
    assert node.json("run", "get", run["name"])["state"] == "SUCCEEDED"


def test_a_function_that_never_ends_does_not_keep_the_process(node: Node, program: Start) -> None:
    started = program(_PROGRAM.format(name="stuck", grace=0, body="time.sleep(3600)"))
    node("schedule", "create", "stuck", "--cron", "@yearly", "--handler", "stuck")
    run = node.json("schedule", "trigger", "stuck")
    started.says("begun")
    started.terminate()
    code, rest = started.ends()
    assert code == 0, rest
    assert "failed=1" in rest
    assert f"run {run['name']} was given up in attempt 1 of 1: its code did not end" in rest
    assert "the executor shut down" in node.json("run", "get", run["name"])["message"]


def test_a_second_signal_ends_at_once(node: Node, program: Start) -> None:
    log = "import logging; logging.basicConfig(level='INFO')\n"
    started = program(log + _PROGRAM.format(name="twice", grace=3600, body="time.sleep(3600)"))
    node("schedule", "create", "twice", "--cron", "@yearly", "--handler", "twice")
    node("schedule", "trigger", "twice")
    started.says("begun")
    started.terminate()
    started.says("draining")
    started.terminate()
    started.says("was given up in attempt 1 of 1: the process ends without a drain, so the run becomes UNKNOWN")
    code, _ = started.ends()
    assert code == 128 + signal.SIGTERM


def test_a_signal_that_does_not_wake_the_main_thread_is_heard(program: Start) -> None:
    source = """
import belfry, os, signal, threading, time
executor = belfry.Executor()
executor.handler("idle")(lambda run: None)

def terminate():
    while not callable(signal.getsignal(signal.SIGTERM)):
        time.sleep(0.02)
    # The main thread has begun to wait by then.
    time.sleep(1)
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
    time.sleep(30)
    os._exit(3)

threading.Thread(target=terminate, daemon=True).start()
print("ended", executor.run())
"""
    code, rest = program(source).ends()
    assert code == 0, rest


def test_log_lines_of_a_handler_are_printed_as_elsewhere(program: Start) -> None:
    source = """
import logging, sys, belfry
executor = belfry.Executor()
shop = logging.getLogger("shop")
shop.addHandler(logging.StreamHandler(sys.stdout))

@executor.handler("work")
def work() -> None:
    logging.getLogger("plain").warning("without a handler")
    shop.warning("with a handler")

print(executor.trial("work"))
"""
    code, said = program(source).ends()
    assert code == 0, said
    printed, trial = said.split("Trial(")
    assert printed == "without a handler\nwith a handler\n"
    assert r"output='WARNING plain: without a handler\nWARNING shop: with a handler\n'" in trial


_STOPPABLE = """
import asyncio, belfry, logging, os, sys, threading
executor = belfry.Executor(grace=0)
{setup}
threading.Thread(target=lambda: (sys.stdin.read(), executor.stop()), daemon=True).start()
out = os.fdopen(os.dup(1), "w", buffering=1)
{breakage}
try:
    print("ended", {start}, file=out)
except BaseException as error:
    print("raised", repr(error), file=out)
os._exit(0)
"""


def stoppable(setup: str, breakage: str = "", start: str = "executor.run()") -> str:
    """A program whose executor stops at the end of its input. It says how the executor has ended."""
    return _STOPPABLE.format(setup=setup, breakage=breakage, start=start)


_BROKEN_LOGS = {
    "full": "full = os.open('/dev/full', os.O_WRONLY); os.dup2(full, 1); os.dup2(full, 2)",
    "closed": "reader, pipe = os.pipe(); os.close(reader); os.dup2(pipe, 1); os.dup2(pipe, 2)",
    "unread": "import fcntl; reader, pipe = os.pipe(); os.dup2(pipe, 2)\n"
    "os.write(pipe, bytes(fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)))",
    "raising": "logging.getLogger('belfry').addFilter(lambda _: 1 / 0)",
}


@pytest.mark.parametrize("kind", _BROKEN_LOGS)
def test_a_log_that_cannot_be_written_stops_no_run(node: Node, program: Start, kind: str) -> None:
    name = f"log-{kind}"
    setup = f"logging.basicConfig(level='INFO')\nexecutor.handler({name!r})(lambda: print('paid', flush=True))"
    started = program(stoppable(setup, _BROKEN_LOGS[kind]))
    run = result_of(node, name)
    assert (run["state"], run["output_tail"]) == ("SUCCEEDED", "paid\n")
    started.close_input()
    started.says("succeeded=1")


def test_lines_that_a_slow_log_has_lost_are_counted(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    executor = belfry.Executor()
    executor.handler("slow-log")(lambda: None)
    is_held, goes_on, has_last = threading.Event(), threading.Event(), threading.Event()

    class Slow(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            if record.getMessage() == "the first":
                is_held.set()
                goes_on.wait()
            if record.getMessage() == "line 1499":
                has_last.set()

    log, slow = logging.getLogger("belfry"), Slow()
    log.addHandler(slow)
    with serving(executor):
        try:
            assert result_of(node, "slow-log")["state"] == "SUCCEEDED"
            assert executor._serving is not None
            executor._serving.log(logging.ERROR, "the first")
            is_held.wait()
            for number in range(1500):
                executor._serving.log(logging.ERROR, f"line {number}")
            for _ in range(100):
                executor._serving.log(logging.INFO, "a success does not push a failure out")
        finally:
            goes_on.set()
        has_last.wait()
        log.removeHandler(slow)
    at = caplog.messages.index("log lines were lost lines=600")
    assert caplog.messages[at + 1] == "line 500"


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_result_that_cannot_be_reported_fails_only_its_run(node: Node, program: Start, kind: str) -> None:
    name = f"unreported-{kind.split()[0]}"
    # The text is not valid Unicode. The hook keeps tracebacks, as error trackers do.
    setup = f"""
kept = []
threading.excepthook = kept.append

@executor.handler({name!r})
{kind} work(run):
    if run.attempt == 1:
        raise ValueError("\\udcff")
"""
    program(stoppable(setup))
    run = result_of(node, name, "--retries", "1", "--retry-backoff", "1s")
    assert (run["state"], run["attempt"]) == ("SUCCEEDED", 2)


@pytest.mark.parametrize("call", ["sys.exit", "asyncio.get_running_loop().stop"])
def test_the_event_loop_goes_on_after_a_handler_has_interrupted_it(node: Node, program: Start, call: str) -> None:
    name = f"loop-{call[-4:]}"
    setup = f"""
@executor.handler({name!r})
async def work():
    asyncio.get_running_loop().call_soon({call})
    await asyncio.sleep(0.01)
"""
    started = program(stoppable(setup))
    assert result_of(node, name, "--attempt-timeout", "60s")["state"] == "SUCCEEDED"
    started.says("the event loop was interrupted")


def test_an_executor_whose_event_loop_is_gone_ends_and_says_why(node: Node, program: Start) -> None:
    setup = """
@executor.handler("loop-gone")
async def work():
    import gc
    # In Python 3.15 all_tasks() leaves out a task that another thread has made.
    for task in gc.get_objects():
        if isinstance(task, asyncio.Task) and task is not asyncio.current_task():
            task.cancel()
"""
    started = program(stoppable(setup))
    result_of(node, "loop-gone")
    started.says("raised BelfryError('the event loop of the coroutines has ended: its task was cancelled')")


@pytest.mark.parametrize("start", ["executor.run()", "asyncio.run(executor.serve())"])
def test_a_failure_of_the_attending_thread_is_raised(program: Start, start: str) -> None:
    breakage = "belfry._serving.Serving.attend = lambda serving: 1 / 0"
    program(stoppable("executor.handler('unused')(lambda: None)", breakage, start)).says("raised ZeroDivisionError")
