"""Child processes and their ports. A process is ended by its own id."""

import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from harness.python.times import PATIENCE

Process = subprocess.Popen[bytes]


@contextmanager
def running(*command: str | Path, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """A process that is killed with its children at the end."""
    options.setdefault("stdin", subprocess.DEVNULL)
    with subprocess.Popen(command, text=True, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def freeze(process: Process) -> None:
    """Stops a process with SIGSTOP, and returns once all its threads stand still."""
    process.send_signal(signal.SIGSTOP)
    assert os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    assert process.poll() is None, f"{process.args!r} has ended"


def end(process: Process, how: signal.Signals = signal.SIGTERM) -> None:
    if process.poll() is not None:
        return
    process.send_signal(how)
    process.wait(PATIENCE)
    # libfaketime leaves these behind in a process that is killed.
    for name in ("faketime_shm", "sem.faketime_sem"):
        Path(f"/dev/shm/{name}_{process.pid}").unlink(missing_ok=True)


def memory_mib(process: Process, field: str) -> float:
    """Reads `VmRSS`, the resident memory, or `VmHWM`, its peak."""
    found = re.search(rf"{field}:\s+(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    assert found, f"{process.args!r} has ended with {process.wait()}"
    return int(found[1]) / 1024


def reserve_port(host: str = "127.0.0.1") -> int:
    """Reserves a port for a server until this process ends: see tests/harness/rust/port.rs."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind((host, 0))
        port: int = holder.getsockname()[1]
        if sys.platform == "linux":
            holder.detach()
    return port
