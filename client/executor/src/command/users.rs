//! The users that the executor's host allows for commands, programs and containers (`--allow-user`).

use std::io;
use std::sync::Arc;

use nix::unistd::{Uid, User};

use super::identity::{Identity, find};
use super::start::on_a_thread;

/// The users that work may run as. Empty: all that the executor may become.
#[derive(Clone, Debug, Default)]
pub(crate) struct Users(Arc<[String]>);

/// A schedule asks for a user that the executor's host does not allow.
#[derive(Debug, thiserror::Error)]
#[error(
    "this executor runs work only as {allowed}, not as {user:?} (--allow-user): give the schedule --user, or another pool"
)]
pub struct UserNotAllowed {
    user: String,
    allowed: String,
}

impl Users {
    pub(crate) fn new(users: Vec<String>) -> Self {
        Self(users.into())
    }

    /// Refuses a user that is not allowed. `None` stands for the executor's own user.
    pub(crate) fn check(&self, user: Option<&str>) -> Result<(), UserNotAllowed> {
        if self.0.is_empty() {
            return Ok(());
        }
        let user = user.map_or_else(own_name, str::to_owned);
        if self.0.contains(&user) { Ok(()) } else { Err(UserNotAllowed { user, allowed: self.0.join(", ") }) }
    }

    /// Returns true if work may run as root.
    pub(crate) fn allow_root(&self) -> bool {
        self.0.is_empty() || self.0.iter().any(|user| find(user).is_ok_and(|user| user.uid.is_root()))
    }

    /// The user for work that names none: the executor's own if that is allowed, or else the first one.
    fn usual(&self) -> Option<String> {
        let first = self.0.first()?;
        Some(Some(own_name()).filter(|own| self.0.contains(own)).unwrap_or_else(|| first.clone()))
    }

    /// The identity for a program. `None` stands for the executor's own.
    pub(super) async fn identity(&self) -> io::Result<Option<Identity>> {
        let Some(user) = self.usual().filter(|user| *user != own_name()) else { return Ok(None) };
        on_a_thread(move || Identity::of(&user)).await?.map_err(io::Error::other)
    }

    /// The uid and gid on this host for a container, whose image could give the name any number. `None` leaves the
    /// choice to the schedule and the image.
    pub(crate) async fn numbers(&self, named: Option<&str>) -> io::Result<Option<(u32, u32)>> {
        let Some(usual) = self.usual() else { return Ok(None) };
        let user = named.map_or(usual, str::to_owned);
        let user = on_a_thread(move || find(&user)).await?.map_err(io::Error::other)?;
        Ok((!user.uid.is_root() || named.is_some()).then(|| (user.uid.as_raw(), user.gid.as_raw())))
    }
}

/// The name of the user that the executor runs as.
fn own_name() -> String {
    let uid = Uid::effective();
    // Some containers run as a user that is not registered.
    let user = User::from_uid(uid).ok().flatten();
    user.map_or_else(|| uid.to_string(), |user| user.name)
}
