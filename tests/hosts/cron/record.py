"""Records the crontabs and timers that the last release has taken over: tests/harness/releases/COMMIT-marks.tar.gz.

    tests/hosts/cron/run --record

The archive has the folder of the stopped node, its key, and below `host` the files that a take-over reads or writes.
The key was made for this recording, and is of no other use.
"""

import subprocess

from harness.python.checkout import LAST_RELEASE, RELEASES
from harness.python.processes import end
from harness.python.times import until
from hosts.cron.company import Company, next_instant
from hosts.cron.recorded import Marked
from hosts.cron.timers import start_unit, write_unit

FILES = (
    "etc/cron.d/shop var/spool/cron/crontabs/anna var/lib/belfry-cron var/lib/systemd/timers"
    " etc/systemd/system/exact.* etc/systemd/system/persistent.* etc/systemd/system/timers.target.wants"
)


def test_record(company: Company) -> None:
    archive = RELEASES / f"{LAST_RELEASE}-marks.tar.gz"
    assert not archive.exists(), f"{archive} exists: a release is recorded only once"
    marked, cluster = Marked(company), company.cluster
    host = marked.host
    company.found()
    write_unit(host)
    start_unit(company, host)
    host.run("systemctl enable --now cron exact.timer persistent.timer")
    marked.take_over()
    minute = next_instant(60)
    for job in marked.jobs:
        job.wait_for(minute, by_belfry=True)
    until("the ends of the runs", lambda: not cluster.rows("-N cron --state due,running"))
    host.run("systemctl stop belfry-cron")
    end(cluster.nodes[0].process)

    host.run(f"cd / && mkdir /root/host && cp -a --parents {FILES} /root/host")
    files = [f"-C{cluster.folder}", "node-1", "cluster.key", f"-C{host.root}/root", "host"]
    subprocess.run(["tar", "-czf", archive, "--numeric-owner", *files], check=True)
