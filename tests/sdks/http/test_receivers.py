"""The receivers of the manual do each payment once, and the ledger agrees with their witness file."""

import json
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from standardwebhooks.webhooks import Webhook

from harness.python.postgres import Postgres
from harness.python.times import until
from sdks.http.payment import KEY, WRONG_KEY, Payment
from sdks.http.servers import Service, postgres

RETRIES = ("--retries=9", "--retry-backoff=1s")


@pytest.fixture(scope="module")
def database() -> Iterator[Postgres]:
    with postgres() as server:
        yield server


@pytest.fixture(scope="module", params=["rails", "java", "go", "php"])
def language(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def shared(database: Postgres, language: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with ExitStack() as stack:
        yield Service(tmp_path_factory.mktemp(language), database, stack)


@pytest.fixture(scope="module")
def url(shared: Service, language: str) -> str:
    return str(getattr(shared, language)())


@pytest.fixture
def service(payment: Payment, database: Postgres) -> Service:
    return Service(payment.folder / "service", database, payment.stack)


@pytest.fixture
def pair(payment: Payment, database: Postgres, service: Service, language: str, url: str) -> str:
    """The URL of two instances. `service` does the work, and the shared one answers the polls."""
    return Service(payment.folder / "front", database, payment.stack).balancer(getattr(service, language)(), url)


class Row:
    """The row of the payment that began last."""

    def __init__(self, payment: Payment, database: Postgres) -> None:
        until("the work to begin", payment.witness)
        self.database = database
        self.id = database.sql("SELECT id FROM job_runs ORDER BY created_at DESC LIMIT 1")

    def get(self, column: str) -> str:
        return self.database.sql(f"SELECT {column} FROM job_runs WHERE id = '{self.id}'")

    def set(self, assignment: str) -> None:
        self.database.sql(f"UPDATE job_runs SET {assignment} WHERE id = '{self.id}'")

    def skip_the_wait(self) -> None:
        """Makes the last heartbeat 30 seconds older."""
        self.set("heartbeat_at = heartbeat_at - interval '30 seconds'")


def test_a_failure_after_202_is_a_failure(payment: Payment, url: str) -> None:
    payment.order("1.fail")
    payment.start(url)
    assert "no funds" in payment.ends("FAILED", "began")["message"]


def test_a_retry_does_failed_work_again(payment: Payment, url: str) -> None:
    payment.order("1.fail")
    payment.order("2.pay")
    payment.start(url, *RETRIES)
    payment.ends("SUCCEEDED", "began began paid")


def test_a_cancel_stops_the_work(payment: Payment, url: str) -> None:
    payment.start(url, "--cancel-grace=1m")
    until("the work to begin", payment.witness)
    payment.cancel()
    payment.ends("CANCELLED", "began")


def test_another_executor_resumes_polling(payment: Payment, url: str) -> None:
    payment.start(url, "--on-unknown=retry", "--lease=5s", *RETRIES)
    until("the work to begin", payment.witness)
    payment.executor.kill()
    payment.start_executor()
    until("a second attempt", lambda: payment.run()["attempt"] > 1)
    payment.shows("is working")
    payment.order("1.pay")
    payment.ends("SUCCEEDED", "began paid")


def test_a_stopping_executor_hands_the_work_on(payment: Payment, url: str) -> None:
    payment.start(url)
    payment.shows("is working")
    payment.executor.terminate()
    payment.executor.wait(60)
    payment.start_executor()
    payment.order("1.pay")
    assert payment.ends("SUCCEEDED", "began paid")["attempt"] == 2


def test_a_repair_does_failed_work_again_and_done_work_not(payment: Payment, url: str) -> None:
    payment.order("1.fail")
    payment.start(url, "--lease=5s")
    payment.ends("FAILED", "began")
    (payment.folder / "1.fail").unlink()
    payment.belfry("repair", "pay", "--reason=test", "--yes")
    until("a second start", lambda: payment.witness() == "began began")
    payment.executor.kill()
    payment.order("1.pay")
    until("the payment", lambda: payment.witness() == "began began paid")
    payment.start_executor()
    until("the UNKNOWN run", lambda: payment.belfry("run", "list", "pay", "--state=unknown")["runs"])
    lost = payment.belfry("run", "list", "pay", "--state=unknown")["runs"][0]["name"]
    payment.belfry("run", "resolve", lost, "--failed", "--reason=a wrong verdict")
    payment.belfry("repair", "pay", "--reason=test", "--yes", "--wait")
    assert payment.witness() == "began began paid"


def test_killed_work_is_unknown_until_a_person_decides(payment: Payment, database: Postgres, pair: str) -> None:
    payment.start(pair, "--on-unknown=retry", "--retries=2", "--retry-backoff=1s")
    row = Row(payment, database)
    os.kill(int((payment.folder / "pid").read_text()), signal.SIGKILL)
    row.skip_the_wait()
    assert f"'{row.id}' of job_runs has had no heartbeat" in payment.ends("UNKNOWN", "began")["message"]

    # A verdict in Belfry alone starts nothing.
    for attempt in (1, 2, 3):
        payment.order(f"{attempt}.pay")
    payment.repair()
    payment.ends("UNKNOWN", "began")
    row.set("state = 'failed'")
    payment.repair()
    payment.ends("SUCCEEDED", "began began paid")


def test_slow_work_is_not_given_up(payment: Payment, database: Postgres, url: str) -> None:
    payment.order("1.block")
    payment.start(url)
    row = Row(payment, database)
    # Each round is like an outage of the database. Together they last for more than the ten polls of schema.sql.
    for _ in range(3):
        row.skip_the_wait()
        until("a heartbeat", lambda: row.get("heartbeat_at > now() - interval '30 seconds'") == "t")
    payment.order("1.pay")
    payment.ends("SUCCEEDED", "began paid")


def test_work_that_ends_after_a_stall_is_not_done_again(
    payment: Payment, database: Postgres, service: Service, pair: str
) -> None:
    payment.order("1.block")
    payment.start(pair)
    row = Row(payment, database)
    payment.shows("is working")
    os.killpg(service.process.pid, signal.SIGSTOP)
    row.skip_the_wait()
    payment.ends("UNKNOWN", "began")

    # The person is wrong: the work is still alive.
    row.set("state = 'failed'")
    payment.order("1.pay")
    os.killpg(service.process.pid, signal.SIGCONT)
    until("the success", lambda: row.get("state") == "succeeded")
    payment.repair()
    payment.ends("SUCCEEDED", "began paid")


def test_an_attempt_that_was_given_up_stops_and_only_its_success_counts(database: Postgres) -> None:
    def ask(call: str) -> str:
        return database.sql(f"SELECT {call}")

    assert ask("claim_run('stalled', '1')") == "t"
    database.sql("UPDATE job_runs SET state = 'failed' WHERE id = 'stalled'")
    assert ask("claim_run('stalled', '2')") == "t"
    assert ask("must_stop_run('stalled', '1'), must_stop_run('stalled', '2')") == "t|f"
    assert ask("renew_run('stalled', '1'), finish_run('stalled', '1', 'cancelled', '')") == "|"
    assert ask("finish_run('stalled', '1', 'succeeded', '')") == "t"
    assert ask("must_stop_run('stalled', '2')") == "t"
    ask("finish_run('stalled', '2', 'cancelled', '')")
    assert json.loads(ask("report_run('stalled', 'run.status')"))["state"] == "succeeded"


def test_work_in_a_queue_needs_no_heartbeat_and_a_cancel_withdraws_it(database: Postgres) -> None:
    def ask(call: str) -> str:
        return database.sql(f"SELECT {call}")

    assert ask("claim_run('queued', '1', true)") == "t"
    database.sql("UPDATE job_runs SET heartbeat_at = '2000-01-01', polls = 99 WHERE id = 'queued'")
    assert json.loads(ask("report_run('queued', 'run.status')"))["state"] == "running"
    assert json.loads(ask("report_run('queued', 'run.cancel')"))["state"] == "cancelled"
    assert ask("take_run('queued', '1')") == ""
    assert ask("claim_run('queued', '2', true)") == "t"
    assert [ask(f"take_run('queued', '{token}')") for token in (1, 2, 2)] == ["", "t", ""]


def test_the_name_of_the_schedule_chooses_the_work(payment: Payment, shared: Service, url: str) -> None:
    payment.start(url, schedule="appointment-7")
    payment.ends("SUCCEEDED")
    assert shared.reminders.read_text() == f"appointment-7 {payment.folder}\n"


def test_a_wrong_schedule_or_key_starts_nothing(payment: Payment, url: str) -> None:
    payment.start(url, schedule="other")
    assert "400" in payment.ends("FAILED")["message"]
    payment.key_file.write_text(WRONG_KEY)
    payment.start(url)
    assert "401" in payment.ends("FAILED")["message"]


def test_only_a_fresh_signature_gets_an_answer(url: str) -> None:
    body = json.dumps({"type": "run.status", "data": {"period_key": "never started"}})

    def signed(age: timedelta) -> dict[str, str]:
        time = datetime.now(UTC) - age
        signature = Webhook(KEY).sign("id", time, body)
        return {"webhook-id": "id", "webhook-timestamp": str(int(time.timestamp())), "webhook-signature": signature}

    for headers, status in [(signed(timedelta()), 404), (signed(timedelta(hours=1)), 401), ({}, 401)]:
        request = Request(f"{url}/status", body.encode(), headers | {"content-type": "application/json"})
        with pytest.raises(HTTPError, match=str(status)):
            build_opener(ProxyHandler({})).open(request, timeout=60)


def test_the_timeout_stops_the_work(payment: Payment, service: Service) -> None:
    payment.start(service.go(), "--attempt-timeout=20s")
    payment.ends("TIMED_OUT", "began")


def test_polls_outlast_the_502_of_a_deploy(payment: Payment, service: Service) -> None:
    payment.start(service.go(), *RETRIES)
    payment.shows("is working")
    service.process.terminate()
    payment.shows("502")
    payment.order("1.pay")
    service.process.wait(60)
    service.serve("./billing")
    assert payment.ends("SUCCEEDED", "began paid")["attempt"] == 1


def test_a_start_during_a_deploy_is_repeated_only_by_policy(payment: Payment, service: Service) -> None:
    url = service.go()
    service.process.terminate()
    service.process.wait(60)
    payment.start(url, *RETRIES, schedule="held")
    assert payment.ends("UNKNOWN")["attempt"] == 1
    payment.start(url, "--on-unknown=retry", *RETRIES)
    until("two refusals", lambda: (service.folder / "access.log").read_text().count('" 502 ') > 1)
    service.serve("./billing")
    until("the work to begin", payment.witness)
    payment.order(f"{payment.run()['attempt']}.pay")
    payment.ends("SUCCEEDED", "began paid")


def test_a_shutdown_does_not_confirm_a_cancel(payment: Payment, service: Service) -> None:
    payment.start(service.go(), "--cancel-grace=10m")
    payment.shows("is working")
    service.process.terminate()
    payment.shows("502")
    payment.cancel()
    payment.executor.terminate()
    payment.ends("UNKNOWN", "began")
