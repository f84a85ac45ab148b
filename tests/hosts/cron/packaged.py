"""A bare host that gets Belfry from a package, with a node of its own."""

import os
import subprocess
from pathlib import Path

from harness.python.times import PATIENCE
from hosts.cron.company import Company
from hosts.cron.hosts import Host


def bare_host(company: Company) -> Host:
    """Boots a host with cron and two users. The package of this checkout is /root/belfry.deb."""
    host = company.add_host("web-1")
    subprocess.run(["umount", host.path("/usr/bin/belfry")], check=True, timeout=PATIENCE)
    host.path("/usr/bin/belfry").unlink()
    (package,) = Path(os.environ["HAND_OVER_PACKAGE"]).glob("*.deb")
    host.write("/root/belfry.deb", package.read_bytes())
    host.boot_systemd()
    host.add_users("shop", "anna")
    host.run("systemctl enable --now cron")
    return host
