"""One attempt: the hook and the handler run, and what they did becomes a result and a line of the log."""

import asyncio
import contextlib
import logging
import traceback
from collections import deque
from collections.abc import Callable
from contextvars import Context, copy_context
from dataclasses import dataclass
from typing import Literal

from belfry import _handlers, _returned
from belfry._handlers import Handler
from belfry.errors import Cancelled, NoRetry, NotStarted, ResultUnknown, Unanswered
from belfry.run import Run, current

Result = Literal["succeeded", "failed", "failed for good", "cancelled", "not started", "unknown", "unanswered"]

Around = Callable[[Run], contextlib.AbstractContextManager[object] | contextlib.AbstractAsyncContextManager[object]]
"""A hook that gives the context manager around an attempt."""

# The frames of these files are left out at the top of a traceback.
_OWN_FILES = (__file__, _handlers.__file__, _returned.__file__, contextlib.__file__)


@dataclass(slots=True)
class End:
    """The end of an attempt."""

    result: Result = "succeeded"
    message: str = ""
    exit_code: int | None = None
    error: BaseException | None = None
    context: Context | None = None
    """The context variables inside the hook, where error trackers and tracers keep what they know of the run."""


def carry_out(handler: Handler, run: Run, around: Around | None) -> End:
    """Runs a function to its end. Call it in a context of its own."""
    current.set(run)
    own: BaseException | None = None
    context = None
    try:
        with _plain(around(run)) if around else contextlib.nullcontext():
            try:
                _returned.finish(handler, handler.call(run))
            except BaseException as raised:
                # A hook that swallows the exception does not make the attempt a success.
                own = raised
                raise
            finally:
                context = copy_context()
    except BaseException as raised:
        return end_of(run, raised, context, own)
    return end_of(run, own, context)


async def carry_out_async(handler: Handler, run: Run, around: Around | None) -> End:
    """Runs a coroutine function to its end, in a task of its own."""
    current.set(run)
    own: BaseException | None = None
    context = None
    try:
        async with contextlib.AsyncExitStack() as hook:
            manager = around(run) if around else contextlib.nullcontext()
            if isinstance(manager, contextlib.AbstractAsyncContextManager):
                await hook.enter_async_context(manager)
            else:
                hook.enter_context(manager)
            try:
                await _returned.finish_async(handler, await handler.call(run))
            except BaseException as raised:
                own = raised
                raise
            finally:
                context = copy_context()
    except BaseException as raised:
        return end_of(run, raised, context, own)
    return end_of(run, own, context)


def _plain(manager: object) -> contextlib.AbstractContextManager[object]:
    if not isinstance(manager, contextlib.AbstractContextManager):
        raise TypeError(f"around returned a {type(manager).__name__}: a `def` handler needs a plain context manager")
    return manager


def end_of(
    run: Run, error: BaseException | None, context: Context | None = None, own: BaseException | None = None
) -> End:
    """Judges the exception of an attempt, and writes the traceback of a failure to the output of the run.

    ``own`` is the exception of the handler, in whose place the hook may have raised another one.
    """
    if error is None or (isinstance(error, SystemExit) and error.code in (None, 0)):
        return End(context=context)
    while error.__traceback__ is not None and error.__traceback__.tb_frame.f_code.co_filename in _OWN_FILES:
        error.__traceback__ = error.__traceback__.tb_next
    end = End("failed", _text(error), None, error, context)
    if marked := _marked(_related(error, own)):
        run._attempt.write(_traceback(error))
        end.result, end.message = marked
    elif isinstance(error, (Cancelled, asyncio.CancelledError)):
        # The cluster knows the reason. Only other words add something.
        end.result, end.message = "cancelled", "" if end.message == run.cancellation else end.message
    elif isinstance(error, NotStarted):
        end.result = "not started"
    elif isinstance(error, SystemExit):
        end.message, end.exit_code = f"SystemExit: {end.message}", error.code if isinstance(error.code, int) else 1
    else:
        run._attempt.write(_traceback(error))
        end.message = ": ".join(filter(None, (type(error).__qualname__, end.message)))
    return end


def _related(*errors: BaseException | None) -> list[BaseException]:
    """The exceptions with all their causes, contexts and members of groups, each once, from the outside in."""
    found: dict[int, BaseException] = {}
    waiting = deque(errors)
    while waiting:
        error = waiting.popleft()
        if error is None or id(error) in found:
            continue
        found[id(error)] = error
        # A context counts even behind `from None`, which libraries write to shorten a traceback.
        waiting += (error.__cause__, error.__context__)
        if isinstance(error, BaseExceptionGroup):
            waiting += error.exceptions
    return list(found.values())


def _marked(errors: list[BaseException]) -> tuple[Result, str] | None:
    """The most cautious result that these exceptions ask for, with its message."""
    unsure = [error for error in errors if isinstance(error, ResultUnknown)]
    final = [error for error in errors if isinstance(error, NoRetry)]
    for error in unsure:
        # An unanswered request that must not be sent again stays unknown.
        if final or not isinstance(error, Unanswered):
            return "unknown", _text(error)
    if unsure:
        return "unanswered", _text(unsure[0])
    if final:
        return "failed for good", _text(final[0])
    return None


def verdict(run: Run, end: End) -> tuple[int, str]:
    """The level and the verb of the log line for an end."""
    is_accepted = end.result == "succeeded" and not run._attempt.given_up
    if run._attempt.timed_out and end.result != "unknown" and not is_accepted:
        return logging.ERROR, "timed out"
    if end.result == "succeeded":
        return logging.INFO, "succeeded"
    if end.result in ("cancelled", "not started") and run._attempt.cancel_requested:
        return logging.INFO, "was cancelled"
    if end.result == "not started":
        return logging.WARNING, "could not start"
    return logging.ERROR, "has an unknown result" if end.result in ("unknown", "unanswered") else "failed"


def cause(run: Run, end: End) -> tuple[str, BaseException | None]:
    """The cause and the exception for the log line of a bad end."""
    words = ": ".join(filter(None, (run.cancellation, end.message))) or type(end.error).__qualname__
    if end.error is None or not run._has_secrets:
        return run._attempt.masked(words), end.error
    # Error trackers read the variables of an exception's frames, so they get only its text.
    return run._attempt.masked(f"{words}\n{_traceback(end.error).rstrip()}"), None


def _traceback(error: BaseException) -> str:
    return _valid("".join(traceback.format_exception(error)))


def _text(error: BaseException) -> str:
    try:
        return _valid(str(error))
    except Exception:
        return "its message cannot be printed"


def _valid(text: str) -> str:
    """The text as valid Unicode. A file name that is not UTF-8 has lone surrogates."""
    return text.encode(errors="backslashreplace").decode()
