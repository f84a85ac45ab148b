//! Ends the running commands of an executor that has died.
//!
//! Nothing of a killed process runs, and Linux signals at most its direct children. So one shell beside the executor keeps the list of
//! the running groups, and reads a pipe that only the executor can write to. The system closes that pipe however the executor ends.
//!
//! - ORPHAN-1: a running command dies with its executor, with its group and its descendants. A released group stays, and so does
//!   a daemon, which has left both the group and its parent.
//!
//! A command is on the list from the moment after its start. A host without `/bin/sh`, such as Belfry's image, has no watchdog: a
//! container ends with its first process.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use nix::unistd::Pid;

/// The program of the shell. Each line of its input sets or unsets a variable `group_PID`.
///
/// Programs such as `timeout` begin a group of their own, so `end` also follows the children. It stops a process first, which then
/// starts no further one. A supervisor's SIGTERM is meant for the executor, whose commands go on for its grace.
const PROGRAM: &str = r#"
trap '' HUP INT TERM
while read -r line; do eval "$line"; done
end() {
    kill -s STOP "$1"
    for list in /proc/"$1"/task/*/children; do
        children=
        read -r children <"$list"
        for child in $children; do end "$child"; done
    done
    kill -s KILL -- "-$1"
    kill -s KILL "$1"
}
for variable in $(set); do
    case $variable in group_[0-9]*=*) variable=${variable%=*} && end "${variable#group_}" ;; esac
done
"#;

static WATCHDOG: Mutex<Watchdog> = Mutex::new(Watchdog { shell: None, groups: BTreeSet::new() });

/// The shell, and the groups that it knows.
pub(super) struct Watchdog {
    shell: Option<Child>,
    groups: BTreeSet<Pid>,
}

impl Watchdog {
    /// The watchdog of this process.
    pub(super) fn lock() -> MutexGuard<'static, Self> {
        WATCHDOG.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the shell unless it runs. One that replaces a killed shell learns the groups again.
    pub(super) fn start(&mut self) -> io::Result<()> {
        if self.shell.as_mut().is_some_and(|shell| matches!(shell.try_wait(), Ok(None))) {
            return Ok(());
        }
        let mut shell = Command::new("/bin/sh");
        // The program is in the environment, so that `ps` shows one short line, and `pkill -f belfry` does not find it.
        shell.args(["-c", r#"program=$WATCHDOG; unset WATCHDOG; eval "$program""#]);
        shell.env_clear().env("WATCHDOG", PROGRAM).current_dir("/").process_group(0);
        self.shell = match shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            started => Some(started?),
        };
        self.groups.clone().into_iter().for_each(|group| self.watch(group));
        Ok(())
    }

    /// Puts a group on the list.
    pub(super) fn watch(&mut self, group: Pid) {
        self.groups.insert(group);
        self.tell(&format!("group_{group}=\n"));
    }

    /// Takes a group off the list, because its number may soon belong to another.
    pub(super) fn release(&mut self, group: Pid) {
        if self.groups.remove(&group) {
            self.tell(&format!("unset group_{group}\n"));
        }
    }

    fn tell(&mut self, line: &str) {
        if let Some(input) = self.shell.as_mut().and_then(|shell| shell.stdin.as_mut())
            && let Err(error) = input.write_all(line.as_bytes())
        {
            tracing::debug!(%error, "the watchdog has ended: the next command starts another");
        }
    }
}
