"""Passes on what a handler prints and logs to its run.

Streams and the log are shared by all threads. The context variable of the run tells whose output it is.
"""

import logging
import os
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, TextIO

from belfry.run import current


class _Stream:
    """A stream of the process that writes to the current run, too."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        run = current.get()
        if run is None:
            return self._stream.write(text)
        run._attempt.write(text)
        # A full disk or a closed pipe does not fail the run, which has the text.
        with suppress(OSError):
            self._stream.write(text)
        return len(text)

    def flush(self) -> None:
        try:
            self._stream.flush()
        except OSError:
            if current.get() is None:
                raise

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class _Log(logging.Handler):
    """Writes records to the current run."""

    def emit(self, record: logging.LogRecord) -> None:
        run = current.get()
        others = [handler for handler in _handlers(record) if handler is not self]
        # Another handler may write to a stream that passes the record on.
        if run is not None and not any(isinstance(getattr(handler, "stream", None), _Stream) for handler in others):
            run._attempt.write(self.format(record) + "\n")
        last = logging.lastResort
        if not others and last is not None and record.levelno >= last.level:
            # Without this handler Python itself would print the record. The run has it already.
            token = current.set(None)
            try:
                last.handle(record)
            finally:
                current.reset(token)


def _handlers(record: logging.LogRecord) -> Iterator[logging.Handler]:
    """The handlers that get a record."""
    # getLogger would take the lock of logging, whose holder may wait for that of this handler.
    found = logging.root.manager.loggerDict.get(record.name)
    logger: logging.Logger | None = found if isinstance(found, logging.Logger) else logging.root
    while logger is not None:
        yield from logger.handlers
        logger = logger.parent if logger.propagate else None


# The lock by process id: a thread of the parent may have held its own at the fork.
_locks: dict[int, threading.Lock] = {}
_users = 0
_restore: ExitStack | None = None


@contextmanager
def captured() -> Iterator[None]:
    """Passes output on to runs until the end of the block. Several executors share this."""
    global _users, _restore
    with _lock():
        _users += 1
        if _users == 1:
            _restore = _install()
    try:
        yield
    finally:
        with _lock():
            _users -= 1
            if _users == 0 and _restore is not None:
                _restore.close()


def forked() -> None:
    """Forgets the locks of the ancestors, because one of them may have had the id of this process."""
    _locks.clear()


def _lock() -> threading.Lock:
    return _locks.setdefault(os.getpid(), threading.Lock())


def _install() -> ExitStack:
    restore = ExitStack()
    for name in ("stdout", "stderr"):
        before = getattr(sys, name)
        # A process without a console has no streams.
        if before is not None:
            ours = _Stream(before)
            setattr(sys, name, ours)
            restore.callback(_put_back, name, ours, before)
    log = _Log()
    log.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))
    logging.root.addHandler(log)
    restore.callback(logging.root.removeHandler, log)
    return restore


def _put_back(name: str, ours: _Stream, before: TextIO) -> None:
    # Other code may have replaced the stream in the meantime.
    if getattr(sys, name) is ours:
        setattr(sys, name, before)
