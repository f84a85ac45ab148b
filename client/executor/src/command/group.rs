//! The process group of a command, and the groups that its descendants have begun.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, getpgid, getpgrp};
use tokio::time::sleep;

use super::watchdog::Watchdog;

/// First and longest wait between two looks at a group that is to end. Most groups are gone within
/// milliseconds. Some tidy up first, and a delay of 100 ms is then hardly noticed.
const LOOK_FIRST: Duration = Duration::from_millis(5);
const LOOK_LAST: Duration = Duration::from_millis(100);

/// The process group of a child. Killed when dropped, unless it was released.
pub(super) struct Group {
    leader: Option<Pid>,
    /// The groups that got a signal. Programs such as `timeout` and `su` begin their own, which cannot be found once their parent has ended.
    signalled: BTreeSet<Pid>,
    /// The descendants at the last signal. They may start further ones after their parent has ended.
    descendants: Vec<Pid>,
}

impl Group {
    pub(super) fn led_by(child: Option<u32>) -> Self {
        let leader = child.and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
        Self { leader, signalled: BTreeSet::new(), descendants: Vec::new() }
    }

    /// Lets it die with this process (ORPHAN-1).
    pub(super) fn tie_to_executor(&self) {
        self.leader.into_iter().for_each(|leader| Watchdog::lock().watch(leader));
    }

    /// Signals the group, and those of its descendants.
    pub(super) fn signal(&mut self, signal: Signal) {
        self.signalled.extend(self.leader);
        let mut unvisited = std::mem::take(&mut self.descendants);
        // A number may belong to another process by now.
        unvisited
            .retain(|process| getpgid(Some(*process)).is_ok_and(|group| self.signalled.contains(&group)));
        unvisited.extend(self.leader);
        let mut visited = BTreeSet::new();
        while let Some(process) = unvisited.pop() {
            if visited.insert(process) {
                self.signalled.extend(getpgid(Some(process)).ok().filter(|group| *group != getpgrp()));
                unvisited.extend(children(process));
            }
        }
        self.descendants.extend(visited);
        // The number of a group that has ended may soon belong to another.
        self.signalled.retain(|group| killpg(*group, signal) != Err(Errno::ESRCH));
    }

    /// Completes when all signalled processes have ended. The system sends no event for that.
    pub(super) async fn ended(&mut self) {
        while let Some(&group) = self.signalled.first() {
            end_of(group).await;
            self.signalled.remove(&group);
        }
    }

    /// Leaves the group on its own. Its number may soon belong to another group.
    pub(super) fn release(&mut self) {
        self.signalled.clear();
        self.leader.take().into_iter().for_each(|leader| Watchdog::lock().release(leader));
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
        self.release();
    }
}

/// The children of a process, as Linux's /proc shows them.
fn children(process: Pid) -> Vec<Pid> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let lists: String =
        threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("children"))).collect();
    lists.split_whitespace().flat_map(str::parse).map(Pid::from_raw).collect()
}

async fn end_of(group: Pid) {
    let (mut wait, mut known) = (LOOK_FIRST, None);
    while killpg(group, None) != Err(Errno::ESRCH) {
        sleep(wait).await;
        wait = (2 * wait).min(LOOK_LAST);
        known = match tokio::task::spawn_blocking(move || look(group, known)).await {
            Ok(Members::Living(process)) => Some(process),
            Ok(Members::Nothing) => None,
            // Without an answer the executor is ending, which kills the group.
            Ok(Members::Ended) | Err(_) => return,
        };
    }
}

/// The members of a group, as Linux's /proc shows them.
enum Members {
    /// This member lives.
    Living(PathBuf),
    /// There are members, and all have ended.
    Ended,
    /// No member is shown, as on a system without /proc. Then the group lives as long as it can be signalled.
    Nothing,
}

/// Looks for a living process of the group. Tries `known` first, because a machine may have thousands of processes.
///
/// A process that has ended keeps its number until its parent reads its exit status. In some containers
/// process 1 never does, so the number alone does not tell.
fn look(group: Pid, known: Option<PathBuf>) -> Members {
    let all = std::fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let mut seen = Members::Nothing;
    for process in known.into_iter().chain(all) {
        match lives_in(group, &process) {
            Some(true) => return Members::Living(process),
            Some(false) => seen = Members::Ended,
            None => {}
        }
    }
    seen
}

/// Tells whether a member of the group lives. `None` if the process is no member.
///
/// Reads `/proc/PID/stat`: `PID (NAME) STATE PARENT GROUP …`. The name may contain any characters.
fn lives_in(group: Pid, process: &Path) -> Option<bool> {
    let stat = std::fs::read(process.join("stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    let (state, of) = (fields.next()?, fields.nth(1)?);
    (of == group.to_string()).then_some(!matches!(state, "Z" | "X"))
}
