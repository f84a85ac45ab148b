"""A service with two handlers and their schedules. SIGTERM and Ctrl-C drain it."""

import asyncio
from datetime import timedelta

import belfry

executor = belfry.Executor(slots=8, own_namespace=True)


@executor.handler("invoice")
def invoice(run: belfry.Run, order: dict[str, int]) -> None:
    if order["customer"] < 1:
        raise belfry.NoRetry(f"there is no customer {order['customer']}")
    print("an invoice for customer", order["customer"])


@executor.handler("report")
async def report(run: belfry.Run) -> None:
    await asyncio.sleep(0.1)
    print("report from", run.window_start, "to", run.nominal_time)


if __name__ == "__main__":
    client = belfry.Client()
    client.ensure("invoice", cron="0 9 * * 1-5", tz="Europe/Berlin", handler="invoice", payload={"customer": 7})
    client.ensure("report", every=timedelta(hours=1), handler="report")
    executor.run()
