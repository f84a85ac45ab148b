"""Takes a service through two roles, a second service, staging copies, a killed leader, and back to its old timer.

The service is client/go/dev/store or client/java/trial/store. SERVICE names its owner.
Each run adds its schedule, its instant and its process id to the file `witness`. ROLE chooses the work:

    plain    has the handler `send-mail`, as all roles on Belfry do
    worker   declares `pay` for each second
    off      has the code of `pay`, switched off
    web      ensures SERVICE-digest, and sets the reminders SERVICE-welcome and SERVICE-renewal, before it connects
    timer    pays by the old timer, without Belfry
"""

import re
import time
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from harness.python.cluster import Cluster, temporary
from harness.python.processes import Process
from harness.python.times import PATIENCE, seconds, until

# Seconds. All processes must find a new leader within this time.
ROLL_BACK_AFTER = 10
PAY, STAGING_PAY = "default/pay", "staging/pay"
STORE_DIGEST, MAILER_DIGEST = "default/store-digest", "default/mailer-digest"


class Launch(NamedTuple):
    namespace: str
    service: str
    role: str


class Line(NamedTuple):
    schedule: str
    instant: int
    by: Launch


class Deployment:
    def __init__(self, cluster: Cluster, command: Sequence[str]) -> None:
        self.cluster, self.command = cluster, command
        self.launches: dict[int, Launch] = {}
        self.running: list[Process] = []
        (cluster.folder / "witness").touch()
        for namespace in ("default", "staging"):
            cluster.add_account(namespace, f"--edit {namespace} --execute default")

    def start(self, service: str, role: str, namespace: str = "default") -> Process:
        """Returns a process that is connected, unless it has the old timer."""
        launch = Launch(namespace, service, role)
        print(time.strftime("%X"), "starting", *launch, flush=True)
        variables = self.cluster.login(namespace) | {"BELFRY_NAMESPACE": namespace, "SERVICE": service, "ROLE": role}
        process = self.cluster.spawn("-".join(launch), self.command, variables)
        self.launches[process.pid] = launch
        self.running.append(process)

        def is_connected() -> bool:
            self.check_processes()
            executors = self.cluster.ask("executor list").get("executors", [])
            return any(it["display_name"].endswith(f"-{process.pid}") for it in executors)

        if role != "timer":
            until(f"{launch} to connect", is_connected, pause=0.5)
        return process

    def stop(self, *processes: Process) -> None:
        for process in processes:
            self.running.remove(process)
            process.terminate()
        for process in processes:
            process.wait(PATIENCE)

    def check_processes(self) -> None:
        for process in self.running:
            assert process.poll() is None, f"{self.launches[process.pid]} has ended"

    def lines(self) -> list[Line]:
        """Reads the witness, and checks that each period is there once, from the right process."""
        self.check_processes()
        rows = map(str.split, (self.cluster.folder / "witness").read_text().split("\n")[:-1])
        lines = [Line(schedule, int(instant), self.launches[int(pid)]) for schedule, instant, pid in rows]
        for line in lines:
            namespace, name = line.schedule.split("/")
            assert namespace == line.by.namespace, line
            assert line.by.role in ("worker", "timer") if name == "pay" else name.startswith(line.by.service), line
        # The old timer reads the clock, so two late calls may write the same second.
        of_timer = {line for line in lines if line.by.role == "timer"}
        counts = Counter(line[:2] for line in [*of_timer, *(line for line in lines if line not in of_timer)])
        twice = [period for period, count in counts.items() if count > 1]
        assert not twice, f"periods are done twice: {twice}"
        return lines

    def instants(self, schedule: str) -> set[int]:
        return {line.instant for line in self.lines() if line.schedule == schedule}

    def works(self, schedule: str, *, for_seconds: int = 2) -> None:
        goal = time.time() + for_seconds
        until(f"{schedule} to go on", lambda: max(self.instants(schedule), default=0) >= goal)

    def check_no_gap(self, schedule: str, since: int = 0) -> None:
        """Waits until each period up to now is done, or is UNKNOWN and in the report."""
        self.works(schedule, for_seconds=0)
        done = {instant for instant in self.instants(schedule) if instant >= since}
        expected = set(range(min(done), max(done)))

        def is_accounted_for() -> bool:
            if not (missing := expected - self.instants(schedule)):
                return True
            unknown = {seconds(row["nominal_time"]) for row in self.cluster.rows(f"{schedule} --state unknown")}
            return missing <= unknown and self.cluster.call("report", schedule).returncode == 1

        until(f"each period of {schedule}", is_accounted_for, pause=0.5)


def trial(command: Sequence[str]) -> None:
    with temporary(3, f"dispatch.roll_back_after={ROLL_BACK_AFTER}s") as cluster:
        cluster.found()
        deployment = Deployment(cluster, command)
        worker, web = start_two_roles(deployment)
        add_second_service(deployment)
        worker = pass_staging_and_failover(deployment, worker)
        go_back_and_return(deployment, [worker, web])
        print("periods, each once:", dict(Counter(line.schedule for line in deployment.lines())), flush=True)


def start_two_roles(deployment: Deployment) -> tuple[Process, Process]:
    """The role without `pay` starts last, so its set is the newest."""
    worker = deployment.start("store", "worker")
    deployment.works(PAY)
    web = deployment.start("store", "web")
    deployment.works(PAY, for_seconds=ROLL_BACK_AFTER + 2)
    return worker, web


def add_second_service(deployment: Deployment) -> None:
    """The mailer's first mails are due during its restart, while only the store offers `send-mail`."""
    first = deployment.start("mailer", "plain")
    until("the mailer to be an owner", lambda: deployment.cluster.call("owner get mailer").returncode == 0)
    deployment.stop(first)
    deployment.start("mailer", "web")
    until("both reminders", lambda: all(deployment.instants(f"default/{it}-welcome") for it in ("store", "mailer")))


def pass_staging_and_failover(deployment: Deployment, old_worker: Process) -> Process:
    """Returns the worker of a rollout, after which the staging copies have the older connections."""
    deployment.start("store", "worker", "staging")
    misplaced = deployment.start("store", "off")
    deployment.works(PAY, for_seconds=ROLL_BACK_AFTER + 2)
    worker = deployment.start("store", "worker")
    deployment.stop(old_worker)
    deployment.works(PAY)
    leader = deployment.cluster.leader()
    deployment.cluster.kill([leader])
    deployment.works(PAY)
    deployment.cluster.start([leader])
    deployment.works(PAY, for_seconds=ROLL_BACK_AFTER + 2)
    deployment.stop(misplaced)
    deployment.works(PAY, for_seconds=ROLL_BACK_AFTER + 2)
    for schedule in (PAY, STORE_DIGEST):
        deployment.check_no_gap(schedule)
    return worker


def go_back_and_return(deployment: Deployment, store: Sequence[Process]) -> None:
    """Follows the report. Its command must spare the reminders, the mailer and the namespace `staging`."""
    cluster = deployment.cluster
    deployment.stop(*store)
    timer = deployment.start("store", "timer")
    deployment.works(PAY)
    advice = re.compile(r"belfry ((?:-N \S+ )?owner delete \S*store --with-schedules)")
    found = until("the report to name the way back", lambda: advice.search(cluster.call("report").stdout), pause=1)
    assert "1 schedule(s) from `ensure` go too" in cluster.call(found[1], "--dry-run").stderr
    cluster.run(found[1], "--yes")
    cluster.run("schedule get store-renewal")
    deployment.works(PAY)
    deployment.stop(timer)

    returned_at, before = int(time.time()), len(deployment.lines())
    deployment.start("store", "worker")
    deployment.works(PAY)
    deployment.start("store", "web")
    for schedule in (PAY, STORE_DIGEST):
        deployment.check_no_gap(schedule, since=returned_at + 1)
    for schedule in (MAILER_DIGEST, STAGING_PAY):
        deployment.check_no_gap(schedule)
    late = [it for it in deployment.lines()[before:] if it.schedule in (PAY, STORE_DIGEST) and it.instant < returned_at]
    assert not late, f"periods from before the return are done: {late}"
    for log in cluster.folder.glob("default-store-*.log"):
        assert "backfill" not in log.read_text(), f"{log} suggests a backfill"
    if not cluster.rows("--state unknown"):
        until("nothing to need attention", lambda: not any(it.get("schedules") for it in cluster.attention()), pause=1)
