"""Faults of the control plane. They happen to a second API server without controllers, beside the other scenarios."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from hosts.kubernetes.installation import Installation
from hosts.kubernetes.kube import Witness, api, job, path, run, wait_for
from hosts.kubernetes.test_cronjobs import NEVER, cron_job, stored
from hosts.kubernetes.test_jobs import says, trigger
from hosts.kubernetes.test_kubeconfig import PKI, kubeconfig

# The network is the cluster's own, so these addresses are free.
SERVER = "10.200.0.1:6444"
ETCD = "http://127.0.0.1:2479"
ETCD_PEERS = "http://127.0.0.1:2480"

call = partial(api, server=SERVER)


@contextmanager
def running(*command: str | Path) -> Iterator[None]:
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.kill()


@contextmanager
def control_plane(data: Path) -> Iterator[None]:
    host, port = SERVER.split(":")
    etcd = f"""etcd --data-dir={data} --logger=zap --log-level=error --unsafe-no-fsync
        --listen-client-urls={ETCD} --advertise-client-urls={ETCD} --listen-peer-urls={ETCD_PEERS}"""
    server = f"""kube-apiserver --etcd-servers={ETCD} --bind-address={host} --advertise-address={host}
        --secure-port={port} --tls-cert-file={PKI}/lab.crt --tls-private-key-file={PKI}/lab.key
        --token-auth-file={PKI}/tokens.csv --service-account-issuer=https://kubernetes.default.svc
        --service-account-key-file={PKI}/accounts.key --service-account-signing-key-file={PKI}/accounts.key"""
    with running(*etcd.split()), running(*server.split()):
        wait_for("the second API server", lambda: call("GET", "/readyz"))
        yield


def test_an_executor_outlasts_a_restore_of_etcd_and_an_uncounted_quota(
    belfry: Installation, name: str, witness: Witness, tmp_path: Path
) -> None:
    data, backup = tmp_path / "etcd", tmp_path / "backup.db"
    token = (PKI / "tokens.csv").read_text().split(",")[0]
    config = kubeconfig(tmp_path, {"server": f"https://{SERVER}"}, {"token": token})
    flags = ["--jobs", f"--pool={name}", f"--pair-namespace={name}", f"--kubeconfig={config}"]

    def adopt(short: str) -> None:
        call("POST", path("cronjobs", name), cron_job(name, short, witness.pod("true"), True, schedule=NEVER))
        wait_for(f"the adoption of {short}", lambda: stored(belfry, f"{name}/{short}"))

    with running(*belfry.command("executor", *flags)):
        with control_plane(data):
            call("POST", path("namespaces"), {"metadata": {"name": name}})
            # No controller counts the Jobs for this quota.
            limit = {"hard": {"count/jobs.batch": "9"}}
            call("POST", path("resourcequotas", name), {"metadata": {"name": "jobs"}, "spec": limit})
            call("PATCH", path("resourcequotas", name, "jobs/status"), {"status": limit})
            run("etcdctl", f"--endpoints={ETCD}", "snapshot", "save", backup)
            # The executor's version gets far ahead of the backup's.
            for number in range(100):
                call("PATCH", path("namespaces", name=name), {"metadata": {"labels": {"n": str(number)}}})
            adopt("lost")
        shutil.rmtree(data)
        run("etcdctl", "snapshot", "restore", backup, f"--data-dir={data}")
        with control_plane(data):
            adopt("new")
            wait_for("the deletion of a schedule without a CronJob", lambda: not stored(belfry, f"{name}/lost"))

            belfry.create(f"{name}/work", job(witness.pod("true"), name), f"--pool={name}")
            says(belfry, trigger(belfry, f"{name}/work"), "status unknown for quota")
            call("PATCH", path("resourcequotas", name, "jobs/status"), {"status": {"used": {"count/jobs.batch": "0"}}})
            jobs = wait_for("the Job", lambda: call("GET", path("jobs", name))["items"])
            assert [it["metadata"]["labels"]["belfry/attempt"] for it in jobs] == ["1"]
