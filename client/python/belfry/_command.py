"""A child process as part of a run."""

import codecs
import contextlib
import os
import select
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from typing import Any

from belfry._belfry import Attempt
from belfry.errors import Cancelled

Arguments = str | Sequence[str | os.PathLike[str]]

# Seconds between SIGTERM and SIGKILL, as for the commands of `belfry executor`.
_KILL_AFTER = 5.0
# Seconds between two looks at the run and the child.
_LOOK_EVERY = 0.05
# Reads after the end of the child: enough for a pipe of 1 MiB, and an end for a process that it left behind.
_LAST_READS = 16


class CommandFailed(subprocess.CalledProcessError):
    """A command of :meth:`belfry.Run.command` did not exit with 0. ``output`` is the end of what it wrote."""

    def __str__(self) -> str:
        lines = self.output.strip().splitlines()
        return super().__str__() + (f" Its last line: {lines[-1]}" if lines else "")


class _Output:
    """Passes the output of a child on to its run."""

    def __init__(self, attempt: Attempt, pipe: int) -> None:
        self._attempt, self._pipe, self.tail = attempt, pipe, ""
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._poll = select.poll()
        self._poll.register(pipe, select.POLLIN)

    def read(self, patience: float) -> bool:
        """Reads once, after a wait of at most ``patience`` seconds. Returns false if there was nothing."""
        if not self._poll.poll(patience * 1000):
            return False
        if not (data := os.read(self._pipe, 65536)):
            self._poll.unregister(self._pipe)
            return False
        text = self._decoder.decode(data)
        self._attempt.write(text)
        self.tail = (self.tail + text)[-4096:]
        return True


def command(attempt: Attempt, arguments: Arguments, check: bool, options: dict[str, Any], stop: threading.Event) -> int:
    """Runs a child until it ends, the run must stop, or ``stop`` is set. Returns its exit code."""
    options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, **options}
    if options["stdout"] != subprocess.PIPE and options["stderr"] == subprocess.STDOUT:
        # The caller's file gets the data, and the run gets the complaints.
        options["stderr"] = subprocess.PIPE
    pipes = [name for name in ("stdin", "stdout", "stderr") if options[name] == subprocess.PIPE]
    if pipes not in (["stdout"], ["stderr"]):
        raise ValueError("run.command() reads the output itself: give a file for stdin, and for stdout or stderr")
    if attempt.cancellation is not None or stop.is_set():
        raise Cancelled(attempt.cancellation)
    with subprocess.Popen(arguments, start_new_session=True, **options) as child:
        output = _Output(attempt, getattr(child, pipes[0]).fileno())
        try:
            while child.poll() is None and attempt.cancellation is None and not stop.is_set():
                output.read(_LOOK_EVERY)
        finally:
            if is_cut_short := child.poll() is None:
                _end_group(child, output)
        for _ in range(_LAST_READS):
            if not output.read(0):
                break
    # After SIGTERM no exit code makes it a success.
    if is_cut_short:
        raise Cancelled(attempt.cancellation)
    if check and child.returncode != 0:
        raise CommandFailed(child.returncode, arguments, attempt.masked(output.tail))
    return child.returncode


def _end_group(child: subprocess.Popen[bytes], output: _Output) -> None:
    """Ends the child and its own children."""
    until = time.monotonic() + _KILL_AFTER
    try:
        os.killpg(child.pid, signal.SIGTERM)
        while child.poll() is None and time.monotonic() < until:
            output.read(_LOOK_EVERY)
    finally:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(child.pid, signal.SIGKILL)
        child.wait()
