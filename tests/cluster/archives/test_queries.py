"""The commands of docs/history.md and the queries of deploy/history, on the year of stage.py and on `frozen/`.

It needs jq, libfaketime, and the DuckDB of install.sh.
"""

import csv
import json
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from cluster.archives.stage import Shop, live_a_year
from harness.python import shop as hourly
from harness.python.checkout import ROOT
from harness.python.cluster import NOBODY, temporary
from harness.python.processes import end
from harness.python.times import PATIENCE, stamp

HERE = Path(__file__).parent
GUIDE = (ROOT / "docs/history.md").read_text()
QUERIES = ROOT / "deploy/history"
FROZEN = sorted(folder.name for folder in (HERE / "frozen").iterdir())
TOOLS = ["jq", "duckdb"]

# The lines of each month, without their times, the numbers in the names of runs, and the gap.
ANSWERS = {
    "02": [("CreateSchedule", "anna", ""), ("SUCCEEDED", "payout/runs/20260225T060000Z", "")],
    "03": [
        ("FAILED", "payout/runs/20260325T060000Z", ""),
        ("Repair", "anna", "paid by hand"),
        ("WORKED BY HAND", "payout/runs/20260325T060000Z-repeat", "paid by hand"),
    ],
    "04": [
        ("ResolveRun", "ben", "the bank has it"),
        ("SUCCEEDED", "payout/runs/20260425T060000Z", "the bank has it"),
    ],
    "05": [
        ("FAILED", "payout/runs/20260525T060000Z", ""),
        ("UpdateSchedule", "anna", ""),
        ("Repair", "anna", "the command is fixed"),
        ("SUCCEEDED", "payout/runs/20260525T060000Z-backfill", ""),
    ],
    "06": [("MERGED", "payout/runs/20260625T060000Z", ""), ("SUCCEEDED", "payout/runs/20260725T060000Z", "")],
    "08": [("SUCCEEDED", "payout/runs/20260825T060000Z", "")],
}


@pytest.fixture(autouse=True)
def duckdb(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(ROOT / "target/archive-tools/bin"), prepend=":")


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with temporary(1) as cluster:
        shop = Shop(cluster)
        live_a_year(shop, shop.folder / "history")
        yield shop


@pytest.fixture(params=["staged", *FROZEN])
def archive(request: pytest.FixtureRequest) -> Path:
    if request.param == "staged":
        return Path(request.getfixturevalue("shop").folder / "history")
    return HERE / "frozen" / str(request.param)


def block(beginning: str) -> str:
    """The one block of the guide that begins so."""
    [text] = re.findall(rf"^```\w+\n({beginning}.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)
    return str(text)


def ask(tool: str, archive: Path, month: str) -> list[tuple[str, ...]]:
    """Runs a query of the guide for another month and folder. Gives the lines without their times."""
    return ask_about(tool, archive, "billing/schedules/payout", f"2026-{month}-25T06:00:00")


def ask_about(tool: str, archive: Path, schedule: str, instant: str) -> list[tuple[str, ...]]:
    command = block("gzip") if tool == "jq" else f"duckdb <<'SQL'\n{(QUERIES / 'period.sql').read_text()}SQL\n"
    command = command.replace("history/", f"{archive.name}/").replace("period.jq", f"'{QUERIES}/period.jq'")
    command = command.replace("billing/schedules/payout", schedule).replace("2026-03-25T06:00:00", instant)
    command = command.replace("duckdb", "duckdb -bail -init /dev/null -csv -noheader -nullvalue ''", 1)
    done = subprocess.run(
        ["bash", "-ec", command], cwd=archive.parent, capture_output=True, text=True, timeout=PATIENCE
    )
    assert done.returncode == 0, done.stderr
    lines = csv.reader(done.stdout.splitlines(), delimiter="\t" if tool == "jq" else ",")
    return [(event, without_number(subject), note) for _time, event, subject, note in lines]


def without_number(name: str) -> str:
    return re.sub(r"(?<=[a-z])\d+$", "", name)


def records(archive: Path) -> list[Any]:
    return [json.loads(line) for file in sorted(archive.glob("*/*.jsonl")) for line in file.read_text().splitlines()]


@pytest.mark.parametrize("month", ANSWERS)
@pytest.mark.parametrize("tool", TOOLS)
def test_a_query_tells_the_story_of_a_month_and_the_gap_after_it(tool: str, archive: Path, month: str) -> None:
    lines = ask(tool, archive, month)
    assert [line for line in lines if line[0] != "GAP"] == ANSWERS[month]
    [(_, cause, until)] = [line for line in lines if line[0] == "GAP"]
    assert cause == "RESTORED"
    assert until.startswith("until 2026-08-26T")


@pytest.mark.parametrize("tool", TOOLS)
def test_a_gap_before_the_instant_is_left_out(tool: str, archive: Path) -> None:
    assert ask(tool, archive, "09") == []


@pytest.mark.parametrize(("day", "states"), [("0425", ["UNKNOWN", "SUCCEEDED"]), ("0825", ["SUCCEEDED", "SKIPPED"])])
def test_a_verdict_and_a_restore_add_a_second_record(archive: Path, day: str, states: list[str]) -> None:
    name = f"namespaces/billing/schedules/payout/runs/2026{day}T060000Z"
    runs = [record["run"] for record in records(archive) if "run" in record]
    assert [run["state"] for run in runs if run["name"] == name] == states


@pytest.mark.parametrize("tool", TOOLS)
def test_a_query_reads_compressed_files_beside_plain_ones(tool: str, tmp_path: Path) -> None:
    archive = shutil.copytree(HERE / "frozen" / FROZEN[0], tmp_path / "history")
    expected = ask(tool, archive, "03")
    subprocess.run(["gzip", *archive.glob("runs/*.jsonl")], check=True, timeout=PATIENCE)
    assert ask(tool, archive, "03") == expected


@pytest.mark.parametrize("exports_early", [True, False])
def test_the_queries_agree_with_the_witness_after_a_set_back_of_the_whole_machine(
    clusters: hourly.Clusters, exports_early: bool
) -> None:
    """The copy is of 02:00, and the lost history runs 03:00 and 04:00. No executor lives to tell."""
    shop = hourly.Shop(clusters.new(1))
    cluster, witness = shop.cluster, shop.witness
    cluster.add_account("archive", "--view '*'")

    def export() -> str:
        done = cluster.call("archive export history", account="archive")
        assert done.returncode == 0, done.stderr
        return done.stderr

    shop.work(1)
    assert "Retention now waits" in export()
    shop.work(2)
    shop.copy_disks()
    shop.work(3, 4)
    assert export() == ""
    end(shop.executor, signal.SIGKILL)
    shop.set_disks_back()
    cluster.set_clock(hourly.hour(5.5))
    cluster.start(cluster.nodes)
    said = export() if exports_early else ""
    cluster.executor()
    shop.work(6, 7)
    assert (said + export()).count("has a gap") == 2

    assert sorted(witness.instants("pay")) == [hourly.hour(number) for number in (1, 2, 3, 3, 4, 4, 5, 6, 7)]
    for tool in TOOLS:
        for at in hourly.hours(1, 7):
            lines = ask_about(tool, cluster.folder / "history", "default/schedules/pay", stamp(at).rstrip("Z"))
            events = [line[0] for line in lines]
            assert events.count("SUCCEEDED") == witness.instants("pay").count(at), (tool, lines)
            assert "GAP" in events or at > hourly.hour(5)
    assert "gone back in time" in cluster.wait_for_cause("ARCHIVE_BEHIND")["text"]
    cluster.run("cluster resume")
    assert export() == ""
    assert not cluster.causes()


def test_the_guide_shows_the_answer_for_march() -> None:
    lines = [[*re.split(" {2,}", line), ""] for line in block("2026-03-25").splitlines()]
    assert [(line[1], without_number(line[2]), line[3]) for line in lines] == ANSWERS["03"]


def test_why_names_the_person(shop: Shop) -> None:
    with shop.on("08-27T09:00:00"):
        said = shop.cluster.run(*block("belfry why").split()[1:], account="archive")
    assert re.match(".* is FAILED; a person has recorded its work as done", said)
    assert re.search("anna.*paid by hand", said)


@pytest.mark.parametrize("tool", TOOLS)
def test_the_export_of_a_snapshot_answers_too(tool: str, shop: Shop, tmp_path: Path) -> None:
    shop.cluster.run("archive", "export", str(tmp_path / "august"), "--snapshot=august.snapshot", account=NOBODY)
    assert ask(tool, tmp_path / "august", "03") == ANSWERS["03"]


def fields(value: Any, path: str = "") -> set[tuple[str, str]]:
    """The path and the type of each field."""
    if isinstance(value, dict):
        return {field for key, inner in value.items() for field in fields(inner, f"{path}.{key}")}
    if isinstance(value, list):
        return {(path, "list")} | {field for inner in value for field in fields(inner, f"{path}[]")}
    return {(path, type(value).__name__)}


@pytest.mark.parametrize("name", FROZEN)
def test_this_build_writes_each_field_of_a_frozen_archive(name: str, shop: Shop) -> None:
    assert fields(records(HERE / "frozen" / name)) <= fields(records(shop.folder / "history"))
