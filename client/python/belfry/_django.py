"""Closes Django's database connections after each attempt, as Django does after a request.

Django keeps a connection for each thread, and never notices by itself that the server has gone. ``CONN_MAX_AGE`` is
not heeded: a kept connection would cost a run after each restart of the database.
"""

import asyncio
import contextlib
import importlib
import logging
import sys
from collections.abc import AsyncIterator

_log = logging.getLogger("belfry")


def is_loaded() -> bool:
    """True if the process uses Django's database layer."""
    return "django.db" in sys.modules and bool(importlib.import_module("django.conf").settings.configured)


def close_connections() -> None:
    """Closes the connections of this thread. The attempt has its result already, so a failure is only logged."""
    try:
        importlib.import_module("django.db").connections.close_all()
    except Exception:
        _log.warning("a database connection of Django could not be closed", exc_info=True)


@contextlib.asynccontextmanager
async def own_thread() -> AsyncIterator[None]:
    """Gives the queries of a coroutine a thread of their own, as Django does for a request under ASGI."""
    sync = importlib.import_module("asgiref.sync")
    async with sync.ThreadSensitiveContext():
        try:
            yield
        finally:
            # This also waits for a query whose caller was cancelled. A further cancel cannot end that query.
            closing = asyncio.ensure_future(sync.sync_to_async(close_connections)())
            while not closing.done():
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.shield(closing)
