"""Three versions of a service are rolled out and back under load, on three nodes with a cluster key.

1. Version 1 has the schedules ``pay``, ``report`` and ``load``. Each item has a run every second.
2. Version 2 renames ``pay`` and its handler.
3. Version 3 drops the retries of ``report``, and its item ``lyon``.

Each process declares its schedules when it starts. Each run notes its period in a witness file when it begins and when
it ends. In the end the periods of each item must follow each other without a gap or an overlap.
"""

import time
from collections import Counter
from collections.abc import Iterator

import pytest

from long.deploys.service import COMMANDS, ITEMS, LYON, Service, deployed, stop


@pytest.fixture(params=COMMANDS)
def service(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with deployed(request.param, tmp_path_factory) as service:
        yield service


def test_no_period_is_done_twice_or_lost(service: Service) -> None:
    one = service.start(1)
    service.works(ITEMS)
    first = service.stored()

    # The rename. The old process drains while there is no leader, and then it restarts.
    two = service.start(2)
    second = service.stored()
    assert set(second) == {"payments", "report", "load"}
    with service.leader_killed():
        stop(one)
        one = service.start(1)
    service.works(ITEMS)
    assert service.stored() == second
    stop(one)

    # A setting and an item are dropped, during an election.
    with service.leader_killed():
        three = service.start(3)
    dropped_at = time.time()
    third = service.stored()
    assert third["report"]["policies"] == third["load"]["policies"] != second["report"]["policies"]
    stop(two)
    two = service.start(2)
    service.works(ITEMS - {LYON})
    assert service.stored() == third
    assert service.done_until(LYON) <= dropped_at

    # The roll-back. Lyon makes up for its absence, and a restart of version 3 changes nothing.
    service.cluster.run("owner", "use", "billing", "2")
    with service.leader_killed():
        stop(three)
        three = service.start(3)
    service.works(ITEMS)
    assert service.stored() == second
    stop(three)

    # The rename is rolled back too. Meanwhile runs wait for a handler that no process has.
    stop(two)
    one = service.start(1)
    service.works(ITEMS - {("pay", "")})
    service.cluster.run("owner", "use", "billing", "1")
    service.works(ITEMS)
    assert service.stored() == first
    stop(one)
    judge(service)


def judge(service: Service) -> None:
    periods = service.each_period_once()
    assert {period[:2] for period in periods} == ITEMS
    assert {period.version for period in periods} == {1, 2, 3}

    states = Counter(run["state"] for run in service.cluster.ask("run", "list", "--limit=0")["runs"])
    print(f"{len(periods)} periods, none twice and none missing; the ledger has {dict(states)}")
    assert set(states) <= {"SUCCEEDED", "MERGED", "DUE"}
