"""A hand-over that cannot be made safely changes nothing. No test waits for a minute."""

from hosts.cron.company import GIVE, TAKE, Company, Job
from hosts.cron.crontabs import Crontab
from hosts.cron.hosts import Host


def start(company: Company, with_cron: bool = True) -> Host:
    host = company.add_host("web-1")
    host.boot()
    if with_cron:
        host.spawn("cron", "cron -f", {})
    host.add_users("shop", "anna")
    company.found()
    return host


def start_executor(company: Company, host: Host) -> None:
    host.start_cron_executor("shop,anna")
    company.wait_for_executors(1)


def test_refusals(company: Company) -> None:
    host = start(company)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")

    def refused(line: str) -> str:
        done = host.call(line)
        assert done.returncode != 0, done
        crontab.check_restored()
        assert not company.schedules(), done
        return done.stdout + done.stderr

    assert "cron-host=web-1" in refused(crontab.command(TAKE))
    start_executor(company, host)
    assert "witness-shop-a" in refused(crontab.command(TAKE).replace(" --yes", ""))

    # cron does not read the first three, and an edit would replace the link.
    host.run(
        "cd /etc/cron.d && cp shop /root/shop && cp shop shop.old && install -m 666 shop open && ln -s /root/shop link"
    )
    for path in ("/root/shop", "/etc/cron.d/shop.old", "/etc/cron.d/open", "/etc/cron.d/link"):
        assert path in refused(crontab.command(TAKE).replace(crontab.path, path))
        assert host.run(f"cat {path}").encode("latin-1") == crontab.original
    assert "link line 5 has the same text" in refused(crontab.command(TAKE))
    host.path("/etc/cron.d/link").unlink()

    # A colleague edits the file between the plan and the switch.
    edited = crontab.original + b"# A new line.\n"

    def edit(_: int) -> None:
        host.path(crontab.path).write_bytes(edited)

    done = host.interrupt(crontab.command(TAKE), crontab.step("created"), edit)
    assert done.returncode != 0, done
    assert crontab.content() == edited
    assert "ACTIVE" not in crontab.states()
    crontab.original = edited
    crontab.move(TAKE)


def test_lines_that_could_not_start_stay_with_cron(company: Company) -> None:
    host = start(company)
    start_executor(company, host)
    lines = (
        b"0 0 1 1 * root /usr/local/bin/witness as-root\n"
        b"0 0 1 1 * shop /usr/local/bin/no-such-program\n"
        b"0 0 1 1 * shop /usr/local/bin/witness yearly-line\n"
        b"HOME=/no/such/folder\n0 0 1 1 * shop /usr/local/bin/witness no-folder\n"
        b"HOME=/tmp\nSHELL=/no/such/shell\n0 0 1 1 * shop /usr/local/bin/witness no-shell\n"
    )
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop", lines)
    said = host.run(crontab.command(TAKE), 1)
    for cause in ("root", "no-such-program", "/no/such/folder", "/no/such/shell"):
        assert cause in said
    assert crontab.marks() == len(company.schedules()) == 3, said

    check = "belfry schedule check web-1-witness-yearly-line -N cron"
    host.run(check)
    assert not Job(host, "yearly-line", "shop").starts()
    host.path("/usr/local/bin/witness").chmod(0o700)
    assert "/usr/local/bin/witness" in host.run(check, 1)


def test_dormant_and_packaged_lines_stay(company: Company) -> None:
    host = start(company, with_cron=False)
    start_executor(company, host)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")
    command = f"belfry import crontab /etc/cron.d -N cron {TAKE} --yes --accept-changes"
    assert "cron is not running" in host.run(command, 1)
    assert not crontab.marks()

    host.spawn("cron", "cron -f", {})
    # A package owns this name.
    host.write("/etc/cron.d/e2scrub_all", "0 0 1 1 * shop /usr/local/bin/witness packaged\n")
    said = host.run(f"chage --expiredate 1 anna && {command}", 1)
    assert "of anna has expired" in said
    assert "e2scrub_all: left alone" in said
    assert (crontab.marks(), len(company.schedules())) == (1, 1)
    host.run(command.replace("cron.d", "cron.d/e2scrub_all"))
    assert company.schedules("packaged")
    trigger = "belfry schedule trigger cron/web-1-witness-packaged --wait"
    assert "of shop has expired" in host.run(f"{trigger} && chage --expiredate 1 shop && {trigger}", 8)
    assert len(Job(host, "packaged", "shop").starts()) == 1
    host.run(command.replace("cron.d", "cron.d/misspelt"), 2)


def test_lines_of_one_text_must_differ_first(company: Company) -> None:
    host = start(company)
    start_executor(company, host)
    for site in ("north", "south", "ignored"):
        line = f"GREETING={site}\n0 0 1 1 * shop /usr/local/bin/witness site\n"
        host.write(f"/etc/cron.d/{site}", line, 0o664 if site == "ignored" else 0o644)
    command = f"belfry import crontab /etc/cron.d -N cron {TAKE} --yes --accept-changes"
    assert "south line 2 has the same text" in host.run(command, 1)
    assert not company.schedules()
    host.run(f"sed -i '2s/$/ # 2/' /etc/cron.d/south && {command}", 1)
    for schedule in company.schedules():
        host.run(f"belfry schedule trigger {schedule['name']} --wait")
    assert len(Job(host, "site", "shop").starts()) == 2


def test_the_plan_names_what_a_line_would_lose(company: Company) -> None:
    host = start(company)
    start_executor(company, host)
    host.write("/etc/security/limits.d/shop.conf", "shop soft nofile 8192\n")
    host.write("/usr/sbin/sendmail", "#!/bin/sh\n", 0o755)
    host.run("echo account required pam_access.so >>/etc/pam.d/cron && echo -:shop:cron >>/etc/security/access.conf")
    lines = "0 0 1 1 * shop true a\nMAILTO=ops@example.org\n0 0 1 1 * anna true b\n"
    host.write("/etc/cron.d/shop", lines)
    command = f"belfry import crontab /etc/cron.d/shop -N cron {TAKE} --yes --timeout 60s"
    said = host.run(command, 1)
    for change in ("line 1: changed: limits", "line 1: changed: local mail", "line 3: changed: MAILTO"):
        assert change in said
    assert "changed: pam_access" in said
    assert not company.schedules()

    assert "fix that, and import again" in host.run(f"{command} --accept-changes")
    cluster = company.cluster
    cluster.kill(cluster.nodes)
    cluster.settings += ["mail.server=127.0.0.1:1", "mail.from=belfry@example.org"]
    cluster.start(cluster.nodes)
    assert "ops@example.org gets mail" in host.run(command)
    assert "mailto-ops" in cluster.run("channel list -N cron")
    assert "nothing to take over" in host.run(command)


def test_give_back_without_the_cluster(company: Company) -> None:
    host = start(company)
    start_executor(company, host)
    crontab = Crontab(company, host, "shop", "/etc/cron.d/shop")
    crontab.move(TAKE)

    company.cluster.kill(company.cluster.nodes)
    done = host.call(crontab.command(GIVE).replace("60s", "3s"))
    assert done.returncode != 0, done
    assert "may run this work beside cron" in done.stderr, done
    crontab.check_restored()

    company.cluster.start(company.cluster.nodes)
    assert len(crontab.states()) == 2
    crontab.move(GIVE)
    crontab.wait_until_schedules_are_gone()
