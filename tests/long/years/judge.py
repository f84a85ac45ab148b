"""Compares an archive with the witness file of the commands, and with the diary of the test."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from harness.python.cli import Json
from harness.python.times import exact_seconds, stamp
from long.years.archive import records

PERSON = "alice"
MINUTE = "namespaces/default/schedules/minute"
PAYOUT = "namespaces/default/schedules/payout"


class Execution(NamedTuple):
    """One line of the witness file."""

    run: str
    fencing_token: int
    window_start_at: float
    nominal_at: float
    exit_code: int

    @classmethod
    def parse(cls, line: str) -> Execution:
        run, token, start, nominal, code = line.split()
        return cls(run, int(token), exact_seconds(start), exact_seconds(nominal), int(code))


class Change(NamedTuple):
    """One entry of the audit."""

    day: str
    caller: str
    method: str
    resource: str
    reason: str = ""
    repair_mode: str = ""


@dataclass
class Diary:
    """The facts that the test knows by itself."""

    changes: list[Change] = field(default_factory=list)
    minutes: range = range(0)
    paydays: list[int] = field(default_factory=list)
    paid_by_hand: list[int] = field(default_factory=list)
    reminders: list[str] = field(default_factory=list)
    # The runs whose executor was killed.
    lost: list[str] = field(default_factory=list)


def schedule_of(run: str) -> str:
    return run.partition("/runs/")[0]


def judge(archive: Path, witness: list[Execution], diary: Diary) -> list[str]:
    """Returns a sentence for each kind of difference."""
    problems: dict[str, list[object]] = defaultdict(list)
    # The records of the minutes would take gigabytes, so only their instants and links are kept.
    minutes: list[float] = []
    merged_into: dict[str, str] = {}
    others: dict[str, list[Json]] = defaultdict(list)
    executed = {execution.run for execution in witness}
    count = 0
    for record, _ in records(archive, "runs"):
        run, count = record["run"], count + 1
        is_minute = schedule_of(run["name"]) == MINUTE
        if is_minute:
            minutes.append(exact_seconds(run["nominal_time"]))
        if is_minute and run["state"] == "MERGED" and "begin_time" not in run and run["name"] not in executed:
            merged_into[run["name"].rpartition("/")[2]] = run["merged_into"].rpartition("/")[2]
        else:
            others[run["name"]].append(run)

    check_executions(witness, others, diary, problems)
    check_unexecuted([runs for name, runs in others.items() if name not in executed], diary, problems)
    check_minutes(minutes, merged_into, witness, diary, problems)
    check_work(witness, diary, problems)
    changes = [change_of(record["change"]) for record, _ in records(archive, "audit")]
    compare("changes in the audit", changes, diary.changes, problems)

    print(
        f"The archive has {count} records of runs and {len(changes)} changes. The witness has {len(witness)} runs,\n"
        f"for {len(diary.minutes)} minutes, {len(diary.paydays)} paydays and {len(diary.reminders)} reminders."
    )
    return [f"{what}: {len(cases)}, such as {cases[:3]}" for what, cases in problems.items()]


def check_executions(
    witness: list[Execution], archived: dict[str, list[Json]], diary: Diary, problems: dict[str, list[object]]
) -> None:
    """Each execution has one record with its true result. A lost one has its UNKNOWN record before that."""
    for execution in witness:
        result = "FAILED" if execution.exit_code else "SUCCEEDED"
        expected: list[tuple[object, ...]] = [(result, execution.exit_code, None)]
        if execution.run in diary.lost:
            expected = [("UNKNOWN", None, None), (result, None, PERSON)]
        runs = archived.get(execution.run, [])
        if [(run["state"], run.get("exit_code"), settler(run)) for run in runs] != expected:
            problems["executions without exactly their records"].append((execution, runs))
        for run in runs:
            window = exact_seconds(run["window_start_time"]), exact_seconds(run["nominal_time"])
            if (run["name"], run["fencing_token"], *window, execution.exit_code) != execution:
                problems["records with another token or period than the command had"].append((execution, run))


def check_unexecuted(archived: list[list[Json]], diary: Diary, problems: dict[str, list[object]]) -> None:
    """Beside merged minutes, only a payout by hand has a record and no execution. It names its person."""
    by_hand = []
    for run in (run for runs in archived for run in runs):
        is_settled = run["state"] == "SUCCEEDED" and settler(run) == PERSON and "begin_time" not in run
        if is_settled and schedule_of(run["name"]) == PAYOUT:
            by_hand.append(exact_seconds(run["nominal_time"]))
        else:
            problems["records of runs that the witness lacks"].append(run)
    compare("records of payouts by hand", by_hand, diary.paid_by_hand, problems)


def check_minutes(
    archived: list[float],
    merged_into: dict[str, str],
    witness: list[Execution],
    diary: Diary,
    problems: dict[str, list[object]],
) -> None:
    """Each minute has one record and lies in the period of one execution, to which `merged_into` leads."""
    compare("records of minutes", archived, diary.minutes, problems)
    covered: list[int] = []
    for execution in (it for it in witness if schedule_of(it.run) == MINUTE):
        # The first period begins at the creation of the schedule, before its first minute.
        first = max(int(execution.window_start_at) // 60 * 60 + 60, diary.minutes.start)
        period = range(first, int(execution.nominal_at) + 1, 60)
        covered += period
        ids = [stamp(at).replace("-", "").replace(":", "") for at in period]
        for merged in ids[:-1]:
            if not merged < merged_into.get(merged, "") <= ids[-1]:
                problems["minutes that are not merged into the run that covered them"].append(merged)
    compare("minutes that executions covered", covered, diary.minutes, problems)


def check_work(witness: list[Execution], diary: Diary, problems: dict[str, list[object]]) -> None:
    """No run was executed twice, each month was paid once, and each reminder was sent once."""
    runs = [execution.run for execution in witness]
    compare("executions", runs, set(runs), problems)
    paid = [it.nominal_at for it in witness if schedule_of(it.run) == PAYOUT and it.exit_code == 0]
    compare("payments", [*paid, *diary.paid_by_hand], diary.paydays, problems)
    sent = [schedule_of(run) for run in runs if schedule_of(run) not in (MINUTE, PAYOUT)]
    compare("reminders", sent, diary.reminders, problems)


def compare(what: str, found: Iterable[object], expected: Iterable[object], problems: dict[str, list[object]]) -> None:
    surplus = Counter(found)
    surplus.subtract(expected)
    for item, count in surplus.items():
        if count:
            problems[f"{what} that are {'too many' if count > 0 else 'missing'}"].append(item)


def settler(run: Json) -> str | None:
    """Gives the account that set the result of a run. Its actor also has the local user, as in `alice (root)`."""
    return str(run["resolution"]["actor"]).split()[0] if "resolution" in run else None


def change_of(change: Json) -> Change:
    # The cluster draws the id of a token.
    resource = change["resource"].partition("/tokens/")[0]
    day, mode = change["change_time"][:10], change.get("repair_mode", "")
    return Change(day, change["caller"], change["method"], resource, change["reason"], mode)
