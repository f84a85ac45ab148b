"""The CLI of the last release edits schedules that together have every field. No setting may get lost."""

import shlex
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from harness.python.checkout import ROOT, released_binary
from harness.python.dev import DevCluster

LINES = (ROOT / "client/every-field.txt").read_text().splitlines()
SCHEDULES = dict(line.split(": ", 1) for line in LINES if line and not line.startswith("#"))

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
        for name in ("open", "closed", "frozen"):
            cluster.ask("calendar", "set", name, "--day", "*-02-01" if name == "open" else "*-03-01")
        for name in ("extract", "rates", "load"):
            cluster.ask("schedule", "create", name, "--cron", "@yearly", "--handler", "h")
        yield cluster


def without(value: Any, *names: str) -> Any:
    if isinstance(value, dict):
        return {key: without(inner, *names) for key, inner in value.items() if key not in names}
    return value


def declared(cluster: DevCluster, name: str) -> Any:
    return without(cluster.ask("schedule", "get", name), "status", "state", "etag", "generation", "update_time")


@pytest.mark.parametrize("name", SCHEDULES)
def test_an_edit_keeps_all_other_settings(cluster: DevCluster, name: str, tmp_path: Path) -> None:
    program = released_binary()
    cluster.ask("schedule", "create", name, "--label", f"only={name}", *shlex.split(SCHEDULES[name]))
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
    export = cluster.call("export", "-l", f"only={name}", program=program)
    file.write_text(export.stdout.replace(f"only: {name}", "only: applied"))
    done = cluster.call("apply", "-f", str(file), program=program)
    assert done.returncode == 0, done.stderr
    after = declared(cluster, name)
    assert after["labels"]["only"] == "applied"
    assert without(after, "only") == without(before, "only")


def test_an_edit_keeps_the_other_settings_of_a_namespace_and_a_calendar(cluster: DevCluster) -> None:
    cluster.ask("namespace set bank --pools bank")
    cluster.ask("calendar set bank/holidays --day *-01-01 --working-day 2099-02-21 --until 2099-12-31")
    for edit in ("namespace set bank --description edited", "calendar set bank/holidays --add-day *-10-01"):
        done = cluster.call(edit, program=released_binary())
        assert done.returncode == 0, done.stderr
    namespace, calendar = cluster.ask("namespace get bank"), cluster.ask("calendar get bank/holidays")
    assert (namespace["description"], namespace["pools"]) == ("edited", ["bank"])
    assert calendar["days"] == ["*-01-01", "*-10-01"]
    assert (calendar["working_days"], calendar["complete_until"]) == (["2099-02-21"], "2099-12-31")
