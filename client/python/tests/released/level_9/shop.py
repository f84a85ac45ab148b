"""A service with two handlers and their schedules. SIGTERM and Ctrl-C drain it."""

import asyncio
from datetime import timedelta

import belfry

executor = belfry.Executor(slots=8)


@executor.handler("invoice")
def invoice(run: belfry.Run, order: dict[str, int]) -> None:
    if order["customer"] < 1:
        raise belfry.NoRetry(f"there is no customer {order['customer']}")
    print("an invoice for customer", order["customer"])


@executor.handler("report")
async def report(run: belfry.Run) -> None:
    await asyncio.sleep(0.1)
    print("report from", run.window_start, "to", run.nominal_time)


daily = belfry.schedule("invoice", cron="0 9 * * 1-5", tz="Europe/Berlin", handler=invoice, payload={"customer": 7})
hourly = belfry.schedule("report", every=timedelta(hours=1), handler=report)
executor.declare("shop", [daily, hourly])

if __name__ == "__main__":
    executor.run()
