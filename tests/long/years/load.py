"""Measures a steady load without an archive and with `belfry archive export --follow`: see README.md."""

import argparse
import json
import math
import time
from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

from harness.python.cli import Json
from harness.python.cluster import ADMIN, Cluster, temporary
from harness.python.processes import Process, memory_mib
from harness.python.times import PATIENCE, exact_seconds, until
from long.years.archive import records, size

# Seconds between two looks at the size of the archive. A lag is too long by up to this much.
LOOK_PERIOD = 0.05
# The export looks for new records once a second. A lag of several seconds is a backlog.
LAG_MAX = 5
# The export holds one page at a time. The records of one minute at 5 000 runs a second take twice this size.
EXPORT_MIB_MAX = 128


class Kind(Enum):
    WITHOUT = "no archive"
    FOLLOW = "--follow"
    OLD_WITHOUT = "old rows, no archive"
    OLD_FOLLOW = "old rows, first export"

    @property
    def exports(self) -> bool:
        return self in (Kind.FOLLOW, Kind.OLD_FOLLOW)

    @property
    def has_old_rows(self) -> bool:
        return self in (Kind.OLD_WITHOUT, Kind.OLD_FOLLOW)


@dataclass
class Growth:
    """The size of an archive over time."""

    sizes: list[int] = field(default_factory=list)
    times: list[float] = field(default_factory=list)

    def look(self, archive: Path) -> None:
        self.sizes.append(size(archive, "runs"))
        self.times.append(time.time())

    def reached_at(self, offset: int) -> float:
        return self.times[bisect_left(self.sizes, offset)]


@dataclass
class Exported:
    records: int
    # A lag is the seconds from the end of a run until its record is in the file. Old rows have none.
    lag_max: float
    lag_last: float
    memory_mib: float


@dataclass
class Round:
    kind: Kind
    # The runs in the ledger, with the old ones.
    made: int
    late_p99_ms: float
    late_max_ms: float
    node_mib: float
    exported: Exported | None

    HEADER = (
        f"{'round':22}{'runs':>10}  late p99 ms  late max ms  node MiB   records  lag max s  lag last s  export MiB"
    )

    def __str__(self) -> str:
        line = (
            f"{self.kind.value:22}{self.made:10}{self.late_p99_ms:13.1f}{self.late_max_ms:13.1f}{self.node_mib:10.0f}"
        )
        if it := self.exported:
            line += f"{it.records:10}{it.lag_max:11.2f}{it.lag_last:12.2f}{it.memory_mib:12.0f}"
        return line


def start_load(cluster: Cluster, name: str, rate: int, length: int) -> Process:
    return cluster.launch(name, f"bench steady --rate {rate} --for {length}s -o json")


def figures_of(cluster: Cluster, name: str, load: Process, length: int) -> Json:
    """Waits for a load. It fails by itself if a run is missed or doubled."""
    if load.wait(length + PATIENCE):
        raise AssertionError(
            f"the load has ended with {load.returncode}: {(cluster.folder / f'{name}.log').read_text()[-500:]}"
        )
    return dict(json.loads((cluster.folder / f"{name}.out").read_text()))


def measure(cluster: Cluster, kind: Kind, args: argparse.Namespace) -> Round:
    archive, growth, loads = cluster.folder / "history", Growth(), []
    if kind.has_old_rows:
        length = math.ceil(args.old_rows / args.rate)
        loads.append(figures_of(cluster, "filling", start_load(cluster, "filling", args.rate, length), length))
    if kind is Kind.FOLLOW:
        cluster.run("archive export history")
    leader, started_at = cluster.leader(), time.time()
    begun = sum(leader.series("belfry_runs_begun_total"))
    export = cluster.launch("export", "archive export history --follow") if kind is Kind.FOLLOW else None
    load = start_load(cluster, "load", args.rate, args.seconds)
    if kind is Kind.OLD_FOLLOW:
        until("the first run", lambda: sum(leader.series("belfry_runs_begun_total")) > begun, pause=0.2)
        export = cluster.launch("export", "archive export history --follow")

    # The records are read after the load, so that the measurement takes no CPU from it.
    while load.poll() is None and time.time() < started_at + args.seconds + PATIENCE:
        growth.look(archive)
        time.sleep(LOOK_PERIOD)
    loads.append(figures_of(cluster, "load", load, 0))
    exported = None
    if export:
        wait_until_quiet(archive, growth)
        export_mib = memory_mib(export, "VmHWM")
        export.terminate()
        export.wait(PATIENCE)
        exported = Exported(*read_archive(archive, growth, loads, started_at), export_mib)
    made = sum(sum(figures["ledger"].values()) for figures in loads)
    node_mib = max(memory_mib(node.process, "VmHWM") for node in cluster.nodes)
    return Round(kind, made, loads[-1]["lag"]["p99_ms"], loads[-1]["lag"]["max_ms"], node_mib, exported)


def wait_until_quiet(archive: Path, growth: Growth) -> None:
    """Waits until the archive has not grown for the greatest lag that is allowed."""

    def is_quiet() -> bool:
        growth.look(archive)
        return time.time() - growth.reached_at(growth.sizes[-1]) > LAG_MAX

    until("the end of the export", is_quiet, LOOK_PERIOD)


def read_archive(archive: Path, growth: Growth, loads: list[Json], started_at: float) -> tuple[int, float, float]:
    """Checks that each run has one record. Returns their number, the greatest lag and the last lag."""
    names, states, lags = set(), Counter[str](), []
    for record, offset in records(archive, "runs"):
        run, ended_at = record["run"], exact_seconds(record["time"])
        if run["name"] in names:
            raise AssertionError(f"{run['name']} has two records")
        names.add(run["name"])
        states[run["state"]] += 1
        if ended_at >= started_at:
            lags.append(growth.reached_at(offset) - ended_at)
    ledger = sum((Counter[str](figures["ledger"]) for figures in loads), Counter[str]())
    begun = sum(figures["begun"] for figures in loads)
    if states != ledger or states["SUCCEEDED"] != begun:
        raise AssertionError(f"the executor began {begun} runs, the ledger had {ledger}, and the archive has {states}")
    return len(names), max(lags), lags[-1]


def problems_of(result: Round, late_ms_max: float) -> list[str]:
    problems = []
    if exported := result.exported:
        if result.late_max_ms >= late_ms_max:
            problems.append(f"a run began {result.late_max_ms:.0f} ms late")
        # A first export begins with a backlog, and must have worked it off by the end of the load.
        lag = exported.lag_last if result.kind.has_old_rows else exported.lag_max
        if lag > LAG_MAX:
            problems.append(f"the export was {lag:.1f} s behind")
        if exported.memory_mib > EXPORT_MIB_MAX:
            problems.append(f"the export took {exported.memory_mib:.0f} MiB")
    return [f"{result.kind.value}: {problem}" for problem in problems]


def test(args: argparse.Namespace) -> None:
    print(f"{args.nodes} node(s), {args.rate} runs a second for {args.seconds} s. Each round has a new cluster.")
    print(Round.HEADER, flush=True)
    kinds = [Kind.WITHOUT, Kind.FOLLOW] * args.rounds + ([Kind.OLD_WITHOUT, Kind.OLD_FOLLOW] if args.old_rows else [])
    results = []
    for kind in kinds:
        with temporary(args.nodes) as cluster:
            cluster.start(cluster.nodes)
            cluster.add_account(ADMIN, "--admin")
            results.append(measure(cluster, kind, args))
        print(results[-1], flush=True)
    late = {exports: max(it.late_max_ms for it in results if it.kind.exports is exports) for exports in (False, True)}
    print(f"The latest run began after {late[False]:.1f} ms without the export, and after {late[True]:.1f} ms with it.")
    if late[False] >= args.late_ms:
        print("Runs are too late even without the export: use a release build on an idle machine.")
    if problems := [problem for result in results for problem in problems_of(result, args.late_ms)]:
        raise AssertionError("\n".join(problems))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--rate", type=int, default=5000, help="runs a second")
    parser.add_argument("--seconds", type=int, default=90, help="length of the load in each round")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of rounds on an empty ledger")
    parser.add_argument("--old-rows", type=int, default=500_000, help="rows before the last pair; 0 leaves it out")
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1, help="size of the cluster")
    parser.add_argument("--late-ms", type=float, default=100, help="lateness that fails a round with the export")
    arguments = parser.parse_args()
    if min(arguments.rate, arguments.seconds, arguments.rounds + arguments.old_rows) < 1:
        parser.error("--rate, --seconds and one of --rounds and --old-rows must be positive")
    test(arguments)
    print("PASSED")
