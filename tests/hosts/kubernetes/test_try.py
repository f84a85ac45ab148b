"""The script with which users try Belfry on a cluster of their own."""

import re

import pytest

from harness.python.checkout import ROOT
from hosts.kubernetes.kube import run


@pytest.mark.long
@pytest.mark.usefixtures("empty_cluster")
def test_each_step_of_try_sh_holds() -> None:
    version = re.findall(r"^appVersion: (.*)", (ROOT / "deploy/helm/Chart.yaml").read_text(), re.MULTILINE)[0]
    said = run("deploy/kubernetes/try.sh", "lab", f"belfry:{version}", within=1800).stdout
    assert "held " in said
    assert "FAILED" not in said
