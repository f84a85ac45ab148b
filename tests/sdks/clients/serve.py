"""The service that test_services.py describes, with the Python SDK."""

import os
import time
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

import belfry

OWNER = os.environ["OWNER"]
PAUSE = 0.2
RETRIED: belfry.ReminderSettings = {"retries": 50, "retry_backoff": PAUSE, "retry_max_backoff": 1}
executor = belfry.Executor(slots=4, grace=1)
pool = ThreadPoolExecutor()


def witness(line: str) -> None:
    # `print` would mix the lines of two threads.
    os.write(1, f"{line}\n".encode())


@executor.handler("mail")
def mail(run: belfry.Run) -> None:
    witness(f"{run.name} {run.attempt}")
    if Path("broken").exists():
        raise ConnectionError("the mail server is down")


@executor.handler("order")
def order(run: belfry.Run) -> None:
    belfry.Client().remind("reminder", datetime.now(UTC), "mail", **RETRIED)


# The types refuse a future, but many services have no type checker.
@executor.handler("hand-on")  # type: ignore[type-var]
def hand_on(run: belfry.Run) -> Future[None]:
    def work() -> None:
        witness("began")
        while not Path("finish").exists():
            time.sleep(PAUSE)
        witness("ended")

    return pool.submit(work)


@executor.handler("endless")
def endless(run: belfry.Run) -> None:
    witness("began")
    run.sleep(3600)


schedules = [belfry.schedule(f"{OWNER}-order", by_hand=True, handler="order")]
if os.environ["ROLE"] == "worker":
    schedules.append(belfry.schedule(f"{OWNER}-mail", every=1, handler="mail", **RETRIED))
executor.declare(OWNER, schedules)
executor.run()
