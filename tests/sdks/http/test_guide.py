"""docs/http.md word for word, with three nodes, a key and the receiver for Go."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from harness.python.postgres import Postgres
from harness.python.times import until
from sdks.http.reader import Reader
from sdks.http.servers import Service, postgres


class Billing(Reader):
    """The service at the end of step 4."""

    def connect(self, database: Postgres, stack: ExitStack) -> None:
        self.database = database
        self.run(self.block("account set billing"))
        self.run(self.block("api() {"))
        self.run(f"(unset BELFRY_KEY_FILE; {self.block('--signing-keys')})")
        self.service = Service(self.folder / "service", database, stack)
        self.service.environment["SIGNING_KEY"] = (self.folder / "keys/billing/jobs").read_text().strip()
        self.run(f"nodes='{' '.join(node.web for node in self.cluster.nodes)}' receiver={self.service.go()}")
        self.run(self.block("signed() {"))
        self.run(self.block("remind() {"))

    def deploy(self, *edits: tuple[str, str]) -> dict[str, str]:
        """Runs the step of a release whose list has these edits. Returns the action on each schedule."""
        step = self.block(":declare")
        for old, new in edits:
            assert old in step
            step = step.replace(old, new)
        # Two deploys are never in the same second.
        answer = json.loads(self.run(f"sleep 1\n{step}"))
        return {entry["schedule_id"]: entry["action"] for entry in answer["schedules"]}

    def runs(self, schedule: str) -> list[Any]:
        return list(self.belfry(f"run list billing/{schedule}").get("runs", []))

    def is_gone(self, schedule: str) -> bool:
        return "SCHEDULE_NOT_FOUND" in self.attempt(f"api GET schedules/{schedule}")[1]

    def sent(self, reminder: str) -> list[str]:
        lines = self.service.reminders.read_text().splitlines()
        return [line.removeprefix(f"{reminder} ") for line in lines if line.startswith(f"{reminder} ")]


@pytest.fixture(scope="module")
def billing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Billing]:
    with postgres() as database, ExitStack() as stack:
        billing = Billing("http.md", 3, tmp_path_factory.mktemp("guide"), stack)
        billing.connect(database, stack)
        yield billing


def test_the_deploy_step_follows_configuration_and_roll_backs(billing: Billing) -> None:
    billing.deploy()
    assert billing.deploy(("@monthly", "@yearly")) == {"pay": "UPDATED"}
    assert billing.deploy() == {"pay": "UPDATED"}
    assert billing.deploy(('"pay",', '"payments", "formerly": "pay",')) == {"payments": "RENAMED"}
    assert billing.deploy() == {"pay": "RENAMED"}
    other = [('"pay",', '"score",'), ("signed pay", "signed score")]
    assert billing.deploy(*other) == {"score": "CREATED", "pay": "RETIRED"}
    assert billing.deploy() == {"pay": "RESTORED", "score": "RETIRED"}

    restored = billing.belfry("owner get billing -N billing")["version"]
    billing.deploy(*other)
    billing.run(f"belfry owner use billing {restored} -N billing")
    assert billing.belfry("schedule get billing/pay")["state"] == "ACTIVE"


def test_a_reminder_of_the_past_is_sent_once(billing: Billing) -> None:
    for _ in range(2):
        billing.run("remind appointment-1 2020-01-01T09:00:00Z 'it is \"late\"'")
        until("the deletion", lambda: billing.is_gone("appointment-1"))
    assert billing.sent("appointment-1") == ['it is "late"']
    assert billing.is_gone("appointment-7")


def test_a_moved_reminder_sends_only_its_new_message(billing: Billing) -> None:
    billing.service.process.terminate()
    billing.service.process.wait(60)
    billing.run("remind appointment-2 2020-01-01T09:00:00Z Tuesday")
    until("a retry", lambda: [run for run in billing.runs("appointment-2") if run.get("reason") == "RETRY_BACKOFF"])
    billing.run("remind appointment-2 $(date -u -d '5 seconds' +%FT%TZ) Friday")
    billing.service.serve("./billing")
    until("the deletion", lambda: billing.is_gone("appointment-2"))
    assert billing.sent("appointment-2") == ["Friday"]


def test_a_killed_receiver_is_unknown_without_further_attempts(billing: Billing) -> None:
    """With the real times of schema.sql, and the retries of the guide, which would take five minutes."""
    billing.deploy()
    witness = billing.service.folder / "pay/witness"
    witness.parent.mkdir()
    witness.touch()
    name = json.loads(billing.run("api POST schedules/pay:trigger"))["name"]
    until("the work to begin", witness.read_text)
    billing.service.process.kill()
    billing.service.process.wait(60)
    billing.service.serve("./billing")
    until("the end of the run", lambda: billing.belfry(f"run get {name}")["state"] != "RUNNING")
    run = billing.belfry(f"run get {name}")
    assert (run["state"], run["attempt"], witness.read_text()) == ("UNKNOWN", 1, "began\n"), run

    (statement,) = (code for code in billing.page.split("`") if code.startswith("UPDATE job_runs"))
    billing.database.sql(statement.replace("…", run["message"].split("'")[1]))
    (witness.parent / "1.pay").touch()
    billing.run(f"belfry run resolve {name} --failed --reason 'the bank has nothing'")
    billing.run("belfry repair billing/pay --reason 'the receiver was killed' --yes --wait")
    assert witness.read_text() == "began\nbegan\npaid\n"


def test_calls_outlast_the_leader_and_a_mistake_fails_them(billing: Billing) -> None:
    leader = billing.cluster.leader()
    billing.run(f'nodes="{leader.web} $nodes"')
    leader.process.kill()
    billing.run("remind appointment-3 2020-01-01T09:00:00Z soon")
    until("the reminder", lambda: billing.sent("appointment-3"))
    code, printed = billing.attempt("remind appointment-4 tomorrow soon")
    assert (code, json.loads(printed)["error"]["code"]) == (1, 400)
