"""A cluster with a key, which knows callers by their tokens."""

from __future__ import annotations

import logging
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import BELFRY, reserve_port, serving

import belfry


class Secured:
    """A node with a key."""

    def __init__(self, folder: Path) -> None:
        self.key = folder / "cluster.key"
        subprocess.run([BELFRY, "key", "new", self.key], check=True, capture_output=True)
        api, peer, admin = (f"127.0.0.1:{reserve_port()}" for _ in range(3))
        self.endpoint = api
        settings = [
            f"listen.api={api}",
            f"listen.peer={peer}",
            f"listen.admin={admin}",
            f"cluster.join={peer}",
            f"security.key_file={self.key}",
            "cluster.bootstrap=true",
            "node.host=127.0.0.1",
        ]
        command = [str(BELFRY), "node", "--data", str(folder / "data")]
        for setting in settings:
            command += ["--set", setting]
        with (folder / "node.log").open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def __call__(self, *arguments: str) -> str:
        """The output of a command, once the new cluster can carry it out."""
        command = [str(BELFRY), "--endpoint", self.endpoint, "--key-file", str(self.key), *arguments]
        while (done := subprocess.run(command, capture_output=True, text=True, check=False)).returncode != 0:
            assert self.process.poll() is None, done.stderr
            time.sleep(0.1)
        return done.stdout


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    node = Secured(tmp_path_factory.mktemp("secured"))
    yield node
    node.process.terminate()
    node.process.wait()


def test_tokens_open_what_their_accounts_may_do(secured: Secured, tmp_path: Path) -> None:
    secured("account", "set", "shop", "--edit", "default")
    secured("account", "set", "runs", "--execute", "default")
    (tmp_path / "shop.token").write_text(secured("account", "token", "shop"))
    token = secured("account", "token", "runs")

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


def test_a_service_takes_the_runs_of_its_own_namespace(secured: Secured, monkeypatch: pytest.MonkeyPatch) -> None:
    secured("account", "set", "both", "--edit", "staging", "--edit", "prod", "--execute", "default")
    token = secured("account", "token", "both")
    monkeypatch.setenv("BELFRY_NAMESPACE", "staging")
    staging = belfry.Executor(secured.endpoint, token=token, own_namespace=True, slots=8)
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


def test_a_hidden_value_reaches_neither_output_nor_message(secured: Secured) -> None:
    secured("account", "set", "hides", "--edit", "default", "--execute", "default")
    token = secured("account", "token", "hides")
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


def test_an_executor_says_that_its_token_is_refused(secured: Secured, caplog: pytest.LogCaptureFixture) -> None:
    secured("account", "set", "gone", "--execute", "default")
    executor = belfry.Executor(secured.endpoint, token=secured("account", "token", "gone"))
    executor.handler("work")(lambda: None)
    assert not executor.is_connected()
    with serving(executor):
        while not executor.is_connected():
            time.sleep(0.01)
        secured("account", "delete", "gone")
        while not (errors := [record for record in caplog.records if record.levelno == logging.ERROR]):
            time.sleep(0.01)
        assert "refuses this executor" in errors[0].getMessage()
        assert not executor.is_connected()
