//! The reasons why a command was not started.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;

use super::identity::IdentityError;
use super::users::UserNotAllowed;
use crate::secrets::SecretError;

/// Bytes of a script in which Linux looks for its interpreter.
const SHEBANG_BYTES_MAX: usize = 256;

/// Exit codes of shells for programs that cannot be started.
const NOT_FOUND: i32 = 127;
const NOT_EXECUTABLE: i32 = 126;

/// The reason why a command was not started.
#[derive(Debug, thiserror::Error)]
pub(super) enum CommandError {
    #[error("the payload is not a command: {0}")]
    Payload(#[from] prost::DecodeError),
    #[error("the target names no program: give exactly one of argv and shell")]
    NoProgram,
    #[error("the target names two programs: give exactly one of argv and shell")]
    TwoPrograms,
    #[error("{what} contains a NUL byte: it cannot be passed to a process")]
    Nul { what: &'static str },
    #[error("{name:?} cannot be the name of an environment variable: it is empty or contains =")]
    VariableName { name: String },
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    UserNotAllowed(#[from] UserNotAllowed),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("cannot enter the working folder {folder:?}: {cause}")]
    Folder { folder: PathBuf, cause: String },
    #[error(
        "the command is too long: Linux limits each argument and variable to less than 128 KiB; pass longer data in stdin or in a file"
    )]
    TooLong,
    #[error(
        "the user {user:?} has reached its process limit on this machine: raise its limit (ulimit -u), or run fewer commands as this user"
    )]
    UserIsFull { user: String },
    #[error("cannot start {program:?}: {why}")]
    Start { program: String, why: String, errno: Option<Errno> },
}

/// The errors of a machine without room for another process or file.
const NO_ROOM: [Errno; 4] = [Errno::EAGAIN, Errno::ENOMEM, Errno::EMFILE, Errno::ENFILE];

/// Returns true if this machine had no room for another process or file.
pub(crate) fn is_without_room(cause: &std::io::Error) -> bool {
    cause.raw_os_error().is_some_and(|errno| NO_ROOM.contains(&Errno::from_raw(errno)))
}

impl CommandError {
    /// Returns true if the target is wrong or forbidden, so that a retry is useless. The other errors depend on
    /// the executor: another one may know the user or the program.
    pub(super) fn is_of_the_target(&self) -> bool {
        match self {
            Self::Payload(_)
            | Self::NoProgram
            | Self::TwoPrograms
            | Self::Nul { .. }
            | Self::VariableName { .. }
            | Self::UserNotAllowed(_)
            | Self::TooLong => true,
            Self::Identity(_)
            | Self::Secret(_)
            | Self::Folder { .. }
            | Self::UserIsFull { .. }
            | Self::Start { .. } => false,
        }
    }

    /// Returns true if the user of the command, or this machine, had no room for another process or file, or
    /// if the program is being written. That passes.
    pub(super) fn is_of_the_moment(&self) -> bool {
        matches!(self, Self::UserIsFull { .. } | Self::Start { errno: Some(Errno::ETXTBSY), .. })
            || self.is_of_the_machine()
    }

    /// Returns true if this machine had no room for another process or file of any user.
    pub(super) fn is_of_the_machine(&self) -> bool {
        let errno = match self {
            Self::Start { errno, .. } => *errno,
            Self::Identity(IdentityError::Lookup { cause, .. }) => Some(*cause),
            Self::Payload(_)
            | Self::NoProgram
            | Self::TwoPrograms
            | Self::Nul { .. }
            | Self::VariableName { .. }
            | Self::Identity(_)
            | Self::UserNotAllowed { .. }
            | Self::Secret(_)
            | Self::Folder { .. }
            | Self::TooLong
            | Self::UserIsFull { .. } => None,
        };
        errno.is_some_and(|errno| NO_ROOM.contains(&errno))
    }

    /// The exit code of a shell for the same error.
    pub(super) fn exit_code(&self) -> Option<i32> {
        match self {
            Self::Start { errno: Some(Errno::ENOENT), .. } => Some(NOT_FOUND),
            Self::Start { .. } | Self::Folder { .. } | Self::TooLong => Some(NOT_EXECUTABLE),
            Self::Payload(_)
            | Self::NoProgram
            | Self::TwoPrograms
            | Self::Nul { .. }
            | Self::VariableName { .. }
            | Self::UserIsFull { .. }
            | Self::UserNotAllowed { .. }
            | Self::Secret(_)
            | Self::Identity(_) => None,
        }
    }
}

/// Looks at the files for a better reason than `errno`: a missing working folder or interpreter fails like a
/// missing program. May wait for a disk.
pub(super) fn look_closer(
    program: String,
    folder: Option<PathBuf>,
    errno: Option<Errno>,
) -> Option<CommandError> {
    if let Some(folder) = &folder
        && let Some(cause) = why_not_a_folder(folder)
    {
        return Some(CommandError::Folder { folder: folder.clone(), cause });
    }
    // A name without a slash is searched in PATH.
    let path = folder.unwrap_or_default().join(Some(&program).filter(|program| program.contains('/'))?);
    let why = why_not_a_program(&path, errno?)?;
    Some(CommandError::Start { program, why, errno })
}

fn why_not_a_folder(folder: &Path) -> Option<String> {
    match std::fs::metadata(folder) {
        Ok(metadata) if metadata.is_dir() => None,
        Ok(_) => Some("it is not a folder".to_owned()),
        Err(error) => Some(error.to_string()),
    }
}

/// The reason why an existing script cannot be started. The system does not report a missing interpreter.
fn why_not_a_program(path: &Path, errno: Errno) -> Option<String> {
    // Only plain files: opening a FIFO would wait for a writer.
    if !matches!(errno, Errno::ENOENT | Errno::ENOEXEC) || !path.metadata().ok()?.is_file() {
        return None;
    }
    let mut begin = [0; SHEBANG_BYTES_MAX];
    let read = std::fs::File::open(path).ok()?.read(&mut begin).ok()?;
    let line = begin[..read].split(|byte| *byte == b'\n').next().unwrap_or_default();
    match (errno, line.strip_prefix(b"#!")) {
        (Errno::ENOENT, Some(interpreter)) => {
            let interpreter = String::from_utf8_lossy(interpreter);
            let ends = if interpreter.ends_with('\r') { ": save it with Unix line ends" } else { "" };
            Some(format!("its first line names {interpreter:?}, which does not exist{ends}"))
        }
        (Errno::ENOEXEC, None) => Some("it has no #! line: add one, or start it with --command".to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_without_its_interpreter_says_so() {
        let folder = tempfile::tempdir().unwrap();
        let why = |name: &str, errno: Errno| {
            let closer = look_closer(name.to_owned(), Some(folder.path().to_owned()), Some(errno));
            closer.map(|error| error.to_string())
        };
        let says =
            |why: Option<String>, words: &str| assert!(why.as_ref().unwrap().contains(words), "{why:?}");
        for (name, text) in
            [("windows", "#!/bin/sh\r\ntrue\r\n"), ("old", "#!/opt/python9\n"), ("plain", "true\n")]
        {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        says(
            why("./windows", Errno::ENOENT),
            r#"its first line names "/bin/sh\r", which does not exist: save it with Unix line ends"#,
        );
        says(why("./old", Errno::ENOENT), r#""/opt/python9", which does not exist"#);
        says(why("./plain", Errno::ENOEXEC), "it has no #! line");
        assert_eq!(why("./absent", Errno::ENOENT), None);
        assert_eq!(why("./old", Errno::EACCES), None);
        // A name without a slash means a program in PATH.
        assert_eq!(why("old", Errno::ENOENT), None);
    }
}
