"""The Helm chart: its installation, upgrades, scaling and restore. test_manual.py runs the commands of its page."""

import base64
import json
import ssl
import time
import urllib.request
from datetime import datetime
from itertools import pairwise
from pathlib import Path

import pytest

from harness.python.checkout import LAST_RELEASE, ROOT, released_binary
from hosts.kubernetes.installation import SMALL, TEAMS, Installation, rolled_out
from hosts.kubernetes.kube import (
    DEADLINE,
    STATE,
    Json,
    Witness,
    api,
    apply,
    cluster,
    create_namespace,
    get,
    helm,
    items,
    job,
    kubectl,
    path,
    run,
    wait_for,
)

SECURE = "executor.namespaces={shop}"
RELEASE = ("belfry", "deploy/helm", "-n", "belfry")
WAIT = ("--wait", f"--timeout={DEADLINE:.0f}s")


@pytest.fixture
def namespaces(empty_cluster: None) -> None:
    """Empty namespaces for Belfry and its teams. Belfry's admits only restricted pods."""
    for namespace in ("belfry", *TEAMS):
        create_namespace(namespace)
    kubectl("label", "namespace", "belfry", "pod-security.kubernetes.io/enforce=restricted")


def install(values: str) -> Installation:
    helm("install", *RELEASE, *SMALL, *WAIT, "--set", values)
    return Installation()


def upgrade(values: str, *flags: str) -> None:
    helm("upgrade", *RELEASE, "--reuse-values", *WAIT, "--wait-for-jobs", "--set", values, *flags)


def refusal(*arguments: str) -> str:
    refused = run("helm", *arguments, check=False)
    assert refused.returncode != 0
    return refused.stdout + refused.stderr


def secret(name: str, file: str) -> str:
    return base64.b64decode(get("secrets", "belfry", name)["data"][file]).decode()


def wait_for_members(belfry: Installation, count: int) -> None:
    wait_for(f"{count} members", lambda: belfry.call("cluster", "members", f"--expect={count}"))


def rights(belfry: Installation) -> tuple[list[str], list[str]]:
    """The pools and the namespaces of the executors' account."""
    account = belfry("account", "get", "belfry-executor")
    return account["pools"], sorted(account["namespaces"])


class Ticks:
    """A schedule whose Jobs in `shop` write their instants to the witness. It leaves no instant out."""

    SECONDS = 10

    def __init__(self, belfry: Installation, witness: Witness, schedule: str = "shop/ticks") -> None:
        self.name, self.witness = schedule, witness
        target = ("--handler", "job", "--payload", json.dumps(job(witness.pod('say "$BELFRY_NOMINAL_TIME"'))))
        policies = ("--overlap", "buffer-all", "--misfire", "fire-all")
        belfry("schedule", "create", schedule, "--every", f"{self.SECONDS}s", *policies, *target)
        self.check()

    def check(self, gaps: int = 0) -> None:
        """Waits for an instant after now. Then each instant has run once, apart from so many stretches of time."""
        now = time.time()

        def steps() -> list[int]:
            ran = sorted(datetime.fromisoformat(line).timestamp() for line in self.witness.lines())
            assert max(ran, default=0) > now, "no instant after now has run"
            steps = [round(later - earlier) for earlier, later in pairwise(ran)]
            # Instants that are made up for may run after one that is on time.
            assert sum(step > self.SECONDS for step in steps) <= gaps, (
                Installation().call("run", "list", self.name).stdout
            )
            return [self.SECONDS, *steps]

        assert 0 not in wait_for("all instants until now", steps), "an instant ran twice"


def test_executors_have_a_token_for_their_namespaces_and_not_the_key(belfry: Installation) -> None:
    assert rights(belfry) == (["default"], sorted(TEAMS))
    (token,) = belfry("account", "get", "belfry-executor")["tokens"]
    assert "expire_time" not in token
    pod = belfry.executors.pods()[0]["spec"]
    assert "belfry-key" not in json.dumps(pod)
    assert {f"--pair-namespace={team}" for team in TEAMS} <= set(pod["containers"][0]["args"])
    for verb, kind in (("get", "secrets"), ("create", "jobs"), ("create", "pods")):
        asked = ("auth", "can-i", verb, kind, "--as", "system:serviceaccount:belfry:belfry-executor")
        assert run("kubectl", "-n", "belfry", *asked, check=False).stdout == "no\n"
    assert "cluster key" in kubectl("-n", "belfry", "exec", "belfry-0", "--", "/belfry", "whoami")


def test_the_dashboard_has_a_service_that_asks_for_a_token(belfry: Installation) -> None:
    assert belfry.key_file
    context = ssl.create_default_context(cadata=run("belfry", "key", "ca", belfry.key_file).stdout)
    context.check_hostname = False
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    address = get("services", "belfry", "belfry-dashboard")["spec"]["clusterIP"]

    def fetch(page: str) -> bytes:
        request = urllib.request.Request(f"https://{address}:7403{page}", headers={"Host": "belfry-dashboard.belfry"})
        with urllib.request.urlopen(request, context=context, timeout=DEADLINE) as answer:
            return bytes(answer.read())

    assert b"<!doctype html>" in fetch("/").lower()
    with pytest.raises(OSError, match="401"):
        fetch("/v1/namespaces/shop/schedules")


def test_kubernetes_takes_all_objects_and_their_pods_are_restricted(team: str) -> None:
    kubectl(
        "label", "namespace", team, *(f"pod-security.kubernetes.io/{way}=restricted" for way in ("warn", "enforce"))
    )
    # The definitions of the Prometheus operator are not installed, nor is the priority class.
    plain = "metrics.serviceMonitor.enabled=false,metrics.prometheusRule.enabled=false,priorityClassName="
    for values in (ROOT / "deploy/helm/ci").iterdir():
        rendered = helm("template", "belfry", "deploy/helm", "-n", team, "-f", values, "--set", plain)
        for namespace in TEAMS:
            rendered = rendered.replace(f"namespace: {namespace}\n", f"namespace: {team}\n")
        kubectl("create", "--dry-run=server", "--warnings-as-errors", "-f", "-", stdin=rendered)


def test_the_admission_policy_refuses_adoption_without_suspension(team: str, witness: Witness) -> None:
    values = f"fullnameOverride={team},executor.admissionPolicy=true,executor.namespaces={{{team}}}"
    policy = helm("template", *RELEASE, "--set", values, "--show-only", "templates/admission.yaml")

    def is_taken(annotations: Json, suspend: bool, namespace: str = team) -> bool:
        template = {"spec": {"template": {"spec": witness.pod("true")}}}
        spec = {"schedule": "@yearly", "suspend": suspend, "jobTemplate": template}
        cronjob = {"metadata": {"name": team, "annotations": annotations}, "spec": spec}
        try:
            return bool(api("POST", f"{path('cronjobs', namespace)}?dryRun=All", cronjob))
        except AssertionError as refusal:
            if "needs suspend: true" not in str(refusal):
                raise
            return False

    kubectl("create", "-f", "-", stdin=policy)
    try:
        wait_for("the policy", lambda: not is_taken({"belfry/adopt": "true"}, suspend=False))
        assert is_taken({"belfry/adopt": "true"}, suspend=True)
        assert is_taken({"belfry/adopt": "false"}, suspend=False)
        assert is_taken(None, suspend=False)
        assert is_taken({"belfry/adopt": "true"}, suspend=False, namespace="default")
    finally:
        kubectl("delete", "-f", "-", stdin=policy)


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_the_key_and_the_token_outlive_the_release_and_are_replaced_when_needed(witness: Witness) -> None:
    belfry = install(SECURE)
    ticks = Ticks(belfry, witness)
    key, token = secret("belfry-key", "cluster.key"), secret("belfry-executor-token", "token")

    upgrade("executor.namespaces={shop,billing}")
    assert rights(belfry) == (["default"], ["billing", "shop"])
    helm("test", "belfry", "-n", "belfry")
    helm("uninstall", "belfry", "-n", "belfry", "--wait")
    wait_for("the end of all pods", lambda: not items("pods", "belfry"))
    belfry = install(SECURE)
    wait_for("the rights of one namespace", lambda: rights(belfry) == (["default"], ["shop"]))
    assert (secret("belfry-key", "cluster.key"), secret("belfry-executor-token", "token")) == (key, token)
    ticks.check()

    # A revoked token is replaced, and so is one of a former key. The executors take both without a restart.
    belfry("schedule", "pause", "shop/ticks", "--reason", "the executors have no token")
    (revoked,) = belfry("account", "get", "belfry-executor")["tokens"]
    belfry.call("account", "revoke", "belfry-executor", revoked["id"])
    upgrade("secure=true")
    assert secret("belfry-executor-token", "token") != token
    assert belfry.key_file
    run("belfry", "key", "rotate", belfry.key_file)
    newest = run("belfry", "key", "show", belfry.key_file).stdout.split()[0]
    api("PATCH", path("secrets", "belfry", "belfry-key"), {"stringData": {"cluster.key": belfry.key_file.read_text()}})
    wait_for(
        "the new key on all nodes", lambda: belfry.call("-o", "json", "cluster", "members").stdout.count(newest) == 3
    )
    upgrade("secure=true")
    assert secret("belfry-executor-token", "token").endswith(newest)
    belfry("schedule", "resume", "shop/ticks")
    ticks.check(gaps=1)


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_a_smaller_replica_count_removes_the_members(witness: Witness) -> None:
    belfry = install(f"{SECURE},replicaCount=5")
    ticks = Ticks(belfry, witness)
    last = next(it for it in belfry("cluster", "members")["members"] if it["peer_address"].startswith("belfry-4."))
    belfry("cluster", "transfer-leader", f"--to={last['node_id']}")
    # The pods of each larger number come back over their old volumes.
    for count in (1, 5, 3, 1, 3):
        upgrade(f"replicaCount={count}")
        wait_for_members(belfry, count)
        ticks.check()
    helm("rollback", "belfry", "-n", "belfry", *WAIT)
    wait_for_members(belfry, 1)
    ticks.check()


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_an_upgrade_does_not_replace_a_deleted_key() -> None:
    install(f"{SECURE},replicaCount=1")
    kubectl("-n", "belfry", "delete", "secret", "belfry-key")
    refused = run("helm", "upgrade", *RELEASE, "--reuse-values", check=False)
    assert "with the nodes' key is missing" in refused.stdout + refused.stderr
    assert not get("secrets", "belfry", "belfry-key")


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_members_that_cannot_be_removed_keep_their_pods_and_forgotten_ones_are_found() -> None:
    belfry = install("replicaCount=5,executor.enabled=false")
    upgrade("replicaCount=3", "--no-hooks")
    assert run("helm", "test", "belfry", "-n", "belfry", check=False).returncode != 0
    assert "expected 3 members, but the cluster has 5" in kubectl("-n", "belfry", "logs", "belfry-test")
    upgrade("replicaCount=3")
    wait_for_members(belfry, 3)
    helm("test", "belfry", "-n", "belfry")

    # The pod that would stay cannot start. That stops a smaller number and a restart, and no other upgrade.
    kubectl("-n", "belfry", "set", "image", "pod/belfry-0", "belfry=missing:0")
    wait_for("a silent member", lambda: belfry.call("cluster", "members", "--expect=3", check=False).returncode == 8)
    assert run("helm", "upgrade", *RELEASE, "--reuse-values", "--set", "replicaCount=1", check=False).returncode != 0
    assert "cannot go from 3 to 1 nodes" in kubectl("-n", "belfry", "logs", "-l", "app.kubernetes.io/component=hook")
    assert get("statefulsets", "belfry", "belfry")["spec"]["replicas"] == 3
    assert len(belfry("cluster", "members")["members"]) == 3
    helm("upgrade", *RELEASE, "--reuse-values", "--set", "replicaCount=3")

    def nodes() -> set[str]:
        return {pod["metadata"]["uid"] for pod in items("pods", "belfry", "app.kubernetes.io/component=node")}

    before = nodes()
    assert "would end the majority" in refusal("upgrade", *RELEASE, "--reuse-values", "--set", "podLabels.new=a")
    helm("upgrade", *RELEASE, "--reuse-values", "--set", "podLabels.new=a,updateStrategy.type=OnDelete")
    too_early = refusal("upgrade", *RELEASE, "--reuse-values", "--set", "updateStrategy.type=RollingUpdate")
    assert "would end the majority" in too_early
    assert nodes() == before
    kubectl("-n", "belfry", "delete", "pod", "belfry-0")
    wait_for_members(belfry, 3)
    upgrade("updateStrategy.type=RollingUpdate")
    wait_for("new pods", lambda: not nodes() & before)

    # The upgrade that repairs a rollout passes.
    wait_for_members(belfry, 3)
    helm("upgrade", *RELEASE, "--reuse-values", "--set", "config=[unknown]")
    wait_for("a silent member", lambda: belfry.call("cluster", "members", "--expect=3", check=False).returncode == 8)
    upgrade("config=")
    wait_for_members(belfry, 3)


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_a_backup_is_restored_after_the_loss_of_most_volumes(witness: Witness) -> None:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    for name in ("snapshots", "history"):
        metadata = {"namespace": "belfry", "name": name}
        apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": claim})
    values = f"{SECURE},backup.claim=snapshots,backup.keep=2,backup.schedule=0 3 29 2 *"
    values += ",archive.claim=history,archive.schedule=0 3 29 2 *"
    belfry = install(values)
    ticks = Ticks(belfry, witness)
    before = export("first-export")
    assert "CHANGE" in {record["kind"] for record in before}
    for number in range(3):
        kubectl("-n", "belfry", "create", "job", f"backup-{number}", "--from", "cronjob/belfry-backup")
        kubectl("-n", "belfry", "wait", f"job/backup-{number}", "--for", "condition=Complete", WAIT[1])
    volume = STATE / "volumes" / get("persistentvolumeclaims", "belfry", "snapshots")["spec"]["volumeName"]
    older, _newer = sorted(file.name for file in volume.iterdir())
    ticks.check()

    kubectl("-n", "belfry", "delete", "pvc", "data-belfry-1", "data-belfry-2", "--wait=false")
    kubectl("-n", "belfry", "delete", "pod", "belfry-1", "belfry-2")
    said = "2 of 3 voters came back without their data"
    wait_for("the cause in the log", lambda: said in kubectl("-n", "belfry", "logs", "belfry-1"))

    helm("uninstall", "belfry", "-n", "belfry", "--wait")
    kubectl("-n", "belfry", "delete", "pvc", "-l", "app.kubernetes.io/instance=belfry")
    helm("install", *RELEASE, *SMALL, "--set", values, "--set", f"backup.restore={older}")
    kubectl("-n", "belfry", "wait", "job/belfry-restore", "--for", "condition=Complete", WAIT[1])
    wait_for("the end of the old cluster's Jobs", lambda: all(map(has_ended, items("pods", "shop"))))
    ran = witness.lines()
    upgrade("backup.restore=")
    belfry = Installation()
    wait_for_members(belfry, 3)
    rolled_out("belfry", "deployment/belfry-executor")
    wait_for("two runs that wait", lambda: [row["state"] for row in belfry.runs(ticks.name)].count("DUE") >= 2)
    assert witness.lines() == ran, "the paused cluster has started a run"
    assert belfry("cluster", "resume")["was_paused"]
    # The first revision is the restore.
    refused = run("helm", "rollback", "belfry", "1", "-n", "belfry", check=False)
    assert "backup.restore is set while the nodes run" in refused.stdout + refused.stderr
    ticks.check(gaps=1)

    after = export("export-after-restore")
    assert all(after.count(record) == 1 for record in before)
    assert [record["gap"]["cause"] for record in after if "gap" in record] == ["RESTORED", "RESTORED"]
    assert "SUCCEEDED" in {record["run"]["state"] for record in after if "run" in record}


def has_ended(pod: Json) -> bool:
    return pod["status"]["phase"] in ("Succeeded", "Failed")


def export(name: str) -> list[Json]:
    """Runs the chart's export once, and gives all records on the claim `history`."""
    kubectl("-n", "belfry", "create", "job", name, "--from", "cronjob/belfry-archive")
    kubectl("-n", "belfry", "wait", f"job/{name}", "--for", "condition=Complete", WAIT[1])
    volume = STATE / "volumes" / get("persistentvolumeclaims", "belfry", "history")["spec"]["volumeName"]
    return [json.loads(line) for file in volume.glob("*/*.jsonl") for line in file.read_text().splitlines()]


def sync(values: str) -> None:
    """Applies the rendered chart as Argo CD does: the hooks by their weights, then the rest until it is healthy."""
    rendered = helm("template", *RELEASE, *SMALL, "--skip-tests", "--set", values).split("\n---\n")
    hooks = [text for text in rendered if "helm.sh/hook:" in text]
    assert not any("post-" in text for text in hooks)
    for text in sorted(hooks, key=lambda text: "helm.sh/hook-weight" not in text):
        created = kubectl("create", "-o", "name", "-f", "-", stdin=text).strip()
    kubectl("-n", "belfry", "wait", created, "--for", "condition=Complete", WAIT[1])
    kubectl("delete", "-f", "-", stdin="\n---\n".join(hooks))
    rest = "\n---\n".join(text for text in rendered if text not in hooks)
    kubectl("apply", "-f", "-", stdin=rest)
    rolled_out("belfry", "statefulset/belfry")
    rolled_out("belfry", "deployment/belfry-executor")
    kubectl("-n", "belfry", "wait", "jobs", "--all", "--for", "condition=Complete", WAIT[1])
    kubectl("diff", "-f", "-", stdin=rest)


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_the_rendered_chart_works_in_the_order_of_argo_cd(witness: Witness) -> None:
    sync(SECURE)
    belfry, key = Installation(), secret("belfry-key", "cluster.key")
    ticks = Ticks(belfry, witness)
    sync(SECURE)
    sync("executor.namespaces={shop,billing},replicaCount=1")
    assert secret("belfry-key", "cluster.key") == key
    assert rights(belfry) == (["default"], ["billing", "shop"])
    wait_for_members(belfry, 1)
    ticks.check()


def released_chart(folder: Path) -> Path:
    """The chart of the last release. Its program is loaded as the image with the tag `last`."""
    cluster("image", "belfry:last", released_binary())
    run("git", "archive", "--output", folder / "release.tar", LAST_RELEASE, "deploy")
    run("tar", "-C", folder, "-xf", folder / "release.tar")
    return folder / "deploy/helm"


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize(("old", "new"), [("secure=true", ""), ("replicaCount=3", ",security.insecure=true")])
def test_an_upgrade_with_a_held_level_is_rolled_back_and_then_kept(
    witness: Witness, tmp_path: Path, old: str, new: str
) -> None:
    chart = released_chart(tmp_path)
    helm("install", "belfry", chart, "-n", "belfry", *SMALL, *WAIT, "--set", f"{SECURE},{old},image.tag=last")
    belfry = Installation()
    ticks = Ticks(belfry, witness)
    level = belfry("cluster", "status")["feature_level"]

    def understood() -> set[int]:
        return {member.get("feature_level", 0) for member in belfry("cluster", "members")["members"]}

    def try_the_upgrade() -> None:
        for values in ("--reuse-values", "--reset-then-reuse-values") if new else ():
            said = refusal("upgrade", *RELEASE, values, "--set", "image.tag=")
            assert "security.migrating=true" in said
            assert "security.insecure=true" in said
            assert understood() == {level}
        upgrade(f"image.tag=,holdFeatureLevel=true{new}")
        wait_for("new programs on all nodes", lambda: min(understood()) > level)
        ticks.check()
        assert belfry("cluster", "status")["feature_level"] == level

    try_the_upgrade()
    belfry.create("shop/new", job(witness.pod("true")))
    helm("rollback", "belfry", "1", "-n", "belfry", *WAIT)
    wait_for("old programs on all nodes", lambda: understood() == {level})
    helm("test", "belfry", "-n", "belfry")
    belfry("schedule", "get", "shop/new")
    ticks.check()

    try_the_upgrade()
    kubectl("-n", "belfry", "exec", "belfry-0", "--", "/belfry", "cluster", "raise-level")
    wait_for("the new level", lambda: belfry("cluster", "status")["feature_level"] > level)
    ticks.check()
