"""A bug ends every node that applies one command. The test plants it: the rule that pauses a schedule panics."""

import http.client
import os
import re
import ssl
import struct
import subprocess
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest

from harness.python.cluster import ADMIN, Cluster, Node
from harness.python.shop import Clusters, Shop, hour, manual
from harness.python.times import PATIENCE, until

RULE = r"<belfry_core::.*>::set_pause"
# A function without arguments that panics.
PANIC = r"alloc::raw_vec::capacity_overflow"
# The numbers of ELF for two machines, and for a segment that is loaded.
X86_64, AARCH64, LOADED = 62, 183, 1


def plant(program: bytearray, symbols: str) -> None:
    """Replaces the first instruction of `RULE` with a jump to `PANIC`."""

    def address_of(name: str) -> int:
        found = set(re.findall(rf"^(\w+) [tT] {name}$", symbols, re.MULTILINE))
        assert len(found) == 1, f"the program has {len(found)} functions named {name}: choose another one"
        return int(found.pop(), 16)

    rule, panic = address_of(RULE), address_of(PANIC)
    [machine] = struct.unpack_from("<H", program, 18)
    if machine == X86_64:
        jump = struct.pack("<Bi", 0xE9, panic - rule - 5)
    else:
        assert machine == AARCH64, f"no jump is known for the machine {machine}"
        assert abs(panic - rule) < 1 << 27, "the panic is too far away for one jump"
        jump = struct.pack("<I", 0x14000000 | ((panic - rule) >> 2) & 0x3FFFFFF)
    [table], (size, count) = struct.unpack_from("<Q", program, 32), struct.unpack_from("<HH", program, 54)
    segments = (struct.unpack_from("<IIQQQQ", program, table + number * size) for number in range(count))
    [at] = (
        offset + rule - start
        for kind, _, offset, start, _, length in segments
        if kind == LOADED and start <= rule < start + length
    )
    program[at : at + len(jump)] = jump


@pytest.fixture
def buggy(tmp_path: Path) -> Iterator[str]:
    sound, copy = os.environ["BELFRY_BINARY"], tmp_path / "belfry"
    program = bytearray(Path(sound).read_bytes())
    plant(program, subprocess.check_output(["nm", "--demangle", sound], text=True))
    copy.write_bytes(program)
    copy.chmod(0o700)
    yield str(copy)
    copy.unlink()


def pause_other(cluster: Cluster) -> bool:
    """Sends the command, and returns True if a node has ended.

    The call is one of REST. The CLI asks for the consequences too, and a panic in that forecast ends no node.
    """
    context = ssl.create_default_context(cadata=cluster.run("key ca cluster.key"))
    context.check_hostname = False
    headers = {"Authorization": f"Bearer {cluster.tokens[ADMIN]}", "Content-Type": "application/json"}
    connection = http.client.HTTPSConnection(cluster.nodes[0].web, timeout=PATIENCE, context=context)
    with closing(connection), suppress(ConnectionError, ssl.SSLEOFError):
        connection.request("POST", "/v1/namespaces/default/schedules/other:pause", '{"reason": "test"}', headers)
        assert connection.getresponse().status >= 500
    return not all(node.is_alive() for node in cluster.nodes)


def wait_for_crashes(cluster: Cluster) -> list[Node]:
    """Waits until the majority has ended. The last node may never learn that the entry is committed."""
    until("two nodes to end", lambda: sum(not node.is_alive() for node in cluster.nodes) >= 2)
    return [node for node in cluster.nodes if not node.is_alive()]


def entry_in_last_words(node: Node) -> str:
    words = node.log().strip().splitlines()[-1]
    assert node.process.returncode > 0
    found = re.search(r"log entry (\d+) \(PauseSchedule \S*/other by admin", words)
    assert found, words
    assert f"belfry cluster snapshot save FILE --data FOLDER --stop-before {found[1]}" in words
    assert '"A command crashes all nodes" in docs/runbooks.md' in words
    return found[1]


def test_the_runbook_rescues_a_cluster_from_a_crashing_command(buggy: str, clusters: Clusters) -> None:
    shop = Shop(clusters.new(3, buggy))
    cluster = shop.cluster
    shop.work(1, 2)
    shop.witness.create("other", "--every 1h --owes each")
    until("a node to end", lambda: pause_other(cluster))
    [entry] = {entry_in_last_words(node) for node in wait_for_crashes(cluster)}

    for node in wait_for_crashes(cluster):
        node.start()
    crashed = wait_for_crashes(cluster)
    assert {entry_in_last_words(node) for node in crashed} == {entry}

    manual("runbooks.md", "## A command crashes all nodes", "belfry cluster snapshot save --data --stop-before")
    manual("runbooks.md", "belfry cluster snapshot restore")
    cluster.kill(cluster.nodes)
    cluster.set_clock(hour(4.5))
    save = f"cluster snapshot save rescue.snapshot --data {crashed[0].name}"
    whole = cluster.call(save)
    assert whole.returncode != 0
    assert f"--stop-before {entry}" in whole.stderr
    lost = re.findall(r"^Lost change +\S+ (\S+) \S*/(\S+) by (\S+)", cluster.run(f"{save} --stop-before {entry}"), re.M)
    # The node that was called may have passed the request on to the next leader, too.
    assert set(lost) == {("PauseSchedule", "other", "admin")}

    cluster.restore("rescue.snapshot")
    # The change before the entry is there, and the entry's is not.
    assert cluster.ask("schedule get other")["state"] == "ACTIVE"
    cluster.run("schedule delete other --dismiss --yes")
    cluster.run("cluster resume")
    shop.wait_for_rows(4)
    shop.vouch(2, 3)
    shop.wait_for_repairs()
    shop.work(5)
    cluster.wait_for_clean_report()
    shop.check_each_hour_once(5)
    assert not shop.witness.starts("other")
