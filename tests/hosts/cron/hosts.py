"""Hosts in namespaces of their own. Each has an overlay of this machine's files, and can boot a real systemd."""

import os
import re
import select
import shlex
import shutil
import signal
import subprocess
import tempfile
import uuid
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.python.checkout import ROOT
from harness.python.cluster import Cluster
from harness.python.processes import Process
from harness.python.times import PATIENCE, until

HERE = Path(__file__).parent
UNIT = ROOT / "deploy/systemd/belfry-cron.service"
# It has no daylight saving, and its hours begin at half past those of UTC.
ZONE = "Asia/Kolkata"
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "NO_COLOR": "1"}
# A stepped command stops after each of these calls: they receive an answer, change a file, or wait for a program.
EFFECTS = "/^(recv|f(data)?sync|rename|unlink|wait)"
# The machine's own jobs, services and login must not act on a host.
REMOVED = (
    "etc/crontab",
    "etc/cron.d/*",
    "var/spool/cron/crontabs/*",
    "etc/fstab",
    "etc/security/limits.*",
    "usr/sbin/sendmail",
    "etc/belfry",
    "etc/systemd/system/*",
    "usr/lib/systemd/system/*.wants",
    "usr/lib/systemd/system-generators/*",
    "usr/local/bin/belfry",
    "var/lib/belfry*",
    "var/lib/systemd/timers",
    "root/.config/belfry",
)

Done = subprocess.CompletedProcess[str]


def child_of(pid: int) -> int | None:
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return int(children[0]) if children else None


def inner_id(pid: int) -> str:
    """The id of a process within its host."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(line.split()[-1] for line in lines if line.startswith("NSpid:"))


def wait_for_rest(tracer: int, command: int) -> None:
    """Waits until strace has handled the stop of each thread. It fails if a thread dies in the middle of that."""

    def state(folder: Path) -> str:
        try:
            return (folder / "stat").read_text().rpartition(") ")[2][0]
        except FileNotFoundError, ProcessLookupError:
            return "gone"

    def is_at_rest() -> bool:
        threads = Path(f"/proc/{command}/task").iterdir()
        return all(state(thread) == "t" for thread in threads) and state(Path(f"/proc/{tracer}")) == "S"

    until("strace to rest", is_at_rest)


def mount(*words: str | Path) -> None:
    subprocess.run(["mount", *words], check=True, timeout=PATIENCE)


class Host:
    def __init__(self, cluster: Cluster, name: str, machine: str) -> None:
        assert os.environ.get("HAND_OVER_GROUP"), "use tests/hosts/cron/run: it makes the namespaces for these mounts"
        self.cluster, self.name = cluster, name
        self.root, upper, work = (cluster.folder / machine / part for part in ("root", "upper", "work"))
        for folder in (self.root, upper, work):
            folder.mkdir(parents=True)
        mount("-t", "overlay", "-o", f"lowerdir=/,upperdir={upper},workdir={work}", "overlay", self.root)
        for pattern in REMOVED:
            for path in list(self.root.glob(pattern)):
                shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()

        self.write("/etc/security/limits.conf", "")
        mount("--bind", "-o", "ro", cluster.program, self.write("/usr/bin/belfry", ""))
        self.write("/usr/local/bin/witness", (HERE / "witness.sh").read_text(), 0o755)
        for file in ("starts", "ends"):
            self.write(f"/var/lib/witness/{file}", "", 0o666)
        self.write("/etc/hostname", f"{name}\n")
        self.write("/etc/machine-id", f"{uuid.uuid5(uuid.NAMESPACE_DNS, machine).hex}\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost {name}\n")
        self.write("/etc/timezone", f"{ZONE}\n")
        self.path("/etc/localtime").unlink(missing_ok=True)
        self.path("/etc/localtime").symlink_to(f"/usr/share/zoneinfo/{ZONE}")

        self.group = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=os.environ["HAND_OVER_GROUP"]))
        self.namespaces: Process | None = None
        self.init = 0

    def path(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def write(self, path: str, content: str | bytes, mode: int = 0o644) -> Path:
        file = self.path(path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        file.chmod(mode)
        return file

    def boot(self, *init: str) -> None:
        """Starts process 1. The default only waits, and so collects the orphans."""
        init = init or ("/bin/sh", "-c", "sleep infinity & wait")
        join = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', tempfile.mkdtemp(dir=self.group)]
        unshare = ["unshare", "--mount", "--uts", "--ipc", "--cgroup", "--pid", "--fork", "--kill-child"]
        words = [*join, *unshare, str(HERE / "boot.sh"), str(self.root), self.name, *init]
        self.namespaces = namespaces = self.cluster.spawn(self.name, words, ENVIRONMENT)
        self.init = until(f"process 1 of {self.name}", lambda: child_of(namespaces.pid))
        program = Path(f"/proc/{self.init}/comm")
        until(f"{self.name} to boot", lambda: program.read_text().strip() == Path(init[0]).name)

    def boot_systemd(self) -> None:
        """Starts systemd with its journal, and with the units that a test has enabled."""
        self.write("/etc/systemd/system/sysinit.target.d/journal.conf", "[Unit]\nWants=systemd-journald.service\n")
        self.boot("/lib/systemd/systemd", "--unit=multi-user.target")
        until("systemd to start", lambda: self.call("systemctl is-active multi-user.target").returncode == 0)

    def reboot_systemd(self) -> None:
        assert self.namespaces
        # This signal means `systemctl poweroff`. In a namespace, that ends process 1.
        os.kill(self.init, signal.SIGRTMIN + 4)
        self.namespaces.wait(PATIENCE)
        self.boot_systemd()

    def close(self) -> None:
        """Ends process 1, and with it all processes of the host."""
        if self.namespaces and self.namespaces.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.init or self.namespaces.pid, signal.SIGKILL)
            self.namespaces.wait(PATIENCE)

    def add_users(self, *users: str) -> None:
        for user in users:
            self.run(f"id {user} || useradd --create-home {user}")

    def log_in(self, token: str) -> None:
        self.run(f"echo {token} | belfry login {self.cluster.endpoint}")

    def executor_settings(self) -> dict[str, str]:
        token = (self.cluster.folder / "executor.token").read_text().strip()
        return {"BELFRY_ENDPOINT": self.cluster.endpoint, "BELFRY_TOKEN": token}

    def start_cron_executor(self, users: str) -> None:
        """Runs the command of the packaged unit, on a host without systemd."""
        found = re.search(r"^ExecStart=(.*)", UNIT.read_text().replace("\\\n", ""), re.MULTILINE)
        assert found
        settings = {"BELFRY_CRON_USERS": users, "BELFRY_CRON_NAMESPACE": "cron"}
        self.spawn("belfry-cron", found[1].replace("%H", self.name), self.executor_settings() | settings)

    def entering(self, line: str) -> list[str]:
        return ["nsenter", f"--target={self.init}", "--mount", "--uts", "--ipc", "--pid", "sh", "-c", line]

    def spawn(self, name: str, line: str, environment: dict[str, str]) -> None:
        words = ["env", "-u", "TZ", *self.entering(f"exec {line}")]
        self.cluster.spawn(f"{self.name}-{name}", words, ENVIRONMENT | environment)

    def call(self, line: str) -> Done:
        return subprocess.run(
            self.entering(line),
            env=ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="latin-1",
            timeout=2 * PATIENCE,
        )

    def run(self, line: str, status: int = 0) -> str:
        """Runs a line of the shell as root, which must end with `status`. Returns its output and its errors."""
        done = self.call(line)
        said = done.stdout + done.stderr
        assert done.returncode == status, f"`{line}` has ended with {done.returncode} on {self.name}:\n{said}"
        return said

    def interrupt(self, line: str, has_reached: Callable[[], bool], fault: Callable[[int], None]) -> Done:
        """Stops a command after each of its effects, until it has reached a step. Then `fault` gets its process id.

        The command stands still while `has_reached` looks, so the step is the same on a slow machine.
        """
        reader, writer = os.pipe()
        strace = f"strace --follow-forks --detach-on=execve -o /dev/fd/{writer} -e {shlex.quote(f'trace={EFFECTS}')}"
        strace += f" -e {shlex.quote(f'inject={EFFECTS}:signal=STOP')}"
        with tempfile.TemporaryFile("w+", encoding="latin-1") as output, open(reader, "rb", buffering=0) as trace:
            process = subprocess.Popen(
                self.entering(f"exec {strace} {line}"),
                env=ENVIRONMENT,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                pass_fds=[writer],
            )
            self.cluster.children.append(process)
            os.close(writer)
            is_reached, event, tracer, command, main_thread = False, "", 0, 0, ""
            while not event.startswith("+++"):
                assert select.select([trace], [], [], PATIENCE)[0], f"`{line}` hangs"
                if not (text := trace.readline().decode("latin-1")):
                    break
                if not command:
                    tracer = child_of(process.pid) or 0
                    command = child_of(tracer) or 0
                    main_thread = inner_id(command)
                # Each thread reports a stop, and one answer continues them all.
                event = text.removeprefix(f"{main_thread} ").lstrip()
                if event.startswith("--- stopped by SIGSTOP"):
                    if not is_reached and has_reached():
                        is_reached = True
                        wait_for_rest(tracer, command)
                        fault(command)
                    with suppress(ProcessLookupError):
                        os.kill(command, signal.SIGCONT)
            process.wait(PATIENCE)
            output.seek(0)
            done = Done(line, process.returncode, output.read(), event)
        assert is_reached, f"`{line}` has ended with {done.returncode} before its step:\n{done.stdout}"
        return done

    def kill_at(self, line: str, has_reached: Callable[[], bool]) -> None:
        done = self.interrupt(line, has_reached, lambda command: os.kill(command, signal.SIGKILL))
        assert "killed by SIGKILL" in done.stderr, f"`{line}` was not killed: {done}"
