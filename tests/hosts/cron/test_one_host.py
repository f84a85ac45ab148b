"""One host, from the package to a crontab that is taken over. Its node has the usual ports."""

import re
import threading
import time

from harness.python.checkout import ROOT
from harness.python.times import until
from hosts.cron.company import TAKE, Company, next_instant
from hosts.cron.crontabs import Crontab
from hosts.cron.packaged import bare_host

DAEMON = """#!/bin/sh
flock -n /tmp/daemon.lock sh -c 'echo $$ >/tmp/daemon.pid
    while echo alive; do date +%s >/tmp/daemon.time; sleep 1; done' &
"""


def test_the_guide(company: Company) -> None:
    host = bare_host(company)
    host.write("/usr/local/bin/keep-alive", DAEMON, 0o755)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")
    host.write("/root/hook.url", "https://hooks.slack.com/services/T0/B0/not-a-secret\n")
    guide = re.findall(r"^sudo .*|^echo .*", (ROOT / "docs/cron.md").read_text().split("```")[1], re.MULTILINE)
    assert len(guide) == 5, guide
    for line in guide:
        line = line.replace("sudo ", "").replace("shop,backup", "shop,anna").replace(TAKE, f"{TAKE} --yes")
        said = host.run("cd /root && " + re.sub(r"apt install \S+", "dpkg --install belfry.deb", line))
    assert crontab.marks() == 2
    assert "Nobody may hear" not in said

    # Other users have no rights, and read no token.
    assert "token" in host.call("setpriv --reuid anna env HOME=/home/anna belfry schedule list -N cron").stderr
    host.run("setpriv --reuid anna --regid anna --clear-groups grep -rs -e belfry_ -e . /etc/belfry/local", 2)
    host.run("systemctl is-active belfry-backup.timer")
    host.run("systemctl start belfry-backup belfry-archive && belfry cluster snapshot verify /var/backups/belfry")

    # A daemon that writes to the output of its run outlives the executor.
    host.run("belfry schedule create daemon -N cron --by-hand --user shop --command /usr/local/bin/keep-alive")
    host.run("belfry schedule trigger cron/daemon --wait && systemctl restart belfry-cron")
    restarted_at = time.time()
    until("the daemon to go on", lambda: int(host.run("cat /tmp/daemon.time") or 0) > restarted_at + 3)

    # The host shuts down during a run.
    job = crontab.jobs[0]
    host.run("kill $(cat /tmp/daemon.pid); touch /var/lib/witness/hold-shop-a")
    job.wait_for(next_instant(60), by_belfry=True)
    threading.Timer(5, host.path("/var/lib/witness/hold-shop-a").unlink).start()
    host.reboot_systemd()
    listed = "belfry run list cron/web-1-witness-shop-a --timeout 60s --state"
    assert len(host.run(f"{listed} succeeded -o name").split()) >= 1
    assert not host.call(f"{listed} running,unknown,failed -o name").stdout.split()

    # A new installation begins with that backup.
    host.run("systemctl start belfry-backup && dpkg --purge belfry && rm -r /etc/belfry /var/lib/belfry /root/.config")
    host.run("dpkg --install /root/belfry.deb")
    restore = "belfry cluster snapshot restore $(ls /var/backups/belfry/* | tail -1) --data data --node-id 1"
    restore += " --api 127.0.0.1:7400 --peer 127.0.0.1:7401"
    host.run(f"cd /var/lib/belfry && setpriv --reuid belfry --regid belfry --clear-groups env HOME=/ {restore}")
    host.run("systemctl start belfry-node && belfry schedule get cron/daemon")
    assert "token" in host.call("setpriv --reuid anna env HOME=/home/anna belfry schedule list -N cron").stderr


def test_a_node_that_has_no_key(company: Company) -> None:
    host = bare_host(company)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")
    host.run("dpkg --install /root/belfry.deb && echo BELFRY_CRON_USERS=shop,anna >/etc/belfry/cron.env")
    # A node of an earlier installation gets no key unasked.
    host.run("rmdir /etc/belfry/local")
    host.run("echo BELFRY_SECURITY__INSECURE=true >/etc/belfry/node.env && systemctl start belfry-node")
    host.run("belfry --timeout 60s schedule create earlier --by-hand --command true")
    assert "remove BELFRY_SECURITY__INSECURE" in host.run("/usr/lib/belfry/secure", 1)
    host.run("test ! -e /etc/belfry/cluster.key")
    host.run("rm /etc/belfry/node.env && systemctl restart belfry-node belfry-cron")
    as_anna = "setpriv --reuid anna env HOME=/home/anna belfry --timeout 60s schedule list"
    assert "serves only its own user and root" in host.call(as_anna).stderr
    # An upgrade from a release that served everybody asks first.
    upgrade = "/var/lib/dpkg/info/belfry.preinst upgrade 0.4.0"
    assert "BELFRY_SECURITY__INSECURE=true" in host.run(upgrade, 1)
    assert "/usr/lib/belfry/secure" in host.run(crontab.command(TAKE), 1)
    assert crontab.marks() == 0
    until("the cause", lambda: "sudo /usr/lib/belfry/secure" in host.call("belfry report").stdout)

    host.run("/usr/lib/belfry/secure")
    host.run(upgrade)
    host.run(crontab.command(TAKE))
    assert crontab.marks() == 2
    host.run("belfry schedule get earlier")
    assert "secure" not in host.call("belfry report").stdout
    assert host.call("setpriv --reuid anna env HOME=/home/anna belfry schedule list -N cron").returncode != 0
