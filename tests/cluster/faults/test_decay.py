"""Backups that stop, a certificate that runs out, and zone data that ages each get a cause in time."""

import socket
import ssl
import subprocess

from conftest import Labs
from lab import DAY, HOUR, PATIENCE, Lab, until
from shop import hour, zone_data_day
from witness import Witness

SAVED = "belfry_snapshot_saved_timestamp_seconds"
EXPIRY = "belfry_certificate_expiry_timestamp_seconds"


def begin(lab: Lab) -> Witness:
    lab.found()
    lab.executor()
    witness = Witness(lab)
    witness.create("tick", "--every 1h")
    return witness


def go_to(lab: Lab, witness: Witness, at: int) -> None:
    """Moves the clock to a full hour. The run of that hour shows that the cluster believes it, and works."""
    lab.set_clock(at)
    witness.wait_for("tick", at)
    witness.check_nothing_twice()


def test_backups_that_stop_are_named(labs: Labs) -> None:
    lab = labs.new(3)
    witness = begin(lab)
    go_to(lab, witness, hour(100))
    assert [node.metric(SAVED) for node in lab.nodes] == [None] * 3
    assert "Last snapshot" not in lab.status()
    assert "BACKUPS_STOPPED" not in lab.causes()

    def save(file: str) -> float:
        began_at = int(lab.now())
        lab.run(f"cluster snapshot save {file}")
        until("the metric of each node", lambda: all((node.metric(SAVED) or 0) >= began_at for node in lab.nodes))
        [saved_at] = {node.metric(SAVED) for node in lab.nodes}
        assert saved_at
        assert saved_at <= lab.now()
        return saved_at

    saved_at = save("first.snapshot")
    assert "Last snapshot" in lab.status()
    go_to(lab, witness, hour(147))
    assert "BACKUPS_STOPPED" not in lab.causes()
    go_to(lab, witness, hour(149))
    concern = lab.wait_for_cause("BACKUPS_STOPPED")
    assert concern["can_wait"]
    assert "belfry-backup" in concern["steps"][0]["command"]

    # One save cannot open its file. The other one gets the snapshot, and may write only its first 512 bytes.
    assert lab.call("cluster snapshot save missing/second.snapshot").returncode != 0
    limited = ["sh", "-c", 'trap "" XFSZ; ulimit -f 1; exec "$@"', "sh", lab.program]
    assert lab.spawn("full", [*limited, "cluster", "snapshot", "save", "full.snapshot"], lab.login()).wait(PATIENCE) > 0
    assert "cannot write full.snapshot.partial" in (lab.folder / "full.log").read_text()
    assert not (lab.folder / "full.snapshot").exists()
    go_to(lab, witness, hour(150))
    assert {node.metric(SAVED) for node in lab.nodes} == {saved_at}

    leader = lab.leader()
    lab.kill([leader])
    lab.start([leader])
    assert "BACKUPS_STOPPED" in lab.causes()
    save("second.snapshot")
    assert "BACKUPS_STOPPED" not in lab.causes()


def issue(lab: Lab, days: int) -> tuple[int, bytes]:
    """Puts a certificate that begins now into `tls`, as a renewal does. Returns its end and its bytes."""

    def openssl(words: str) -> str:
        command = ["openssl", *words.split()]
        return subprocess.check_output(command, cwd=lab.folder, env=lab.environment, text=True, timeout=PATIENCE)

    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key"
    name = "-subj /CN=belfry.example -addext subjectAltName=DNS:belfry.example"
    openssl(f"req -x509 {key} {name} -days {days} -out tls.crt")
    ends_at = ssl.cert_time_to_seconds(openssl("x509 -in tls.crt -noout -enddate").strip().removeprefix("notAfter="))
    certificate = ssl.PEM_cert_to_DER_cert((lab.folder / "tls.crt").read_text())
    (lab.folder / "tls").mkdir(exist_ok=True)
    for file in ("tls.key", "tls.crt"):
        (lab.folder / file).replace(lab.folder / "tls" / file)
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


def test_a_certificate_is_named_before_it_expires_and_is_replaced_without_a_restart(labs: Labs) -> None:
    lab = labs.new(1)
    [node] = lab.nodes
    ends_at, certificate = issue(lab, 90)
    lab.settings.append("security.tls_dir=tls")
    witness = begin(lab)
    assert (node.metric(EXPIRY), served(node.web)) == (ends_at, certificate)
    last_hour = ends_at // HOUR * HOUR

    go_to(lab, witness, last_hour - 14 * DAY - HOUR)
    assert "CERTIFICATE_EXPIRING" not in lab.causes()
    go_to(lab, witness, last_hour - 14 * DAY + HOUR)
    assert lab.wait_for_cause("CERTIFICATE_EXPIRING")["can_wait"]
    go_to(lab, witness, last_hour + HOUR)
    concern = lab.wait_for_cause("CERTIFICATE_EXPIRING")
    assert not concern["can_wait"]
    assert "security.tls_dir" in concern["steps"][0]["text"]
    assert lab.call("report").returncode == 1

    ends_at, certificate = issue(lab, 90)
    lab.wait_for_end_of("CERTIFICATE_EXPIRING")
    assert (node.metric(EXPIRY), served(node.web)) == (ends_at, certificate)
    go_to(lab, witness, last_hour + 2 * HOUR)


def test_zone_data_is_named_once_it_is_over_a_year_old(labs: Labs) -> None:
    lab = labs.new(1)
    witness = begin(lab)
    old_at = zone_data_day() + 366 * DAY
    go_to(lab, witness, old_at - HOUR)
    assert "ZONE_DATA_OLD" not in lab.causes()
    go_to(lab, witness, old_at + HOUR)
    concern = lab.wait_for_cause("ZONE_DATA_OLD")
    assert concern["can_wait"]
    assert lab.facts()["tzdata_version"] in concern["text"]
    assert "Upgrade Belfry" in lab.status()
