"""Waiting with a limit, and times as text and as seconds."""

import time
from collections.abc import Callable
from datetime import UTC, datetime

# Seconds that only a hang reaches.
PATIENCE = 180
HOUR = 3600
DAY = 24 * HOUR


def until[T](what: str, look: Callable[[], T | None], pause: float = 0.1) -> T:
    """Waits until `look` gives a true value, and returns that value."""
    end = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < end, f"waited {PATIENCE} s in vain: {what}"
        time.sleep(pause)
    return found


def seconds(text: str) -> int:
    return int(exact_seconds(text))


def exact_seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def stamp(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
