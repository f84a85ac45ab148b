"""The cluster as scenarios see it: its programs, its API, a witness, and waiting. `run` provides the environment."""

import http.client
import json
import os
import secrets
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from harness.python.checkout import ROOT

Json = Any

STATE = Path(os.environ["LAB"]).resolve() / "cluster"
API_SERVER = "10.200.0.1:6443"
# Seconds. A deadline only ends a scenario that has failed, so it leaves room for a slow, busy machine.
DEADLINE = 240.0

# The API groups of the kinds that are not in the core group.
GROUPS = {
    "jobs": "batch",
    "cronjobs": "batch",
    "deployments": "apps",
    "statefulsets": "apps",
    "roles": "rbac.authorization.k8s.io",
    "rolebindings": "rbac.authorization.k8s.io",
    "ingresses": "networking.k8s.io",
}


def wait_for[T](what: str, probe: Callable[[], T | None], within: float = DEADLINE) -> T:
    """Calls `probe` each second until its result is true, and returns that. A failed `assert` in it means "not yet"."""
    __tracebackhide__ = True
    until = time.monotonic() + within
    while True:
        try:
            if found := probe():
                return found
            last = repr(found)
        except AssertionError as error:
            last = str(error)
        if time.monotonic() > until:
            raise TimeoutError(f"waited {within:.0f} s for {what}; the last answer: {last}")
        time.sleep(1)


def unique(stem: str) -> str:
    """A name that no other scenario has, nor an earlier run of this one. It fits objects, schedules and pools."""
    return f"{stem[:24].strip('-')}-{secrets.token_hex(3)}"


def run(
    *command: str | Path, stdin: str = "", check: bool = True, within: float = DEADLINE + 30
) -> subprocess.CompletedProcess[str]:
    """Runs a program in the root of the repository. With `check`, an exit code other than 0 fails an assertion."""
    # The program reads each of its flags from a variable, too.
    env = {name: value for name, value in os.environ.items() if not name.startswith("BELFRY_")}
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, cwd=ROOT, env=env, timeout=within)
    if check and done.returncode != 0:
        words = " ".join(map(str, command))
        raise AssertionError(f"`{words}` ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done


def kubectl(*arguments: str | Path, stdin: str = "") -> str:
    """The output of kubectl. To read objects use `get` and `items`, which cost far less."""
    return run("kubectl", *arguments, stdin=stdin).stdout


def helm(*arguments: str | Path, stdin: str = "") -> str:
    return run("helm", *arguments, stdin=stdin).stdout


def cluster(*arguments: str | Path) -> None:
    """Calls cluster/cluster.sh: `cluster("image", "belfry:old", program)`, `cluster("stop", "kubelet")`."""
    run(ROOT / "tests/hosts/kubernetes/cluster/cluster.sh", *arguments)


def apply(*manifests: Json) -> None:
    kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))


@cache
def _credentials() -> tuple[ssl.SSLContext, str]:
    token = (STATE / "pki/tokens.csv").read_text().split(",")[0]
    return ssl.create_default_context(cafile=STATE / "pki/ca.crt"), token


def api(method: str, path: str, body: Json = None, server: str = API_SERVER) -> Json:
    """Calls the API server as its administrator. A PATCH is a merge patch. The result of 404 is None."""
    context, token = _credentials()
    form = "application/merge-patch+json" if method == "PATCH" else "application/json"
    connection = http.client.HTTPSConnection(server, context=context, timeout=DEADLINE)
    try:
        headers = {"Authorization": f"Bearer {token}", "Content-Type": form}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        text = answer.read().decode()
    except (OSError, http.client.HTTPException) as error:
        raise AssertionError(f"{method} {path}: {error}") from error
    finally:
        connection.close()
    if answer.status == 404:
        return None
    if answer.status >= 300:
        raise AssertionError(f"{method} {path}: {answer.status} {text}")
    return json.loads(text) if answer.getheader("Content-Type") == "application/json" else text


def path(kind: str, namespace: str = "", name: str = "") -> str:
    """The path of objects for `api`: `path("pods", "shop", "web/eviction")`. The kind is plural, in lower case."""
    group = f"/apis/{GROUPS[kind]}/v1" if kind in GROUPS else "/api/v1"
    return "/".join(part for part in (group, namespace and f"namespaces/{namespace}", kind, name) if part)


def get(kind: str, namespace: str, name: str) -> Json:
    """One object, or None."""
    return api("GET", path(kind, namespace, name))


def items(kind: str, namespace: str, labels: str = "", fields: str = "") -> list[Json]:
    """The objects that match the selectors: `items("pods", "shop", "belfry/schedule=report")`."""
    query = urlencode({"labelSelector": labels, "fieldSelector": fields})
    return list(api("GET", f"{path(kind, namespace)}?{query}")["items"])


def create_namespace(name: str) -> None:
    """Creates a namespace unless it exists, and waits until pods can be created in it."""
    if not get("namespaces", "", name):
        api("POST", path("namespaces"), {"metadata": {"name": name}})
    wait_for(f"the service account of {name}", lambda: get("serviceaccounts", name, "default"))


def delete_namespaces(*names: str) -> None:
    """Deletes namespaces, and waits until they are gone."""

    def gone() -> bool:
        left = [name for name in names if get("namespaces", "", name)]
        for name in left:
            # The executors that would remove their finalizers may be gone already.
            for job in items("jobs", name):
                api("PATCH", path("jobs", name, job["metadata"]["name"]), {"metadata": {"finalizers": None}})
        return not left

    for name in names:
        if get("namespaces", "", name):
            kubectl("delete", "namespace", name, "--wait=false", "--ignore-not-found")
    wait_for(f"the end of the namespaces {names}", gone)


@contextmanager
def api_server_away() -> Iterator[None]:
    """Kills the API server, and starts it again after the block. Pods and Services go on. Mark the scenario `alone`."""
    cluster("stop", "apiserver")
    try:
        yield
    finally:
        cluster("start", "apiserver")
        wait_for("the API server", lambda: api("GET", "/readyz"))


@dataclass(frozen=True)
class Call:
    """A call that the API server has answered. A watch counts when it begins."""

    verb: str
    resource: str
    namespace: str
    name: str
    status: int


def calls(namespace: str, account: str) -> list[Call]:
    """All calls of a service account so far, in order, from the audit log. A resource is `jobs` or `pods/log`."""
    user = f'"username":"system:serviceaccount:{namespace}:{account}"'
    found = {}
    with (STATE / "log/audit").open() as log:
        for line in log:
            # A line may be incomplete: the API server is writing it, or was killed.
            if user in line and line.endswith("\n") and line.count('"auditID"') == 1:
                event = json.loads(line)
                about = event.get("objectRef", {})
                resource = "/".join(about[part] for part in ("resource", "subresource") if part in about)
                status = event["responseStatus"]["code"]
                call = Call(event["verb"], resource, about.get("namespace", ""), about.get("name", ""), status)
                found[event["auditID"]] = call
    return list(found.values())


@dataclass(frozen=True)
class Witness:
    """A file that pods append lines to, and that outlives them and their Jobs."""

    name: str

    def lines(self) -> list[str]:
        file = STATE / "witness" / self.name
        return file.read_text().split("\n")[:-1] if file.exists() else []

    def release(self) -> None:
        """Lets all pods go on that wait in `hold`, now or later."""
        (STATE / "witness" / f"{self.name}.released").touch()

    def container(self, script: str, name: str = "main") -> Json:
        """A container that runs a shell script. There `say WORDS` writes a line, and `hold` waits for `release`."""
        file = f"/witness/{self.name}"
        prelude = f'say() {{ echo "$*" >>{file}; }}; hold() {{ until [ -e {file}.released ]; do sleep 0.5; done; }}'
        return {
            "name": name,
            "image": "busybox:lab",
            "command": ["sh", "-c", f"{prelude}\n{script}"],
            "volumeMounts": [{"name": "witness", "mountPath": "/witness"}],
        }

    def pod(self, script: str, **fields: Json) -> Json:
        """The spec of a pod with one such container, and further fields. The shell ignores SIGTERM without a `trap`."""
        return {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "containers": [self.container(script)],
            "volumes": [{"name": "witness", "hostPath": {"path": str(STATE / "witness")}}],
            **fields,
        }


def job(pod: Json, namespace: str = "shop", **fields: Json) -> Json:
    """The manifest of a Job with this spec of a pod, and further fields of its own spec."""
    spec = {"template": {"spec": pod}, **fields}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"namespace": namespace}, "spec": spec}
