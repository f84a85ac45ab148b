//! Describes the work that the plan of a repair leaves out, with the command that includes it.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::coverage::Window;
use belfry_core::repair::{Entry, Hindrance, Mode, Omission, Request, Tally};
use belfry_core::{Schedule, UnixMillis};
use belfry_proto::v1 as pb;
use pb::repair_response::LeftOut;
use pb::repair_response::left_out::Kind;

use crate::words::{counted, time};
use crate::{items, steps, wire};
use belfry_schedule::text::quoted;

/// The schedules that a request selects.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// Their namespace.
    pub namespace: &'a str,
    /// Their names. Empty for all that fit the selector.
    pub names: &'a [String],
    /// The conditions on labels.
    pub selector: &'a str,
    /// True if the request has search words or exclusions, which `belfry repair` cannot express.
    pub has_filter: bool,
}

/// All that the entries of a plan leave out, with the names of their schedules.
#[derive(Clone, Debug, Default)]
pub struct Omissions {
    all: BTreeMap<Omission, (Tally, BTreeSet<String>)>,
    /// The oldest nominal time in the plan. A command with a wider range must still include it.
    planned_from: Option<UnixMillis>,
}

impl Omissions {
    /// Adds the entry of a schedule.
    pub fn add(&mut self, schedule: &Schedule, entry: &Entry) {
        self.planned_from = self.planned_from.into_iter().chain(entry.instants.map(|(first, _)| first)).min();
        for hindrance in &entry.hindrances {
            let Hindrance::LeftOut(omission, more) = *hindrance else { continue };
            let (tally, names) =
                self.all.entry(omission).or_insert((Tally { count: 0, ..more }, BTreeSet::new()));
            *tally = tally.and(more);
            names.insert(schedule.key.declared().name.to_string());
        }
    }

    /// Returns one entry for each kind of omitted work, with the command that includes it, if there is one.
    pub fn describe(&self, selection: Selection<'_>, request: &Request) -> Vec<LeftOut> {
        let left_out = |(omission, (tally, names)): (&Omission, &(Tally, BTreeSet<String>))| {
            let mut wider = request.clone();
            let first = self.planned_from.map_or(tally.first, |planned| planned.min(tally.first));
            let (kind, question) = match omission {
                Omission::PossiblyDone => {
                    wider.takes_doubtful = true;
                    (Kind::PossiblyDone, "Check that first. Run this work again?")
                }
                Omission::Overtaken => {
                    wider.range = Some(Window::of_range(first, Window::ALL.end));
                    (
                        Kind::Overtaken,
                        "A job that reads the clock would only do today's work again. Run this work too?",
                    )
                }
                Omission::Stale => {
                    wider.mode = Mode::Stale;
                    (Kind::Stale, "Run this work again, each run after its input?")
                }
                Omission::Restored => (Kind::Restored, ""),
                Omission::Excused => (Kind::Excused, ""),
            };
            let names = items::listed(names.iter().map(String::as_str));
            let command = match omission {
                // With that flag, only schedules outside the selection are left. Their entries have the steps.
                Omission::Restored if !request.takes_restored => {
                    selection.arguments().map(|it| steps::repair_restored(&it).command).unwrap_or_default()
                }
                _other if question.is_empty() => String::new(),
                _other => selection.command(&wider),
            };
            LeftOut {
                kind: kind.into(),
                count: tally.count,
                first_time: Some(wire::timestamp(first)),
                step: Some(steps::advice(format!("{} ({names})", in_words(*omission, tally.count)), command)),
                question: question.to_owned(),
            }
        };
        self.all.iter().map(left_out).collect()
    }
}

/// The entry for a namespace that is left out because the caller may only view it.
pub fn not_permitted(selection: Selection<'_>, request: &Request, schedules: u64) -> LeftOut {
    let text = format!(
        "the work of {} in {}, which needs an account with the right to run there",
        counted(schedules, "schedule", "schedules"),
        selection.namespace
    );
    let step = Some(steps::advice(text, selection.command(request)));
    LeftOut { kind: Kind::NotPermitted.into(), count: schedules, step, ..LeftOut::default() }
}

/// The sentence about the schedules that a request excludes. Empty if there are none.
pub fn excluded<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: BTreeSet<_> = names.collect();
    if names.is_empty() {
        String::new()
    } else {
        format!(" Left out as asked: {}.", items::listed(names.into_iter()))
    }
}

/// The sentences that follow the summary of a plan.
pub fn sentences(all: &[LeftOut]) -> String {
    let sentence = |kind: Kind, step: &pb::Step| match step.command.as_str() {
        "" => format!(" Left out: {}.", step.text),
        command if kind == Kind::PossiblyDone => {
            format!(
                " Left out: {}. Check that work, and only if none of it was done: `{command}`.",
                step.text
            )
        }
        command => format!(" Left out: {}: `{command}`.", step.text),
    };
    all.iter().filter_map(|it| Some(sentence(it.kind(), it.step.as_ref()?))).collect()
}

/// A count of omitted work with its noun, such as `2 stale runs`.
pub(crate) fn in_words(omission: Omission, count: u64) -> String {
    let (one, many) = match omission {
        Omission::PossiblyDone => ("period that may already be done", "periods that may already be done"),
        Omission::Overtaken => ("owed period before a later run", "owed periods before a later run"),
        Omission::Restored => {
            ("period that may have run before the restore", "periods that may have run before the restore")
        }
        Omission::Stale => ("stale run", "stale runs"),
        Omission::Excused => {
            ("period that a pause or a freeze excused", "periods that a pause or a freeze excused")
        }
    };
    counted(count, one, many)
}

impl Selection<'_> {
    /// The arguments of `belfry repair` that select these schedules. `None` if no arguments can.
    fn arguments(self) -> Option<String> {
        let mut words: Vec<_> = self.names.iter().map(|name| format!("{}/{name}", self.namespace)).collect();
        words.extend(self.names.is_empty().then(|| format!("-N {}", self.namespace)));
        words.extend((!self.selector.is_empty()).then(|| format!("-l {}", quoted(self.selector))));
        (!self.has_filter).then(|| words.join(" "))
    }

    /// The command for a request. Empty if no command selects these schedules.
    fn command(self, request: &Request) -> String {
        let Some(selection) = self.arguments() else { return String::new() };
        let mut words = vec!["belfry repair".to_owned(), selection];
        if let Some(range) = request.range {
            words.push(format!("--from {}", time(range.start.next().max(UnixMillis(0)))));
            words.extend(
                (range.end.next() < Window::ALL.end).then(|| format!("--to {}", time(range.end.next()))),
            );
        }
        words.extend((request.mode == Mode::Stale).then(|| "--stale".to_owned()));
        words.extend(request.takes_doubtful.then(|| "--possibly-done".to_owned()));
        words.extend(request.renews_keys.then(|| "--new-key".to_owned()));
        words.extend(request.takes_restored.then(|| "--restored".to_owned()));
        words.extend((request.takes_restored && request.mode == Mode::Done).then(|| "--done".to_owned()));
        words.join(" ") + " --reason …"
    }
}
