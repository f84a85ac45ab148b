"""The commands of docs/kubernetes.md, in order and in one shell, as a reader gives them.

A block runs below `<!-- run on Kubernetes -->`. With ` with a key` or ` without a key` at the end of that mark it runs
only for that reader. The reader without a key installs with `security.insecure=true`. `<!-- on Kubernetes:
COMMAND -->` provides something that the text assumes, or checks a result.

The steps for Kustomize are the indented lines in the header of deploy/kubernetes/kustomization.yaml. A step whose
sentence begins with "Without a key" runs only for that reader.

There is no registry, so the two commands that build and push the image do nothing. The image is loaded under its name.
"""

import os
import re
import shutil
from pathlib import Path

import pytest

from harness.python.checkout import ROOT
from hosts.kubernetes.installation import Installation
from hosts.kubernetes.kube import Json, Witness, apply, cluster, create_namespace, delete_namespaces, run

PROLOGUE = """set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
docker() { :; }
exec 1>&2
set -x
"""
STEP = re.compile(r"^(?:<!-- (.*) -->\n)?```sh\n((?s:.*?))^```$|^<!-- on Kubernetes: (.*) -->$", re.MULTILINE)
KUSTOMIZE_STEP = re.compile(r"^# (\S.*)\n((?:#     .*\n)+)", re.MULTILINE)
RUN_THE_CRONJOB = """until kubectl -n belfry exec belfry-0 -- /belfry schedule get shop/report; do sleep 1; done
kubectl -n belfry exec belfry-0 -- /belfry schedule trigger shop/report --wait
"""


def commands(text: str, reader: str) -> str:
    script = ""
    for mark, block, hidden in STEP.findall(text):
        assert hidden or re.fullmatch("run on Kubernetes( with(out)? a key)?", mark), f"this is never run:\n{block}"
        if hidden or mark in ("run on Kubernetes", f"run on Kubernetes {reader}"):
            script += f"{block}{hidden}\n"
    return script.replace("'image.", "'security.insecure=true,image.") if reader == "without a key" else script


def kustomize_commands(reader: str) -> str:
    script = ""
    for sentence, block in KUSTOMIZE_STEP.findall((ROOT / "deploy/kubernetes/kustomization.yaml").read_text()):
        if reader == "without a key" or not sentence.startswith("Without a key"):
            script += re.sub(r"(?m)^#     ", "", block)
    return script + RUN_THE_CRONJOB


@pytest.mark.long
@pytest.mark.usefixtures("empty_cluster")
@pytest.mark.parametrize("reader", ["with a key", "without a key"])
@pytest.mark.parametrize("tool", ["helm", "kustomize"])
def test_the_commands_of_the_manual(tool: str, reader: str, witness: Witness, tmp_path: Path) -> None:
    page = (ROOT / "docs/kubernetes.md").read_text()
    script = commands(page, reader) if tool == "helm" else kustomize_commands(reader)

    cluster("image", re.findall(r"docker push (\S+)", page)[0], Path(os.environ["LAB"]) / "bin/belfry")
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    (tmp_path / "deploy/image/build.sh").write_text("#!/bin/sh\n")
    delete_namespaces("ingress-nginx")
    create_namespace("shop")
    metadata: Json = {"namespace": "shop", "name": "report"}
    spec: Json = {"schedule": "0 3 29 2 *", "jobTemplate": {"spec": {"template": {"spec": witness.pod("say ran")}}}}
    if tool == "kustomize":
        # These steps begin with a CronJob that asks for adoption already.
        metadata |= {"annotations": {"belfry/adopt": "true"}}
        spec |= {"suspend": True}
    apply({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec})

    run("env", "-C", tmp_path, f"HOME={tmp_path}", "bash", "-c", PROLOGUE + script, within=2400)
    assert witness.lines() == ["ran"]
    if tool == "kustomize":
        anonymous = run("belfry", "--endpoint", Installation().endpoint, "schedule", "list", check=False)
        assert anonymous.returncode == 4, anonymous.stderr
        asked = ("auth", "can-i", "create", "jobs", "--as", "system:serviceaccount:belfry:belfry-executor")
        assert run("kubectl", "-n", "belfry", *asked, check=False).stdout == "no\n"
