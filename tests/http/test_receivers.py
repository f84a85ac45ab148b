"""The receivers of the manual do each payment once, and the ledger agrees with their witness file."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from standardwebhooks.webhooks import Webhook

from conftest import KEY, WRONG_KEY, Payment, until
from servers import Service, postgres

RETRIES = ("--retries=9", "--retry-backoff=1s")


@pytest.fixture(scope="module")
def database() -> Iterator[int]:
    with postgres() as port:
        yield port


@pytest.fixture(scope="module", params=["rails", "java", "go", "php"])
def url(request: pytest.FixtureRequest, database: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with ExitStack() as stack:
        yield getattr(Service(tmp_path_factory.mktemp("service"), database, stack), request.param)()


@pytest.fixture
def service(payment: Payment, database: int) -> Service:
    return Service(payment.folder / "service", database, payment.stack)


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
    until(payment.witness)
    payment.cancel()
    payment.ends("CANCELLED", "began")


def test_another_executor_resumes_polling(payment: Payment, url: str) -> None:
    payment.start(url, "--on-unknown=retry", "--lease=5s", *RETRIES)
    until(payment.witness)
    payment.executor.kill()
    payment.start_executor()
    until(lambda: payment.run()["attempt"] > 1)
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
    until(lambda: payment.witness() == "began began")
    payment.executor.kill()
    payment.order("1.pay")
    until(lambda: payment.witness() == "began began paid")
    payment.start_executor()
    until(lambda: payment.belfry("run", "list", "pay", "--state=unknown")["runs"])
    lost = payment.belfry("run", "list", "pay", "--state=unknown")["runs"][0]["name"]
    payment.belfry("run", "resolve", lost, "--failed", "--reason=a wrong verdict")
    payment.belfry("repair", "pay", "--reason=test", "--yes", "--wait")
    assert payment.witness() == "began began paid"


def test_a_wrong_schedule_or_key_starts_nothing(payment: Payment, url: str) -> None:
    payment.start(url, schedule="other")
    assert "400" in payment.ends("FAILED")["message"]
    payment.key_file.write_text(WRONG_KEY)
    payment.start(url)
    assert "401" in payment.ends("FAILED")["message"]


def test_only_a_fresh_signature_gets_an_answer(url: str) -> None:
    body = json.dumps({"type": "run.status", "data": {"period_key": "never started"}})

    def signed(age: timedelta) -> dict[str, str]:
        time = datetime.now(timezone.utc) - age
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
    until(lambda: (service.folder / "access.log").read_text().count('" 502 ') > 1)
    service.serve("./billing")
    until(payment.witness)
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
