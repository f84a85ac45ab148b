//! The user that a command runs as.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::{Gid, Uid, User};

/// A user of this machine, other than the one that the executor runs as.
#[derive(Clone, Debug)]
pub(super) struct Identity {
    pub(super) name: String,
    pub(super) uid: u32,
    pub(super) gid: u32,
    /// All groups of the user, including `gid`.
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux can set them"))]
    pub(super) groups: Vec<u32>,
    pub(super) home: PathBuf,
    pub(super) shell: PathBuf,
}

/// The reason why a command cannot run as a user.
#[derive(Debug, thiserror::Error)]
pub(super) enum IdentityError {
    #[error("there is no user {user:?} on this machine: create it, or choose another pool")]
    Unknown { user: String },
    #[error(
        "the executor may not become the user {user:?}: run it as root or as that user, or choose another pool"
    )]
    NotAllowed { user: String },
    #[error("cannot look up the user {user:?}: {cause}")]
    Lookup { user: String, cause: nix::Error },
    #[error(
        "the user {uid} of the executor has no home: set HOME for the executor, or give the working folder as an absolute path"
    )]
    NoHome { uid: Uid },
}

impl Identity {
    /// Looks a user up. `None` if the executor runs as that user already.
    pub(super) fn of(user: &str) -> Result<Option<Self>, IdentityError> {
        Self::of_found(find(user)?)
    }

    pub(super) fn of_found(found: User) -> Result<Option<Self>, IdentityError> {
        let lookup = |cause| IdentityError::Lookup { user: found.name.clone(), cause };
        if found.uid == Uid::effective() {
            return Ok(None);
        }
        let groups = groups_of(&found.name, found.gid).map_err(lookup)?;
        Ok(Some(Self {
            name: found.name,
            uid: found.uid.as_raw(),
            gid: found.gid.as_raw(),
            groups: groups.into_iter().map(Gid::as_raw).collect(),
            home: found.dir,
            shell: found.shell,
        }))
    }

    /// Makes the command run as this user. [`super::start::start`] adds the supplementary groups.
    pub(super) fn assume(&self, command: &mut Command) {
        command.uid(self.uid).gid(self.gid).envs(login_variables(&self.name, &self.home, &self.shell));
    }
}

pub(super) fn login_variables<'a>(
    name: &'a str,
    home: &'a Path,
    shell: &'a Path,
) -> [(&'static str, &'a OsStr); 4] {
    [("HOME", home.as_ref()), ("SHELL", shell.as_ref()), ("USER", name.as_ref()), ("LOGNAME", name.as_ref())]
}

/// Looks a user up by name, or else by number.
pub(super) fn find(user: &str) -> Result<User, IdentityError> {
    let lookup = |cause| IdentityError::Lookup { user: user.to_owned(), cause };
    let mut found = User::from_name(user).map_err(lookup)?;
    if found.is_none()
        && let Ok(uid) = user.parse()
    {
        found = User::from_uid(Uid::from_raw(uid)).map_err(lookup)?;
    }
    found.ok_or_else(|| IdentityError::Unknown { user: user.to_owned() })
}

#[cfg(target_os = "linux")]
fn groups_of(name: &str, gid: Gid) -> nix::Result<Vec<Gid>> {
    let name = std::ffi::CString::new(name).map_err(|_| nix::Error::EINVAL)?;
    nix::unistd::getgrouplist(&name, gid)
}

/// Only Linux lets a command have supplementary groups (see [`super::start`]).
#[cfg(not(target_os = "linux"))]
fn groups_of(_name: &str, gid: Gid) -> nix::Result<Vec<Gid>> {
    Ok(vec![gid])
}

/// The folder, with a leading `~` replaced by the home of the user that the command runs as.
pub(super) fn in_home(folder: PathBuf, identity: Option<&Identity>) -> Result<PathBuf, IdentityError> {
    let Ok(rest) = folder.strip_prefix("~") else { return Ok(folder) };
    let home = match identity {
        Some(identity) => identity.home.clone(),
        None => own_home()?,
    };
    Ok(if rest == Path::new("") { home } else { home.join(rest) })
}

/// The home of the executor's own user. Some containers run as a user that has a HOME but is not registered.
fn own_home() -> Result<PathBuf, IdentityError> {
    let uid = Uid::effective();
    let lookup = |cause| IdentityError::Lookup { user: uid.to_string(), cause };
    let registered = User::from_uid(uid).map_err(lookup)?.map(|user| user.dir);
    registered.or_else(|| std::env::var_os("HOME").map(PathBuf::from)).ok_or(IdentityError::NoHome { uid })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_executor_need_not_become_itself() {
        let uid = Uid::effective().as_raw();
        assert!(Identity::of(&uid.to_string()).unwrap().is_none());
    }

    #[test]
    fn says_that_a_user_is_missing() {
        let error = Identity::of("nobody-has-this-name").unwrap_err().to_string();
        assert!(error.starts_with("there is no user \"nobody-has-this-name\""), "{error}");
    }

    #[test]
    fn a_tilde_is_the_home_of_the_user() {
        let (name, home, shell) = ("ann".to_owned(), PathBuf::from("/home/ann"), PathBuf::new());
        let ann = Identity { name, uid: 4711, gid: 4711, groups: Vec::new(), home, shell };
        for (folder, expected) in [
            ("~", "/home/ann"),
            ("~/", "/home/ann"),
            ("~/reports/daily", "/home/ann/reports/daily"),
            ("/srv/~", "/srv/~"),
            ("~bob", "~bob"),
            ("./~", "./~"),
        ] {
            assert_eq!(in_home(folder.into(), Some(&ann)).unwrap(), PathBuf::from(expected), "{folder}");
        }
    }
}
