"""The fixtures of the scenarios, and the report of a failure."""

from collections.abc import Generator, Iterator

import pytest

from hosts.kubernetes.installation import TEAMS, Installation, describe, install
from hosts.kubernetes.kube import Witness, api, create_namespace, delete_namespaces, get, items, path, unique


@pytest.fixture
def belfry() -> Installation:
    """The shared installation: three nodes with a key, and two executors for the namespaces `shop` and `billing`."""
    if not get("statefulsets", "belfry", "belfry"):
        install()
    return Installation()


@pytest.fixture
def name(request: pytest.FixtureRequest) -> Iterator[str]:
    """A unique name. The report of a failure shows the objects, events and lines of logs that contain it.

    CronJobs whose names begin with it are deleted after the scenario, so that they do not load the machine.
    """
    name = unique(request.node.originalname.removeprefix("test_").replace("_", "-").lower())
    yield name
    for cronjob in items("cronjobs", ""):
        metadata = cronjob["metadata"]
        if metadata["name"].startswith(name):
            api("DELETE", path("cronjobs", metadata["namespace"], metadata["name"]))


@pytest.fixture
def witness(name: str) -> Iterator[Witness]:
    witness = Witness(name)
    yield witness
    witness.release()


@pytest.fixture
def team(name: str) -> Iterator[str]:
    """A namespace for this scenario alone: for quotas, for `add_executors`, or for an installation of its own."""
    create_namespace(name)
    yield name
    api("DELETE", path("namespaces", name=name))


@pytest.fixture
def empty_cluster(request: pytest.FixtureRequest) -> Iterator[None]:
    """A cluster without the shared installation and the namespaces of its teams, as the manual begins with one."""
    assert any(request.node.get_closest_marker(mark) for mark in ("long", "alone")), "mark it `long` or `alone`"
    delete_namespaces("belfry", *TEAMS)
    yield
    delete_namespaces("belfry", *TEAMS)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and report.when != "teardown":
        name = str(item.funcargs.get("name", "belfry"))
        said = "\n".join(Witness(name).lines()[-60:])
        report.sections.append(("the cluster", f"-- the witness\n{said}\n{describe([name])}"))
    return report
