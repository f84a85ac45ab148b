"""Stand-ins for the clients, for unit tests of code that declares, ensures, reminds or triggers.

They need no node and never wait. Settings and names are checked by the code of a node, with its default limits. Each
stand-in has its own schedules and runs, which ``find_schedule``, ``schedules``, ``runs`` and ``find_run`` read back.

Nothing runs: a triggered run stays DUE, and an instant makes no run. Chains, calendars, pools and rights do not exist,
and there are no warnings. Only a retired schedule is COMPLETED. ``declare`` keeps no edits and no former names, and
lists no changed fields. ``wait``, ``watch``, ``cancel``, ``resolve``, ``repeat``, ``repair``, ``dismiss`` and a trigger
with ``downstream`` raise :class:`NotImplementedError`.
"""

from typing import Any, Self, cast

from belfry import _belfry
from belfry.client import AsyncClient, Client, _Base
from belfry.executor import Executor

__all__ = ["FakeAsyncClient", "FakeClient"]


class _Calls:
    """The calls of ``_belfry.Client``, as far as they can be answered from memory."""

    def __init__(self, namespace: str | None) -> None:
        self._memory = _belfry.Memory(namespace)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if not hasattr(self._memory, name):
            raise NotImplementedError(f"a stand-in runs nothing, so it has no `{name}`: test that against `belfry dev`")
        return getattr(self._memory, name)


class _Fake(_Base):
    @classmethod
    def of(cls, executor: Executor) -> Self:
        """A stand-in with the schedules that an executor declares, in their namespace."""
        if executor._declared is None:
            raise ValueError("the executor declares no schedules: call executor.declare() first")
        fake = cls(namespace=executor._only_namespace())
        cast(_belfry.Memory, fake._client).declare_set(executor._declared).wait()
        return fake

    def _open(self, connection: dict[str, Any], namespace: str | None, timeout: float) -> _belfry.Client:
        return cast(_belfry.Client, _Calls(namespace))


class FakeClient(_Fake, Client):
    """A :class:`belfry.Client` without a cluster. It takes the same arguments, and heeds only ``namespace``."""


class FakeAsyncClient(_Fake, AsyncClient):
    """A :class:`belfry.AsyncClient` without a cluster. It takes the same arguments, and heeds only ``namespace``."""
