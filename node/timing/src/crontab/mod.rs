//! Reads crontabs for an import: the lines that can become schedules, and the others, each with a reason.
//!
//! ```text
//! text ── shown ──► a user column? an anacrontab?          (the caller chooses the form)
//!   └──── read ───► entries, unsupported lines ── names ──► a name for each
//!          settings · comment · command · fields · user_column
//! ```
//!
//! - TAB-1: every line that is not blank, a comment or an environment setting is in exactly one of the two
//!   lists.
//! - TAB-2: the reader guesses nothing. A line whose meaning would change in silence is unsupported, and so
//!   is each line below a setting that cannot be read.
//! - TAB-3: every entry's expression and zone are accepted by
//!   [`Timing::parse_cron`](crate::Timing::parse_cron).
//! - See also NAMING-1 in [`mod@names`].

mod command;
mod comment;
mod fields;
mod names;
mod reader;
mod settings;
mod user_column;

use std::collections::BTreeMap;
use std::time::Duration;

pub use self::names::{lock_file, names, program_name};
pub use self::user_column::{Shown, lacks_user, likely_user, shown};

/// A line that can become a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrontabEntry {
    /// The line's number, counted from 1.
    pub line: usize,
    /// The five fields separated by single blanks, or the macro, as the file has them.
    pub written: String,
    /// The expression for Belfry: a random value (`0~59`) has become a stable one (`H(0-59)`).
    pub expression: String,
    /// The zone of the last `CRON_TZ=` above, in IANA's spelling. `None` means the machine's zone, which is
    /// not in the file.
    pub time_zone: Option<String>,
    /// The user column of a system crontab.
    pub user: Option<String>,
    /// The longest delay of a run, from `RANDOM_DELAY`.
    pub spread: Option<Duration>,
    /// The command for the shell, with `\%` read as `%`.
    pub command: String,
    /// The input of the command: the text after the first bare `%`. Further ones are line breaks.
    pub stdin: Option<String>,
    /// True if the line has cronie's option `-n`: only a run that fails sends mail.
    pub mails_failures_only: bool,
    /// The settings in force at this line, without those for cron (`CRON_TZ`, `RANDOM_DELAY`).
    pub environment: BTreeMap<String, String>,
    /// All lines of the comment right above.
    pub comment: Option<String>,
    /// Notes for the person who imports this line.
    pub notes: Vec<String>,
}

/// A line that cannot become a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported {
    /// The line's number, counted from 1.
    pub line: usize,
    /// The line, without surrounding blanks.
    pub text: String,
    /// The reason, and the way out.
    pub reason: String,
}

/// A crontab's lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Crontab {
    /// Lines that can become schedules, in the order of the file.
    pub entries: Vec<CrontabEntry>,
    /// Lines that cannot become schedules.
    pub unsupported: Vec<Unsupported>,
}

/// Form of the lines of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// `crontab -l`: the command follows the time fields.
    User,
    /// `/etc/crontab` and `/etc/cron.d`: a user stands between them.
    System,
}

/// The program that runs a crontab. Both programs come from Vixie's cron, and read some lines differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cron {
    /// The `cron` of Debian and Ubuntu.
    Debian,
    /// The `cronie` of Red Hat, Fedora, SUSE and Arch.
    Cronie,
}

/// Reads a crontab. The default for `cron` is cronie.
pub fn read(text: &str, form: Form, cron: Option<Cron>) -> Crontab {
    reader::read(text, form, cron)
}

/// Reads the text of one user's crontab.
pub fn parse(text: &str) -> Crontab {
    read(text, Form::User, None)
}

/// Reports whether a cron reads a file of this name in `/etc/cron.d`. Package managers and editors leave
/// other files there (`backup.dpkg-old`).
pub fn is_read_by(cron: Cron, file_name: &str) -> bool {
    match cron {
        Cron::Debian => {
            let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
            !file_name.is_empty() && file_name.bytes().all(fits)
        }
        Cron::Cronie => {
            let is_hidden = file_name.is_empty() || file_name.starts_with(['.', '#']);
            let is_left_over =
                ["~", ".rpmsave", ".rpmorig", ".rpmnew"].iter().any(|end| file_name.ends_with(end));
            !is_hidden && !is_left_over
        }
    }
}
