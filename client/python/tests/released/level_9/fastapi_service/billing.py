"""A service that writes an invoice when an order is due. PGHOST, PGDATABASE and the like say where its database is."""

import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from decimal import Decimal

from fastapi import FastAPI, HTTPException
from psycopg_pool import AsyncConnectionPool
from pydantic import AwareDatetime, BaseModel

import belfry

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")

# The pool has more connections than the executor has slots, so that runs cannot starve requests.
pool = AsyncConnectionPool(min_size=1, max_size=8, check=AsyncConnectionPool.check_connection, open=False)
executor = belfry.Executor(slots=4)
executor.declare("billing", [belfry.schedule("analyze", cron="@daily", handler="analyze")])
client = belfry.AsyncClient()


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    # In this order the runs end before the pool closes.
    async with pool, executor:
        yield


app = FastAPI(lifespan=lifespan)


class Order(BaseModel):
    customer: str
    amount: Decimal
    due: AwareDatetime


@executor.handler("invoice")
async def invoice(run: belfry.Run, order: Order) -> None:
    async with pool.connection() as connection:
        await connection.execute(
            "INSERT INTO invoices (key, customer, amount) VALUES (%s, %s, %s) ON CONFLICT (key) DO NOTHING",
            (run.period_key, order.customer, order.amount),
        )


@executor.handler("analyze")
async def analyze() -> None:
    async with pool.connection() as connection:
        await connection.execute("ANALYZE invoices")


@app.put("/orders/{number}", status_code=204)
async def place(number: int, order: Order) -> None:
    await client.remind(f"order-{number}", order.due, "invoice", order, retries=8, retry_backoff=1)


@app.get("/customers/{customer}/invoices")
async def invoices(customer: str) -> list[Decimal]:
    async with pool.connection() as connection:
        rows = await connection.execute("SELECT amount FROM invoices WHERE customer = %s", (customer,))
        return [amount async for (amount,) in rows]


@app.get("/ready", status_code=204)
async def ready() -> None:
    if not executor.is_connected():
        raise HTTPException(503, "the executor takes no runs")
