"""The examples of docs/python.md."""

import contextlib
import itertools
import runpy
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import pytest
from conftest import Node, Start

import belfry
from belfry.testing import FakeClient

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "client/python/examples"
sys.path.insert(0, str(EXAMPLES))

import shop  # noqa: E402


def test_an_invoice_needs_a_customer() -> None:
    trial = shop.executor.trial("invoice", {"customer": 0})
    assert trial.result == "failed for good"
    assert trial.message == "there is no customer 0"


def test_invoices_follow_the_clocks_of_berlin() -> None:
    invoice = FakeClient.of(shop.executor).find_schedule("invoice")
    assert invoice is not None
    assert invoice.tz == "Europe/Berlin"


def test_the_last_attempt_of_a_monthly_report() -> None:
    january, february = (datetime(2027, month, 1, tzinfo=UTC) for month in (1, 2))
    run = belfry.Run.trial(nominal_time=february, window_start=january, attempt=3, max_attempts=3)
    assert shop.executor.trial("report", run=run).output == f"report from {january} to {february}\n"


# Stands for a scoped session of SQLAlchemy.
Session = Mock()


@contextlib.contextmanager
def session_scope(run: belfry.Run) -> Iterator[None]:
    try:
        yield
    finally:
        Session.remove()


executor = belfry.Executor(around=session_scope)


def test_a_session_is_removed_after_a_failure() -> None:
    executor.handler("fails")(lambda: sys.exit(1))
    assert executor.trial("fails").result == "failed"
    Session.remove.assert_called_once()


def test_the_service_of_the_first_page_runs(node: Node, program: Start, capsys: pytest.CaptureFixture[str]) -> None:
    service = program(f"import runpy; runpy.run_path({str(EXAMPLES / 'shop.py')!r}, run_name='__main__')")
    client = belfry.Client(node.endpoint)
    # The service creates its schedules when it starts.
    service.until(lambda: client.find_schedule("report") is not None)
    assert client.trigger("report").wait(60).succeeded
    watch, belfry.Client.watch = belfry.Client.watch, lambda *_, **__: iter(client.runs("report"))  # type: ignore
    try:
        runpy.run_path(str(EXAMPLES / "trigger.py"))
    finally:
        belfry.Client.watch = watch  # type: ignore[method-assign]
    service.terminate()
    assert service.ends()[0] == 0
    printed = capsys.readouterr().out
    assert "SUCCEEDED  an invoice for customer 7" in printed
    assert "no schedule" in printed


@pytest.mark.parametrize("name", ["python.md", "services.md"])
def test_code_in_the_manual_stands_in_the_files_that_it_names(name: str) -> None:
    page = (ROOT / "docs" / name).read_text()
    blocks = page.split("```python\n")
    assert len(blocks) > 2
    for before, block in itertools.pairwise(blocks):
        file = before.rstrip().splitlines()[-1].removeprefix("<!-- from ").removesuffix(" -->")
        assert block.split("```")[0] in (ROOT / file).read_text(), file
