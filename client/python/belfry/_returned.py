"""The value that a handler returns. It may hold work that has not begun or not ended, and that is no success.

The handle of another queue, such as Celery's, is a plain value: handing the work on is the purpose of that handler.
"""

import asyncio
import contextlib
import inspect
from collections.abc import Coroutine
from concurrent.futures import CancelledError, Future
from multiprocessing.pool import ApplyResult
from multiprocessing.process import BaseProcess
from subprocess import Popen
from threading import Thread

from belfry._handlers import Handler
from belfry.errors import NoRetry, NotStarted, ResultUnknown

_FUTURES = (Future, asyncio.Future)
_WORK = (*_FUTURES, Coroutine, Thread, BaseProcess, Popen, ApplyResult)


def finish(handler: Handler, value: object) -> None:
    """Waits for the futures in the value of a function. Raises unless all its work has succeeded."""
    if value is None:
        return
    while futures := [part for part in _parts(value) if isinstance(part, Future) and not part.done()]:
        for future in futures:
            with contextlib.suppress(CancelledError):
                future.exception()
    if (error := _error_in(handler, value)) is not None:
        raise error


async def finish_async(handler: Handler, value: object) -> None:
    """:func:`finish` for the value of a coroutine, which can also wait for the tasks of its loop."""
    if value is None:
        return
    loop = asyncio.get_running_loop()
    while futures := [
        asyncio.wrap_future(part)
        for part in _parts(value)
        if (isinstance(part, Future) or (isinstance(part, asyncio.Future) and part.get_loop() is loop))
        and not part.done()
    ]:
        try:
            await asyncio.gather(*futures, return_exceptions=True)
        except asyncio.CancelledError as cancel:
            # A task may answer its cancel with a mark, and a thread goes on.
            raise cancel from _error_in(handler, value)
    if (error := _error_in(handler, value)) is not None:
        raise error


def _is_a(value: object, name: str) -> bool:
    """``isinstance`` for a class that may not be installed."""
    return any(kind.__name__ == name for kind in type(value).__mro__)


def _parts(value: object) -> list[object]:
    """The value, with the work in place of each collection and the result in place of each successful future."""
    found, seen, parts = [value], set(), []
    for one in found:
        if id(one) in seen:
            continue
        seen.add(id(one))
        if isinstance(one, (list, tuple, set, dict)):
            members = (*one, *one.values()) if isinstance(one, dict) else tuple(one)
            found.extend(member for member in members if isinstance(member, _WORK))
        elif isinstance(one, _FUTURES) and one.done() and not one.cancelled() and one.exception() is None:
            found.append(one.result())
        else:
            parts.append(one)
    return parts


def _error_in(handler: Handler, value: object) -> BaseException | None:
    errors = [error for part in _parts(value) if (error := _error_of(handler, part)) is not None]
    if not errors:
        return None
    # Other work may have had effects, so a NotStarted must not stand for the whole run.
    if len(errors) == 1 and not isinstance(errors[0], NotStarted):
        return errors[0]
    return BaseExceptionGroup(f"the returned work failed, first with {errors[0]!r}", errors)


def _error_of(handler: Handler, part: object) -> BaseException | None:
    returned, kind = f"the handler {handler.name!r} returned a", type(part).__name__
    if _goes_on(part):
        return ResultUnknown(f"{returned} running {kind}: wait for its end")
    if isinstance(part, _FUTURES):
        return RuntimeError(f"{returned} {kind} that was cancelled") if part.cancelled() else part.exception()
    if isinstance(part, Coroutine):
        part.close()
        return NoRetry(f"{returned} coroutine: {'await it' if handler.is_coroutine else 'declare it with async def'}")
    if inspect.isgenerator(part) or inspect.isasyncgen(part):
        return NoRetry(handler.is_a_generator)
    if isinstance(part, (map, filter)) or (_is_a(part, "Observable") and hasattr(part, "pipe")):
        return NoRetry(f"{returned} lazy {kind}: run it to its end")
    return None


def _goes_on(part: object) -> bool:
    if isinstance(part, _FUTURES):
        return not part.done()
    if isinstance(part, (Thread, BaseProcess)):
        return part.is_alive()
    if isinstance(part, Popen):
        return part.returncode is None
    return isinstance(part, ApplyResult) and not part.ready()
