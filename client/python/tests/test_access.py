"""A cluster with a key, which knows callers by their tokens."""

import logging
import os
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import serving
from harness.python.cluster import Cluster, started

import belfry


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with started(tmp_path_factory.mktemp("secured"), 1) as cluster:
        yield cluster


def test_tokens_open_what_their_accounts_may_do(secured: Cluster, tmp_path: Path) -> None:
    secured.run("account", "set", "shop", "--edit", "default")
    secured.run("account", "set", "runs", "--execute", "default")
    (tmp_path / "shop.token").write_text(secured.run("account", "token", "shop"))
    token = secured.run("account", "token", "runs")

    executor = belfry.Executor(secured.endpoint, token=token)
    executor.handler("work")(lambda: print("done"))
    client = belfry.Client(secured.endpoint, token_file=os.fspath(tmp_path / "shop.token"))
    client.ensure("work", handler="work")
    with serving(executor):
        assert client.trigger("work").wait(60).output == "done\n"

    with pytest.raises(belfry.PermissionDenied):
        belfry.Client(secured.endpoint, token=token).ensure("work", handler="work")
    wrong = belfry.Executor(secured.endpoint, token_file=os.fspath(tmp_path / "shop.token"))
    wrong.handler("work")(lambda: None)
    with pytest.raises(belfry.PermissionDenied, match="refuses this executor"):
        wrong.run()


def test_a_service_takes_the_runs_of_its_own_namespace(secured: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    secured.run("account", "set", "both", "--edit", "staging", "--edit", "prod", "--execute", "default")
    token = secured.run("account", "token", "both")
    monkeypatch.setenv("BELFRY_NAMESPACE", "staging")
    staging = belfry.Executor(secured.endpoint, token=token, slots=8)
    staging.handler("invoice")(lambda: print("staging"))
    prod = belfry.Executor(secured.endpoint, token=token, namespaces="prod")
    prod.handler("invoice")(lambda: print("prod"))
    with serving(staging), serving(prod):
        for namespace in ("staging", "prod", "prod"):
            client = belfry.Client(secured.endpoint, token=token, namespace=namespace)
            client.ensure("invoice", handler="invoice")
            assert client.trigger("invoice").wait(60).output == f"{namespace}\n"
    with pytest.raises(ValueError, match="namespaces is empty"):
        belfry.Executor(namespaces=[])


def test_a_hidden_value_reaches_neither_output_nor_message(secured: Cluster) -> None:
    secured.run("account", "set", "hides", "--edit", "default", "--execute", "default")
    token = secured.run("account", "token", "hides")
    executor = belfry.Executor(secured.endpoint, token=token)

    @executor.handler("login")
    def login(run: belfry.Run) -> None:
        password = " ".join(["correct", "horse"])
        run.hide("db", password)
        raise RuntimeError(f"wrong password {password}")

    client = belfry.Client(secured.endpoint, token=token)
    client.ensure("login", handler="login")
    with serving(executor):
        run = client.trigger("login").wait(60)
    assert run.message == "RuntimeError: wrong password [secret db]"
    assert "correct horse" not in run.output


def test_an_executor_says_that_its_token_is_refused(secured: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    secured.run("account", "set", "gone", "--execute", "default")
    executor = belfry.Executor(secured.endpoint, token=secured.run("account", "token", "gone"))
    executor.handler("work")(lambda: None)
    assert not executor.is_connected()
    with serving(executor):
        while not executor.is_connected():
            time.sleep(0.01)
        secured.run("account", "delete", "gone")
        while not (errors := [record for record in caplog.records if record.levelno == logging.ERROR]):
            time.sleep(0.01)
        assert "refuses this executor" in errors[0].getMessage()
        assert not executor.is_connected()
