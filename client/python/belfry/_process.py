"""The process around executors: its signals, its forks and its exit.

- SHUTDOWN-1: an executor in a daemon thread drains before the interpreter ends, while thread pools still take work.
- SHUTDOWN-2: no thread waits in Rust when the interpreter goes away.
"""

import atexit
import contextlib
import functools
import importlib
import os
import signal
import sys
import threading
from collections.abc import Iterator
from types import FrameType

from belfry import _belfry, _output
from belfry._serving import Serving
from belfry.run import current

# The executors by process id. A fork in C, as uWSGI makes it, calls no hook that could remove those of the parent.
_by_process: dict[int, dict[Serving, bool]] = {}

# The handlers of signals that this module has set, each with the one before it.
_replaced: dict[int, tuple[object, signal._HANDLER]] = {}

_ENDING = (signal.SIGTERM, signal.SIGINT)


def _running() -> dict[Serving, bool]:
    """The executors of this process, each with whether it drains at the exit. The others keep the process alive."""
    return _by_process.setdefault(os.getpid(), {})


def refuse_green_threads() -> None:
    """Raises if threads are greenlets: one that waits for a run would stop the whole process."""
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if (gevent and gevent.is_module_patched("threading")) or (eventlet and eventlet.is_monkey_patched("thread")):
        raise RuntimeError(
            "an executor needs real threads, and gevent or eventlet has patched them: run the executor in a process "
            "of its own, or give gunicorn the worker class sync or gthread"
        )


def begin(serving: Serving, *, drains_at_exit: bool) -> None:
    if drains_at_exit:
        _hook_before_pools()
    _running()[serving] = drains_at_exit
    try:
        serving.begin()
    except BaseException:
        end(serving)
        raise


def end(serving: Serving) -> None:
    """Ends an executor, unless this process was forked from its own."""
    if serving in _running():
        try:
            serving.end()
        finally:
            _running().pop(serving, None)


@contextlib.contextmanager
def signals(serving: Serving) -> Iterator[None]:
    """Stops the engine at SIGTERM and Ctrl-C. Only the main thread hears signals."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    is_stopping, process = False, os.getpid()

    def hear(number: int, _: FrameType | None) -> None:
        nonlocal is_stopping
        if os.getpid() != process:
            # A fork without hooks has left this handler in the child.
            _put_back()
            signal.raise_signal(number)
            return
        if is_stopping:
            serving.abandon()
            raise KeyboardInterrupt if number == signal.SIGINT else SystemExit(128 + number)
        is_stopping = True
        _stop_background()
        serving.engine.stop()

    for number in _ENDING:
        _replaced[number] = (hear, signal.signal(number, hear))
    try:
        yield
    finally:
        _put_back()


def drain_at_sigterm() -> None:
    """Delays the death by SIGTERM until the executors have drained, unless the program handles it itself."""
    if threading.current_thread() is threading.main_thread() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        signal.signal(signal.SIGTERM, _terminated)


def is_under_uvicorn() -> bool:
    """True if uvicorn handles SIGTERM. After its shutdown it lets the signal kill the process, so no exit hook runs."""
    return str(getattr(signal.getsignal(signal.SIGTERM), "__module__", "")).startswith("uvicorn")


def is_uwsgi_master() -> bool:
    """True in the master of uWSGI. It forks without the interpreter lock, and runs no exit hook."""
    master = getattr(sys.modules.get("uwsgi"), "masterpid", None)
    return master is not None and bool(master() == os.getpid())


def _terminated(number: int, _: FrameType | None) -> None:
    def die() -> None:
        for serving in draining:
            serving.ended.wait()
        for stream in (sys.stdout, sys.stderr):
            with contextlib.suppress(Exception):
                stream.flush()
        os.kill(os.getpid(), number)
        # The first process of a container ignores the signal.
        os._exit(128 + number)

    signal.signal(number, signal.SIG_DFL)
    for serving in (draining := list(_running())):
        serving.engine.stop()
    # The main thread goes on, because it may hold a lock that a run needs. If it exits, the exit drains.
    with contextlib.suppress(RuntimeError):
        threading.Thread(target=die, name="belfry-drain", daemon=True).start()


def _put_back() -> None:
    while _replaced:
        number, (ours, before) = _replaced.popitem()
        if signal.getsignal(number) is ours:
            signal.signal(number, signal.SIG_DFL if before is None else before)


def _stop_background() -> list[Serving]:
    draining = [serving for serving, drains in list(_running().items()) if drains]
    for serving in draining:
        serving.engine.stop()
    return draining


def _drain() -> None:
    """Waits for the executors of daemon threads. Their grace periods limit that."""
    try:
        for serving in _stop_background():
            serving.ended.wait()
    except BaseException:
        # Ctrl-C, or a supervisor that has no more patience.
        for serving in _stop_background():
            end(serving)
        raise


@functools.cache
def _hook_before_pools() -> None:
    """Only this private hook runs before the pools close, and in the workers of multiprocessing (SHUTDOWN-1).

    It refuses once the main thread has ended. Then the hook of ``atexit`` drains.
    """
    with contextlib.suppress(AttributeError, ImportError, RuntimeError):
        # The hook that was registered last runs first.
        for pool in ("thread", "process"):
            importlib.import_module(f"concurrent.futures.{pool}")
        threading._register_atexit(_main_thread_ended)  # type: ignore[attr-defined]


def _main_thread_ended() -> None:
    """Drains now, unless other threads keep the program going. The threads of pools are about to end."""

    def keeps_going(thread: threading.Thread) -> bool:
        code = getattr(thread, "_target", None) or type(thread)
        is_of_a_pool = str(getattr(code, "__module__", "")).startswith("concurrent.futures")
        return not (thread.daemon or is_of_a_pool or thread is threading.current_thread())

    if not any(map(keeps_going, threading.enumerate())):
        _drain()


def _exit() -> None:
    try:
        _drain()
    finally:
        for serving in list(_running()):
            end(serving)  # SHUTDOWN-2


# The signal mask of a thread that forks, from before the fork.
_forking = threading.local()


def _before_fork() -> None:
    # A signal that reaches the child before its handlers are reset would be lost.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _ENDING) if _running() else None


def _after_fork() -> None:
    if getattr(_forking, "mask", None) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _forked() -> None:
    """The child has none of its parent's threads, executors and runs. SIGTERM ends it, as a pool expects."""
    _belfry.forked()
    _output.forked()
    _by_process.clear()
    _put_back()
    if current.get() is not None:
        # The handlers of the web server around the run would keep the child alive, or tell the parent of its signals.
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if current.get() is not None or signal.getsignal(signal.SIGTERM) is _terminated:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    current.set(None)
    _after_fork()


os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_forked)
atexit.register(_exit)
