//! Reads the lines of a crontab from top to bottom. A setting holds for the lines below it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::comment::Comment;
use super::fields::{for_belfry, is_sixth_field, normalised, split_expression};
use super::{Cron, Crontab, CrontabEntry, Form, Unsupported, command, settings, user_column};
use crate::{HashSeed, NeverFiring, TimeZone, Timing};

/// The longest delay, in minutes: a day. cronie ignores longer ones.
const RANDOM_DELAY_MAX: u32 = 24 * 60;
/// The character in place of bytes that are no UTF-8, and NUL, which no command can have.
const UNREADABLE: [char; 2] = [char::REPLACEMENT_CHARACTER, '\0'];

pub(super) fn read(text: &str, form: Form, cron: Option<Cron>) -> Crontab {
    let mut reader = Reader {
        form,
        cron,
        crontab: Crontab::default(),
        environment: BTreeMap::new(),
        zone: Zone::default(),
        delay: Delay::default(),
        broken_setting: None,
        judged: BTreeMap::new(),
        comment: Comment::default(),
    };
    for (index, line) in text.lines().enumerate() {
        let line = Line { number: index + 1, text: line.trim_matches([' ', '\t', '\r']) };
        if let Err(reason) = reader.read(line) {
            let Line { number, text } = line;
            reader.crontab.unsupported.push(Unsupported { line: number, text: text.to_owned(), reason });
        }
    }
    reader.crontab
}

#[derive(Clone, Copy)]
struct Line<'a> {
    number: usize,
    text: &'a str,
}

/// The state between two lines: the entries so far, and the settings in force.
struct Reader {
    form: Form,
    cron: Option<Cron>,
    crontab: Crontab,
    environment: BTreeMap<String, String>,
    zone: Zone,
    delay: Delay,
    /// The line of a setting that cannot be read (TAB-2).
    broken_setting: Option<usize>,
    /// The comment right above.
    comment: Comment,
    /// Verdicts on expressions in zones, because large crontabs repeat them.
    judged: BTreeMap<(String, String), Result<Vec<String>, String>>,
}

/// The value of `CRON_TZ`.
#[derive(Default)]
enum Zone {
    /// No value: the zone of the machine.
    #[default]
    Machine,
    Named(TimeZone),
    /// An unknown name: the lines below it have no known meaning (TAB-2).
    Unknown {
        line: usize,
    },
}

/// The value of `RANDOM_DELAY`.
#[derive(Default)]
enum Delay {
    #[default]
    None,
    UpTo(Duration),
    /// A value that cron ignores.
    Ignored(String),
}

impl Reader {
    fn read(&mut self, line: Line<'_>) -> Result<(), String> {
        if let Some(text) = line.text.strip_prefix('#') {
            self.comment.add(text);
            return Ok(());
        }
        let comment = self.comment.take();
        if line.text.is_empty() {
            return Ok(());
        }
        let is_readable = !line.text.contains(UNREADABLE);
        match settings::setting(line.text) {
            Some((name, value)) if is_readable => self.set(line.number, name, value),
            Some(_) => Err(self.broken(line.number, "is not UTF-8: convert the file first")),
            None if settings::is_meant_as_setting(line.text) => {
                let why = "is neither an entry nor a setting: write NAME=value, the name of letters, digits and `_`";
                Err(self.broken(line.number, why))
            }
            None if is_readable => self.entry(line, comment),
            None => Err("is not UTF-8: convert the file first".to_owned()),
        }
    }

    fn broken(&mut self, line: usize, why: &str) -> String {
        self.broken_setting.get_or_insert(line);
        format!("{why}; the lines below need it")
    }

    fn set(&mut self, line: usize, name: &str, value: &str) -> Result<(), String> {
        match (name, self.cron) {
            ("RANDOM_DELAY", None | Some(Cron::Cronie)) => {
                let minutes = value.trim().parse().ok().filter(|minutes: &u32| *minutes <= RANDOM_DELAY_MAX);
                self.delay = match minutes {
                    None => Delay::Ignored(value.to_owned()),
                    Some(0) => Delay::None,
                    Some(minutes) => Delay::UpTo(Duration::from_secs(u64::from(minutes) * 60)),
                };
                Ok(())
            }
            ("CRON_TZ", None | Some(Cron::Cronie)) => {
                if value.is_empty() {
                    self.zone = Zone::Machine;
                    return Ok(());
                }
                let zone = TimeZone::parse(value);
                self.zone = zone.clone().map_or(Zone::Unknown { line }, Zone::Named);
                zone.map(drop).map_err(|error| error.to_string())
            }
            // For Debian's cron these two names are variables of the command as well.
            (_variable, _) => {
                self.environment.insert(name.to_owned(), value.to_owned());
                Ok(())
            }
        }
    }

    fn entry(&mut self, line: Line<'_>, mut comment: Option<String>) -> Result<(), String> {
        if let Some(setting) = self.broken_setting {
            return Err(format!("line {setting}, a setting, cannot be read: correct it first"));
        }
        let (text, is_quiet) = match line.text.strip_prefix('-') {
            // The `-` means "do not log this". No time field begins with it.
            Some(rest) => (rest, true),
            None => (line.text, false),
        };
        let (written, rest) = split_expression(text);
        let (zone, time_zone) = match &self.zone {
            Zone::Machine => (TimeZone::utc(), None),
            Zone::Named(zone) => (zone.clone(), Some(zone.name().to_owned())),
            Zone::Unknown { line } => {
                return Err(format!("the time zone set in line {line} is unknown: correct it first"));
            }
        };
        let expression = for_belfry(written);
        let warnings = self.judged(&expression, &zone)?;
        if rest.is_empty() {
            return Err("the line has no command: add one after the time fields".to_owned());
        }
        if let Some(word) = Some(command::first_word(rest)).filter(|word| is_sixth_field(word)) {
            return Err(format!(
                "`{word}` looks like a sixth time field, but a crontab has five: remove the seconds or the year"
            ));
        }
        let (user, rest) = user_column::split(rest, self.form)?;
        let (options, rest) = command::split_options(rest)?;
        let (command, stdin) = command::split_stdin(rest, self.cron);
        if command.trim().is_empty() {
            return Err("the command is empty before `%`: write it before the input".to_owned());
        }
        let mut notes = self.notes(warnings);
        if comment.take_if(|comment| comment.contains(UNREADABLE)).is_some() {
            notes.push(
                "the comment above is not UTF-8, so it is no description: save the file as UTF-8".to_owned(),
            );
        }
        if is_quiet {
            notes.push("the `-` in front keeps cron from logging it; runs are in the ledger".to_owned());
        }
        if !options.is_empty() {
            notes.push(format!(
                "`{options}` is for cron, and is not part of the command; here all output is kept, and one run waits for the other"
            ));
        }
        if stdin.is_some() {
            notes.push(command::about_percent(&command).to_owned());
        }
        if written.contains('~') {
            notes.push(
                "cron picks another random time whenever it reads the file; here each name has a fixed time"
                    .to_owned(),
            );
        }
        self.crontab.entries.push(CrontabEntry {
            line: line.number,
            notes,
            environment: self.environment.clone(),
            written: normalised(written),
            expression: normalised(&expression),
            time_zone,
            user,
            spread: match self.delay {
                Delay::UpTo(delay) => Some(delay),
                Delay::None | Delay::Ignored(_) => None,
            },
            command,
            stdin,
            mails_failures_only: options.contains('n'),
            comment,
        });
        Ok(())
    }

    /// The warnings about an expression, or the reason to refuse it (TAB-3).
    fn judged(&mut self, expression: &str, zone: &TimeZone) -> Result<Vec<String>, String> {
        let key = (expression.to_owned(), zone.name().to_owned());
        let judge = || {
            let seed = HashSeed::new("", "");
            let timing = Timing::parse_cron(expression, zone, NeverFiring::Allow, &seed);
            let timing = timing.map_err(|error| error.to_string())?;
            Ok(timing.warnings().iter().map(ToString::to_string).collect())
        };
        self.judged.entry(key).or_insert_with(judge).clone()
    }

    /// Adds notes on the settings in force.
    fn notes(&self, mut notes: Vec<String>) -> Vec<String> {
        if let Some(zone) = self.environment.get("TZ") {
            notes.push(format!(
                "TZ={zone} reaches the command, but cron does not schedule by it: set the schedule's time zone if it should"
            ));
        }
        if let Delay::Ignored(value) = &self.delay {
            notes.push(format!(
                "cron ignores RANDOM_DELAY={value}, which is not a whole number of minutes up to {RANDOM_DELAY_MAX}"
            ));
        }
        notes
    }
}
