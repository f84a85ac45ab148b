//! Finds out whether a command could start, and starts nothing.
//!
//! - PROBE-2: a check passes the guards of a run first, and looks at files with the rights of the command's user. It looks
//!   only at those that a run would reach first.

use std::ffi::OsString;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use belfry_sdk::pb;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat};

use super::error::CommandError;
use super::first_program::{line_of, start_of};
use super::identity::{Identity, IdentityError, in_home};
use super::start::with_rights_of;
use super::{Invocation, OfHost};

/// The search path of a process without `PATH`.
const USUAL_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
/// Bytes of a script in which its interpreter is looked for.
const FIRST_LINE_BYTES_MAX: u64 = 256;

/// Gives the things that were checked, or the obstacle.
pub(crate) async fn check(of_host: OfHost, asked: pb::Check) -> Result<String, String> {
    try_check(&of_host, asked).await.map_err(|error| error.to_string())
}

async fn try_check(of_host: &OfHost, asked: pb::Check) -> Result<String, CommandError> {
    let mut invocation = Invocation::read(asked.payload)?;
    let identity = invocation
        .prepare(of_host, |secrets, wanted| crate::secrets::read_all(secrets, &wanted, &asked.namespace))
        .await?;
    let (program, user) = (invocation.program.clone(), invocation.user.clone());
    let looked = with_rights_of(identity.clone(), move || look(&invocation, identity.as_ref())).await;
    looked.unwrap_or_else(|cause| match user {
        Some(user) if cause.raw_os_error() == Some(Errno::EPERM as i32) => {
            Err(IdentityError::NotAllowed { user }.into())
        }
        Some(_) | None => Err(CommandError::Start { program, why: cause.to_string(), errno: None }),
    })
}

fn look(invocation: &Invocation, identity: Option<&Identity>) -> Result<String, CommandError> {
    let variable = |wanted: &str| {
        invocation.environment.iter().find(|(name, _)| name == wanted).map(|(_, value)| OsString::from(value))
    };
    let path = variable("PATH").or_else(|| std::env::var_os("PATH")).unwrap_or_else(|| USUAL_PATH.into());
    let expanded = |word: &str| match (word.strip_prefix("~/"), variable("HOME")) {
        (Some(rest), Some(home)) => Ok(Path::new(&home).join(rest)),
        _ => in_home(word.into(), identity),
    };
    // The answer has only the schedule's own words: a run would not show a home, or a place in the path.
    let mut checked: Vec<String> = invocation.user.iter().map(|user| format!("user {user}")).collect();
    let mut folder = PathBuf::new();
    if let Some(given) = &invocation.folder {
        folder = entered(given.clone(), given)?;
        checked.push("working folder".to_owned());
    }
    let line = line_of(&invocation.program, &invocation.arguments);
    let starts = |word: &str, file: &Path, folder: &Path, by_shell| {
        let checked = found(file, folder, &path).and_then(|file| has_interpreter(&file, folder, by_shell));
        checked.map_err(|why| CommandError::Start { program: word.to_owned(), why, errno: None })
    };
    starts(&invocation.program, Path::new(&invocation.program), &folder, false)?;
    checked.push(format!("{} {}", if line.is_some() { "shell" } else { "program" }, invocation.program));
    // A file of bash can define functions, and change the path.
    let start = if variable("BASH_ENV").is_none() { line.map(start_of) } else { None };
    let start = start.unwrap_or_default();
    if let Some(next) = start.folder {
        folder = entered(folder.join(expanded(next)?), Path::new(next))?;
        checked.push(format!("folder {next}"));
    }
    if let Some(first) = start.program {
        starts(first, &expanded(first)?, &folder, true)?;
        checked.push(format!("program {first}"));
    }
    Ok(checked.join(", "))
}

fn entered(folder: PathBuf, written: &Path) -> Result<PathBuf, CommandError> {
    // The dot needs the right to enter the folder.
    match folder.join(".").metadata() {
        Ok(_) => Ok(folder),
        Err(cause) => Err(CommandError::Folder { folder: written.to_owned(), cause: cause.to_string() }),
    }
}

/// The file that would be started. A name without a slash is searched in `path`.
fn found(program: &Path, folder: &Path, path: &OsString) -> Result<PathBuf, String> {
    let executable = |file: PathBuf| {
        let is_file = file.metadata().map_err(|cause| cause.to_string())?.is_file();
        let may_start = is_file && faccessat(AT_FDCWD, &file, AccessFlags::X_OK, AtFlags::AT_EACCESS).is_ok();
        may_start.then_some(file).ok_or_else(|| "it is not executable for this user".to_owned())
    };
    if program.as_os_str().as_encoded_bytes().contains(&b'/') {
        return executable(folder.join(program));
    }
    let first =
        std::env::split_paths(path).find_map(|place| executable(folder.join(place).join(program)).ok());
    first.ok_or_else(|| "it is not in the PATH".to_owned())
}

/// Refuses a script whose interpreter is missing. A shell runs a text without `#!` itself, and the system does not.
fn has_interpreter(program: &Path, folder: &Path, by_shell: bool) -> Result<(), String> {
    let mut begin = Vec::new();
    let read =
        std::fs::File::open(program).and_then(|file| file.take(FIRST_LINE_BYTES_MAX).read_to_end(&mut begin));
    let line = begin.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let words = line.strip_prefix(b"#!").map(String::from_utf8_lossy);
    let why = match words.as_ref().and_then(|words| words.split([' ', '\t']).find(|word| !word.is_empty())) {
        Some(interpreter) if folder.join(interpreter).exists() => return Ok(()),
        Some(interpreter) if interpreter.ends_with('\r') => {
            "its interpreter is not found: save it with Unix line ends"
        }
        Some(_) => "the interpreter in its first line is not found",
        None if by_shell || read.is_err() || begin.contains(&0) => return Ok(()),
        None => "it has no #! line",
    };
    Err(why.to_owned())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use belfry_sdk::pb;
    use prost::Message as _;

    use super::super::Users;
    use super::*;

    #[belfry_limit::test]
    async fn a_check_names_the_obstacle_and_starts_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let script = |name: &str, text: &str, mode| {
            std::fs::write(folder.path().join(name), text).unwrap();
            std::fs::set_permissions(folder.path().join(name), std::fs::Permissions::from_mode(mode))
                .unwrap();
        };
        script("pay", "#!/bin/sh\ntouch paid\n", 0o700);
        script("plain", "touch paid\n", 0o700);
        script("closed", "#!/bin/sh\n", 0o600);
        script("odd", "#!/secret/shell TOKEN=abc\n", 0o700);
        script("windows", "#!/bin/sh\r\n", 0o700);
        let inside = pb::CommandTarget {
            working_directory: folder.path().display().to_string(),
            ..Default::default()
        };
        let line = |line: &str| pb::CommandTarget { shell: line.to_owned(), ..inside.clone() };
        let argv = |argv: &[&str]| pb::CommandTarget {
            argv: argv.iter().map(|&word| word.into()).collect(),
            ..inside.clone()
        };
        for (target, expected) in [
            (line("./pay all > log"), Ok("/pay")),
            (line("./plain"), Ok("/plain")),
            (line("echo x > paid"), Ok("shell /bin/sh")),
            (argv(&["./plain"]), Err("no #! line")),
            (line("./closed"), Err("not executable")),
            (line("./windows"), Err("Unix line ends")),
            (line("./odd"), Err("interpreter")),
            (line("no-such-program"), Err("not in the PATH")),
            (line("cd gone; rm -r old"), Err("cannot enter")),
            (argv(&["/no/bash", "-c", "./pay"]), Err("/no/bash")),
            (pb::CommandTarget { user: "no-such-user".into(), ..line("./pay") }, Err("there is no user")),
        ] {
            let result = check(OfHost::default(), asking(&target)).await;
            let is_expected = match (&result, expected) {
                (Ok(checked), Ok(end)) => checked.ends_with(end),
                (Err(obstacle), Err(part)) => {
                    obstacle.contains(part) && !obstacle.contains("secret") && !obstacle.contains("/usr")
                }
                _ => false,
            };
            assert!(is_expected, "{target:?}: {result:?}");
        }
        assert_eq!(folder.path().read_dir().unwrap().count(), 5, "a command has run");

        // PROBE-2: the guard answers before any file or user is looked at.
        let hidden = pb::CommandTarget { user: "no-such-user".into(), ..line("./closed") };
        let refused =
            check(OfHost { users: Users::new(vec!["shop".into()]), secrets: None }, asking(&hidden))
                .await
                .unwrap_err();
        assert!(refused.contains("--allow-user") && !refused.contains("closed"), "{refused}");
    }

    #[tokio::test]
    async fn a_secret_must_be_in_the_folder_of_the_namespace() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("shop")).unwrap();
        std::fs::write(folder.path().join("shop/key"), "hunter2").unwrap();
        let of_host =
            OfHost { secrets: Some(crate::Secrets::new(folder.path()).unwrap()), ..OfHost::default() };
        for (name, can_start) in [("key", true), ("typo", false)] {
            let secrets = [("KEY".to_owned(), name.to_owned())].into();
            let target = pb::CommandTarget { shell: "true".into(), secrets, ..Default::default() };
            let result = check(of_host.clone(), asking(&target)).await;
            assert!(result.is_ok() == can_start && !format!("{result:?}").contains("hunter2"), "{result:?}");
        }
    }

    fn asking(target: &pb::CommandTarget) -> pb::Check {
        pb::Check { payload: target.encode_to_vec().into(), namespace: "shop".into(), ..Default::default() }
    }
}
