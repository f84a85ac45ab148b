"""The files of an archive."""

import json
from collections.abc import Iterator
from pathlib import Path

from harness.python.cli import Json


def files(archive: Path, track: str) -> list[Path]:
    """Lists the files of `runs` or `audit`, oldest first."""
    return sorted((archive / track).glob("*.jsonl"))


def records(archive: Path, track: str) -> Iterator[tuple[Json, int]]:
    """Yields each record of a track with the bytes of the track up to its end. Fails on a gap or a repeated line."""
    sequence, offset = -1, 0
    for file in files(archive, track):
        with file.open("rb") as lines:
            for line in lines:
                if not line.endswith(b"\n"):
                    raise AssertionError(f"{file} ends within a line")
                record = json.loads(line)
                if record["kind"] == "GAP":
                    raise AssertionError(f"{file} has a gap: {record}")
                if record["sequence"] <= sequence:
                    raise AssertionError(f"{file} has the sequence {record['sequence']} after {sequence}")
                sequence, offset = record["sequence"], offset + len(line)
                yield record, offset


def size(archive: Path, track: str) -> int:
    return sum(file.stat().st_size for file in files(archive, track))
