"""Released CLIs edit schedules that together have every field. No setting may get lost unsaid.

BELFRY_RELEASED names their programs, one in each line. tests/harness/releases/program.sh builds one.
"""

import os
import shlex
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from harness.python.checkout import ROOT
from harness.python.dev import DevCluster

LINES = (ROOT / "client/every-field.txt").read_text().splitlines()
SCHEDULES = dict(line.split(": ", 1) for line in LINES if line and not line.startswith("#"))
PROGRAMS = [os.path.realpath(line) for line in os.environ["BELFRY_RELEASED"].splitlines()]
assert PROGRAMS, "BELFRY_RELEASED names no program"

# An edit of each message that a CLI writes back whole, and the name of the field that it changes.
EDITS = {
    "--end 2098-06-01T00:00:00Z": "end_time",
    "--start-grace 7m": "start_grace",
    "--cancel-grace 7s": "cancel_grace",
    "--env NEW=1": "environment",
    "--header X-New:1": "headers",
    "--description edited": "description",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    with closing(DevCluster(tmp_path_factory.mktemp("cluster"), 3)) as cluster:
        yield cluster


def without(value: Any, *names: str) -> Any:
    if isinstance(value, dict):
        return {key: without(inner, *names) for key, inner in value.items() if key not in names}
    return value


def declared(cluster: DevCluster, name: str) -> Any:
    return without(cluster.ask("schedule", "get", name), "status", "state", "etag", "generation", "update_time")


@pytest.fixture(scope="module", params=PROGRAMS, ids=os.path.basename)
def program(request: pytest.FixtureRequest, cluster: DevCluster) -> str:
    namespace = f"of-{PROGRAMS.index(request.param)}"
    for name in ("open", "closed", "frozen"):
        cluster.ask("calendar", "set", f"{namespace}/{name}", "--add-day", "*-02-01" if name == "open" else "*-03-01")
    for name in ("extract", "rates", "load"):
        cluster.ask("schedule", "create", f"{namespace}/{name}", "--cron", "@yearly", "--handler", "h")
    return str(request.param)


@pytest.mark.parametrize("schedule", SCHEDULES)
def test_an_edit_keeps_newer_settings_or_says_that_it_does_not(
    cluster: DevCluster, program: str, schedule: str, tmp_path: Path
) -> None:
    namespace = f"of-{PROGRAMS.index(program)}"
    name = f"namespaces/{namespace}/schedules/{schedule}"
    cluster.ask("schedule", "create", name, "--label", f"only={schedule}", *shlex.split(SCHEDULES[schedule]))
    changed = 0
    for flags, field in EDITS.items():
        before = declared(cluster, name)
        done = cluster.call("schedule", "set", name, *flags.split(), program=program)
        after = declared(cluster, name)
        assert without(after, field) == without(before, field), flags
        assert done.returncode == 0 or after == before, done.stderr
        changed += after != before
    assert changed >= 3

    before, file = declared(cluster, name), tmp_path / "export.yaml"
    export = cluster.call("export", "-N", namespace, "-l", f"only={schedule}", program=program)
    file.write_text(export.stdout.replace(f"only: {schedule}", "only: applied"))

    def keeps_all(is_strict: str) -> bool:
        cluster.ask("namespace", "set", namespace, f"--strict-clients={is_strict}")
        cluster.call("apply", "-f", str(file), program=program)
        return bool(without(declared(cluster, name), "only") == without(before, "only"))

    assert keeps_all(is_strict="true")
    if not keeps_all(is_strict="false"):
        [warning] = [it for it in cluster.ask("schedule", "get", name)["status"]["warnings"] if "lost settings" in it]
        cluster.ask(*warning.split("`")[1].split()[1:])
        assert declared(cluster, name) == before


def test_a_strict_namespace_keeps_its_settings_and_those_of_its_calendars(cluster: DevCluster, program: str) -> None:
    cluster.ask("namespace", "set", "strict", "--strict-clients", "--pools", "bank")
    cluster.ask("calendar", "set", "strict/holidays", "--add-day", "*-01-01", "--until", "2099-12-31")
    for edit in (["namespace", "set", "strict"], ["calendar", "set", "namespaces/strict/calendars/holidays"]):
        done = cluster.call(*edit, "--description", "edited", program=program)
        assert done.returncode == 0 or "strict_clients" in done.stderr, done.stderr
    namespace = cluster.ask("namespace", "get", "strict")
    assert (namespace["strict_clients"], namespace["pools"]) == (True, ["bank"])
    assert cluster.ask("calendar", "get", "strict/holidays")["complete_until"] == "2099-12-31"


def test_an_edit_of_a_calendar_keeps_its_working_days(cluster: DevCluster, program: str) -> None:
    name = "namespaces/china/calendars/holidays"
    cluster.ask("calendar", "set", name, "--day", "none", "--add-working-day", "2099-02-21")
    done = cluster.call("calendar", "set", name, "--add-day", "*-10-01", program=program)
    assert done.returncode == 0, done.stderr
    stored = cluster.ask("calendar", "get", name)
    assert (stored["days"], stored["working_days"]) == (["*-10-01"], ["2099-02-21"])
