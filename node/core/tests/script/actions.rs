//! Reads a command as an action.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::backfill::{BackfillMode, BackfillRequest, BackfillScope, BackfillVerb, LastInstants};
use belfry_core::channel::Amendment;
use belfry_core::command::{
    Action, Begin, BeginGroup, Completion, Fire, FireGroup, Freeze, LeaseLoss, Previous, Prune, ResumeMissed,
    Retime, Retimed, Retryable, Slip, TriggerOverlap,
};
use belfry_core::coverage::Window;
use belfry_core::each::RosterChange;
use belfry_core::run::{AttemptResult, Reason, Report, Resolution};
use belfry_core::schedule::{HoldKind, Pause};
use belfry_core::{AttemptNo, BackfillId, FencingToken, Revision, UnixMillis};

use super::World;
use super::declarations::{declared, definition, secrets, with_items};
use super::words::{Words, at, instant, key, listed, pairs, run_id};

/// `slip=doubles`, `slip=T` for the instants after a time, or `skips=T` for a second instant.
pub(super) fn slip(words: &Words<'_>) -> Option<Slip> {
    let slip = words
        .options
        .get("slip")
        .map(|it| if *it == "doubles" { Slip::Doubles } else { Slip::LeavesOut(at(it)) });
    slip.or(words.options.get("skips").map(|it| Slip::Skips(at(it))))
}

impl World {
    pub(super) fn action(&self, words: &Words<'_>) -> Action {
        let name = words.words.get(2).copied().unwrap_or_default();
        let expected = words.options.get("etag").map(|value| Revision(value.parse().unwrap()));
        let revision =
            |option: &str| words.options.get(option).map_or(Revision(0), |at| Revision(at.parse().unwrap()));
        match words.words[1] {
            "create" => Action::CreateSchedule {
                key: key(name),
                uid: format!("uid-{name}-{}", self.index).into(),
                definition: Arc::new(with_items(definition(words), words)),
                previous: slip(words)
                    .map(Previous::OfNamesake)
                    .or(instant(words.options.get("previous")).map(Previous::At)),
                next_fire_at: instant(words.options.get("next")),
                calendars: revision("calendars"),
                pause: words.options.get("paused").map(|reason| Pause {
                    reason: (*reason).into(),
                    actor: "ops".into(),
                    paused_at: UnixMillis::default(),
                    until: None,
                    kind: None,
                    skipped: 0,
                    several: Vec::new(),
                }),
            },
            "update" => Action::UpdateSchedule {
                key: key(name),
                expected,
                definition: Arc::new(with_items(definition(words), words)),
                calendars: revision("calendars"),
                retime: if words.options.contains_key("next") {
                    Retime::From(instant(words.options.get("next")))
                } else {
                    Retime::Keep
                },
                slip: slip(words),
            },
            "delete" => Action::DeleteSchedule {
                dismiss: words.options.contains_key("dismiss"),
                key: key(name),
                expected,
            },
            "pause" => Action::PauseSchedule {
                key: key(name),
                expected,
                reason: words.options["reason"].into(),
                actor: "ops".into(),
                until: instant(words.options.get("until")),
                kind: (words.options.get("kind") == Some(&"import")).then_some(HoldKind::Import),
            },
            "resume" => Action::ResumeSchedule {
                reason: words.options.get("reason").map(ToString::to_string),
                key: key(name),
                expected,
                missed: match words.options.get("missed") {
                    Some(&"coalesce") => ResumeMissed::Coalesce,
                    Some(&"fire-all") => ResumeMissed::FireAll {
                        from_at: at(words.options["from"]),
                        expected: words.options.get("limit").map_or(2, |limit| limit.parse().unwrap()),
                    },
                    Some(&"owe") => ResumeMissed::Owe,
                    Some(other) => panic!("unknown choice {other}"),
                    None => ResumeMissed::Skip,
                },
                since: instant(words.options.get("since")),
                actor: "ops".into(),
            },
            // calendar NAME days=2026-12-25 | pool NAME slots=2 | namespace NAME running=2
            "calendar" | "pool" | "namespace" | "channel" => {
                Action::PutObject { declared: declared(words), expected }
            }
            // amend OBJECT memory=TEXT version=1 sealed=TEXT
            "amend" => Action::AmendChannels(vec![Amendment {
                channel: belfry_core::ObjectId(name.parse().unwrap()),
                memory: words.options.get("memory").map(|memory| memory.to_string().into()),
                secrets: secrets(words),
            }]),
            "delete-object" => Action::DeleteObject { name: declared(&words.from(1)).name(), expected },
            "retime" => {
                let schedule = self.schedules[name];
                Action::Retime(vec![Retimed {
                    schedule,
                    generation: self.state.schedule(schedule).unwrap().generation,
                    calendars: revision("calendars"),
                    next_fire_at: instant(words.options.get("next")),
                    occurrences: words
                        .options
                        .get("occurrences")
                        .map_or(Vec::new(), |it| it.as_bytes().to_vec()),
                }])
            }
            // backfill NAME from=10 until=40 mode=missing
            "backfill" => Action::CreateBackfill {
                key: key(name),
                request: BackfillRequest {
                    scope: BackfillScope {
                        failed: words.options.contains_key("failed"),
                        partial: words.options.contains_key("partial"),
                        owed_only: false,
                    },
                    from_at: at(words.options["from"]),
                    until_at: at(words.options["until"]),
                    mode: match words.options.get("mode") {
                        Some(&"reprocess") => BackfillMode::Reprocess,
                        _ => BackfillMode::Missing,
                    },
                    expected: 3,
                    actor: "ops".into(),
                    reason: "lost".into(),
                },
            },
            // advance 1 10 20 30 last previous=0
            "advance" => Action::AdvanceBackfill {
                backfill: BackfillId(name.parse().unwrap()),
                previous: instant(words.options.get("previous")),
                instants: words.words[3..]
                    .iter()
                    .filter(|word| **word != "last")
                    .map(|word| at(word))
                    .collect(),
                last: if words.words.contains(&"last") { LastInstants::Yes } else { LastInstants::No },
            },
            "control" => Action::ControlBackfill {
                backfill: BackfillId(name.parse().unwrap()),
                verb: match words.words[3] {
                    "pause" => BackfillVerb::Pause,
                    "resume" => BackfillVerb::Resume,
                    "cancel" => BackfillVerb::Cancel,
                    "stop-repair" => BackfillVerb::StopRepair,
                    other => panic!("unknown verb {other}"),
                },
                actor: "ops".into(),
                reason: "why".into(),
            },
            // roster NAME join=a,b leave=c
            "roster" => {
                let group = self.state.schedule(self.schedules[name]).unwrap();
                let left = listed(words, "leave").map(|name| (name.to_owned(), "away".to_owned())).collect();
                let joined = listed(words, "join").map(str::to_owned).collect();
                Action::ChangeRoster(RosterChange { group: group.id, revision: group.revision, joined, left })
            }
            "end-pauses" => Action::EndPauses(vec![self.schedules[name]]),
            "trigger" => Action::TriggerSchedule {
                ignores_freeze: words.options.contains_key("ignore-freeze"),
                is_extra: words.options.contains_key("extra"),
                params: pairs(words, "with").filter_map(|(name, value)| Some((name, value?))).collect(),
                key: key(name),
                actor: "ops".into(),
                overlap: match words.options.get("beside") {
                    Some(&"allow") => TriggerOverlap::Allow,
                    Some(&"refuse") => TriggerOverlap::Refuse,
                    Some(other) => panic!("unknown choice {other}"),
                    None => TriggerOverlap::Wait,
                },
            },
            "cancel" => Action::CancelRun {
                run: run_id(name),
                actor: "ops".into(),
                reason: words.options["reason"].into(),
            },
            // resolve #1 succeeded reason=seen
            "resolve" => Action::ResolveRun {
                run: run_id(name),
                resolution: match words.words[3] {
                    "succeeded" => Resolution::Succeeded,
                    "failed" => Resolution::Failed,
                    "did-not-run" => Resolution::DidNotRun,
                    other => panic!("unknown resolution {other}"),
                },
                actor: "ops".into(),
                reason: words.options["reason"].into(),
            },
            // repeat #1 reason=lost
            "repeat" => Action::RepeatRun {
                unless_done: words.options.contains_key("unless-done"),
                run: run_id(name),
                actor: "ops".into(),
                reason: words.options["reason"].into(),
            },
            "declare" => self.declare(words).unwrap(),
            "repair" => self.repair(words),
            // make-up NAME 20
            "make-up" => Action::MakeUp {
                key: key(name),
                nominal_at: at(words.words[3]),
                actor: "ops".into(),
                reason: "why".into(),
            },
            // dismiss NAME from=10 until=40
            "dismiss" => Action::Dismiss {
                key: key(name),
                within: Window::of_range(
                    at(words.options["from"]),
                    instant(words.options.get("until")).unwrap_or(Window::ALL.end),
                ),
                actor: "ops".into(),
                reason: "why".into(),
            },
            // fire NAME@10->20 NAME@20->never, or all from 10 to 50: NAME@10..50/10
            "fire" => Action::Fire(words.words[2..].iter().flat_map(|word| self.fires(word)).collect()),
            // begin EXECUTOR #1.1
            "begin" => Action::Begin(vec![BeginGroup {
                executor: name.into(),
                executor_name: "".into(),
                begins: words.words[3..]
                    .iter()
                    .map(|word| {
                        let (run, attempt) = word.split_once('.').unwrap();
                        Begin { run: run_id(run), attempt: AttemptNo(attempt.parse().unwrap()) }
                    })
                    .collect(),
            }]),
            // complete #1 t1 failed exit=2, or: blocked retry-at=70
            "complete" => Action::Complete(vec![Completion {
                run: run_id(name),
                token: FencingToken(words.words[3].trim_start_matches('t').parse().unwrap()),
                result: match words.words[4] {
                    "succeeded" => AttemptResult::Succeeded,
                    "failed" => AttemptResult::Failed,
                    "timed-out" => AttemptResult::TimedOut,
                    "not-started" => AttemptResult::NotStarted,
                    "cancelled" => AttemptResult::Cancelled,
                    "blocked" => AttemptResult::Blocked,
                    "blocked-here" => AttemptResult::BlockedHere,
                    "unknown" => AttemptResult::Unknown,
                    "unanswered" => AttemptResult::Unanswered,
                    "doubtful" => AttemptResult::Doubtful,
                    "killed" => AttemptResult::Killed,
                    other => panic!("unknown result {other}"),
                },
                ended_ago: words.seconds("ended-ago").unwrap_or_default(),
                retryable: match words.options.get("retryable") {
                    Some(_) => Retryable::Never,
                    None => Retryable::Perhaps,
                },
                report: Report {
                    exit_code: words.options.get("exit").map(|code| code.parse().unwrap()),
                    follow_at: words.options.get("follow-at").map(|path| Box::new((*path).to_owned())),
                    blocked: words
                        .options
                        .get("retry-at")
                        .map(|time| belfry_core::run::Blocked::until(at(time))),
                    ..Report::default()
                },
            }]),
            "lose" => Action::ExpireLeases(vec![LeaseLoss {
                run: run_id(name),
                token: FencingToken(words.words[3].trim_start_matches('t').parse().unwrap()),
                reason: Reason::LeaseLost,
            }]),
            "expire" => Action::ExpireStarts(vec![run_id(name)]),
            "prune" => Action::Prune(Prune {
                runs: words.words[2..].iter().map(|word| run_id(word)).collect(),
                answers: words.options.get("answer").iter().map(|answer| answer.parse().unwrap()).collect(),
                retired: listed(words, "retired").map(|name| self.schedules[name]).collect(),
                ..Prune::default()
            }),
            "register" | "read" | "confirm" => self.archive_action(words),
            "chores" => Action::DoChores { batch: name.parse().unwrap() },
            // `T set-back SEEN copy=T token=N`
            "set-back" => Action::NoteSetBack(Box::new(belfry_core::recovery::LostHistory {
                cluster: "former".into(),
                expected: None,
                restored_at: None,
                from: at(words.options["copy"]),
                seen_at: at(name),
                token: belfry_core::FencingToken(words.options["token"].parse().unwrap()),
            })),
            "resume-cluster" => Action::ResumeCluster,
            "raise" => Action::RaiseFeatureLevel(name.parse().unwrap()),
            other => panic!("unknown command {other}"),
        }
    }

    fn fires(&self, word: &str) -> Vec<FireGroup> {
        let Some((name, (first, (last, step)))) = word.rsplit_once('@').and_then(|(name, times)| {
            let (first, rest) = times.split_once("..")?;
            Some((name, (first, rest.split_once('/')?)))
        }) else {
            return vec![self.fire(word)];
        };
        let seconds = |word: &str| word.parse::<usize>().unwrap();
        let step = seconds(step);
        let chain = (seconds(first)..=seconds(last)).step_by(step);
        chain.map(|at| self.fire(&format!("{name}@{at}->{}", at + step))).collect()
    }

    fn fire(&self, word: &str) -> FireGroup {
        let (name, times) = word.rsplit_once('@').unwrap();
        let (nominal, next) = times.split_once("->").unwrap();
        let (name, generation) = name.split_once('^').unwrap_or((name, ""));
        let id = self.schedules[name];
        let current = self.state.schedule(id).map(|schedule| schedule.generation);
        let generation = generation.parse().map(belfry_core::Generation).ok().or(current).unwrap_or_default();
        // NAME@10->20+5 is spread by 5 seconds, NAME@10->20* is under a freeze.
        let (next, freeze) = match next.strip_suffix('*') {
            Some(next) => (next, Freeze::Frozen),
            None => (next, Freeze::Open),
        };
        let (next, spread) = next.split_once('+').unwrap_or((next, "0"));
        let spread_for = Duration::from_secs(spread.parse().unwrap());
        let fire = Fire { schedule: id, generation, next_fire_at: instant(Some(&next)), spread_for, freeze };
        FireGroup { nominal_at: at(nominal), fires: vec![fire] }
    }
}
