"""Installations of the chart. As a program it makes the shared one, or upgrades it and restarts its pods."""

import base64
import json
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from hosts.kubernetes.kube import (
    DEADLINE,
    STATE,
    Json,
    api,
    apply,
    create_namespace,
    get,
    helm,
    items,
    kubectl,
    path,
    run,
    wait_for,
)

TEAMS = ("shop", "billing")
# The chart's requests would fill a small machine with two installations.
SMALL = ("--set", "resources.requests.cpu=10m,resources.requests.memory=64Mi,executor.resources.requests.cpu=10m")


def rolled_out(namespace: str, workload: str) -> None:
    kubectl("-n", namespace, "rollout", "status", workload, f"--timeout={DEADLINE:.0f}s")


@dataclass(frozen=True)
class Executors:
    """A Deployment of executors. Its service account has the same name."""

    namespace: str
    name: str

    def pods(self) -> list[Json]:
        selector = get("deployments", self.namespace, self.name)["spec"]["selector"]["matchLabels"]
        return items("pods", self.namespace, ",".join(f"{label}={value}" for label, value in selector.items()))

    def logs(self) -> str:
        """The logs of the pods that exist now."""
        return "".join(get("pods", self.namespace, f"{pod['metadata']['name']}/log") or "" for pod in self.pods())

    def scale(self, replicas: int) -> None:
        """Returns when so many pods are ready, and no other is left."""
        api("PATCH", path("deployments", self.namespace, self.name), {"spec": {"replicas": replicas}})
        self._settle()

    def restart(self) -> None:
        """Rolls the executors, and returns when the former ones are gone."""
        kubectl("-n", self.namespace, "rollout", "restart", f"deployment/{self.name}")
        self._settle()

    def _settle(self) -> None:
        rolled_out(self.namespace, f"deployment/{self.name}")
        replicas = get("deployments", self.namespace, self.name)["spec"]["replicas"]
        wait_for("the end of the former executors", lambda: len(self.pods()) == replicas)


class Installation:
    """A release of the chart that exists. Its calls go to its Service, and work while the API server is away."""

    def __init__(self, namespace: str = "belfry", release: str = "belfry") -> None:
        self.namespace = namespace
        self.release = release
        self.executors = Executors(namespace, f"{release}-executor")
        self.endpoint = f"{get('services', namespace, release)['spec']['clusterIP']}:7400"
        self.key_file: Path | None = None
        for volume in get("statefulsets", namespace, release)["spec"]["template"]["spec"]["volumes"]:
            if volume["name"] == "key":
                secret = get("secrets", namespace, volume["secret"]["secretName"])
                self.key_file = STATE / "pki" / f"{time.monotonic_ns()}.key"
                self.key_file.touch(0o600)
                self.key_file.write_bytes(base64.b64decode(secret["data"]["cluster.key"]))

    def command(self, *arguments: str | Path, token_file: Path | None = None) -> list[str | Path]:
        """The command line of `belfry` with the cluster key, or with a token."""
        key: Sequence[str | Path] = ("--key-file", self.key_file) if self.key_file else ()
        login = ("--token-file", token_file) if token_file else key
        return ["belfry", "--endpoint", self.endpoint, "--timeout=60s", *login, *arguments]

    def call(
        self, *arguments: str | Path, stdin: str = "", check: bool = True, token_file: Path | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs that command."""
        return run(*self.command(*arguments, token_file=token_file), stdin=stdin, check=check)

    def __call__(self, *arguments: str | Path, stdin: str = "") -> Json:
        """Runs `belfry -o json` with the cluster key, and returns its answer."""
        return json.loads(self.call("-o", "json", *arguments, stdin=stdin).stdout)

    def create(self, schedule: str, manifest: Json, *flags: str) -> None:
        """Creates the schedule NAMESPACE/NAME with this Job. It runs only when it is triggered."""
        target = ("--handler", "job", "--payload", json.dumps(manifest))
        self("schedule", "create", schedule, "--at", "2099-01-01T00:00:00Z", *target, *flags)

    def runs(self, schedule: str) -> list[Json]:
        """The runs of the schedule NAMESPACE/NAME, the newest first."""
        return list(self("run", "list", schedule, "--limit=0").get("runs", []))

    def wait_for_run(self, schedule: str, *states: str) -> Json:
        """Waits until the newest run has one of the states, such as SUCCEEDED, and returns it with its output."""

        def reached() -> Json:
            runs = self.runs(schedule)
            assert runs, "there is no run"
            assert runs[0]["state"] in states, runs[0]
            return runs[0]

        return self("run", "get", wait_for(f"a run of {schedule} that is {' or '.join(states)}", reached)["name"])

    def add_executors(self, team: str, *flags: str, rules: Json = None) -> Executors:
        """Starts one executor as the chart has it, in a namespace of a scenario, and with a pool of the same name.

        A scenario may restart it without disturbing others. `flags` name its namespaces. `rules` replace its Role's.
        """
        name = self.executors.name
        metadata = {"namespace": team, "name": name}
        self("account", "set", team, "--execute", team, "--edit", team)
        spec = get("deployments", self.namespace, name)["spec"] | {"replicas": 1}
        container = spec["template"]["spec"]["containers"][0]
        replaced = ("--pool", "--kube-namespace", "--pair-namespace")
        kept = [flag for flag in container["args"] if not flag.startswith(replaced)]
        container["args"] = [*kept, f"--pool={team}", *flags]
        # The chart's token is a Secret of another namespace.
        del container["volumeMounts"], spec["template"]["spec"]["volumes"]
        container["env"] = [
            {"name": "BELFRY_ENDPOINT", "value": self.endpoint},
            {"name": "BELFRY_TOKEN", "value": self.call("account", "token", team).stdout.strip()},
        ]
        rbac = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": metadata}
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name}
        subjects = [{"kind": "ServiceAccount", **metadata}]
        apply(
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata},
            {**rbac, "kind": "Role", "rules": rules or get("roles", TEAMS[0], name)["rules"]},
            {**rbac, "kind": "RoleBinding", "roleRef": role, "subjects": subjects},
            {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec},
        )
        rolled_out(team, f"deployment/{name}")
        return Executors(team, name)


def install() -> None:
    """Makes the shared installation, with a key and with executors for the teams. If it exists, its pods restart."""
    exists = get("statefulsets", "belfry", "belfry")
    for namespace in ("belfry", *TEAMS):
        create_namespace(namespace)
    restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
    api("PATCH", path("namespaces", name="belfry"), {"metadata": {"labels": restricted}})
    values = f"executor.namespaces={{{','.join(TEAMS)}}}"
    helm("upgrade", "--install", "belfry", "deploy/helm", "-n", "belfry", *SMALL, "--set", values)
    if exists:
        kubectl("-n", "belfry", "delete", "pods", "-l", "app.kubernetes.io/component in (node,executor)")
    rolled_out("belfry", "statefulset/belfry")
    rolled_out("belfry", "deployment/belfry-executor")


def describe(names: Sequence[str]) -> str:
    """The state of Belfry's pods and the end of their logs, and the objects and events that mention one of `names`."""

    def output(*arguments: str) -> list[str]:
        done = run("kubectl", "--request-timeout=20s", *arguments, check=False)
        return (done.stdout + done.stderr).splitlines()

    def matching(lines: list[str]) -> list[str]:
        return [line for line in lines if any(name in line for name in names)][-60:]

    parts = {
        "objects": matching(output("get", "cronjobs,jobs,pods", "-A")),
        "events": matching(output("get", "events", "-A", "--sort-by=.metadata.resourceVersion")),
    }
    for line in output("get", "pods", "-A", "--no-headers", "-l", "app.kubernetes.io/name=belfry"):
        namespace, pod, *status = line.split()
        if namespace == "belfry" or namespace in names:
            log = output("-n", namespace, "logs", pod, "--tail=2000")
            parts[f"{namespace}/{pod} {' '.join(status)}"] = matching(log[:-5]) + log[-5:]
    return "\n".join(f"-- {title}\n" + "\n".join(lines) for title, lines in parts.items())


if __name__ == "__main__":
    begun = time.monotonic()
    try:
        install()
    except Exception:
        print(describe(["belfry"]))
        raise
    print(f"the chart is installed after {time.monotonic() - begun:.0f} s")
