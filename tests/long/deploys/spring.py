"""Follows docs/spring.md and client/java/README.md, and judges by the table that the service writes.

A service outside the checkout moves from ShedLock to Belfry. Three replicas go through the first rollout, a roll-back,
a roll-forward, the release without the lock, a change of a property, a crash and a killed leader. It starts 19 JVMs,
takes minutes, and needs Python 3.15, Maven and PostgreSQL. JAVA_HOME chooses the JDK.

A second service then goes through roles.py, on Spring Boot 3 and 4.
"""

import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.request
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

from harness.python.checkout import ROOT
from harness.python.cluster import started
from harness.python.postgres import Postgres
from harness.python.processes import reserve_port
from harness.python.times import until
from long.deploys import roles

SOURCES = ROOT / "client/java/trial"
BILL, SEND = "billing.Billing.bill", "billing.Outbox.send"
JAVA = str(Path(os.environ["JAVA_HOME"], "bin/java")) if "JAVA_HOME" in os.environ else "java"
RUN_JAR = [shutil.which(JAVA) or JAVA, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar"]
MAVEN = ["mvn", "--quiet", "--batch-mode", "-DskipTests"]
BOOTS = ["3.5.16", "4.2.1"]
TABLES = """
    create table shedlock (name varchar(64) primary key, lock_until timestamp, locked_at timestamp, locked_by text);
    create table invoices (period bigint, thread text);
    create table polls (pid bigint, at timestamptz default now());
"""


def install_starter(folder: Path) -> None:
    subprocess.run(["git", "clone", "--quiet", "--shared", ROOT, folder / "clone"], check=True)
    subprocess.run([*MAVEN, "install"], cwd=folder / "clone/client/java", check=True)


def build_billing(folder: Path, boot: str) -> None:
    """Builds the releases `lock`, `both` and `belfry`."""
    source = copy_source("billing", folder, boot)
    for release, change in [("lock", None), ("both", "move.diff"), ("belfry", "unlock.diff")]:
        if change:
            subprocess.run(["git", "apply", SOURCES / change], cwd=source, check=True)
        package(source, folder / release)


def copy_source(name: str, folder: Path, boot: str) -> Path:
    source = folder / f"source-{boot}" / name
    shutil.copytree(SOURCES / name, source)
    pom = source / "pom.xml"
    if boot.startswith("4"):
        pom.write_text(pom.read_text().replace("6.10.0", "7.12.0"))
    pom.write_text(re.sub(r"(starter-parent</artifactId>\s*<version>)[^<]*", rf"\g<1>{boot}", pom.read_text()))
    return source


def package(source: Path, destination: Path) -> None:
    """Builds a service, and unpacks it for a fast start."""
    subprocess.run([*MAVEN, "package"], cwd=source, check=True)
    unpack = [JAVA, "-Djarmode=tools", "-jar", f"target/{source.name}.jar", "extract", "--destination"]
    subprocess.run([*unpack, destination], cwd=source, check=True)


@dataclass
class Replica:
    process: subprocess.Popen[bytes]
    port: int

    def get(self, path: str) -> Any:
        assert self.process.poll() is None, "a replica has ended"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{self.port}/actuator/{path}") as answer:
            return json.load(answer)
        return None


class Service:
    def __init__(self, stack: contextlib.ExitStack, folder: Path, *, is_virtual: bool) -> None:
        self.database = stack.enter_context(contextlib.closing(Postgres("127.0.0.1")))
        self.cluster = stack.enter_context(started(folder, 3))
        self.cluster.retries = False
        self.database.sql(TABLES)
        self.cluster.run("account", "set", "billing", "--edit", "default", "--execute", "default")
        (folder / "token").write_text(self.cluster.run("account", "token", "billing"))
        self.replicas: list[Replica] = []
        self._variables = {
            "BELFRY_ENDPOINT": self.cluster.endpoint,
            "BELFRY_TOKEN_FILE": str(folder / "token"),
            "SPRING_DATASOURCE_URL": f"jdbc:postgresql://127.0.0.1:{self.database.port}/postgres?user=postgres",
            "SPRING_THREADS_VIRTUAL_ENABLED": str(is_virtual),
        }

    def start(self, release: str, log: str = "replicas", **variables: str) -> Replica:
        port = reserve_port()
        command = [*RUN_JAR, f"{release}/billing.jar", "--server.address=127.0.0.1", f"--server.port={port}"]
        return Replica(self.cluster.spawn(log, command, self._variables | variables), port)

    def deploy(self, release: str, **variables: str) -> None:
        """Replaces one replica after the other. Each new one runs beside the old ones before one of them stops."""
        print(f"{time.strftime('%X')} deploying {release} {variables or ''}", flush=True)
        old, self.replicas = self.replicas, []
        for _ in range(3):
            replica = self.start(release, **variables)
            self.replicas.append(replica)
            until("it is ready", partial(replica.get, "health/readiness"))
            if old:
                stop(old.pop())
        self.works()

    def works(self) -> None:
        now = int(time.time())
        until("a later period is billed", lambda: self.database.sql(f"select 1 from invoices where period > {now}"))

    def crash_in_a_poll(self) -> None:
        recent = "select pid from polls where at > now() - interval '0.3 s'"
        pid = int(until("a poll begins", lambda: self.database.sql(recent)).split()[0])
        [victim] = [replica for replica in self.replicas if replica.process.pid == pid]
        victim.process.kill()
        self.replicas.remove(victim)

    def ledger(self) -> dict[int, dict[str, Any]]:
        runs = self.cluster.rows(BILL)
        return {int(datetime.fromisoformat(run["nominal_time"]).timestamp()): run for run in runs}


def stop(replica: Replica) -> None:
    replica.process.terminate()
    replica.process.wait(60)


def judge(service: Service, last: int, *, is_virtual: bool) -> None:
    """Checks each instant from Belfry's first one on."""
    threads = defaultdict(list)
    for line in service.database.sql("select period, thread from invoices").splitlines():
        text, thread = line.split("|")
        threads[int(text)].append(thread)
    twice = {period: all_of_it for period, all_of_it in threads.items() if len(all_of_it) > 1}
    assert not twice, f"periods are done twice: {twice}"
    rows = service.ledger()
    # The first cron has every fourth second, and the second one every other second.
    changed = min(instant for instant in rows if instant % 4)
    counts: Counter[str] = Counter()
    for instant in [*range(min(rows), changed, 4), *range(changed, last + 1, 2)]:
        assert instant in rows, f"the instant {instant} has no row"
        state, thread = rows[instant]["state"], "".join(threads.get(instant, []))
        doer = "Belfry" if "belfry" in thread else "an old replica" if thread else "nobody"
        assert doer == "Belfry" if state == "SUCCEEDED" else doer != "Belfry" or state == "UNKNOWN", rows[instant]
        assert doer != "Belfry" or thread.startswith("VirtualThread") == is_virtual, thread
        counts[f"{state}, done by {doer}"] += 1
    polls = Counter(run["state"] for run in service.cluster.rows(SEND))
    assert polls["SUCCEEDED"], polls
    assert not polls["UNKNOWN"], polls
    print(f"{len(threads)} periods in the table, none twice. Instants: {dict(counts)}. Polls: {dict(polls)}")


def trial(stack: contextlib.ExitStack, folder: Path, *, is_virtual: bool) -> None:
    service = Service(stack, folder, is_virtual=is_virtual)
    for release in ["lock", "both", "lock", "both", "belfry"]:
        service.deploy(release)
    service.deploy("belfry", BILLING_CRON="*/2 * * * * *")

    replica = service.replicas[0]
    assert replica.get("health")["components"]["belfry"]["status"] == "UP"
    assert replica.get("metrics/belfry.connected")["measurements"][0]["value"] == 1
    assert replica.get("scheduledtasks")["cron"][0]["runnable"]["target"] == BILL

    service.crash_in_a_poll()
    service.cluster.kill([service.cluster.leader()])
    service.works()
    # A token without the right to declare is refused aloud.
    service.cluster.run("account", "set", "reader", "--view", "default")
    (folder / "reader").write_text(service.cluster.run("account", "token", "reader"))
    refused = service.start("belfry", log="refused", BELFRY_TOKEN_FILE=str(folder / "reader"))
    until("it is refused", lambda: "Belfry refuses this application" in (folder / "refused.log").read_text())
    stop(refused)

    until("the crashed poll has failed", lambda: any(run["state"] == "FAILED" for run in service.cluster.rows(SEND)))
    last = int(time.time())

    def is_open() -> bool:
        return any(at <= last and run["state"] in ("DUE", "RUNNING") for at, run in service.ledger().items())

    service.works()
    until("no earlier run is open", lambda: not is_open())
    for replica in service.replicas:
        stop(replica)
    judge(service, last, is_virtual=is_virtual)
    errors = [line for line in (folder / "replicas.log").read_text().splitlines() if " ERROR " in line]
    assert all("a replica without Belfry may have done" in line for line in errors), errors

    # The way back, as the guide has it.
    way_back = "owner delete billing --with-schedules --yes"
    until("the owner is deleted", lambda: service.cluster.call(way_back).returncode == 0)
    assert not service.cluster.run("schedule list --output name").strip()
    service.database.sql("delete from shedlock where name like 'belfry-%'")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--boot", nargs="+", default=BOOTS, help="versions of Spring Boot; the move takes the first")
    parser.add_argument("--only", choices=["move", "roles"], help="run one of the two trials")
    parser.add_argument("--virtual", action="store_true", help="use virtual threads")
    parser.add_argument("--installed", action="store_true", help="take the installed starter, not the last commit")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(tempfile.mkdtemp(prefix="belfry-spring-"))
    print(f"after a failure, the logs stay in {folder}", flush=True)
    if not options.installed:
        install_starter(folder)
    if options.only != "roles":
        build_billing(folder, options.boot[0])
        with contextlib.ExitStack() as stack:
            trial(stack, folder, is_virtual=options.virtual)
    if options.only != "move":
        for boot in options.boot:
            print(f"roles on Spring Boot {boot}", flush=True)
            package(copy_source("store", folder, boot), folder / boot)
            roles.trial([*RUN_JAR, str(folder / boot / "store.jar")])
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
