"""The host of a recording of marks. record.py and test_released_marks.py both begin with it."""

from hosts.cron.company import TAKE, Company
from hosts.cron.crontabs import SPOOL, Crontab
from hosts.cron.timers import EXACT, PERSISTENT, Timer


class Marked:
    """A host with two crontabs and two timers, without marks so far. Its cluster has one node, and has not started."""

    def __init__(self, company: Company) -> None:
        del company.cluster.nodes[1:], company.cluster.founders[1:]
        self.host = host = company.add_host("web-1")
        host.boot_systemd()
        host.add_users("shop", "anna")
        self.crontabs = [
            Crontab(company, host, "shop", "/etc/cron.d/shop"),
            Crontab(company, host, "anna", f"{SPOOL}/anna"),
        ]
        self.timers = [Timer(company, host, "exact", EXACT, 60), Timer(company, host, "persistent", PERSISTENT, 60)]
        self.jobs = [job for crontab in self.crontabs for job in crontab.jobs] + [timer.job for timer in self.timers]

    def take_over(self) -> None:
        for line in [it.command(TAKE) for it in self.crontabs] + [it.command(TAKE) for it in self.timers]:
            self.host.run(line)

    def marks(self) -> list[bytes]:
        return [it.content() for it in self.crontabs] + [it.drop_in.read_bytes() for it in self.timers]
