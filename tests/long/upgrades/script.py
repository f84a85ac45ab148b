"""A script that was written for the last release gets the same exit codes, JSON and names from this checkout.

Each program runs the script against a cluster of its own. The script has taken the steps of CHANGELOG.md.
"""

import json
import re
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Any

from harness.python.checkout import released_binary
from harness.python.dev import DevCluster

RUN = "fin/load/20260301T030000Z-backfill1"
DAYS = "--from 2026-03-01T00:00 --to 2026-03-03T00:00"
CHANGES = [
    "calendar set fin/closed --day 2099-01-01",
    "calendar set fin/closed --day none,2099-01-02",
    "schedule create fin/load --cron '0 3 1-3 3 *' --owes each --label team=fin --env A=1 --attempt-timeout 1h"
    " --command 'test -n \"$B\" || { echo no B >&2; exit 3; }'",
    "schedule create fin/mail --by-hand --tz Europe/Berlin --attempt-timeout 1h --command 'echo sent'",
    "schedule create fin/mail --by-hand --command true",
    "schedule trigger fin/nothing",
    f"backfill create fin/load {DAYS} --reason past --wait",
]
QUESTIONS = [
    "schedule list -N fin",
    "schedule list -N nothing",
    "schedule get fin/load",
    "schedule describe fin/load",
    f"schedule coverage fin/load {DAYS}",
    f"run list fin/load {DAYS} --tz Europe/Berlin",
    f"run get {RUN}",
    f"why {RUN}",
    "why fin/load@2026-03-02T03:00",
    "report -N fin",
    f"report {DAYS} --tz UTC",
    "report -l team=nothing",
    "repair -N fin --dry-run",
    "export -N fin",
    "pool list",
]
REMEDIES = [
    "repair fin/load",
    "schedule set fin/load --env A=1 --env B=2 --label team=fin --label tier=1",
    "repair fin/load --reason fixed --yes --wait",
    "repair -N fin --reason again --yes",
    f"run repeat {RUN} --reason old --wait",
    "pool pause default --reason maintenance",
    "pool resume default",
]
# Values that differ between two runs of one program, and sentences for people.
CHANGING = re.compile(
    r"(?<!nominal)_time$|_times$|^time$|since|uid|etag|_key$|token|executor$|lateness|duration|plan|trace_id|repairs"
    r"|^(text|sentence|headline|advice|remedy|summary|card|facts|notes)$"
)
# Fields that CHANGELOG.md names as gone.
REMOVED = {"words"}


def differences(path: str, old: Any, new: Any) -> list[str]:
    """The places in which `new` lacks or changes something of `old`. It may have further fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        kept = [key for key in old if key not in REMOVED and (key not in new or not CHANGING.search(key))]
        return [found for key in kept for found in differences(f"{path}.{key}", old[key], new.get(key))]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [found for pair in zip(old, new, strict=True) for found in differences(f"{path}[]", *pair)]
    return [] if old == new else [f"{path}: {old!r} became {new!r}"]


def story(program: str | None) -> dict[str, Any]:
    answers: dict[str, Any] = {}
    with tempfile.TemporaryDirectory() as folder, closing(DevCluster(Path(folder), 1, program)) as cluster:
        for step, line in enumerate(CHANGES + QUESTIONS + REMEDIES + QUESTIONS):
            done = cluster.call(f"-o json {line}")
            answer = {"exit": done.returncode, "json": [json.loads(one) for one in done.stdout.splitlines()]}
            if line in QUESTIONS:
                answer["names"] = cluster.call(f"-o name {line}").stdout
            answers[f"{step} `{line}`"] = answer
    return answers


def main() -> None:
    old = story(released_binary())
    assert {answer["exit"] for answer in old.values()} == {0, 1, 2, 3, 5, 8}
    found = differences("", old, story(None))
    assert not found, "\n".join(found)
    print(f"{len(old)} commands answer as in the release")


if __name__ == "__main__":
    main()
