"""An executor outside of the cluster, with `--kubeconfig`."""

import json
import select
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from hosts.kubernetes.installation import Installation
from hosts.kubernetes.kube import API_SERVER, STATE, Json, Witness, api, apply, get, job, kubectl, path, run

PKI = STATE / "pki"


class Relay(socketserver.ThreadingTCPServer):
    """Passes connections on to the API server, also as an HTTP proxy. The server's certificate lacks its address."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Passage)
        self.address = f"127.0.0.1:{self.server_address[1]}"


class Passage(socketserver.StreamRequestHandler):
    rbufsize = 0

    def handle(self) -> None:
        if self.request.recv(1, socket.MSG_PEEK) == b"C":
            while self.rfile.readline().strip():
                pass
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        host, port = API_SERVER.split(":")
        with suppress(OSError), socket.create_connection((host, int(port))) as server:
            other = {self.request: server, server: self.request}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)


@pytest.fixture
def relay() -> Iterator[Relay]:
    with Relay() as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        yield relay
        relay.shutdown()


def kubeconfig(folder: Path, cluster: Json, user: Json) -> Path:
    cluster = {"server": f"https://{API_SERVER}", "certificate-authority": str(PKI / "ca.crt"), **cluster}
    config = {
        "current-context": "lab",
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "runner"}}],
        "clusters": [{"name": "lab", "cluster": cluster}],
        "users": [{"name": "runner", "user": user}],
    }
    (folder / "kubeconfig").write_text(json.dumps(config))
    return folder / "kubeconfig"


def certified(folder: Path, name: str, *options: str) -> Json:
    """A user with a client certificate. Without an extension its version is 1, before OpenSSL 3.2."""
    key, certificate = folder / "user.key", folder / "user.crt"
    new_key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key)
    request = run("openssl", "req", "-new", *new_key, "-subj", f"/CN={name}", *options).stdout
    authority = ("-CA", PKI / "ca.crt", "-CAkey", PKI / "ca.key", "-set_serial", "1")
    run("openssl", "x509", "-req", *authority, "-copy_extensions", "copy", "-out", certificate, stdin=request)
    return {"client-certificate": certificate.name, "client-key": key.name}


@pytest.mark.parametrize("route", ["proxy-url", "tls-server-name"])
def test_as_and_the_route_are_heeded(
    belfry: Installation, team: str, witness: Witness, relay: Relay, tmp_path: Path, route: str
) -> None:
    # The user may only act as another one, whose group may run Jobs.
    rbac = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": team}}
    impersonate = {"verbs": ["impersonate"], "apiGroups": ["", "authentication.k8s.io"], "resources": ["*"]}
    role = get("roles", "shop", belfry.executors.name)
    apply({**rbac, "kind": "ClusterRole", "rules": [impersonate]})
    api("POST", path("roles", team), {"metadata": {"name": "jobs"}, "rules": role["rules"]})
    kubectl("create", "clusterrolebinding", team, f"--clusterrole={team}", f"--user={team}")
    kubectl("-n", team, "create", "rolebinding", "jobs", "--role=jobs", "--group=runners")
    identity = {"as": "anna", "as-uid": "7", "as-groups": ["runners"], "as-user-extra": {"example.org/team": ["a"]}}
    user = certified(tmp_path, team, "-addext", "extendedKeyUsage=clientAuth") | identity
    cluster = {
        # The name resolves nowhere, so only the relay leads to the server.
        "proxy-url": {"server": "https://kubernetes.default.svc", "proxy-url": f"http://{relay.address}"},
        "tls-server-name": {"server": f"https://{relay.address}", "tls-server-name": "kubernetes.default.svc"},
    }[route]
    config = kubeconfig(tmp_path, cluster, user)

    belfry.create(f"{team}/work", job(witness.pod("say ran"), team), "--pool", team)
    belfry("schedule", "trigger", f"{team}/work")
    flags = ["--jobs", f"--pool={team}", f"--kube-namespace={team}", f"--kubeconfig={config}"]
    with subprocess.Popen(belfry.command("executor", *flags)) as executor:
        try:
            belfry.wait_for_run(f"{team}/work", "SUCCEEDED")
        finally:
            executor.kill()
    assert witness.lines() == ["ran"]


def test_a_certificate_of_version_1_is_refused(belfry: Installation, tmp_path: Path) -> None:
    user = certified(tmp_path, "anna")
    described = run("openssl", "x509", "-text", "-in", tmp_path / "user.crt").stdout
    assert "Version: 1 " in described, "this OpenSSL makes no certificates of version 1"
    config = kubeconfig(tmp_path, {}, user)
    refused = belfry.call("executor", "--jobs", "--kube-namespace=shop", f"--kubeconfig={config}", check=False)
    assert refused.returncode == 2
    assert "client-certificate: X.509 version 1 is not supported here" in refused.stderr
