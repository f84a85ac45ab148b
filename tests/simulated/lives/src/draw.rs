//! Draws a world and its night. All chance is spent here, so a life stays valid when acts are left out.

use std::collections::BTreeMap;

use belfry_core::{Feature, OLDEST_FEATURE_LEVEL};

use crate::chance::Chance;

/// The second at which the first schedules are created. Backfills can reach before it.
const DUSK: u64 = 60;

/// Names in the order of links: a schedule runs only after earlier ones. The alphabet has another order on purpose.
const NAMES: [&str; 5] = ["m", "d", "x", "a", "k"];

/// Options of a line of a golden script. In an edit, an empty value removes the option.
pub(crate) type Options = BTreeMap<&'static str, String>;

/// Something that happens in the night.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Act {
    /// The second.
    pub(crate) at: u64,
    pub(crate) verb: Verb,
    pub(crate) schedule: &'static str,
    /// A number that chooses among the items, runs or steps that exist by then.
    pub(crate) pick: usize,
    pub(crate) options: Options,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Verb {
    Create,
    Edit,
    Delete,
    Pause,
    Resume,
    Trigger,
    Cancel,
    Resolve,
    Repeat,
    MakeUp,
    Dismiss,
    Backfill,
    ControlBackfill,
    Roster,
    Pool,
    Namespace,
    DeleteObject,
    /// A person plans a repair, and agrees at once.
    Repair,
    /// A person plans a repair, and thinks about it.
    Plan,
    /// The last plan is given, perhaps a second time.
    GivePlan,
    /// A person asks `why` about a run, and follows the answer.
    Ask,
    /// The work of a schedule or an item goes wrong for some seconds.
    Break(Trouble, u64),
    /// The freeze calendar covers some seconds.
    Freeze(u64),
    /// The cluster has no leader for some seconds.
    Outage(u64),
    /// The executors of the pool `old` leave for good.
    RetirePool,
    /// The state is built anew from its records.
    Restart,
    Prune,
    /// Chains do their work in the smallest batches from now on.
    SmallBatches,
    /// A service declares its schedules. The first time, it adopts them.
    Release(Release),
    /// The feature level rises. The life has begun at this former one, as during an upgrade or while the level is held.
    RaiseFrom(u32),
    /// The jobs of this life are ordinary ones. It is the first act.
    Ordinary,
    /// A person repeats a run by mistake, and cancels the repeat.
    TakeBack,
    /// A person slows the timing down by mistake, leaves an item out, or deletes the schedule.
    Mistake,
    /// That edit is undone.
    Undo,
    /// A person moves the timing, so that one period has two instants.
    Move,
    /// A person stops a repair.
    Stop,
    /// The cluster works on for some seconds and is destroyed. A snapshot from before is restored as paused.
    Restore(u64),
    ResumeCluster,
}

/// The change that a version of the service brings, besides the options of its act.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Release {
    Change,
    /// `m` becomes `m2`, or `m2` becomes `m`.
    Rename,
    Remove,
    Restore,
    /// An operator puts a kept version in force, without edits.
    RollBack,
}

/// The way in which attempts go wrong.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Trouble {
    Fails,
    TimesOut,
    /// It succeeds after more than one period.
    Slow,
    /// It ends only when it is cancelled.
    Hangs,
    /// The executor vanishes, after or before the work.
    Vanishes {
        has_worked: bool,
    },
    HandsBack,
    NoExecutor,
    /// The job has its effect, and then fails.
    FailsAfterEffect,
    /// A proxy gives up on the request, and answers in the place of the job.
    Proxied {
        has_worked: bool,
    },
    /// A shutdown or a signal ends the job.
    Killed {
        has_worked: bool,
    },
    /// The cluster loses the executor, which goes on and reports later.
    Stalls {
        succeeds: bool,
    },
}

/// The settings of a schedule: one in how many schedules has each, and its values.
const SETTINGS: &[(&str, u64, &[&str])] = &[
    ("owes-each", 2, &["yes"]),
    ("each", 4, &["p,q", "p,q,r", "p", "q,r"]),
    ("roster", 16, &["yes"]),
    ("each-max", 6, &["1"]),
    ("overlap", 3, &["hold-one", "skip", "buffer-all", "allow", "cancel-running"]),
    ("limit", 3, &["2"]),
    ("misfire", 3, &["coalesce", "skip", "fire-all"]),
    ("window", 3, &["5", "15"]),
    ("count", 4, &["1", "2"]),
    ("unknown", 3, &["hold", "retry", "pause", "fail"]),
    ("attempts", 4, &["2", "3"]),
    ("backoff", 2, &["2"]),
    ("useless", 12, &["1"]),
    ("deadline", 8, &["8", "25"]),
    ("timeout", 8, &["30"]),
    ("pause-after", 5, &["1", "2"]),
    ("window-policy", 6, &["since-success"]),
    ("params", 4, &["mode:final", "mode:final,customer"]),
    ("in-pool", 6, &["old"]),
    ("payload", 12, &["broken", "new"]),
    ("freeze", 5, &["ice"]),
    ("spread", 10, &["2"]),
    ("delay", 16, &["12"]),
    ("end", 20, &["75", "125"]),
    ("max-runs", 20, &["1", "4"]),
    ("then-delete", 12, &["yes"]),
    ("keep", 6, &["1", "3"]),
    ("keep-for", 12, &["20"]),
    ("no-alerts", 12, &["yes"]),
    ("start-grace", 4, &["20"]),
    ("warn-after", 12, &["10"]),
    ("done-within", 12, &["20"]),
    ("success-within", 12, &["600"]),
];

/// The settings of an ordinary schedule. Scripts ignore `job` and `keyed`, which describe the job behind it.
const ORDINARY: &[(&str, u64, &[&str])] = &[
    ("owes-each", 2, &["yes"]),
    ("job", 1, &["current", "period", "window"]),
    ("keyed", 2, &["yes"]),
    ("each", 8, &["p,q"]),
    ("attempts", 5, &["2"]),
    ("pause-after", 6, &["1", "2"]),
];

/// Timings: a period and its phase in seconds, or no instants.
const TIMINGS: [&str; 8] = ["10", "10", "10", "20", "20", "30", "20+5", "never"];

/// The acts of a seed, in order of time.
pub(crate) fn acts(seed: u64) -> Vec<Act> {
    let chance = &mut Chance::new(seed, "life");
    let count = chance.within(1..NAMES.len() as u64 + 1).max(chance.within(1..4));
    let mut acts = Vec::new();
    for place in 0..count as usize {
        acts.push(act(chance, DUSK, Verb::Create, place));
    }
    let dawn = DUSK + chance.within(30..120);
    for _ in 0..chance.within(4..40) {
        let at = chance.within(DUSK..dawn);
        let place = chance.within(0..count) as usize;
        let verb = verb(chance);
        acts.push(act(chance, at, verb, place));
        // A person often takes a change back soon.
        let next = match verb {
            Verb::Pause => Verb::Resume,
            Verb::Delete => Verb::Create,
            Verb::Repair | Verb::Plan => Verb::GivePlan,
            Verb::Backfill => Verb::ControlBackfill,
            Verb::Edit | Verb::Roster | Verb::Pool => verb,
            _other => continue,
        };
        if chance.one_in(2) {
            let later = at + chance.within(0..25);
            acts.push(act(chance, later, next, place));
        }
    }
    if seed % 4 == 3 {
        acts.extend(releases(chance, count, dawn));
    }
    if seed % 5 == 4 {
        // Lives draw chains and items, which no lower level has.
        let former = chance.within(Feature::Chains.level().into()..OLDEST_FEATURE_LEVEL.into()) as u32;
        let at = chance.within(DUSK..dawn);
        acts.push(act(chance, at, Verb::RaiseFrom(former), 0));
    }
    acts.sort_by_key(|act| act.at);
    acts
}

/// The acts of the other life of a seed. Its jobs are ordinary ones, and its schedules have nearly no setting but `--owes`.
pub(crate) fn ordinary_acts(seed: u64) -> Vec<Act> {
    let chance = &mut Chance::new(seed, "ordinary");
    let count = chance.within(1..4) as usize;
    let mut acts = vec![act(chance, DUSK, Verb::Ordinary, 0)];
    for place in 0..count {
        let mut options = some(chance, ORDINARY);
        if place > 0 && !chance.one_in(5) {
            options.insert("after", chance.pick(&NAMES[..place]).to_string());
        }
        acts.push(Act { options, ..act(chance, DUSK, Verb::Create, place) });
    }
    let dawn = DUSK + chance.within(30..120);
    for _ in 0..chance.within(2..16) {
        let (at, place) = (chance.within(DUSK..dawn), chance.within(0..count as u64) as usize);
        let (verb, later) = (ordinary_verb(chance), at + chance.within(1..30));
        let mut first = act(chance, at, verb, place);
        first.options.retain(|option, value| {
            ["named", "range", "verdicts", "except", "until"].contains(option) || value == "stale"
        });
        let payload = |value: &str| Options::from([("payload", value.to_owned())]);
        match verb {
            // A bad deploy is undone.
            Verb::Edit => {
                first.options = payload("broken");
                acts.push(Act { at: later, options: payload(""), ..first.clone() });
            }
            Verb::Pause => {
                let options =
                    some(chance, &[("missed", 3, &["fire-all", "coalesce"]), ("reason", 2, &["why"])]);
                acts.push(Act { at: later, verb: Verb::Resume, options, ..first.clone() })
            }
            Verb::Mistake if first.pick.is_multiple_of(3) => first.verb = Verb::Move,
            Verb::Mistake => acts.push(Act { at: later, verb: Verb::Undo, ..first.clone() }),
            Verb::Restore(seconds) => {
                acts.push(Act { at: later + seconds, verb: Verb::ResumeCluster, ..first.clone() })
            }
            Verb::Repair if chance.one_in(3) => {
                acts.push(Act { at: at + 1 + later % 4, verb: Verb::Stop, ..first.clone() })
            }
            // A person answers the alert at once.
            Verb::Break(Trouble::Stalls { .. }, _) => {
                let options = Options::from([("verdicts", "yes".to_owned())]);
                acts.push(Act { at: later, verb: Verb::Repair, options, ..first.clone() });
            }
            _other => {}
        }
        acts.push(first);
    }
    if seed % 5 == 4 {
        let former = chance.within(Feature::Repairs.level().into()..OLDEST_FEATURE_LEVEL.into()) as u32;
        let at = chance.within(DUSK..dawn);
        acts.push(act(chance, at, Verb::RaiseFrom(former), 0));
    }
    if seed % 32 == 25 {
        add_restored_pause(chance, &mut acts, count);
    }
    acts.sort_by_key(|act| act.at);
    acts
}

/// Adds a pause that lasts over a restore, and hasty acts in it. Single draws hardly ever meet like that.
fn add_restored_pause(chance: &mut Chance, acts: &mut Vec<Act>, count: usize) {
    let place = chance.within(0..count as u64) as usize;
    if chance.one_in(2) {
        acts[1 + place].options.insert("each", "p,q".to_owned());
    }
    let paused_at = DUSK + chance.within(1..30);
    let (lost_at, seconds) = (paused_at + chance.within(5..25), chance.within(1..15));
    let mut soon = || lost_at + seconds + chance.within(1..25);
    let (mistake_at, trigger_at, resumed_at, opened_at) = (soon(), soon(), soon(), soon());
    for (at, verb) in [
        (paused_at, Verb::Pause),
        (lost_at, Verb::Restore(seconds)),
        (opened_at, Verb::ResumeCluster),
        (trigger_at, Verb::Trigger),
        (mistake_at, Verb::Mistake),
        (resumed_at, Verb::Resume),
        (mistake_at + chance.within(1..30), Verb::Undo),
    ] {
        acts.push(Act { options: Options::new(), ..act(chance, at, verb, place) });
    }
}

fn ordinary_verb(chance: &mut Chance) -> Verb {
    let (seconds, has_worked) = (chance.within(5..45), chance.one_in(2));
    weighted(
        chance,
        &[
            (5, Verb::Break(Trouble::Fails, seconds)),
            (3, Verb::Break(Trouble::FailsAfterEffect, seconds)),
            (3, Verb::Break(Trouble::Proxied { has_worked }, seconds)),
            (3, Verb::Break(Trouble::Killed { has_worked }, seconds)),
            (2, Verb::Break(Trouble::Vanishes { has_worked }, seconds)),
            (3, Verb::Break(Trouble::Stalls { succeeds: has_worked }, seconds)),
            (2, Verb::Break(Trouble::Slow, seconds)),
            (2, Verb::Break(Trouble::NoExecutor, seconds)),
            (3, Verb::Outage(seconds)),
            (2, Verb::Edit),
            (3, Verb::Mistake),
            (4, Verb::Trigger),
            (1, Verb::Restore(seconds)),
            (2, Verb::Pause),
            (1, Verb::Cancel),
            (2, Verb::TakeBack),
            (1, Verb::Repeat),
            (2, Verb::Resolve),
            (4, Verb::Repair),
            (1, Verb::Ask),
            (1, Verb::Restart),
        ],
    )
}

fn weighted(chance: &mut Chance, table: &[(usize, Verb)]) -> Verb {
    let all: Vec<_> = table.iter().flat_map(|(weight, verb)| std::iter::repeat_n(*verb, *weight)).collect();
    *chance.pick(&all)
}

fn releases(chance: &mut Chance, count: u64, dawn: u64) -> Vec<Act> {
    use Release::{Change, Remove, Rename, Restore, RollBack};
    let mut acts = Vec::new();
    for _ in 0..chance.within(2..9) {
        let at = chance.within(DUSK..dawn);
        let place = chance.within(0..count) as usize;
        let release = *chance.pick(&[Change, Change, Rename, Rename, Remove, RollBack]);
        acts.push(act(chance, at, Verb::Release(release), place));
        if release == Remove && !chance.one_in(3) {
            let later = at + chance.within(0..40);
            acts.push(act(chance, later, Verb::Release(Restore), place));
        }
    }
    acts
}

fn verb(chance: &mut Chance) -> Verb {
    let seconds = chance.within(5..45);
    let has_worked = chance.one_in(2);
    let table = [
        (12, Verb::Break(Trouble::Fails, seconds)),
        (1, Verb::Break(Trouble::TimesOut, seconds)),
        (3, Verb::Break(Trouble::Slow, seconds)),
        (2, Verb::Break(Trouble::Hangs, seconds)),
        (4, Verb::Break(Trouble::Vanishes { has_worked }, seconds)),
        (1, Verb::Break(Trouble::HandsBack, seconds / 4)),
        (3, Verb::Break(Trouble::NoExecutor, seconds)),
        (8, Verb::Edit),
        (1, Verb::Delete),
        (4, Verb::Pause),
        (2, Verb::Resume),
        (6, Verb::Trigger),
        (4, Verb::Cancel),
        (2, Verb::Resolve),
        (4, Verb::Repeat),
        (2, Verb::MakeUp),
        (2, Verb::Dismiss),
        (3, Verb::Backfill),
        (1, Verb::ControlBackfill),
        (3, Verb::Roster),
        (2, Verb::Pool),
        (1, Verb::Namespace),
        (1, Verb::DeleteObject),
        (7, Verb::Repair),
        (3, Verb::Plan),
        (2, Verb::GivePlan),
        (4, Verb::Ask),
        (2, Verb::Freeze(seconds)),
        (1, Verb::Outage(seconds)),
        (2, Verb::RetirePool),
        (2, Verb::Restart),
        (2, Verb::Prune),
        (1, Verb::SmallBatches),
    ];
    weighted(chance, &table)
}

fn act(chance: &mut Chance, at: u64, verb: Verb, place: usize) -> Act {
    let soon = (at + chance.within(5..40)).to_string();
    let options = match verb {
        Verb::Create => schedule(chance, place),
        Verb::Edit => edit(chance, place),
        Verb::Release(Release::Change) if chance.one_in(4) => some(chance, &[("each", 1, &["", "none"])]),
        Verb::Release(Release::Change) => edit(chance, place),
        Verb::Release(Release::Rename) => some(chance, &[("handler", 2, &["new", ""])]),
        Verb::Delete => some(chance, &[("dismiss", 2, &["yes"])]),
        Verb::Pause => some(chance, &[("reason", 3, &["audit"]), ("until", 3, &[&soon])]),
        Verb::Resume => {
            some(chance, &[("reason", 4, &["audit", "why"]), ("missed", 2, &["coalesce", "fire-all"])])
        }
        Verb::Trigger => some(
            chance,
            &[
                ("downstream", 2, &["yes"]),
                ("with", 4, &["mode:trial", "mode:trial", "customer:7"]),
                ("beside", 4, &["allow", "refuse"]),
            ],
        ),
        Verb::Repeat => some(chance, &[("unless-done", 2, &["yes"])]),
        Verb::Backfill => some(
            chance,
            &[
                ("mode", 4, &["reprocess"]),
                ("failed", 2, &["yes"]),
                ("partial", 4, &["yes"]),
                ("downstream", 3, &["yes"]),
            ],
        ),
        Verb::Repair | Verb::Plan => some(
            chance,
            &[
                ("named", 2, &["yes"]),
                ("range", 3, &["yes"]),
                ("verdicts", 2, &["yes"]),
                ("mode", 3, &["done", "stale"]),
                ("except", 6, &NAMES),
            ],
        ),
        Verb::Roster => some(chance, &[("join", 2, &["p", "q", "r"]), ("leave", 2, &["p", "q"])]),
        Verb::Pool => {
            some(chance, &[("slots", 2, &["1", "2"]), ("rate", 3, &["1"]), ("paused", 4, &["why"])])
        }
        Verb::Namespace => some(chance, &[("running", 1, &["1", "2"])]),
        _other => Options::new(),
    };
    Act { at, verb, schedule: NAMES[place], pick: chance.within(0..1 << 20) as usize, options }
}

fn some(chance: &mut Chance, table: &[(&'static str, u64, &[&str])]) -> Options {
    let mut options = Options::new();
    for (name, one_in, values) in table {
        if chance.one_in(*one_in) {
            options.insert(name, chance.pick(values).to_string());
        }
    }
    options
}

fn schedule(chance: &mut Chance, place: usize) -> Options {
    let mut options = some(chance, SETTINGS);
    let is_linked = place > 0 && !chance.one_in(8);
    if is_linked {
        options.insert("after", links(chance, place));
    }
    if !is_linked || chance.one_in(4) {
        options.insert("every", chance.pick(&TIMINGS).to_string());
    }
    if chance.one_in(25) {
        options.insert("paused", "why".into());
    }
    options
}

fn links(chance: &mut Chance, place: usize) -> String {
    let mut names = vec![*chance.pick(&NAMES[..place])];
    if chance.one_in(3) {
        names.push(*chance.pick(&NAMES[..place]));
        names.dedup();
    }
    let kinds = ["", "", "", "", ":ended", ":failed"];
    names.iter().map(|name| format!("{name}{}", chance.pick(&kinds))).collect::<Vec<_>>().join(",")
}

fn edit(chance: &mut Chance, place: usize) -> Options {
    let (name, _, values) = *chance.pick(SETTINGS);
    let change = match chance.within(0..10) {
        0..3 => ("each", chance.pick(&["p,q", "p,r", "p,q,r", "q"]).to_string()),
        3..5 => ("every", chance.pick(&TIMINGS).to_string()),
        5 if place > 0 => ("after", links(chance, place)),
        6 => (*chance.pick(&["in-pool", "payload", "every", "after", name]), String::new()),
        _ => (name, chance.pick(values).to_string()),
    };
    Options::from([change])
}
