//! Finds the crontabs at a path, and the form of their lines.
//!
//! - COLUMN-1: a flag, the place of a file or its lines tell if a user stands before the command. A file whose
//!   lines contradict the expected form is refused completely: otherwise half of it would be misread without
//!   a word.

use std::path::Path;

use belfry_files::{Shape, Text};
use belfry_timing::crontab::{self, Cron, Crontab, CrontabEntry, Form, Shown};

use super::{CrontabArgs, marks, semantics};
use crate::ImportError;
use crate::plan::{Change, Rejected, Remarks};
use crate::{Found, input};

/// A crontab with facts about its file.
pub(super) struct CrontabFile {
    /// The name of the file, if there are several.
    name: Option<String>,
    /// Its text, without the lines that Belfry has taken over.
    pub(super) text: String,
    /// Number of these lines.
    pub(super) marked: usize,
    /// The last line, if no line break ends it.
    open_line: Option<usize>,
    pub(super) form: Form,
    /// The user whose crontab it is.
    pub(super) user: Option<String>,
    /// True if cron itself reads this file, false for a copy.
    is_original: bool,
}

impl CrontabFile {
    pub(super) fn place(&self, line: usize) -> String {
        match &self.name {
            Some(name) => format!("{name} line {line}"),
            None => format!("line {line}"),
        }
    }

    /// A changed meaning that holds for all lines of the file.
    pub(super) fn change(&self, crontab: &Crontab, cron: Option<Cron>, has_owner: bool) -> Option<Change> {
        let meaning = if self.is_original {
            if cron == Some(Cron::Cronie) {
                return None;
            }
            let line = self.place(semantics::bad_line(crontab, self.form)?);
            format!(
                "the cron of Debian and Ubuntu cannot read {line}, and so ignores the whole file; cronie runs the other lines"
            )
        } else if has_owner {
            return None;
        } else {
            let words: Option<Vec<_>> =
                crontab.entries.iter().map(|entry| crontab::likely_user(&entry.command)).collect();
            let word = *words?.first()?;
            format!(
                "`{word}` is read as a program, but may be a user column: if it is, give --system; if not, name the crontab's owner with --user"
            )
        };
        Some(Change { field: "file".to_owned(), meaning })
    }

    /// Adds remarks on an entry of a file that does not end with a line break.
    pub(super) fn remark_on_its_end(&self, entry: &CrontabEntry, cron: Option<Cron>, remarks: &mut Remarks) {
        let Some(open_line) = self.open_line else { return };
        let is_last = open_line == entry.line;
        match (self.is_original, cron) {
            (true, None | Some(Cron::Debian)) => remarks.change(
                "line break",
                "the file ends without one: the cron of Debian and Ubuntu ignores all of it, cronie the last line",
            ),
            (true, Some(Cron::Cronie)) if is_last => {
                remarks.change("line break", "the file ends without one: cronie ignores this line");
            }
            (false, _) if is_last => {
                remarks.note("no line break after it: cron ignores such a line, or the end of the file is missing");
            }
            (_, _) => {}
        }
    }
}

/// The form of the lines of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileKind {
    /// The command follows the time.
    OneUser,
    /// A crontab without a user column, in a file that is called after its user.
    PerUser,
    System,
}

/// Reads the files at the path that was given.
pub(super) fn read(
    args: &CrontabArgs,
    cron: Option<Cron>,
    found: &mut Found,
) -> Result<Vec<CrontabFile>, ImportError> {
    let path = args.file.as_deref().unwrap_or("-");
    if args.per_user && path == "-" {
        return Err(ImportError::usage("--per-user needs files that are named after their users, not stdin"));
    }
    let known = match (args.system, args.per_user) {
        (true, _) => Some(FileKind::System),
        (_, true) => Some(FileKind::PerUser),
        (false, false) => None,
    };
    let mut shape = Shape::default();
    let Some(paths) = input::files_of(path)? else {
        let place = Path::new(path);
        let text = text_of(place, &mut shape).map_err(ImportError::usage)?;
        let kind = known.or_else(|| kind_of_file(place));
        if kind.is_none() && may_be_per_user(place) {
            let name = place.file_name().unwrap_or_default().to_string_lossy();
            return Err(ImportError::usage(format!(
                "{path}: whose crontab is this? --per-user reads it as that of the user {name}; if {name} is not a user, give it on stdin: `belfry import crontab - < {}`",
                belfry_schedule::text::quoted(&place.to_string_lossy())
            )));
        }
        let kind = kind.unwrap_or(FileKind::OneUser);
        refusal(&text, kind).map_or(Ok(()), |why| Err(ImportError::usage(format!("{path}: {why}"))))?;
        return Ok(vec![file(None, place, text, kind)]);
    };
    let texts: Vec<_> = paths.into_iter().map(|path| (text_of(&path, &mut shape), path)).collect();
    let shows_users = |text: &str| matches!(crontab::shown(text), Shown::UserColumn { .. });
    let shows_users = || texts.iter().any(|(text, _)| text.as_ref().is_ok_and(|text| shows_users(text)));
    let kind = known
        .or_else(|| kind_of_folder(Path::new(path)))
        .or_else(|| shows_users().then_some(FileKind::System));
    let Some(kind) = kind else {
        return Err(ImportError::usage(format!(
            "{path}: whose crontabs are these? --system reads them as those of /etc/cron.d, --per-user as those of /var/spool/cron, one file per user; import others one by one"
        )));
    };
    let mut files = Vec::new();
    for (text, path) in texts {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let refused = |reason| Rejected { place: name.clone(), text: "the file".to_owned(), reason };
        match (is_read(&name, kind, cron), text) {
            (Read::Yes, Ok(text)) => match refusal(&text, kind) {
                None => files.push(file(Some(name), &path, text, kind)),
                Some(reason) => found.rejected.push(refused(reason)),
            },
            (Read::Yes, Err(reason)) => found.rejected.push(refused(reason)),
            (Read::No, _) => {
                found.remarks.push(format!("{name}: ignored: cron does not read files with such names"));
            }
            (Read::ByCronieOnly, _) => {
                let reason = "cronie reads it, the cron of Debian and Ubuntu does not, because of the other signs than letters, digits, `-` and `_` in its name: --cron says which one runs it";
                found.rejected.push(refused(reason.to_owned()));
            }
        }
    }
    Ok(files)
}

fn file(name: Option<String>, path: &Path, text: String, kind: FileKind) -> CrontabFile {
    let (form, user) = match kind {
        FileKind::OneUser => (Form::User, None),
        FileKind::PerUser => (Form::User, path.file_name().map(|name| name.to_string_lossy().into_owned())),
        FileKind::System => (Form::System, None),
    };
    let open_line = (!text.ends_with('\n')).then(|| text.lines().count());
    let (marked, text) = (marks::read(text.as_bytes()).len(), marks::blanked(&text));
    CrontabFile { name, text, marked, open_line, form, user, is_original: kind != FileKind::OneUser }
}

fn text_of(path: &Path, shape: &mut Shape) -> Result<String, String> {
    decoded(path, &belfry_files::read_bytes(path).map_err(|error| error.to_string())?, shape)
}

/// A crontab of this host. That of the system has no user.
pub(super) fn installed(place: &str, bytes: &[u8], user: Option<&str>) -> Result<CrontabFile, String> {
    let text = decoded(Path::new(place), bytes, &mut Shape::default())?;
    let kind = if user.is_some() { FileKind::PerUser } else { FileKind::System };
    Ok(file(Some(place.to_owned()), Path::new(user.unwrap_or_default()), text, kind))
}

fn decoded(path: &Path, bytes: &[u8], shape: &mut Shape) -> Result<String, String> {
    // Upholds TEXT-2: the reader of crontabs refuses each undecodable line by itself, and reads the others.
    let text = Text::decode(bytes).with_plain_lines().lossy();
    shape.crontab(&text).map_err(|excess| format!("{}: {excess}", belfry_files::title(path)))?;
    Ok(text)
}

/// The reason why a file cannot be read as this kind, if there is one (COLUMN-1).
fn refusal(text: &str, kind: FileKind) -> Option<String> {
    match (crontab::shown(text), kind) {
        (Shown::Anacrontab { line }, _) => Some(format!(
            "line {line} is an anacrontab entry, which runs some time after boot: write schedules for them by hand"
        )),
        (Shown::Nothing, _) if text.starts_with("#!") && crontab::parse(text).entries.is_empty() => {
            Some("is a script, not a crontab: give it a schedule with `belfry schedule create NAME --cron … --command PATH`".to_owned())
        }
        (Shown::UserColumn { line }, FileKind::OneUser | FileKind::PerUser) => Some(format!(
            "line {line} has a user before the command, as in /etc/crontab: import the file with --system; or take the user out, if no other line has one"
        )),
        (Shown::UserColumn { .. } | Shown::Nothing, _) => None,
    }
}

/// The kind of a crontab by the path of its file, if that tells.
fn kind_of_file(path: &Path) -> Option<FileKind> {
    let folder = path.parent()?;
    let is_crontab = path.file_name()? == "crontab";
    let is_in_etc = folder.file_name().is_some_and(|folder| folder == "etc");
    if is_crontab && is_in_etc { Some(FileKind::System) } else { kind_of_folder(folder) }
}

/// The kind of crontabs by the name of their folder: /etc/cron.d, /var/spool/cron/crontabs (Debian),
/// /var/spool/cron (Red Hat), /var/spool/cron/tabs (SUSE), and copies of them.
fn kind_of_folder(path: &Path) -> Option<FileKind> {
    let name = path.file_name()?.to_string_lossy();
    let is_spool = ["cron/crontabs", "cron/tabs", "spool/cron"].iter().any(|spool| path.ends_with(spool));
    match &*name {
        _ if is_spool => Some(FileKind::PerUser),
        name if name.ends_with("cron.d") => Some(FileKind::System),
        _other => None,
    }
}

/// Returns true if the name of the folder suggests one file per user. Such a folder may also have one file
/// per machine.
fn may_be_per_user(file: &Path) -> bool {
    let folder = file.parent().and_then(Path::file_name);
    folder.is_some_and(|folder| folder.to_string_lossy().ends_with("crontabs"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Read {
    Yes,
    No,
    ByCronieOnly,
}

/// Tells whether cron reads a file of this name.
fn is_read(name: &str, kind: FileKind, cron: Option<Cron>) -> Read {
    let by = |cron| crontab::is_read_by(cron, name);
    let is_read = match (kind, cron) {
        // An interrupted `crontab -e` leaves a file `tmp.…` behind.
        (FileKind::PerUser | FileKind::OneUser, _) => by(Cron::Cronie) && !name.starts_with("tmp."),
        (FileKind::System, Some(cron)) => by(cron),
        // Names with `.dpkg-` come from Debian's package manager.
        (FileKind::System, None) if by(Cron::Cronie) && !by(Cron::Debian) && !name.contains(".dpkg-") => {
            return Read::ByCronieOnly;
        }
        (FileKind::System, None) => by(Cron::Debian),
    };
    if is_read { Read::Yes } else { Read::No }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crontabs_are_known_by_their_place() {
        for path in ["/etc/crontab", "/etc/cron.d/backup", "backup-of/etc/cron.d/x"] {
            assert_eq!(kind_of_file(Path::new(path)), Some(FileKind::System), "{path}");
        }
        for path in
            ["/var/spool/cron/crontabs/anna", "web1/spool/cron/anna", "cron/crontabs/anna", "cron/tabs/anna"]
        {
            assert_eq!(kind_of_file(Path::new(path)), Some(FileKind::PerUser), "{path}");
        }
        for path in ["crontab", "-", "/home/anna/crontab", "/home/cron/anna", "crontabs/web1", ""] {
            assert_eq!(kind_of_file(Path::new(path)), None, "{path}");
        }
    }

    #[test]
    fn which_files_of_a_folder_are_read() {
        let of_system = |name, cron| is_read(name, FileKind::System, cron);
        assert_eq!(of_system("nightly.cron", None), Read::ByCronieOnly);
        assert_eq!(of_system("nightly.cron", Some(Cron::Cronie)), Read::Yes);
        assert_eq!(of_system("nightly.cron", Some(Cron::Debian)), Read::No);
        for name in [".placeholder", "shop.dpkg-old", "shop~", "shop.rpmsave"] {
            assert_eq!(of_system(name, None), Read::No, "{name}");
        }
        assert_eq!(is_read("anna.b", FileKind::PerUser, None), Read::Yes);
        assert_eq!(is_read("tmp.XJ3k", FileKind::PerUser, None), Read::No);
    }
}
