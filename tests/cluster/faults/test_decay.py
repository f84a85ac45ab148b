"""Backups that stop, a certificate that runs out, and zone data that ages each get a cause in time."""

import socket
import ssl
import subprocess

from harness.python.cluster import Cluster
from harness.python.shop import Clusters, hour, zone_data_day
from harness.python.times import DAY, HOUR, PATIENCE, until
from harness.python.witness import Witness

SAVED = "belfry_snapshot_saved_timestamp_seconds"
EXPIRY = "belfry_certificate_expiry_timestamp_seconds"


def begin(cluster: Cluster) -> Witness:
    cluster.found()
    cluster.executor()
    witness = Witness(cluster)
    witness.create("tick", "--every 1h")
    return witness


def go_to(cluster: Cluster, witness: Witness, at: int) -> None:
    """Moves the clock to a full hour. The run of that hour shows that the cluster believes it, and works."""
    cluster.set_clock(at)
    witness.wait_for("tick", at)
    witness.check_nothing_twice()


def test_backups_that_stop_are_named(clusters: Clusters) -> None:
    cluster = clusters.new(3)
    witness = begin(cluster)
    go_to(cluster, witness, hour(100))
    assert [node.metric(SAVED) for node in cluster.nodes] == [None] * 3
    assert "Last snapshot" not in cluster.status()
    assert "BACKUPS_STOPPED" not in cluster.causes()

    def save(file: str) -> float:
        began_at = int(cluster.now())
        cluster.run(f"cluster snapshot save {file}")
        until("the metric of each node", lambda: all((node.metric(SAVED) or 0) >= began_at for node in cluster.nodes))
        [saved_at] = {node.metric(SAVED) for node in cluster.nodes}
        assert saved_at
        assert saved_at <= cluster.now()
        return saved_at

    saved_at = save("first.snapshot")
    assert "Last snapshot" in cluster.status()
    go_to(cluster, witness, hour(147))
    assert "BACKUPS_STOPPED" not in cluster.causes()
    go_to(cluster, witness, hour(149))
    concern = cluster.wait_for_cause("BACKUPS_STOPPED")
    assert concern["can_wait"]
    assert "belfry-backup" in concern["steps"][0]["command"]

    # One save cannot open its file. The other one gets the snapshot, and may write only its first 512 bytes.
    assert cluster.call("cluster snapshot save missing/second.snapshot").returncode != 0
    limited = ["sh", "-c", 'trap "" XFSZ; ulimit -f 1; exec "$@"', "sh", cluster.program]
    saving = cluster.spawn("full", [*limited, "cluster", "snapshot", "save", "full.snapshot"], cluster.login())
    assert saving.wait(PATIENCE) > 0
    assert "cannot write full.snapshot.partial" in (cluster.folder / "full.log").read_text()
    assert not (cluster.folder / "full.snapshot").exists()
    go_to(cluster, witness, hour(150))
    assert {node.metric(SAVED) for node in cluster.nodes} == {saved_at}

    leader = cluster.leader()
    cluster.kill([leader])
    cluster.start([leader])
    assert "BACKUPS_STOPPED" in cluster.causes()
    save("second.snapshot")
    assert "BACKUPS_STOPPED" not in cluster.causes()


def issue(cluster: Cluster, days: int) -> tuple[int, bytes]:
    """Puts a certificate that begins now into `tls`, as a renewal does. Returns its end and its bytes."""

    def openssl(words: str) -> str:
        command = ["openssl", *words.split()]
        return subprocess.check_output(
            command, cwd=cluster.folder, env=cluster.environment, text=True, timeout=PATIENCE
        )

    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key"
    name = "-subj /CN=belfry.example -addext subjectAltName=DNS:belfry.example"
    openssl(f"req -x509 {key} {name} -days {days} -out tls.crt")
    ends_at = ssl.cert_time_to_seconds(openssl("x509 -in tls.crt -noout -enddate").strip().removeprefix("notAfter="))
    certificate = ssl.PEM_cert_to_DER_cert((cluster.folder / "tls.crt").read_text())
    (cluster.folder / "tls").mkdir(exist_ok=True)
    for file in ("tls.key", "tls.crt"):
        (cluster.folder / file).replace(cluster.folder / "tls" / file)
    return ends_at, certificate


def served(address: str) -> bytes | None:
    """The certificate that a caller of belfry.example gets."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    host, port = address.split(":")
    with (
        socket.create_connection((host, int(port)), PATIENCE) as plain,
        context.wrap_socket(plain, server_hostname="belfry.example") as connection,
    ):
        return connection.getpeercert(binary_form=True)


def test_a_certificate_is_named_before_it_expires_and_is_replaced_without_a_restart(clusters: Clusters) -> None:
    cluster = clusters.new(1)
    [node] = cluster.nodes
    ends_at, certificate = issue(cluster, 90)
    cluster.settings.append("security.tls_dir=tls")
    witness = begin(cluster)
    assert (node.metric(EXPIRY), served(node.web)) == (ends_at, certificate)
    last_hour = ends_at // HOUR * HOUR

    go_to(cluster, witness, last_hour - 14 * DAY - HOUR)
    assert "CERTIFICATE_EXPIRING" not in cluster.causes()
    go_to(cluster, witness, last_hour - 14 * DAY + HOUR)
    assert cluster.wait_for_cause("CERTIFICATE_EXPIRING")["can_wait"]
    go_to(cluster, witness, last_hour + HOUR)
    concern = cluster.wait_for_cause("CERTIFICATE_EXPIRING")
    assert not concern["can_wait"]
    assert "security.tls_dir" in concern["steps"][0]["text"]
    assert cluster.call("report").returncode == 1

    ends_at, certificate = issue(cluster, 90)
    cluster.wait_for_end_of("CERTIFICATE_EXPIRING")
    assert (node.metric(EXPIRY), served(node.web)) == (ends_at, certificate)
    go_to(cluster, witness, last_hour + 2 * HOUR)


def test_zone_data_is_named_once_it_is_over_a_year_old(clusters: Clusters) -> None:
    cluster = clusters.new(1)
    witness = begin(cluster)
    old_at = zone_data_day() + 366 * DAY
    go_to(cluster, witness, old_at - HOUR)
    assert "ZONE_DATA_OLD" not in cluster.causes()
    go_to(cluster, witness, old_at + HOUR)
    concern = cluster.wait_for_cause("ZONE_DATA_OLD")
    assert concern["can_wait"]
    assert cluster.facts()["tzdata_version"] in concern["text"]
    assert "Upgrade Belfry" in cluster.status()
