"""Three nodes live through years under a false clock. Their archive must equal the witness file: see README.md."""

import argparse
import json
import os
import random
import signal
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum
from itertools import pairwise
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from harness.python.cli import Json
from harness.python.cluster import ADMIN, KEY, Cluster, Node, temporary
from harness.python.processes import Process, end, memory_mib
from harness.python.times import DAY, PATIENCE, seconds, stamp, until
from long.years.archive import size
from long.years.judge import MINUTE, PAYOUT, PERSON, Change, Diary, Execution, judge, schedule_of

MIB = 1 << 20
FIRST_YEAR = 2027
# The clock stops on these days of each month, at 06:00.
DAYS = (4, 11, 18, 25)
PAYDAY = 11
STOPS_PER_HALF = 6 * len(DAYS)
# Six stops take longer than the 30 days of `retention.rows_for`.
OUTAGE_STOPS = 6
REMINDERS_PER_STOP = 10
# The default of `retention.changes_for`.
AUDIT_FOR = 400 * DAY
# Default retention keeps 1000 minutes, 50 payouts, and the reminders of 30 days with those of one more stop.
ROWS_MAX = 1000 + 50 + 6 * REMINDERS_PER_STOP
# Three years write less than the 32 MiB of log that a node keeps by default, so the log would never be cut.
SETTINGS = ["raft.log_keep_mib=1"]
# The log is cut in files of 16 MiB. The rest is the kept log, one interval between checkpoints, and preallocation.
LOG_MIB_MAX = 16 + 8
# The last year may exceed the year before by this share and this amount, for the allocator and the store.
GROWTH_MAX = 0.1
GROWTH_MIB_MAX = 2

# The command of all schedules. SCHEDULE.fails makes it fail, and SCHEDULE.hangs keeps it from ending.
COMMAND = """\
code=0
[ -e "$BELFRY_SCHEDULE.fails" ] && code=1
echo "$BELFRY_RUN $BELFRY_FENCING_TOKEN $BELFRY_WINDOW_START $BELFRY_NOMINAL_TIME $code" >>witness
[ -e "$BELFRY_SCHEDULE.hangs" ] && exec sleep 60
exit $code
"""


class Payout(Enum):
    PLAIN = "payouts without trouble"
    REPAIRED = "payouts that failed and were run again"
    BY_HAND = "payouts that failed and were paid by hand"
    LOST_PAID = "payouts that paid and lost their executor"
    LOST_UNPAID = "payouts that failed and lost their executor"

    @property
    def fails(self) -> bool:
        return self in (Payout.REPAIRED, Payout.BY_HAND, Payout.LOST_UNPAID)

    @property
    def is_lost(self) -> bool:
        return self in (Payout.LOST_PAID, Payout.LOST_UNPAID)


class Export(Enum):
    PLAIN = "stops with a plain export"
    NONE = "stops without an export"
    KILLED = "exports killed"
    KILLED_IN_ELECTION = "exports killed with their leader"
    LOSES_LEADER = "exports whose leader was killed"
    FOLLOWS = "exports with --follow, killed after their leader"


@dataclass
class Stop:
    at: int
    # The fate of this month's payout.
    payout: Payout
    export: Export = Export.PLAIN


class Usage(NamedTuple):
    """The resources of one node at one stop, in MiB."""

    memory: float
    state: float
    log: float


def plan(half: int, draw: random.Random) -> list[Stop]:
    """Plans half a year. Three years have 48 runs of the payout, which default retention must keep."""
    payouts = [Payout.BY_HAND, *([Payout.LOST_UNPAID] if half % 2 else [Payout.LOST_PAID, Payout.REPAIRED])]
    payouts += [Payout.PLAIN] * (6 - len(payouts))
    draw.shuffle(payouts)
    stops = [
        Stop(int(datetime(FIRST_YEAR + half // 2, month, day, 6, tzinfo=UTC).timestamp()), payout)
        for month, payout in enumerate(payouts, 1 + half % 2 * 6)
        for day in DAYS
    ]
    # The archive must see each UNKNOWN run before its verdict, and the last stop needs an export.
    outages = [stops[n : n + OUTAGE_STOPS] for n in range(STOPS_PER_HALF - OUTAGE_STOPS)]
    for stop in draw.choice([it for it in outages if not any(stop.payout.is_lost for stop in it)]):
        stop.export = Export.NONE
    faults = [Export.KILLED] * 4 + [Export.KILLED_IN_ELECTION, Export.LOSES_LEADER, Export.FOLLOWS]
    others = [stop for stop in stops if stop.export is Export.PLAIN]
    for stop, fault in zip(draw.sample(others, len(faults)), faults, strict=True):
        stop.export = fault
    return stops


class Life:
    """The cluster with its schedules, its people and its export."""

    def __init__(self, cluster: Cluster, draw: random.Random) -> None:
        self.cluster, self.draw, self.folder = cluster, draw, cluster.folder
        self.archive = self.folder / "history"
        self.diary = Diary()
        self.faults = Counter[str]()
        self.executions: list[Execution] = []
        # This node is never killed, because a restart would hide a leak. It leads between the faults.
        self.elder = cluster.nodes[0]
        self.export: Process | None = None
        self.payer: Process

    def begin(self) -> None:
        self.cluster.set_clock(seconds(f"{FIRST_YEAR}-01-01T06:00:00Z"))
        (self.folder / "command.sh").write_text(COMMAND)
        (self.folder / "witness").touch()
        self.cluster.start(self.cluster.nodes)
        self.cluster.add_account(ADMIN, "--admin")
        self.diary.changes += [Change(self.today(), KEY, it, f"accounts/{ADMIN}") for it in ("PutAccount", "AddToken")]
        self.hand_lead_to(self.elder)

        for account, rights in (
            (PERSON, "--edit default"),
            ("shop", "--edit shop"),
            ("executors", "--execute default --execute bank"),
        ):
            self.change(f"account set {account} {rights}", "PutAccount", f"accounts/{account}")
            token = self.change(f"account token {account} --expires never", "AddToken", f"accounts/{account}")
            self.cluster.tokens[account] = token
        self.change("namespace set default --pools default,bank", "PutNamespace", "namespaces/default")
        self.cluster.launch("executor", "executor", "executors")
        self.start_payer()
        self.change("archive export history", "RegisterArchive", "namespaces/-/archives/history")

        first = int(self.cluster.now()) // 3600 * 3600 + 3600
        self.diary.minutes = range(first, first, 60)
        work = f"--command '. ./command.sh' --workdir {self.folder}"
        self.change(f"schedule create minute --every 1m --start {stamp(first)} {work}", "CreateSchedule", MINUTE)
        payout = f"--cron '0 6 {PAYDAY} * *' --owes each --pool bank --lease 5s"
        self.change(f"schedule create payout {payout} {work}", "CreateSchedule", PAYOUT)

    def live(self, stop: Stop) -> None:
        """Jumps to a stop, and returns when all its runs have ended. Its export may still be at work."""
        day = datetime.fromtimestamp(stop.at, UTC).day
        self.order_reminders(stop.at - DAY)
        if stop.export is not Export.PLAIN:
            self.finish_export()
        if day == PAYDAY:
            self.payday(stop)
        else:
            self.jump(stop)
        self.wait_for_runs(stop.at)
        if day == PAYDAY + 7:
            self.remedy(stop.payout)
        if day == DAYS[-1]:
            edit = f"schedule update payout --description 'rates of {stamp(stop.at)[:7]}'"
            self.change(edit, "UpdateSchedule", PAYOUT, PERSON)
        if stop.export is not Export.NONE:
            self.finish_export()
            self.start_export()
        if day == PAYDAY and stop.payout.is_lost:
            self.finish_export()

    def end(self) -> None:
        """Ends the minutes, and exports the rest."""
        last = int(self.cluster.now()) // 3600 * 3600 + 3600
        self.change(f"schedule update minute --end {stamp(last + 1)}", "UpdateSchedule", MINUTE)
        self.diary.minutes = range(self.diary.minutes.start, last + 1, 60)
        self.cluster.set_clock(last)
        self.wait_for_runs(last)
        self.finish_export()
        self.start_export()
        self.finish_export()

    # The work

    def order_reminders(self, at: int) -> None:
        names = [f"namespaces/shop/schedules/reminder-{at}-{n}" for n in range(REMINDERS_PER_STOP)]
        reminder = {
            "kind": "Schedule",
            "timing": {"include": [{"at_time": stamp(at)}]},
            "target": {"command": {"shell": f"cd {self.folder} && . ./command.sh"}},
            "completion_action": "delete",
        }
        (self.folder / "reminders.json").write_text("\n".join(json.dumps(reminder | {"name": it}) for it in names))
        self.cluster.run("apply -N shop -f reminders.json", account="shop")
        self.diary.reminders += names
        self.diary.changes += [Change(self.today(), "shop", "CreateSchedule", name) for name in names]

    def payday(self, stop: Stop) -> None:
        fails, hangs = self.folder / "payout.fails", self.folder / "payout.hangs"
        if stop.payout.fails:
            fails.touch()
        if stop.payout.is_lost:
            hangs.touch()
        self.jump(stop)
        run = until("the payout", lambda: self.execution(PAYOUT, stop.at)).run
        if stop.payout.is_lost:
            end(self.payer, signal.SIGKILL)
            self.start_payer()
            until("the UNKNOWN run", lambda: self.runs("payout --state unknown"), pause=0.5)
            self.diary.lost.append(run)
        fails.unlink(missing_ok=True)
        hangs.unlink(missing_ok=True)
        self.diary.paydays.append(stop.at)
        self.faults[stop.payout.value] += 1

    def remedy(self, payout: Payout) -> None:
        """Lets the person deal with last week's payout."""
        payday = self.diary.paydays[-1]
        reason = f"ticket {stamp(payday)[:7]}"
        if payout.is_lost:
            run, verdict = self.diary.lost[-1], "--failed" if payout.fails else "--did-run"
            self.change(f"run resolve {run} {verdict}", "ResolveRun", run, PERSON, reason)
        if payout is Payout.BY_HAND:
            self.change("repair payout --done --yes", "Repair", PAYOUT, PERSON, reason, "DONE")
            self.diary.paid_by_hand.append(payday)
        elif payout.fails:
            self.change("repair payout --yes --wait", "Repair", PAYOUT, PERSON, reason, "RUN")

    def start_payer(self) -> None:
        self.payer = self.cluster.launch("payer", "executor --pool bank", "executors")

    def wait_for_runs(self, minute: int) -> None:
        until("the run of the minute", lambda: self.execution(MINUTE, minute))
        until("the last reminder", lambda: {schedule_of(it.run) for it in self.witness()} >= set(self.diary.reminders))
        until("the end of all runs", lambda: not self.runs("-N - --state due,running"), pause=0.2)

    # The faults

    def jump(self, stop: Stop) -> None:
        """Moves the clock, and lets the fault of the stop strike while the export works off the missed time."""
        kills_leader = stop.export in (Export.KILLED_IN_ELECTION, Export.LOSES_LEADER, Export.FOLLOWS)
        victim = self.draw.choice(self.cluster.nodes[1:])
        if kills_leader:
            self.hand_lead_to(victim)
        self.cluster.set_clock(stop.at)
        if kills_leader:
            self.kill_leader(victim, stop)
            self.hand_lead_to(self.elder)
        elif stop.export is Export.KILLED:
            self.kill_export(self.export_at_work(stop))
        elif stop.export is Export.NONE:
            self.faults[stop.export.value] += 1

    def kill_leader(self, leader: Node, stop: Stop) -> None:
        fault = stop.export
        export = self.export_at_work(stop, "--follow" if fault is Export.FOLLOWS else "")
        has_led, is_exporting = leader.metric("belfry_raft_is_leader"), export.poll() is None
        end(leader.process, signal.SIGKILL)
        if has_led and is_exporting:
            self.faults[fault.value] += 1
        if fault is Export.KILLED_IN_ELECTION:
            # An election takes at least 300 ms.
            time.sleep(self.draw.uniform(0, 0.3))
            self.kill_export(export)
        elif fault is Export.FOLLOWS:
            before = size(self.archive, "audit")
            self.change(f"schedule update minute --description 'since {self.cluster.now()}'", "UpdateSchedule", MINUTE)
            until("the export to follow the new leader", lambda: size(self.archive, "audit") > before)
            time.sleep(self.draw.uniform(0, 0.5))
            self.kill_export(export)
        else:
            self.finish_export()
        leader.start()
        leader.wait_until_ready()

    def export_at_work(self, stop: Stop, flags: str = "") -> Process:
        """Starts an export once the missed time has rows, and returns at a random moment of its writing."""
        before = size(self.archive, "runs")
        until("the missed minutes", lambda: self.runs(f"minute --from {stamp(stop.at - 4 * DAY)} --limit 1"))
        export = self.start_export(flags)
        until("the export to write", lambda: size(self.archive, "runs") > before or export.poll() is not None, 0.01)
        time.sleep(self.draw.uniform(0, 0.2))
        return export

    def kill_export(self, export: Process) -> None:
        end(export, signal.SIGKILL)
        if export.returncode == -signal.SIGKILL:
            self.faults[Export.KILLED.value] += 1
            self.export = None
        self.finish_export()

    def hand_lead_to(self, node: Node) -> None:
        if self.cluster.leader() is not node:
            members = json.loads(self.cluster.run("cluster status -o json"))["nodes"]
            number = next(it["node_id"] for it in members if it["api_address"] == node.api)
            self.change(f"cluster transfer-leader --to {number}", "TransferLeadership", f"members/{number}")
            until(f"{node.name} to lead", lambda: self.cluster.leader() is node)

    def start_export(self, flags: str = "") -> Process:
        self.export = self.cluster.launch("export", f"archive export history {flags}")
        return self.export

    def finish_export(self) -> None:
        if self.export and self.export.wait(PATIENCE):
            raise AssertionError(f"the export has ended with {self.export.returncode}: see export.log")
        self.export = None

    # The tools

    def today(self) -> str:
        return stamp(self.cluster.now())[:10]

    def change(
        self, line: str, method: str, resource: str, account: str = ADMIN, reason: str = "", mode: str = ""
    ) -> str:
        """Runs a command, and notes the entry that it must leave in the audit."""
        self.diary.changes.append(Change(self.today(), account, method, resource, reason, mode))
        return self.cluster.run(f"{line} --reason '{reason}'" if reason else line, account=account).strip()

    def runs(self, flags: str) -> list[Json]:
        return list(json.loads(self.cluster.run(f"run list {flags} -o json"))["runs"])

    def witness(self) -> list[Execution]:
        lines = (self.folder / "witness").read_text().split("\n")[:-1]
        self.executions += map(Execution.parse, lines[len(self.executions) :])
        return self.executions

    def execution(self, schedule: str, since: int) -> Execution | None:
        return next((it for it in self.witness() if it.nominal_at >= since and schedule_of(it.run) == schedule), None)

    def usage(self, node: Node) -> Usage:
        whole, log = (disk_mib(self.folder / node.name / part) for part in ("", "log"))
        return Usage(memory_mib(node.process, "VmRSS"), whole - log, log)


def disk_mib(folder: Path) -> float:
    """Adds up the blocks of the files in a folder."""
    blocks = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            # The node deletes files meanwhile.
            with suppress(FileNotFoundError):
                blocks += Path(parent, name).stat().st_blocks
    return blocks * 512 / MIB


def check_ledger(life: Life) -> list[str]:
    """Asks the cluster itself about the payouts and the reminders."""
    problems = []
    listed = {seconds(run["nominal_time"]) for run in life.runs("payout") if run["state"] == "SUCCEEDED"}
    if missing := [stamp(at) for at in life.diary.paydays if at not in listed]:
        problems.append(f"`belfry run list payout` lacks the success of {missing}")
    recent = [at for at in life.diary.paid_by_hand if life.cluster.now() - at < AUDIT_FOR]
    for at in recent:
        answer = life.cluster.run(f"why payout@{stamp(at)}")
        if not any(PERSON in line and f"ticket {stamp(at)[:7]}" in line for line in answer.splitlines()):
            problems.append(f"`belfry why payout@{stamp(at)}` does not name {PERSON} with the reason:\n{answer}")
    if left := life.cluster.run("schedule list -N shop -o name"):
        problems.append(f"reminders have not deleted themselves: {left.split()[:3]}")
    print(f"`run list payout` has {len(listed)} months. `why` was asked about {len(recent)} payouts by hand.")
    return problems


def check_usage(usage: dict[str, list[Usage]]) -> list[str]:
    """Compares the third year with the second. The audit grows for 400 days, so the first year is no measure."""
    problems = []
    year = 2 * STOPS_PER_HALF
    for name, samples in usage.items():
        logs = [sample.log for sample in samples]
        if max(logs) > LOG_MIB_MAX:
            problems.append(f"the log of {name} has reached {max(logs):.1f} MiB")
        if len(samples) < 3 * year:
            continue
        if not any(later < earlier / 2 for earlier, later in pairwise(logs)):
            problems.append(f"the log of {name} was never cut")
        for part in ("memory", "state"):
            before, last = (mean(getattr(it, part) for it in samples[n * year : (n + 1) * year]) for n in (1, 2))
            words = f"{part} of {name}: {before:.1f} MiB in the second year, {last:.1f} MiB in the third"
            print(words)
            if last > before * (1 + GROWTH_MAX) + GROWTH_MIB_MAX:
                problems.append(f"no levelling off in the {words}")
    return problems


def test(halves: int, seed: int) -> None:
    print(f"Seed {seed}. Each node has its mean memory, its mean state on disk and its greatest log, in MiB.")
    started_at, draw = time.monotonic(), random.Random(seed)
    plans = [plan(half, draw) for half in range(halves)]
    with temporary(3, *SETTINGS) as cluster:
        life = Life(cluster, draw)
        usage: dict[str, list[Usage]] = {node.name: [] for node in cluster.nodes}
        life.begin()
        print("until      ", *(f"{name:>18}" for name in usage), "   rows  archive  seconds")
        for stops in plans:
            for stop in stops:
                life.live(stop)
                for node in cluster.nodes:
                    usage[node.name].append(life.usage(node))
            life.finish_export()
            until("retention to drop the exported rows", lambda: sum(life.elder.series("belfry_runs")) <= ROWS_MAX, 0.5)
            columns = [zip(*samples[-STOPS_PER_HALF:], strict=True) for samples in usage.values()]
            print(
                f"{stamp(stops[-1].at)[:10]} ",
                *(f"{mean(memory):8.1f}{mean(state):5.1f}{max(log):5.1f}" for memory, state, log in columns),
                f"{sum(life.elder.series('belfry_runs')):7.0f}{size(life.archive, 'runs') / MIB:9.0f}",
                f"{time.monotonic() - started_at:8.0f}",
                flush=True,
            )
        life.end()

        print(*(f"{count:4} {fault}" for fault, count in sorted(life.faults.items())), sep="\n")
        planned = {stop.export for stops in plans for stop in stops} - {Export.PLAIN}
        problems = [f"there were no {fault.value}" for fault in planned if not life.faults[fault.value]]
        problems += check_ledger(life) + check_usage(usage) + judge(life.archive, life.witness(), life.diary)
        if halves < 6:
            print("Levelling off is not judged in less than three years.")
        if problems:
            raise AssertionError("\n".join(problems))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--years", type=float, choices=[0.5, 1, 1.5, 2, 2.5, 3], default=3, help="default: 3")
    default_seed = os.environ.get("BELFRY_TEST_SEED", "1")
    parser.add_argument("--seed", type=int, default=default_seed, help="default: BELFRY_TEST_SEED, or 1")
    args = parser.parse_args()
    test(round(2 * args.years), args.seed)
    print("PASSED")
