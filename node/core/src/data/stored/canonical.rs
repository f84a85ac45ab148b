//! Records as canonical bytes, and the digests of those.
//!
//! The CLI of feature level 6 computes the digest of each snapshot that it saves. So the digest that is stored with
//! records leaves out the fields of later levels. Replicas compare those, too ([`Digester::of_replicas`]).

use std::net::IpAddr;

use super::records::Record;
use crate::data::account::Session;
use crate::data::answer::Subject;
use crate::data::archive::{Archive, Gap};
use crate::data::backfill::{Backfill, BackfillScope, BackfillState};
use crate::data::chain::Judgement;
use crate::data::change::{Change, Choices, Details, Note};
use crate::data::chores::{Chore, Duty, LateWork};
use crate::data::coverage::{Coverage, Doubt, Stretch, Window};
use crate::data::digest::{Canonical, Digest};
use crate::data::ids::{RunId, UnixMillis};
use crate::data::object::{Calendar, Object, ObjectKind};
use crate::data::owner::{Member, Owner, Ownership, Role, Standing};
use crate::data::run::{Ending, Lease, Reason, Run, RunState, Series, Trigger, Verdict};
use crate::data::schedule::Schedule;
use crate::data::tables::ByDefinition;
use crate::data::zones::ZoneChange;

/// The digest of some records: the sum of their digests.
pub fn digest_of(records: &[Record]) -> Digest {
    Digester::default().digest_of(records)
}

/// Computes digests of one record after the other. It writes definitions that many schedules share once.
#[derive(Default)]
pub struct Digester {
    definitions: WrittenDefinitions,
    /// The former record. The next one reuses its memory.
    written: Canonical,
    has_level_7: bool,
}

impl Digester {
    /// A digester of all fields.
    pub(crate) fn of_replicas() -> Self {
        Self { has_level_7: true, ..Self::default() }
    }

    /// The sum of the digests of some records.
    pub fn digest_of(&mut self, records: &[Record]) -> Digest {
        self.digests(records).fold(Digest::default(), |sum, (digest, _)| sum.plus(digest))
    }

    /// The digest of each record, and the length of its canonical bytes.
    pub(crate) fn digests(&mut self, records: &[Record]) -> impl Iterator<Item = (Digest, usize)> {
        records.iter().map(|record| {
            let empty = std::mem::take(&mut self.written).anew(record.block().kind as u8);
            let written = record.write(empty, &mut self.definitions);
            self.written =
                if self.has_level_7 { write_chains(write_level_7(written, record), record) } else { written };
            (self.written.digest(), self.written.as_bytes().len())
        })
    }
}

impl Record {
    /// The digest of this record.
    pub fn digest(&self) -> Digest {
        self.write(Canonical::new(self.block().kind as u8), &mut WrittenDefinitions::default()).digest()
    }

    fn write(&self, out: Canonical, definitions: &mut WrittenDefinitions) -> Canonical {
        match self {
            Record::Totals(totals) => out
                .number(totals.feature_level.into())
                .number(totals.next_schedule)
                .number(totals.next_run)
                .number(totals.next_token)
                .number(totals.next_answer)
                .unless_default(1, totals.next_object, Canonical::number)
                .unless_default(2, totals.zones.version.as_str(), Canonical::text)
                .unless_default(3, totals.zones.change.as_ref(), |out, change| {
                    out.option(change, write_zone_change)
                })
                .unless_default(4, totals.restored_until, |out, until| {
                    out.option(until, |out, until| out.signed(until.0))
                })
                .unless_default(5, totals.next_change, Canonical::number),
            Record::Schedule(schedule) => write_schedule(out, schedule, definitions),
            Record::Run(run) => write_run(out, run),
            Record::Report(id, report) => out
                .number(id.0)
                .option(report.exit_code, |out, code| out.signed(code.into()))
                .text(&report.message)
                .bytes(&report.output_tail)
                .unless_default(1, report.output_dropped, |out, dropped| out.number(dropped.into()))
                .unless_default(2, report.output_bytes, Canonical::number)
                .unless_default(3, report.output_file.as_ref(), |out, file| {
                    out.option(file, |out, file| {
                        out.text(&file.host).text(&file.path).number(file.missing_bytes)
                    })
                }),
            Record::Answer(sequence, answer) => {
                let out = out.number(*sequence).drawn(&answer.id).number(answer.fingerprint);
                let out = out.signed(answer.answered_at.0);
                match answer.subject {
                    Subject::Schedule(schedule) => out.number(1).number(schedule.0),
                    Subject::Run(run) => out.number(2).number(run.0),
                    Subject::Object(object) => out.number(3).number(object.0),
                }
            }
            Record::Object(object) => write_object(out, object),
            Record::Change(sequence, change) => write_change(out.number(*sequence), change),
        }
    }
}

/// Adds the fields of feature level 7 and later. It adds nothing to a record of a lower level.
fn write_level_7(out: Canonical, record: &Record) -> Canonical {
    let instant = |out: Canonical, at: Option<UnixMillis>| out.option(at, |out, at| out.signed(at.0));
    match record {
        Record::Totals(totals) => out
            .unless_default(90, totals.next_entry, Canonical::number)
            .unless_default(91, totals.recovery, |out, recovery| {
                let out = instant(out.number(recovery.is_paused.into()), recovery.resumed_at);
                instant(out, recovery.snapshot_saved_at).option(recovery.set_back, |out, set_back| {
                    out.signed(set_back.from.map_or(i64::MIN, |at| at.0))
                        .signed(set_back.until.0)
                        .number(set_back.doubled)
                        .unless_default(100, set_back.seen_at, instant)
                })
            })
            .unless_default(100, totals.standstills.as_slice(), |out, all| {
                all.iter().fold(out.number(all.len() as u64), |out, it| {
                    instant(out.signed(it.dated_at.0), it.due_at)
                        .signed(it.until.0)
                        .number(it.term)
                        .number(it.token.0)
                })
            })
            .unless_default(70, totals.dated_at, instant)
            .unless_default(71, totals.restore.as_ref(), |out, restore| {
                out.option(restore, |out, restore| out.text(&restore.origin).signed(restore.at.0))
            }),
        Record::Schedule(schedule) => {
            let holds = schedule.pause.as_ref().map_or(&[][..], |pause| &pause.several);
            let kinds =
                schedule.pause.iter().map(|pause| pause.kind).chain(holds.iter().map(|hold| hold.kind));
            let kinds: Vec<_> = kinds.collect();
            out.unless_default(
                70,
                schedule.handed_until.0.wrapping_sub(schedule.watermark.0),
                Canonical::signed,
            )
            .unless_default(65, schedule.rare().occurrences.as_slice(), Canonical::bytes)
            .unless_default(71, schedule.coverage(), |out, coverage| out.option(coverage, write_coverage))
            .unless_default(45, &schedule.rare().took_ms[..], |out, all| {
                out.each(all.iter(), |out, took| out.number((*took).into()))
            })
            .unless_default(46, schedule.late_end_count(), |out, count| {
                out.number(count).each(schedule.late_ends().iter(), |out, end| {
                    let out = out.number(end.run.0).number(end.revision.0);
                    out.signed(end.instant.0).signed(end.due_at.0).signed(end.ended_at.0)
                })
            })
            .unless_default(85, schedule.rare().kept_wait_ms, Canonical::signed)
            .unless_default(110, u64::from(schedule.is_removed()), Canonical::number)
            .unless_default(111, schedule.rare().departed.len(), |out, _count| {
                out.each(schedule.rare().departed.iter(), |out, (name, end)| out.text(name).signed(end.0))
            })
            .unless_default(170, schedule.rare().trials_until, |out, at| {
                out.option(at, |out, at| out.signed(at.0))
            })
            .unless_default(200, schedule.rare().redefined_at, |out, at| {
                out.option(at, |out, at| out.signed(at.0))
            })
            .unless_default(201, schedule.rare().left_out_until, |out, at| {
                out.option(at, |out, at| out.signed(at.0))
            })
            .unless_default(202, u64::from(schedule.rare().doubles_next), Canonical::number)
            .unless_default(203, schedule.rare().absences.as_slice(), |out, all| {
                out.each(all.iter(), write_stretch)
            })
            .unless_default(210, schedule.created_at.0 - schedule.first_window_at.0, Canonical::signed)
            .unless_default(211, schedule.rare().second_instant, |out, at| {
                out.option(at, |out, at| out.signed(at.0))
            })
            .unless_default(204, schedule.former_target().map_or(0, u64::from), Canonical::number)
            .unless_default(130, schedule.rare().ownership.as_deref(), |out, it| {
                out.option(it, write_ownership)
            })
            .unless_default(204, kinds.iter().flatten().count(), |out, _count| {
                out.each(kinds.iter(), |out, kind| out.number(kind.map_or(0, |kind| kind as u64)))
            })
            .unless_default(72, holds, |out, holds| {
                out.each(holds.iter(), |out, hold| {
                    instant(out.text(&hold.reason).text(&hold.actor).signed(hold.since.0), hold.until)
                })
            })
        }
        Record::Object(object) => match &object.kind {
            ObjectKind::Backfill(backfill) => {
                let BackfillScope { failed, partial, owed_only } = backfill.scope;
                out.unless_default(70, backfill.timing.as_ref(), |out, timing| {
                    out.option(timing, |out, timing| out.bytes(&timing.declared))
                })
                .unless_default(71, [failed, partial, owed_only], |out, scope| {
                    out.bytes(&scope.map(u8::from))
                })
                .unless_default(80, backfill.repair.as_ref(), |out, repair| {
                    let lists = repair.into_iter().flat_map(|it| [&it.owed, &it.stale]);
                    lists.fold(out, |out, list| {
                        out.each(list.iter(), |out, it| out.signed(it.start.0).signed(it.end.0))
                    })
                })
                .unless_default(
                    210,
                    backfill.repair.as_ref().map_or(&[][..], |it| &it.renewed),
                    |out, list| out.each(list.iter(), |out, it| out.signed(it.start.0).signed(it.end.0)),
                )
            }
            ObjectKind::Calendar(calendar) => out
                .unless_default(65, calendar.complete_until.as_str(), Canonical::text)
                .unless_default(66, calendar.working_days.as_slice(), |out, days| {
                    out.each(days.iter(), |out, day| out.text(day))
                })
                .unless_default(67, &Vec::from_iter(&*calendar.sources)[..], |out, sources| {
                    out.each(sources.iter(), |out, (entry, feed)| out.text(entry).text(feed))
                }),
            ObjectKind::Namespace(namespace) => {
                out.unless_default(80, namespace.was_strict.into(), Canonical::number)
            }
            ObjectKind::Token(token) => out.unless_default(120, token.session.as_deref(), |out, session| {
                out.option(session, write_session)
            }),
            ObjectKind::Owner(owner) => write_owner(out.number(130), owner),
            ObjectKind::Archive(archive) => write_archive(out.number(90), archive),
            ObjectKind::Channel(channel) => {
                let out = out.number(72).bytes(&channel.declared).bytes(&channel.memory);
                out.number(channel.secrets.version).bytes(&channel.secrets.sealed)
            }
            _other => out,
        },
        Record::Change(_, change) => {
            let object = |out: Canonical, object: Option<&Object>| {
                out.option(object, |out, object| {
                    write_level_7(write_object(out, object), &Record::Object(Box::new(object.clone())))
                })
            };
            out.unless_default(70, change.actor.as_str(), Canonical::text)
                .unless_default(71, change.reason.as_str(), Canonical::text)
                .unless_default(120, change.note.subject.as_str(), Canonical::text)
                .unless_default(121, change.note.person.as_str(), Canonical::text)
                .unless_default(80, change.note.dropped.as_str(), Canonical::text)
                .unless_default(140, change.before.as_deref(), object)
                .unless_default(141, change.after.as_deref(), object)
                .unless_default(90, change.is_of_one_off.into(), Canonical::number)
                .unless_default(91, change.details.as_deref(), |out, it| out.option(it, write_details))
        }
        Record::Report(_, report) => out
            .unless_default(100, report.is_unknown, |out, is_unknown| out.number(is_unknown.into()))
            .unless_default(103, report.follow_at.as_deref().map_or("", String::as_str), Canonical::text)
            .unless_default(102, report.has_not_begun.into(), Canonical::number)
            .unless_default(101, report.blocked(), |out, blocked| {
                out.option(blocked, |out, it| {
                    out.signed(it.since.0).number(it.tries.into()).signed(it.next_try_at.0)
                })
            }),
        Record::Run(run) => {
            let newer = |reason: Option<Reason>| reason.and_then(Reason::if_newer).map_or(0, |it| it as u64);
            let late = run.state.lease().and_then(|lease| lease.late);
            let is_guarded = run.rare.repeats.as_ref().is_some_and(|repeated| repeated.is_guarded);
            out.unless_default(40, newer(run.state.reason()), Canonical::number)
                .unless_default(41, newer(late), Canonical::number)
                .unless_default(60, run.rare.params.0.as_str(), Canonical::text)
                .unless_default(85, run.queued_at, instant)
                .unless_default(86, is_guarded.into(), Canonical::number)
                .unless_default(91, run.rare.entry, Canonical::number)
                .unless_default(90, run.rare.keys.as_deref(), |out, keys| {
                    out.option(keys, |out, keys| {
                        write_series(write_series(out, keys.period), keys.idempotency)
                    })
                })
                .unless_default(210, run.keys().is_renewed.into(), Canonical::number)
                .unless_default(211, run.rare.ignores_freeze.into(), Canonical::number)
                .unless_default(212, run.rare.is_extra.into(), Canonical::number)
                .unless_default(213, run.rare.hastened_at, instant)
        }
        Record::Answer(..) => out,
    }
}

/// Adds the chores and the judgements of feature level 8.
fn write_chains(out: Canonical, record: &Record) -> Canonical {
    match record {
        Record::Totals(totals) => out.unless_default(80, totals.chores.batch, |out, batch| {
            out.number(batch.into()).each(totals.chores.queues(), |out, (namespace, queue)| {
                out.text(namespace).each(queue.iter(), write_chore)
            })
        }),
        Record::Schedule(schedule) => out.unless_default(80, &schedule.rare().judgements[..], |out, all| {
            out.each(all.iter(), |out, (run, judgement)| match judgement {
                Judgement::Released(at) => out.number(run.0).number(1).signed(at.0),
                Judgement::Behind(item) => out.number(run.0).number(2).number(item.0),
            })
        }),
        _other => out,
    }
}

fn write_chore(out: Canonical, chore: &Chore) -> Canonical {
    let with = |out: Canonical, window: Window| out.signed(window.start.0).signed(window.end.0);
    let out = out.number(chore.schedule.0);
    match chore.duty {
        Duty::Fire { head, window } => with(out.number(1).number(head.0), window),
        Duty::Judge(from) => out.number(2).number(from.0),
        Duty::Wake => out.number(3),
        Duty::WakeAll => out.number(4),
        Duty::Done(window) => with(out.number(5), window),
        Duty::Owe(window) => with(out.number(6), window),
        Duty::DoneLate(work) => write_late_work(out.number(20), work),
        Duty::MarkStale(work) => write_late_work(out.number(21), work),
    }
}

fn write_late_work(out: Canonical, work: LateWork) -> Canonical {
    let out = out.signed(work.start_at.0);
    out.signed(work.first_at.0).signed(work.last_at.0).signed(work.next_at.0).number(work.token.0)
}

fn write_archive(out: Canonical, archive: &Archive) -> Canonical {
    let out = out.text(&archive.folder).number(archive.has_cluster.into()).number(archive.first_entry);
    let out = out.option(archive.lost_at, |out, at| out.signed(at.0));
    let write_gap = |out: Canonical, gap: Option<Gap>| {
        out.option(gap, |out, gap| {
            out.number(gap.sequence)
                .option(gap.count, Canonical::number)
                .signed(gap.from.0)
                .signed(gap.until.0)
        })
    };
    let out = [archive.runs, archive.changes].into_iter().fold(out, |out, track| {
        write_gap(out.number(track.next), track.gap)
            .unless_default(100, track.shift, Canonical::number)
            .unless_default(101, track.seam, write_gap)
    });
    out.unless_default(102, archive.creator.as_str(), Canonical::text)
        .unless_default(103, archive.read_until, |out, read| {
            out.option(read, |out, read| out.number(read.runs).number(read.changes))
        })
        .unless_default(104, archive.set_back, |out, lost| {
            out.option(lost, |out, lost| out.signed(lost.start.0).signed(lost.end.0))
        })
}

fn write_details(out: Canonical, Details { mode, work, release, choices }: &Details) -> Canonical {
    let out = out.unless_default(200, *choices, |out, Choices { takes_doubtful, takes_restored, since }| {
        out.number(takes_doubtful.into())
            .number(takes_restored.into())
            .option(since, |out, at| out.signed(at.0))
    });
    let with = |out: Canonical, window: &Window| out.signed(window.start.0).signed(window.end.0);
    let out = out.number(mode.map_or(0, |mode| mode as u64)).each(work.iter(), |out, work| {
        let out = out.number(work.schedule.0).text(&work.name).each(work.periods.iter(), with);
        out.each(work.runs.iter(), |out, run| {
            write_series(with(out, &run.window), run.series).number(run.verdict.map_or(0, |it| it as u64))
        })
    });
    out.option(release.as_ref(), |out, release| {
        let out = out.text(&release.owner).number(release.version);
        let out = out.each(release.renamed.iter(), |out, (former, new)| out.text(former).text(new));
        out.each(release.retired.iter(), |out, name| out.text(name))
    })
}

fn write_owner(out: Canonical, owner: &Owner) -> Canonical {
    let Standing { is_held, switched_from, ignored, ref roles, ref warnings } = owner.standing;
    let dated = |out: Canonical, it| {
        Canonical::option(out, it, |out, (version, at): (u64, UnixMillis)| out.number(version).signed(at.0))
    };
    let out = out.unless_default(1, is_held, |out, _| out).unless_default(2, switched_from, dated);
    let out = out.unless_default(3, ignored, |out, ignored| {
        out.option(ignored, |out, it| {
            out.number(it.version).signed(it.since.0).option(it.kept, Canonical::number)
        })
    });
    let out = out.unless_default(5, &roles[..], |out, roles| out.each(roles.iter(), write_role));
    let out = out.unless_default(6, &warnings[..], |out, all| out.each(all.iter(), |out, it| out.text(it)));
    let out =
        out.unless_default(7, &owner.dropped[..], |out, all| out.each(all.iter(), |out, it| out.number(*it)));
    out.number(owner.version).each(owner.sets.iter(), |out, set| {
        let out = out.unless_default(4, set.digest, |out, digest| out.option(digest, Canonical::number));
        out.number(set.version).signed(set.declared_at.0).each(set.members.iter(), write_member)
    })
}

fn write_role(out: Canonical, Role { digest, handlers, removed, members }: &Role) -> Canonical {
    let out = out.number(*digest).each(handlers.iter(), |out, (pool, handler)| out.text(pool).text(handler));
    out.each(removed.iter(), |out, name| out.text(name)).each(members.iter(), write_member)
}

fn write_member(out: Canonical, member: &Member) -> Canonical {
    let out = out.text(&member.name).option(member.formerly.as_deref(), Canonical::text);
    out.bytes(&member.definition.declaration.bytes)
}

fn write_ownership(out: Canonical, ownership: &Ownership) -> Canonical {
    let Ownership { owner, retired_at, former_names, redefined_at, withdrawn, was_dropped } = ownership;
    let time = |out: Canonical, at: Option<UnixMillis>| out.option(at, |out, at| out.signed(at.0));
    let out = out.unless_default(1, *redefined_at, time).unless_default(2, &withdrawn[..], |out, windows| {
        out.each(windows.iter(), |out, window| out.signed(window.start.0).signed(window.end.0))
    });
    let out = out.unless_default(3, u64::from(*was_dropped), Canonical::number);
    let out = out.text(owner).option(*retired_at, |out, at| out.signed(at.0));
    out.each(former_names.iter(), |out, name| out.text(name))
}

fn write_session(out: Canonical, Session { kind, parent, account, person }: &Session) -> Canonical {
    let out = out.number(*kind as u64).option(parent.as_ref(), |out, parent| out.written(parent));
    out.text(account).option(person.as_deref(), |out, person| {
        let out = out.text(&person.issuer).written(&person.key).text(&person.subject).text(&person.name);
        out.each(person.accounts.iter(), |out, (account, login)| out.text(account).number(*login))
    })
}

fn write_stretch(out: Canonical, stretch: &Stretch) -> Canonical {
    let Stretch { start, first, end, count, kind, is_latest, booked_at } = *stretch;
    let out = out.signed(start.0).signed(first.0).signed(end.0).number(count.into());
    out.number(kind as u64).number(is_latest.into()).signed(booked_at.0)
}

fn write_coverage(out: Canonical, coverage: &Coverage) -> Canonical {
    out.each(coverage.stretches.iter(), write_stretch)
        .each(coverage.own_starts.iter(), |out, (run, start)| out.number(run.0).signed(start.0))
        .each(coverage.awaited.iter(), |out, ((run, other), at)| {
            out.number(run.0).number(other.0).signed(at.0)
        })
        .unless_default(86, &coverage.stale[..], |out, all| {
            out.each(all.iter(), |out, window| out.signed(window.start.0).signed(window.end.0))
        })
        .unless_default(87, coverage.stale_attempts.len(), |out, _| {
            out.each(coverage.stale_attempts.iter(), |out, (run, token)| out.number(run.0).number(token.0))
        })
        .unless_default(90, coverage.doubts.len(), |out, _| out.each(coverage.doubts.iter(), write_doubt))
        .unless_default(91, coverage.doubled.len(), |out, _| {
            out.each(coverage.doubled.iter(), |out, at| out.signed(at.0))
        })
        .unless_default(92, coverage.restored.len(), |out, _| {
            out.each(coverage.restored.iter(), write_stretch)
        })
        .unless_default(93, coverage.undecided.len(), |out, _| {
            out.each(coverage.undecided.iter(), write_stretch)
        })
        .unless_default(94, coverage.agreed.len(), |out, _| out.each(coverage.agreed.iter(), write_doubt))
        .unless_default(95, &coverage.stale_if_done[..], |out, all| {
            out.each(all.iter(), |out, window| out.signed(window.start.0).signed(window.end.0))
        })
}

fn write_doubt(out: Canonical, (window, doubt): (&Window, &Doubt)) -> Canonical {
    write_series(out.signed(window.start.0).signed(window.end.0), doubt.key.unwrap_or(Series::Timing))
        .number(doubt.is_open.into())
        .unless_default(200, doubt.sign, |out, sign| {
            let (number, at) = sign.to_numbers();
            out.number(number.into()).signed(at).number(doubt.key.is_some().into())
        })
}

/// The canonical bytes of definitions that schedules share.
type WrittenDefinitions = ByDefinition<Vec<u8>>;

fn write_schedule(out: Canonical, schedule: &Schedule, definitions: &mut WrittenDefinitions) -> Canonical {
    let counters = &schedule.counters;
    let last = |out: Canonical, (run, at): (RunId, UnixMillis)| out.number(run.0).signed(at.0);
    let rare = schedule.rare();
    let out = out
        .number(schedule.id.0)
        .drawn(&schedule.uid)
        .text(&schedule.key.namespace)
        .text(&schedule.key.name)
        .number(schedule.generation.0)
        .number(schedule.revision.0);
    let declaration = &schedule.definition.declaration;
    let out = match declaration.former {
        Some(_) => out
            .written(definitions.get_or_make(&schedule.definition, || declaration.canonical().into_owned())),
        None => out.bytes(&declaration.bytes),
    };
    out.each(rare.retired.iter(), |out, (generation, definition)| {
        out.number(generation.0).written(&definition.declaration.canonical())
    })
    .option(schedule.next_fire_at, |out, at| out.signed(at.0))
    .signed(schedule.watermark.0)
    .number(schedule.catching_up.into())
    .option(schedule.pause.as_ref(), |out, pause| {
        out.text(&pause.reason).text(&pause.actor).signed(pause.paused_at.0)
    })
    .signed(schedule.created_at.0)
    .signed(schedule.updated_at.0)
    .number(counters.succeeded.into())
    .number(counters.unsuccessful.into())
    .number(counters.not_started.into())
    .option(counters.last_success.get(), last)
    .option(counters.last_failure.get(), last)
    .option(schedule.deleted_at(), |out, at| out.signed(at.0))
    // Feature level 2: each field has a tag, and is written only where it differs from its default.
    .unless_default(1, schedule.pause.as_ref().and_then(|pause| pause.until), |out, until| {
        out.option(until, |out, until| out.signed(until.0))
    })
    .unless_default(2, schedule.pause.as_ref().map_or(0, |pause| pause.skipped), Canonical::number)
    .unless_default(3, counters.consecutive_failures, |out, count| out.number(count.into()))
    .unless_default(4, counters.begun, Canonical::number)
    .unless_default(5, schedule.timed_with, |out, revision| out.number(revision.0))
    .unless_default(6, rare.pruned_until, |out, at| out.option(at, |out, at| out.signed(at.0)))
    // Feature level 6.
    .unless_default(7, rare.covered_until, |out, at| out.option(at, |out, at| out.signed(at.0)))
}

fn write_zone_change(out: Canonical, change: &ZoneChange) -> Canonical {
    let out = out.text(&change.from).text(&change.to).signed(change.at.0).number(change.moved);
    out.each(change.named.iter(), |out, step| {
        out.text(&step.key.namespace)
            .text(&step.key.name)
            .signed(step.former.0)
            .option(step.next, |out, next| out.signed(next.0))
    })
}

fn write_change(out: Canonical, change: &Change) -> Canonical {
    let Note { caller, token, address, method, resource, subject: _, person: _, dropped: _ } = &change.note;
    out.signed(change.at.0)
        .number(change.revision.0)
        .option(change.request.as_ref(), Canonical::drawn)
        .text(caller)
        .text(token)
        .option(address.as_ref(), |out, address| match address {
            IpAddr::V4(address) => out.bytes(&address.octets()),
            IpAddr::V6(address) => out.bytes(&address.octets()),
        })
        .text(method)
        .text(resource)
        .option(change.former.as_ref(), |out, former| {
            out.number(former.schedule.0)
                .number(former.generation.0)
                .written(&former.definition.declaration.canonical())
        })
}

fn write_object(out: Canonical, object: &Object) -> Canonical {
    let out = out.number(object.id.0).number(object.revision.0).signed(object.updated_at.0);
    let out = match &object.kind {
        ObjectKind::Calendar(calendar) => write_calendar(out, calendar),
        ObjectKind::Channel(channel) => write_calendar(out, &channel.disguise()),
        ObjectKind::Owner(owner) => write_calendar(out, &owner.disguise()),
        ObjectKind::Archive(archive) => write_calendar(out, &archive.disguise()),
        ObjectKind::Pool(pool) => out
            .number(2)
            .text(&pool.name)
            .option(pool.slots, |out, slots| out.number(slots.into()))
            .option(pool.rate, |out, rate| out.number(rate.count.into()).millis(rate.per))
            .option(pool.paused.as_ref(), write_verdict)
            .text(&pool.description),
        ObjectKind::Namespace(namespace) => out
            .number(3)
            .text(&namespace.name)
            .option(namespace.running_max, |out, max| out.number(max.into()))
            .option(namespace.schedules_max, Canonical::number)
            .number(namespace.weight.into())
            .option(namespace.spread, Canonical::millis)
            .text(&namespace.description),
        ObjectKind::Backfill(backfill) => write_backfill(out.number(4), backfill),
        ObjectKind::Account(account) => out
            .number(5)
            .text(&account.name)
            .text(&account.description)
            .number(account.admin.into())
            .each(account.namespaces.iter(), |out, (name, right)| out.text(name).number(*right as u64))
            .each(account.pools.iter(), |out, pool| out.text(pool))
            .option(account.login.as_ref(), |out, login| {
                out.text(&login.issuer)
                    .each(login.claims.iter(), |out, (name, value)| out.text(name).text(value))
            }),
        ObjectKind::Token(token) => out
            .number(6)
            .text(&token.account)
            .written(&token.hash)
            .written(&token.cluster_key)
            .signed(token.created_at.0)
            .option(token.expires_at, |out, at| out.signed(at.0)),
    };
    let pools = match &object.kind {
        ObjectKind::Namespace(namespace) => Some(&namespace.pools).filter(|pools| !pools.is_empty()),
        _other => None,
    };
    // Feature level 6.
    out.unless_default(1, object.closed, |out, closed| {
        out.option(closed, |out, closed| out.number(closed.reason as u64).signed(closed.until.0))
    })
    .unless_default(2, pools, |out, pools| {
        out.option(pools, |out, pools| out.each(pools.iter(), |out, pool| out.text(pool)))
    })
}

fn write_calendar(out: Canonical, calendar: &Calendar) -> Canonical {
    out.number(1)
        .text(&calendar.key.namespace)
        .text(&calendar.key.name)
        .option(calendar.time_zone.as_deref(), Canonical::text)
        .each(calendar.days.iter(), |out, day| out.text(day))
        .each(calendar.periods.iter(), |out, (from, until)| out.text(from).text(until))
        .text(&calendar.description)
}

fn write_backfill(out: Canonical, backfill: &Backfill) -> Canonical {
    let counts = &backfill.counts;
    let out = out
        .number(backfill.schedule.0)
        .signed(backfill.from_at.0)
        .signed(backfill.until_at.0)
        .number(backfill.mode as u64);
    let out = write_verdict(out, &backfill.created).number(backfill.expected).signed(backfill.cursor.0);
    let out = match &backfill.state {
        BackfillState::Running => out.number(1),
        BackfillState::Paused(verdict) => write_verdict(out.number(2), verdict),
        BackfillState::Cancelled(verdict) => write_verdict(out.number(3), verdict),
        BackfillState::Completed { at } => out.number(4).signed(at.0),
    };
    out.number(counts.created)
        .number(counts.present)
        .number(counts.succeeded)
        .number(counts.unsuccessful)
        .number(counts.not_started)
}

fn write_run(out: Canonical, run: &Run) -> Canonical {
    let trigger = match run.trigger {
        Trigger::Timer => 1,
        Trigger::CatchUp => 2,
        Trigger::Manual => 3,
        Trigger::Backfill(_) => 4,
        Trigger::Resume => 5,
        Trigger::Repeat => 6,
    };
    let out = out
        .number(run.id.0)
        .number(run.schedule.0)
        .number(run.generation.0)
        .signed(run.nominal_at.0)
        .number(trigger)
        .text(&run.rare.actor)
        .signed(run.created_at.0)
        .signed(run.window_start_at.0)
        .number(run.merged_count.into())
        .number(run.attempt.0.into())
        .text(run.state.name())
        .number(run.state.reason().map_or(0, |reason| reason.of_level_6() as u64))
        .option(run.state.ended_at(), |out, at| out.signed(at.0))
        .option(run.state.lease(), write_lease);
    let out = match &run.state {
        RunState::Ended { ending: Ending::Merged { into, .. }, .. } => out.number(into.0),
        RunState::Due { .. } | RunState::Running(_) | RunState::Ended { .. } => out,
    };
    // Feature level 2.
    let spread_ms = run.scheduled_at.0 - run.nominal_at.0;
    let out = out.unless_default(1, spread_ms, Canonical::signed).unless_default(
        2,
        run.rare.beside,
        |out, beside| out.number(beside.into()),
    );
    let out = match &run.state {
        RunState::Due { retry: Some(retry), .. } => {
            out.number(3).signed(retry.not_before.0).number(retry.cause as u64)
        }
        RunState::Due { retry: None, .. } | RunState::Running(_) | RunState::Ended { .. } => out,
    };
    let out = match &run.rare.cancel {
        Some(cancel) => write_verdict(out.number(4).number(cancel.cause as u64), &cancel.verdict),
        None => out,
    };
    let out = match &run.rare.resolution {
        Some(resolution) => write_verdict(out.number(5), resolution),
        None => out,
    };
    let out = match run.trigger {
        Trigger::Backfill(id) => out.number(6).number(id.0),
        Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume | Trigger::Repeat => out,
    };
    // Feature level 6.
    let name = run.state.lease().map_or("", |lease| &lease.executor_name);
    let out = out.unless_default(7, name, Canonical::text);
    match &run.rare.repeats {
        Some(repeated) => write_series(out.number(8), repeated.series).text(&repeated.reason),
        None => out,
    }
}

fn write_series(out: Canonical, series: Series) -> Canonical {
    match series {
        Series::Timing => out.number(1),
        Series::Manual => out.number(2),
        Series::Backfill(id) => out.number(3).number(id.0),
        Series::Repeat(id) => out.number(4).number(id.0),
    }
}

fn write_verdict(out: Canonical, verdict: &Verdict) -> Canonical {
    out.text(&verdict.actor).text(&verdict.reason).signed(verdict.at.0)
}

fn write_lease(out: Canonical, lease: &Lease) -> Canonical {
    out.text(&lease.executor)
        .number(lease.token.0)
        .signed(lease.begun_at.0)
        .number(lease.late.map_or(0, |reason| reason.of_level_6() as u64))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::data::definition::{Declaration, Definition, Target, Timing};
    use crate::data::ids::{Generation, ScheduleId, ScheduleKey};

    #[test]
    fn what_schedules_share_is_in_the_digest_of_each() {
        let definition = |handler: &str| {
            let declaration = Declaration { bytes: handler.to_owned().into(), former: None };
            let target = Target { handler: handler.into(), payload: Default::default() };
            Arc::new(Definition::new(declaration, Timing::of("at 1"), target))
        };
        let (one, other) = (definition("one"), definition("other"));
        let schedule = |id: u64, definition: &Arc<Definition>| {
            let key = ScheduleKey::new("team", id.to_string());
            Schedule::new(ScheduleId(id), "u".into(), key, definition.clone(), UnixMillis(0))
        };
        let mut edited = schedule(5, &one);
        edited.change_rare(|rare| rare.retired.extend([(Generation(1), other.clone())]));
        let mut schedules =
            [&one, &one, &other, &one].map(|it| schedule(it.target.handler.len() as u64, it)).to_vec();
        schedules.extend([edited, schedule(6, &one), schedule(7, &other)]);
        let records: Vec<_> = schedules.into_iter().map(|it| Record::Schedule(Box::new(it))).collect();
        let one_by_one = records.iter().fold(Digest::default(), |sum, record| sum.plus(record.digest()));
        assert_eq!(digest_of(&records), one_by_one);
        assert_ne!(digest_of(&records[..2]), digest_of(&records[2..4]));
    }
}
