"""The witness file: each command writes its window and its fencing token there, so no verdict depends on the ledger."""

import shlex
from collections import Counter
from itertools import pairwise
from typing import NamedTuple

from harness.python.cluster import Cluster
from harness.python.times import seconds, stamp, until

COMMAND = 'echo "$BELFRY_SCHEDULE $BELFRY_WINDOW_START $BELFRY_NOMINAL_TIME $BELFRY_FENCING_TOKEN" >> witness'


class Start(NamedTuple):
    schedule: str
    window_start: int
    window_end: int
    token: int


class Witness:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.file = cluster, cluster.folder / "witness"
        self.file.touch()

    def create(self, name: str, flags: str, before: str = "") -> None:
        """Creates a schedule whose command writes its line, after the words of `before`."""
        self.cluster.run(f"schedule create {name} {flags} --command {shlex.quote(before + COMMAND)}")

    def starts(self, schedule: str | None = None) -> list[Start]:
        """All starts in the order of the file, or those of one schedule."""
        lines = (
            line.split() for line in self.file.read_text().split("\n")[:-1] if schedule is None or schedule in line
        )
        starts = (Start(name, seconds(start), seconds(end), int(token)) for name, start, end, token in lines)
        return [start for start in starts if schedule in (None, start.schedule)]

    def names(self) -> list[str]:
        return sorted({start.schedule for start in self.starts()})

    def instants(self, schedule: str) -> list[int]:
        return [start.window_end for start in self.starts(schedule)]

    def done_until(self, schedule: str) -> int:
        return max(self.instants(schedule), default=0)

    def wait_for(self, schedule: str, instant: float) -> None:
        until(f"{schedule} to reach {stamp(instant)}", lambda: self.done_until(schedule) >= instant)

    def doubled(self) -> list[Start]:
        """The starts whose window overlaps that of another start."""
        doubled, reached = [], dict[str, int]()
        for start in sorted(self.starts()):
            if start.window_start < reached.get(start.schedule, 0):
                doubled.append(start)
            reached[start.schedule] = max(start.window_end, reached.get(start.schedule, 0))
        return doubled

    def holes(self, schedule: str) -> list[tuple[str, str]]:
        """The time between the first start and the last one that no window covers."""
        pairs = pairwise(sorted(self.starts(schedule)))
        return [(stamp(a.window_end), stamp(b.window_start)) for a, b in pairs if a.window_end < b.window_start]

    def check_nothing_twice(self) -> None:
        assert not (doubled := self.doubled()), f"periods have run twice: {doubled[:10]}"
        tokens = [token for token, count in Counter(start.token for start in self.starts()).items() if count > 1]
        assert not tokens, f"fencing tokens were given twice: {tokens[:10]}"

    def check_chain(self, upstream: str, downstream: str) -> None:
        """Checks that each downstream run has started after the upstream run of its instant."""
        done = set()
        for start in self.starts():
            if start.schedule == upstream:
                done.add(start.window_end)
            elif start.schedule == downstream:
                assert start.window_end in done, f"{start} came before {upstream}"
