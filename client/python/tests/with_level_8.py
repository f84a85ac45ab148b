"""The SDK on a released node of feature level 8. `check.sh level-8` runs this file with that program."""

import pytest
from conftest import Node, executor_with
from harness.python.times import PATIENCE

import belfry

PAY = belfry.schedule("pay", cron="@yearly", handler="pay")


def test_an_executor_that_declares_fails_its_start_and_takes_no_run(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Checks SET-2."""
    monkeypatch.setattr("belfry.executor._ANSWER_WAIT", PATIENCE)
    client = belfry.Client()
    client.declare("shop", [PAY], version=1)
    run = client.trigger("pay")
    executor = executor_with(lambda: print("declares"), "pay")
    executor.declare("shop", [PAY])
    with pytest.raises(belfry.BelfryError, match=r"the cluster is too old .* declare them with a version"):
        executor.start()
    with executor_with(lambda: print("declares nothing"), "pay"):
        assert run.wait(PATIENCE).output == "declares nothing\n"
