"""This build runs the crontabs and timers that a release has taken over, and gives them back."""

import subprocess
from pathlib import Path

import pytest

from harness.python.checkout import RELEASES
from hosts.cron.company import GIVE, Company, next_instant, sleep_until
from hosts.cron.recorded import Marked
from hosts.cron.timers import start_unit, write_unit

RECORDINGS = sorted(RELEASES.glob("*-marks.tar.gz"))
assert len(RECORDINGS) >= 2, "the marks of feature levels 9 and 10 are recorded"


@pytest.mark.parametrize("recording", RECORDINGS, ids=lambda path: path.name.split("-")[0])
def test_the_marks_of_a_release_hold_and_come_off(company: Company, recording: Path) -> None:
    marked = Marked(company)
    host = marked.host
    subprocess.run(["tar", "-xzf", recording, "--no-same-owner"], cwd=company.cluster.folder, check=True)
    # The files that exist keep their owners, whose ids may differ on this machine.
    subprocess.run(["cp", "-RT", company.cluster.folder / "host", host.root], check=True)
    host.run("systemctl daemon-reload && systemctl start cron exact.timer persistent.timer")
    company.found()
    write_unit(host)
    start_unit(company, host)

    marks = marked.marks()
    marked.take_over()
    assert marked.marks() == marks
    for crontab in marked.crontabs:
        crontab.check_taken()
    for timer in marked.timers:
        timer.check_with(by_belfry=True)
    first = next_instant(60)
    for job in marked.jobs:
        job.wait_for(first, by_belfry=True)

    # cron reads its files a second after the full minute.
    sleep_until(first + 5)
    for crontab in marked.crontabs:
        crontab.move(GIVE)
    for timer in marked.timers:
        timer.tell([GIVE])
    last = next_instant(60)
    for job in marked.jobs:
        job.wait_for(last, by_belfry=False)
        instants = [instant for instant in job.instants() if first <= instant <= last]
        assert instants == list(range(first, last + 1, 60)), job.starts()
