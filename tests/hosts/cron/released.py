"""The package of the last release takes crontabs over, and is upgraded with its jobs running."""

import os
from pathlib import Path

from harness.python.times import until
from hosts.cron.company import GIVE, TAKE, Company, next_instant, sleep_until
from hosts.cron.crontabs import SPOOL, Crontab
from hosts.cron.packaged import bare_host


def test_an_upgrade_with_jobs_running(company: Company) -> None:
    host = bare_host(company)
    (released,) = Path(os.environ["HAND_OVER_PACKAGE"]).glob("released/*.deb")
    host.write("/root/released.deb", released.read_bytes())
    crontabs = [Crontab(company, host, "shop", "/etc/cron.d/shop"), Crontab(company, host, "anna", f"{SPOOL}/anna")]
    jobs = [job for crontab in crontabs for job in crontab.jobs]
    host.run("dpkg --install /root/released.deb && echo BELFRY_CRON_USERS=shop,anna >/etc/belfry/cron.env")
    host.run("echo '# edited' | tee -a /etc/belfry/node.toml /etc/belfry/executor.env")
    host.run("systemctl enable --now belfry-node belfry-cron")
    first = {job: until(f"cron to start {job.name}", job.instants)[0] for job in jobs}

    def move(direction: str) -> None:
        for crontab in crontabs:
            host.run(crontab.command(direction))
            assert crontab.marks() == (2 if direction == TAKE else 0)

    def pass_minute(by_belfry: bool) -> int:
        minute = next_instant(60)
        for job in jobs:
            job.wait_for(minute, by_belfry)
        # cron reads its files a second after the full minute.
        sleep_until(minute + 5)
        return minute

    move(TAKE)
    host.run("dpkg --install /root/belfry.deb")
    pass_minute(by_belfry=True)
    host.run("systemctl restart belfry-node belfry-cron")
    pass_minute(by_belfry=True)

    # A line of the release comes back between two minutes.
    host.run("sed -i -E 's/^#belfry [^#]*# //' /etc/cron.d/shop")
    assert "has come back" in host.run(crontabs[0].command(TAKE))
    move(GIVE)
    for crontab in crontabs:
        crontab.check_restored()
    move(TAKE)
    last = pass_minute(by_belfry=True)
    for job in jobs:
        job.check(first[job], last)
