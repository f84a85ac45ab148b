//! The user column, which system crontabs have and those of users do not. A single line may not show it, but
//! many files do.

use super::Form;
use super::command::first_word;
use super::comment::columns;
use super::fields::{is_expression, split_expression};
use super::names::is_known_program;
use super::settings::setting;

/// Accounts that are common in user columns. A program of such a name has options behind it.
const ACCOUNTS: &[&str] = &[
    "apache", "centos", "debian", "ec2-user", "nginx", "nobody", "postgres", "root", "ubuntu", "www-data",
    "wwwrun",
];

/// Words of the shell and programs that begin many commands, beside the wrappers that names leave out.
const COMMANDS: &[&str] = &[
    "aws",
    "cat",
    "cp",
    "curl",
    "date",
    "docker",
    "find",
    "for",
    "gzip",
    "if",
    "kill",
    "logrotate",
    "ls",
    "mkdir",
    "mv",
    "pg_dump",
    "printf",
    "rm",
    "rsync",
    "run-parts",
    "ssh",
    "tar",
    "touch",
    "wget",
    "while",
];

/// The kind of crontab that the lines of a file show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// All lines fit the crontab of one user.
    Nothing,
    /// This line has a user column, or says that all have one.
    UserColumn {
        /// The line's number, counted from 1.
        line: usize,
    },
    /// This line belongs to an anacrontab: a period, a delay, a name and a command.
    Anacrontab {
        /// The line's number, counted from 1.
        line: usize,
    },
}

/// Looks for lines that show the kind of a crontab.
pub fn shown(text: &str) -> Shown {
    let lines =
        text.lines().enumerate().map(|(index, line)| (index + 1, line.trim_matches([' ', '\t', '\r'])));
    let mut header = None;
    let mut is_headed_rightly = true;
    for (line, text) in lines {
        if let Some(comment) = text.strip_prefix('#') {
            header = header.or_else(|| columns(comment).filter(|header| header.has_user).map(|_| line));
        } else if setting(text).is_some_and(|(name, _)| name == "START_HOURS_RANGE") || is_of_anacron(text) {
            return Shown::Anacrontab { line };
        } else if setting(text).is_none() && !text.is_empty() {
            let (_, rest) = split_expression(text.strip_prefix('-').unwrap_or(text));
            if account(rest).is_some() {
                return Shown::UserColumn { line };
            }
            is_headed_rightly &= may_be_user(first_word(rest));
        }
    }
    match header {
        Some(line) if is_headed_rightly => Shown::UserColumn { line },
        _ => Shown::Nothing,
    }
}

/// The first word of a command, if it looks like a user: it is no known program, and a path or `cd` follows it.
pub fn likely_user(command: &str) -> Option<&str> {
    let mut words = command.split_ascii_whitespace();
    let (first, next) = (words.next()?, words.next()?);
    (may_be_user(first) && !first.contains('.') && (next.starts_with('/') || next == "cd")).then_some(first)
}

/// Reports whether a line of a system crontab lacks the user before its command.
pub fn lacks_user(line: &str) -> bool {
    split(split_expression(line).1, Form::System).is_err()
}

/// Splits off the user column, if the file has one.
pub(super) fn split(rest: &str, form: Form) -> Result<(Option<String>, &str), String> {
    let first = first_word(rest);
    match form {
        Form::User => match account(rest) {
            Some(user) => Err(format!(
                "`{user}` looks like the user column of /etc/crontab and /etc/cron.d: import the file as a system crontab, or take the user out"
            )),
            None => Ok((None, rest)),
        },
        Form::System => {
            let command = rest[first.len()..].trim_start_matches([' ', '\t']);
            if command.is_empty() {
                return Err("the line has no command after the user column: is it the crontab of one user?"
                    .to_owned());
            }
            if !may_be_user(first) {
                return Err(format!(
                    "`{first}` is not a user name: a system crontab names one before the command"
                ));
            }
            Ok((Some(first.to_owned()), command))
        }
    }
}

/// The account that a command begins with, if it is one and not a program with options.
fn account(rest: &str) -> Option<&str> {
    let first = first_word(rest);
    let next = rest[first.len()..].trim_start_matches([' ', '\t']);
    let is_account = ACCOUNTS.contains(&first) && !next.is_empty() && !next.starts_with('-');
    is_account.then_some(first)
}

/// Reports whether a word is a name that `useradd` accepts, and no known program. FreeBSD's names with a
/// group or a login class behind them are refused.
fn may_be_user(name: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'$');
    let is_name = !name.is_empty() && !name.starts_with(['-', '.']) && name.bytes().all(fits);
    is_name && !is_known_program(name) && !COMMANDS.contains(&name)
}

/// Reports whether a line belongs to an anacrontab: `7 25 cron.weekly nice run-parts …`. In a crontab the
/// third field is no name, and no program has a number for a name.
fn is_of_anacron(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let (Some(period), Some(delay), Some(name), Some(_command)) =
        (words.next(), words.next(), words.next(), words.next())
    else {
        return false;
    };
    let is_number = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic());
    if !is_number(delay) || !is_word {
        return false;
    }
    let (expression, _) = split_expression(line);
    period.starts_with('@') || (is_number(period) && !is_expression(expression))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_show_their_kind() {
        for (text, expected) in [
            ("17 * * * * cd / && run-parts /etc/cron.hourly\n", Shown::Nothing),
            ("5 3 * * * nginx -s reload\n@daily postgres\n", Shown::Nothing),
            ("A=b\n5 3 * * * /bin/a\n-@daily ubuntu /bin/b\n", Shown::UserColumn { line: 3 }),
            ("# m h dom mon dow user  command\n5 3 * * * anna /bin/b\n", Shown::UserColumn { line: 1 }),
            (
                "#minute hour mday month wday who command\n5 3 * * * anna /bin/b\n",
                Shown::UserColumn { line: 1 },
            ),
            // Copied with its header from /etc/crontab.
            ("# m h dom mon dow user  command\n5 3 * * * /bin/b\n", Shown::Nothing),
            ("START_HOURS_RANGE=3-22\n", Shown::Anacrontab { line: 1 }),
            ("7 25 cron.weekly nice run-parts /etc/cron.weekly\n", Shown::Anacrontab { line: 1 }),
            ("@monthly 45 cron.monthly nice run-parts /etc/cron.monthly\n", Shown::Anacrontab { line: 1 }),
            ("7 5 L jan mon /bin/a\n", Shown::Nothing),
        ] {
            assert_eq!(shown(text), expected, "{text}");
        }
    }

    #[test]
    fn a_program_is_no_user() {
        for line in [
            "cd /srv && php a",
            "[ -x /a ] && /a",
            "python3 /a.py",
            "rsync -a /a /b",
            "/bin/a b",
            "A=b /bin/a",
        ] {
            assert!(split(line, Form::System).is_err(), "{line}");
        }
        assert_eq!(split("git \t/bin/a b", Form::System), Ok((Some("git".to_owned()), "/bin/a b")));
    }
}
