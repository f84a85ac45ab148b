//! A crontab that this host's cron runs, as the source of a hand-over.
//!
//! cron looks at its files once a minute, just before it starts the jobs of that minute. So an edit within a minute counts
//! from the next one.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_sdk::pb;
use belfry_timing::crontab::{self, Cron, CrontabEntry};
use belfry_timing::format_time;
use nix::unistd::User;

use super::before_run::{has_text, stored_entries};
use super::installed::{self, Installed, Named};
use super::marks::{self, Mark};
use super::{CrontabArgs, ORIGIN, Reader, edits, files, pam};
use crate::apply::hash;
use crate::hand_over::host::{self, Host};
use crate::hand_over::{
    Entry, LATE_MAX, NotMoved, Side, Source, Sources, Taken, Wait, binding, is_clear, now,
};
use crate::plan::{Draft, Rejected, Remarks};
use crate::{Found, ImportArgs, ImportError, mailto, zone};

const MINUTE: i64 = 60_000;
/// The milliseconds after and before a full minute in which no file is edited. cron wakes about a second late, and an
/// edit waits for the disk.
const MARGINS: (i64, i64) = (5000, 8000);
/// A run starts at least this long before the next instant of its line. A line that reads the clock sees its own minute.
const BEFORE_NEXT: Duration = Duration::from_secs(5);
/// The instants among which the shortest gap of a line is sought: more than an hour has minutes.
const GAPS_MAX: usize = 100;
const STOPPED: &str = "cron is not running on this host, so it runs no line until you start it";

/// Reads the crontabs of this host that the options name.
pub fn sources(namespace: &str, args: &CrontabArgs) -> Result<Sources, ImportError> {
    let mut host = Host::this()?;
    let cron = args.cron.map_or_else(installed::cron, |cron| Ok(cron.into()))?;
    let machine_zone = zone(Some(&args.tz.clone().map_or_else(host::zone, Ok)?))?;
    let import =
        ImportArgs { prefix: format!("{}{}", host.prefix(), args.import.prefix), ..args.import.clone() };
    let Named { files, command, is_folder } = installed::named(args, cron)?;
    let is_stopped = installed::is_stopped();
    host.warnings.extend(is_stopped.then(|| format!("{STOPPED}.")));
    let mut found = Found::default();
    let (mut all, mut read) = (Vec::<Box<dyn Source>>::new(), Vec::new());
    let is_one = files.len() == 1;
    for file in files {
        let is_unnamed = is_folder && args.hand_over.take_over && args.import.only.is_empty();
        if is_unnamed && file.is_packaged() && file.read().is_ok_and(|bytes| marks::read(&bytes).is_empty()) {
            found.remarks.push(format!(
                "{}: left alone, because it belongs to a package: name the file to take it",
                file.place()
            ));
            continue;
        }
        host.lock(&file.place())?;
        match LiveCrontab::read(file.clone(), cron, args.hand_over.take_over) {
            Ok((live, file)) => {
                for entry in lines_of(&live.file, &live.bytes, cron).unwrap_or_default() {
                    mailto::plan(&entry, namespace, &mut found.mailtos, &mut Remarks::default());
                }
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
        for (name, value) in &variables {
            let own = binding::variables_mut(&mut draft.schedule);
            own.map(|own| own.entry((*name).to_owned()).or_insert_with(|| (*value).to_owned()));
        }
        let user = user_of(draft);
        draft.pause =
            if is_stopped { Some(STOPPED.to_owned()) } else { pam::refusal(user, now()) }.or_else(|| {
                all.iter().find_map(|source| refusal_of_twin(draft, &**source, !import.only.is_empty(), cron))
            });
        behave_as_cron(draft);
    }
    Ok(Sources {
        origin: &ORIGIN,
        owner: "cron",
        command,
        host,
        namespace: namespace.to_owned(),
        args: import,
        found,
        all,
        stray_marks: Vec::new(),
    })
}

/// Lets the runs of a line overlap, and keeps them from starting late.
fn behave_as_cron(draft: &mut Draft) {
    let timing = draft.when.timing(&draft.name, now()).ok();
    let next = |after: &i64| timing.as_ref()?.next(*after);
    let instants: Vec<_> = std::iter::successors(next(&now()), next).take(GAPS_MAX).collect();
    let gaps = instants.windows(2).map(|two| Duration::from_millis(two[1].abs_diff(two[0])));
    let deadline = gaps.map(|gap| gap.saturating_sub(BEFORE_NEXT)).fold(LATE_MAX, Duration::min);
    let policies = draft.schedule.policies.get_or_insert_default();
    policies.overlap_policy = pb::OverlapPolicy::Allow.into();
    policies.start_deadline = Some(belfry_schedule::duration(deadline));
}

fn user_of(draft: &Draft) -> &str {
    match draft.schedule.target.as_ref().and_then(|it| it.target.as_ref()) {
        Some(pb::target::Target::Command(command)) => &command.user,
        Some(_) | None => "",
    }
}

/// Refuses a line whose text stands twice, unless both lines move at once. No run starts beside a copy (HANDS-6).
fn refusal_of_twin(draft: &Draft, source: &dyn Source, is_picked: bool, cron: Cron) -> Option<String> {
    let own = source.entries().iter().find(|it| it.place == draft.place)?;
    let twin_in = |file: Installed| {
        let is_apart = |it: &Entry| file.place() != source.place() || is_picked && it.side == Side::Runs;
        let mut entries = stored_entries(&file, cron)?.into_iter();
        entries.find(|it| it.place != own.place && has_text(it, &own.digest) && is_apart(it))
    };
    let twin = Installed::all_for(user_of(draft), cron).find_map(twin_in)?;
    Some(format!(
        "{} has the same text. If it is one job, remove one of them. If not, end this line with a comment, such as ` # 2`",
        twin.place
    ))
}

/// Refuses a line that cron starts late, and remarks on all that this host gives it and Belfry does not.
pub(super) fn remark(entry: &CrontabEntry, remarks: &mut Remarks) -> Result<(), String> {
    if entry.spread.is_some() {
        return Err(
            "cron may still owe a run after its RANDOM_DELAY: remove that setting a day before".to_owned()
        );
    }
    let owner = entry.user.as_deref().unwrap_or_default();
    if let Ok(Some(user)) = User::from_name(owner) {
        pam::Session::of_cron().remark(&user, remarks);
    }
    let (_, local) = mailto::recipients(entry.environment.get("MAILTO").map_or(owner, String::as_str));
    if !local.is_empty() && installed::sends_mail() {
        let meaning = format!("cron mails the output to {}; here it stays with the run", local.join(", "));
        remarks.change("local mail", meaning);
    }
    Ok(())
}

/// The lines of a crontab, with the marked ones.
fn lines_of(file: &Installed, bytes: &[u8], cron: Cron) -> Result<Vec<CrontabEntry>, String> {
    let unmarked = files::installed(&file.place(), &marks::with(bytes, &BTreeMap::new()), file.user())?;
    Ok(crontab::read(&unmarked.text, unmarked.form, Some(cron)).entries)
}

/// The entries of a crontab, by the numbers of their lines.
pub(super) fn entries_of(
    file: &Installed,
    bytes: &[u8],
    cron: Cron,
) -> Result<BTreeMap<usize, Entry>, String> {
    let entry = |line, key, digest| Entry {
        place: format!("{} line {line}", file.place()),
        key,
        digest,
        side: Side::Runs,
    };
    let mut all = BTreeMap::new();
    let hashed = |words: &[&str]| hash(words.join("\0").as_bytes());
    for it in lines_of(file, bytes, cron)? {
        let (column, stdin) =
            (it.user.as_deref().unwrap_or_default(), it.stdin.as_deref().unwrap_or_default());
        let text = hashed(&[&it.written, file.user().unwrap_or(column), &it.command, stdin]);
        // Another recipient is no reason to stop the work.
        let variables =
            it.environment.iter().filter(|(name, _)| !matches!(name.as_str(), "MAILTO" | "MAILFROM"));
        let variables: Vec<_> = variables.flat_map(|(name, value)| [name.as_str(), value]).collect();
        let digest = format!("{text}-{}", hashed(&variables));
        all.insert(it.line, entry(it.line, hashed(&[column, &it.command, stdin]), digest));
    }
    for (line, mark) in marks::read(bytes) {
        all.entry(line).or_insert_with(|| entry(line, String::new(), String::new())).side =
            Side::Marked(mark.schedule);
    }
    Ok(all)
}

struct LiveCrontab {
    file: Installed,
    place: String,
    absence: Option<String>,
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
    fn read(file: Installed, cron: Cron, must_run: bool) -> Result<(Self, files::CrontabFile), String> {
        let place = file.place();
        let (bytes, absence) = match file.read() {
            Err(why) if file.is_gone() => (Vec::new(), Some(why)),
            other => (other?, None),
        };
        file.may_write()?;
        if must_run && absence.is_none() {
            file.is_run(cron, &bytes)?;
        }
        let read = files::installed(&place, &bytes, file.user())?;
        let marks = marks::read(&bytes);
        for entry in lines_of(&file, &bytes, cron)? {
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
        }
        let (lines, entries) = entries_of(&file, &bytes, cron)?.into_iter().unzip();
        Ok((
            Self {
                copies: host::file_of(&place),
                file,
                place,
                absence,
                bytes,
                entries,
                lines,
                read_at: now(),
            },
            read,
        ))
    }

    /// Keeps a copy, and gives the file these marks.
    fn write(&mut self, marks: &BTreeMap<usize, Mark>) -> Result<String, NotMoved> {
        // cron notices an edit by the second of the file's time.
        std::thread::sleep(Duration::from_millis(
            (self.read_at + 1010 - now()).clamp(0, 1010).unsigned_abs(),
        ));
        let copy = format!("{}.{}", self.copies, now() / 1000);
        host::write(copy.as_ref(), &self.bytes, 0o600).map_err(NotMoved::Untouched)?;
        let bytes = marks::with(&self.bytes, marks);
        edits::note_active_lines();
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

    fn absence(&self) -> Option<&str> {
        self.absence.as_deref()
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
