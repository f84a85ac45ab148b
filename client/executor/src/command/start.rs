//! The start of a process in the supplementary groups of its user.
//!
//! The standard library clears the groups of a child that changes its user, if it has the right to. So a
//! thread that has the groups of the user, and no right to change them, starts the child. On Linux
//! credentials belong to threads, and a child inherits those of the thread that starts it.

use std::io;
use std::process::Command;

use tokio::sync::oneshot;

use super::child::{Child, Watch};
use super::group::Group;
use super::identity::Identity;
use super::taken_over::TAKEN_FROM;
use super::watchdog::Watchdog;

/// Starts a command that leads a process group. If this fails, nothing was started.
pub(super) async fn start(command: Command, identity: Option<&Identity>) -> io::Result<(Child, Group)> {
    let watch = Watch::new()?;
    // A line of cron outlives a crash of cron, too.
    let is_tied = !command.get_envs().any(|(name, value)| name == TAKEN_FROM && value.is_some());
    if is_tied {
        Watchdog::lock().start()?;
    }
    let start = move || {
        let child = watch.start(command)?;
        let group = Group::led_by(child.id());
        if is_tied {
            group.tie_to_executor();
        }
        Ok((child, group))
    };
    match identity.cloned() {
        None => start(),
        // The thread ends afterwards, because its credentials are of no other use.
        Some(identity) => on_a_thread(move || take_groups(&identity).and_then(|()| start())).await?,
    }
}

/// Does `work` on a thread of its own, where it may wait for disks and servers. Fails if there is no room for
/// a thread; tokio's `spawn_blocking` would panic then. If the caller has gone, the result is dropped.
pub(super) async fn on_a_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let (tell, told) = oneshot::channel();
    std::thread::Builder::new().name("belfry-command".to_owned()).spawn(move || drop(tell.send(work())))?;
    Ok(told.await.expect("the thread tells before it ends"))
}

/// Does `work` on a thread that has no more access to files than a user. `None` stands for the executor's own user.
pub(super) async fn with_rights_of<T: Send + 'static>(
    identity: Option<Identity>,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    on_a_thread(move || identity.as_ref().map_or(Ok(()), take_rights).map(|()| work())).await?
}

#[cfg(target_os = "linux")]
fn take_rights(identity: &Identity) -> io::Result<()> {
    use rustix::thread::{CapabilitySet, Uid, capabilities, set_capabilities, set_thread_res_uid};

    take_groups(identity)?;
    // The real user stays, so that the other one cannot send signals to the executor.
    set_thread_res_uid(None, Uid::from_raw(identity.uid), None)?;
    let mut sets = capabilities(None)?;
    if identity.uid != 0 {
        sets.effective = CapabilitySet::empty();
    }
    Ok(set_capabilities(None, sets)?)
}

/// On other systems a thread cannot have rights of its own.
#[cfg(not(target_os = "linux"))]
fn take_rights(_: &Identity) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(target_os = "linux")]
fn take_groups(identity: &Identity) -> io::Result<()> {
    use rustix::thread::{
        CapabilitySet, Gid, capabilities, set_capabilities, set_thread_groups, set_thread_res_gid,
    };

    let groups: Vec<Gid> = identity.groups.iter().copied().map(Gid::from_raw).collect();
    set_thread_groups(&groups)?;
    // A process may always switch to its real group. The child gets its own group that way.
    let group = Gid::from_raw(identity.gid);
    set_thread_res_gid(group, None, group)?;
    let mut sets = capabilities(None)?;
    sets.effective.remove(CapabilitySet::SETGID);
    Ok(set_capabilities(None, sets)?)
}

/// On other systems credentials belong to the process, so the command gets no supplementary groups.
#[cfg(not(target_os = "linux"))]
fn take_groups(_: &Identity) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{PipeReader, Read as _, pipe};
    use std::os::unix::process::CommandExt as _;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    /// A command, and the pipe that it writes to.
    fn shell(text: &str) -> (Command, PipeReader) {
        let (output, written) = pipe().unwrap();
        let mut command = Command::new("sh");
        command.process_group(0);
        command.args(["-c", text]).stdout(written);
        (command, output)
    }

    /// CHILD-1.
    #[test]
    fn an_error_says_that_nothing_was_started() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let handle = runtime.handle().clone();
        // A runtime that has ended registers nothing.
        drop(runtime);
        let _inside = handle.enter();
        let (mut command, mut output) = shell("echo started");
        command.stdin(std::process::Stdio::piped());
        let Poll::Ready(started) = pin!(start(command, None)).poll(&mut Context::from_waker(Waker::noop()))
        else {
            panic!("the command is started on another thread")
        };
        assert!(started.is_err());
        let mut text = String::new();
        output.read_to_string(&mut text).unwrap();
        assert_eq!(text, "");
    }
}
