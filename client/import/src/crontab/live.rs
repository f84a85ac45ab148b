//! A crontab that this host's cron runs, as the source of a hand-over.
//!
//! cron looks at its files once a minute, just before it starts the jobs of that minute. So an edit within a minute counts
//! from the next one.

use std::collections::BTreeMap;

use belfry_sdk::pb;
use belfry_timing::crontab::{self, Cron, CrontabEntry};
use belfry_timing::format_time;
use nix::unistd::User;

use super::installed::{self, Installed};
use super::marks::{self, Mark};
use super::{CrontabArgs, ORIGIN, Reader, files};
use crate::apply::hash;
use crate::hand_over::host::{self, Host};
use crate::hand_over::{Entry, NotMoved, Side, Source, Sources, Taken, Wait, is_clear, now};
use crate::plan::{Rejected, Remarks};
use crate::{Found, ImportArgs, ImportError, zone};

const MINUTE: i64 = 60_000;
/// The milliseconds after and before a full minute in which no file is edited. cron wakes about a second late, and an
/// edit waits for the disk.
const MARGINS: (i64, i64) = (5000, 8000);
/// Words by which programs sign the crontabs that they write.
const MANAGERS: [&str; 6] = ["ansible", "puppet", "chef", "salt", "whenever", "do not edit"];

/// Reads the crontabs of this host that the options name.
pub fn sources(namespace: &str, args: &CrontabArgs) -> Result<Sources, ImportError> {
    let mut host = Host::this()?;
    let cron = args.cron.map_or_else(installed::cron, |cron| Ok(cron.into()))?;
    let machine_zone = zone(Some(&args.tz.clone().map_or_else(host::zone, Ok)?))?;
    let import =
        ImportArgs { prefix: format!("{}{}", host.prefix(), args.import.prefix), ..args.import.clone() };
    let (named, command) = installed::named(args, cron)?;
    host.warnings.extend(installed::warning());
    let mut found = Found::default();
    let (mut all, mut read) = (Vec::<Box<dyn Source>>::new(), Vec::new());
    let is_one = named.len() == 1;
    for file in named {
        host.lock(&file.place())?;
        match LiveCrontab::read(file.clone(), &host, cron, args.hand_over.take_over) {
            Ok((live, file)) => {
                all.push(Box::new(live));
                read.push(file);
            }
            Err(reason) if is_one => return Err(ImportError::usage(format!("{}: {reason}", file.place()))),
            Err(reason) => {
                found.rejected.push(Rejected { place: file.place(), text: "the file".to_owned(), reason })
            }
        }
    }
    let zone = machine_zone.as_ref().map(belfry_timing::TimeZone::name);
    Reader { import: &import, owner: None, namespace, cron: Some(cron), zone, is_hand_over: true }
        .read(&read, &mut found);
    let variables = installed::variables(cron);
    for draft in &mut found.drafts {
        if let Some(pb::Target { target: Some(pb::target::Target::Command(command)) }) =
            &mut draft.schedule.target
        {
            for (name, value) in &variables {
                command.environment.entry((*name).to_owned()).or_insert_with(|| (*value).to_owned());
            }
        }
    }
    found.remarks.extend(host.warnings.clone());
    Ok(Sources {
        origin: &ORIGIN,
        owner: "cron",
        command,
        host,
        namespace: namespace.to_owned(),
        args: import,
        found,
        all,
    })
}

/// Refuses a line that cron starts late, and remarks on one that a program may write again.
pub(super) fn remark(text: &str, entry: &CrontabEntry, remarks: &mut Remarks) -> Result<(), String> {
    if entry.spread.is_some() {
        return Err(
            "cron may still owe a run after its RANDOM_DELAY: remove that setting a day before".to_owned()
        );
    }
    if let Some(sign) = manager(text) {
        let meaning = format!(
            "`{sign}` says that a program writes this file. If it restores the line, the job runs twice: stop that first"
        );
        remarks.change("file", meaning);
    }
    Ok(())
}

/// The first comment that names a program that manages the file.
fn manager(text: &str) -> Option<String> {
    let is_sign = |line: &&str| {
        let line = line.to_lowercase();
        let says_so = line.starts_with("#ansible:")
            || ["managed", "generated", "edit"].iter().any(|word| line.contains(word));
        line.starts_with('#') && says_so && MANAGERS.iter().any(|name| line.contains(name))
    };
    text.lines().find(is_sign).map(|line| belfry_schedule::text::shortened(line, 50))
}

struct LiveCrontab {
    file: Installed,
    place: String,
    /// The start of the paths of its copies.
    copies: String,
    /// The bytes that the plan has read.
    bytes: Vec<u8>,
    entries: Vec<Entry>,
    /// The number of the line of each entry.
    lines: Vec<usize>,
    /// The time of the read.
    read_at: i64,
}

impl LiveCrontab {
    fn read(
        file: Installed,
        host: &Host,
        cron: Cron,
        must_run: bool,
    ) -> Result<(Self, files::CrontabFile), String> {
        let (place, bytes) = (file.place(), file.read()?);
        file.may_write()?;
        if must_run {
            file.is_run(cron, &bytes)?;
        }
        let read = files::installed(&place, bytes.clone(), file.user())?;
        let unmarked = files::installed(&place, marks::with(&bytes, &BTreeMap::new()), file.user())?;
        let mut all = BTreeMap::new();
        let marks = marks::read(&bytes);
        for entry in crontab::read(&unmarked.text, unmarked.form, Some(cron)).entries {
            if let Some(user) = entry.user.as_deref()
                && must_run
                && cron == Cron::Debian
                && !marks.contains_key(&entry.line)
                && matches!(User::from_name(user), Ok(None))
            {
                return Err(format!(
                    "cron ignores the whole file, because the user {user} of line {} does not exist",
                    entry.line
                ));
            }
            let words = [entry.user.unwrap_or_default(), entry.command, entry.stdin.unwrap_or_default()];
            all.insert(entry.line, (hash(words.join("\0").as_bytes()), Side::Runs));
        }
        for (line, mark) in marks {
            all.entry(line).or_insert((String::new(), Side::Runs)).1 = Side::Marked(mark.schedule);
        }
        let lines = all.keys().copied().collect();
        let entries =
            all.into_iter().map(|(line, (key, side))| Entry { place: read.place(line), key, side }).collect();
        Ok((Self { copies: host.file_of(&place), file, place, bytes, entries, lines, read_at: now() }, read))
    }

    /// Keeps a copy, and gives the file these marks.
    fn write(&mut self, marks: &BTreeMap<usize, Mark>) -> Result<String, NotMoved> {
        // cron notices an edit by the second of the file's time.
        std::thread::sleep(std::time::Duration::from_millis(
            (self.read_at + 1010 - now()).clamp(0, 1010).unsigned_abs(),
        ));
        let copy = format!("{}.{}", self.copies, now() / 1000);
        host::write(copy.as_ref(), &self.bytes, 0o600).map_err(NotMoved::Untouched)?;
        let bytes = marks::with(&self.bytes, marks);
        self.file.replace(&self.bytes, &bytes, format!("{}.new", self.copies).as_ref())?;
        (self.bytes, self.read_at) = (bytes, now());
        Ok(copy)
    }

    /// The reason why the file cannot be edited now.
    fn near_a_minute(held: (i64, i64)) -> Option<String> {
        let (now, next) = (now(), |after| Some(next_minute(after)));
        if !is_clear(next, MARGINS, (now, now), now) {
            return Some("cron starts its jobs at the full minute".to_owned());
        }
        (!is_clear(next, MARGINS, held, now))
            .then(|| "the clocks of this host and the cluster are in different minutes".to_owned())
    }
}

fn next_minute(after: i64) -> i64 {
    after - after.rem_euclid(MINUTE) + MINUTE
}

impl Source for LiveCrontab {
    fn place(&self) -> &str {
        &self.place
    }

    fn entries(&self) -> &[Entry] {
        &self.entries
    }

    fn keeps_hold(&self, created_at: i64) -> Result<Option<Wait>, String> {
        Ok(Self::near_a_minute((now(), created_at)).map(|why| Wait { why, until: now() }))
    }

    fn let_go(&mut self, taken: &[Taken], say: fn(&str)) -> Result<Vec<i64>, NotMoved> {
        let mut marks = marks::read(&self.bytes);
        let new: Vec<_> = taken.iter().filter(|it| !marks.contains_key(&self.lines[it.entry])).collect();
        let mut from = None;
        while !new.is_empty() && from.is_none_or(|from| now() >= from) {
            let is_late = from.is_some();
            if let Some(from) = from {
                say(&format!(
                    "{}: the edit was held up, so neither side may have run {}",
                    self.place,
                    format_time(from)
                ));
            }
            let from = *from.insert(next_minute(now()));
            marks.extend(
                new.iter().map(|it| (self.lines[it.entry], Mark { schedule: it.schedule.clone(), from })),
            );
            let copy = self.write(&marks).map_err(|stop| match stop {
                NotMoved::Untouched(why) if is_late => NotMoved::Halfway(why),
                other => other,
            })?;
            say(&format!(
                "{}: cron has let go of the instants from {} on. The copy is {copy}",
                self.place,
                format_time(from)
            ));
            if is_late {
                break;
            }
        }
        // Any time after cron's last minute divides the two.
        Ok(taken.iter().map(|it| marks[&self.lines[it.entry]].from - MINUTE + 1000).collect())
    }

    fn cannot_begin(&self, held: (i64, i64), _: bool) -> Option<String> {
        Self::near_a_minute(held)
    }

    fn take_back(&mut self, until: i64, say: fn(&str)) -> Result<(), NotMoved> {
        let copy = self.write(&BTreeMap::new())?;
        let from = format_time(next_minute(until));
        if now() >= next_minute(until) {
            say(&format!("{}: the edit was held up, so neither side may have run {from}", self.place));
        }
        say(&format!("{}: cron has the instants from {from} on. The copy is {copy}", self.place));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_a_program_writes_is_known_by_its_comments() {
        for (text, expected) in [
            ("#Ansible: dump\n", true),
            ("# HEADER: This file was autogenerated at 2026-01-01 by puppet.\n", true),
            ("# Begin Whenever generated tasks for: shop\n", true),
            ("# Lines below here are managed by Salt, do not edit\n", true),
            ("# Edit this file to introduce tasks to be run by cron.\n", false),
            ("# runs whenever the shop is closed\n@daily ansible-pull # managed\n", false),
        ] {
            assert_eq!(manager(text).is_some(), expected, "{text}");
        }
    }
}
