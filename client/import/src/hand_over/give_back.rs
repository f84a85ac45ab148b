//! The way back to cron or systemd: its plan, and its steps.

use std::collections::BTreeSet;

use belfry_schedule::{holds, names};
use belfry_sdk::{Client, ClientError, pb};
use tokio::time::{Instant, sleep};

use super::binding::awaited_digest;
use super::cluster::{self, has_open_work};
use super::host::note_given_back;
use super::pairs::{Pairs, Stage, created_at, held_at, hold_in_the_way, other_hold, shown};
use super::take_over::also_held;
use super::{LOOK_EVERY, NotMoved, Side, Source, Sources, Taken, WAIT_MAX, executors, now};
use crate::ImportError;
use crate::apply::is_untouched;

/// A planned give-back.
pub struct GiveBack {
    /// The plan in sentences.
    pub sentences: Vec<String>,
    /// Work that may run twice afterwards.
    pub troubles: Vec<String>,
    /// The schedules that end.
    pub schedules: Vec<String>,
    sources: Sources,
    /// For each source.
    steps: Vec<Steps>,
    /// True if the cluster does not answer.
    is_blind: bool,
}

/// The work on one source.
#[derive(Default)]
struct Steps {
    /// True if the scheduler has let go of any entry.
    is_restored: bool,
    /// The entries that Belfry has, with their schedules.
    returned: Vec<(usize, pb::Schedule)>,
    /// Schedules whose entries the scheduler runs already.
    retired: Vec<pb::Schedule>,
}

impl GiveBack {
    /// Plans the give-back. Changes nothing.
    pub async fn plan(client: &Client, sources: Sources) -> Result<Self, ImportError> {
        let is_marked =
            |source: &dyn Source| source.entries().iter().any(|it| matches!(it.side, Side::Marked(_)));
        let mut plan = Self {
            sentences: Vec::new(),
            troubles: Vec::new(),
            schedules: Vec::new(),
            sources,
            steps: Vec::new(),
            is_blind: false,
        };
        match cluster::pairs_of(client, &plan.sources).await {
            Ok(all) => {
                plan.sources.refuse_absent(&all)?;
                let paired =
                    all.iter().flat_map(|pairs| pairs.of_entries.iter().flatten().chain(&pairs.others));
                let namespaces: BTreeSet<_> = paired.map(|it| names::namespace_of(&it.name)).collect();
                let named = executors::named_like_host(client, &plan.sources).await?;
                for namespace in namespaces {
                    executors::refuse_namesakes(&named, &plan.sources.host.name, namespace)?;
                }
                all.into_iter().enumerate().try_for_each(|(at, pairs)| plan.add(at, pairs))?;
            }
            Err(error @ (ClientError::NoLeader(_) | ClientError::Unreachable { .. }))
                if plan.sources.all.iter().any(|source| is_marked(&**source)) =>
            {
                plan.is_blind = true;
                let restored =
                    |source: &dyn Source| Steps { is_restored: is_marked(source), ..Steps::default() };
                plan.steps = plan.sources.all.iter().map(|source| restored(&**source)).collect();
                plan.sentences =
                    vec![format!("The cluster does not answer: {error}."), format!("{}.", plan.risk())];
                for entry in plan.sources.all.iter().flat_map(|source| source.entries()) {
                    if let Side::Marked(name) = &entry.side {
                        plan.sentences.push(format!(
                            "{} returns, and {} stays for now.",
                            entry.place,
                            shown(name)
                        ));
                    }
                }
            }
            Err(error) => return Err(error.into()),
        }
        plan.sentences.extend(plan.sources.about_stray_marks());
        if plan.steps.iter().any(|own| own.is_restored) {
            let owner = plan.sources.owner;
            plan.sentences
                .push(format!("Belfry has the instants up to the switch, and {owner} all later ones."));
            plan.sentences.append(&mut plan.sources.host.warnings);
        }
        Ok(plan)
    }

    fn add(&mut self, at: usize, Pairs { of_entries, others, doubtful }: Pairs) -> Result<(), ImportError> {
        if let Some(name) = doubtful.first()
            && !self.sources.args.accept_changes
        {
            let (place, name) = (self.sources.all[at].place(), shown(name));
            return Err(ImportError::HandOver(format!(
                "{place} has a mark for {name}, which is not bound to this host and file. If it runs that entry, as after a new name or machine id of the host, or a new name of the file, first run `belfry schedule delete {name}`. If it runs another one, add --accept-changes"
            )));
        }
        let entries = self.sources.all[at].entries().iter().zip(&of_entries);
        let has_new_entry =
            entries.into_iter().any(|(entry, schedule)| entry.side == Side::Runs && schedule.is_none());
        let (source, owner, mut own) = (&self.sources.all[at], self.sources.owner, Steps::default());
        for (index, (entry, schedule)) in source.entries().iter().zip(of_entries).enumerate() {
            let place = &entry.place;
            let Some(schedule) = schedule else {
                if let Side::Marked(name) = &entry.side {
                    own.is_restored = true;
                    self.sentences.push(format!(
                        "{place} returns to {owner}. This cluster has no {} for this host.",
                        shown(name)
                    ));
                }
                continue;
            };
            let name = shown(&schedule.name);
            self.schedules.push(schedule.name.clone());
            if entry.side == Side::Runs {
                self.sentences.push(format!("{owner} runs {place} already, so {name} is deleted."));
                self.sentences.extend(dropped(&schedule));
                own.retired.push(schedule);
                continue;
            }
            self.sentences.push(format!("{place} returns to {owner}, and {name} is deleted."));
            self.sentences.extend(owed(&schedule));
            if let Some(hold) = hold_in_the_way(&schedule) {
                return Err(also_held(&schedule, hold));
            }
            if let Some(hold) = other_hold(&schedule) {
                self.sentences.push(format!("{name} is paused, and {owner} will run it: {}", hold.reason));
            }
            if !is_untouched(&schedule, self.sources.origin) {
                self.sentences
                    .push(format!("{name} was edited in Belfry. {owner} does not get these edits."));
            }
            own.is_restored = true;
            own.returned.push((index, schedule));
        }
        for schedule in others {
            let (name, place) = (shown(&schedule.name), source.place());
            match Stage::of(&schedule) {
                Stage::Left if schedule.pause.is_none() && has_open_work(&schedule) => {
                    self.sentences.push(stays(&schedule))
                }
                Stage::Coming | Stage::Left | Stage::Leaving => {
                    self.sentences
                        .push(format!("{name} is left from a hand-over of {place}, and is deleted."));
                    self.schedules.push(schedule.name.clone());
                    own.retired.push(schedule);
                }
                Stage::Active if has_new_entry => self.troubles.push(format!(
                    "{name} has lost its entry in {place}, and stays. If {owner} runs it with other text, the job runs twice: delete the schedule"
                )),
                Stage::Active if awaited_digest(&schedule).is_some() => self.sentences.push(format!(
                    "{name} has no entry in {place}, so its runs fail. If the job has ended, run `belfry schedule delete {name} --dismiss`."
                )),
                Stage::Active => self
                    .sentences
                    .push(format!("{name} stays in Belfry, because {place} has no entry for it any more.")),
            }
        }
        self.steps.push(own);
        Ok(())
    }

    /// The consequence of a give-back that the cluster does not know of.
    fn risk(&self) -> String {
        let owner = self.sources.owner;
        format!(
            "When the cluster is back, it may run this work beside {owner}, and make up for its outage. To prevent that, run `systemctl disable --now belfry-cron` now. Give the same command again when the cluster answers, and then start belfry-cron. Instants between the outage and now get no run"
        )
    }

    /// Reports whether the plan changes anything.
    pub fn has_work(&self) -> bool {
        self.steps.iter().any(|own| own.is_restored || !own.retired.is_empty())
            || !self.sources.stray_marks.is_empty()
    }

    /// Returns one source after the other. `say` gets lines of progress.
    pub async fn carry_out(
        &mut self,
        client: &Client,
        actor: &str,
        say: fn(&str),
    ) -> Result<(), ImportError> {
        self.sources.remove_stray_marks()?;
        for (at, Steps { is_restored, returned, retired }) in
            std::mem::take(&mut self.steps).into_iter().enumerate()
        {
            let place = self.sources.all[at].place().to_owned();
            self.retire(client, &place, &retired, actor, say).await?;
            if is_restored {
                let held = Box::pin(self.restore(client, at, returned, actor, say)).await.map_err(
                    |stop| match stop {
                        NotMoved::Untouched(why) => {
                            ImportError::HandOver(format!("{place} stays with Belfry: {why}"))
                        }
                        NotMoved::Halfway(why) => self.sources.broken_off(&place, &why),
                    },
                )?;
                self.retire(client, &place, &held, actor, say).await?;
            }
            if is_restored || !retired.is_empty() {
                say(&format!("{place}: {} has it back", self.sources.owner));
            }
        }
        if self.is_blind { Err(ImportError::HandOver(self.risk())) } else { Ok(()) }
    }

    async fn retire(
        &self,
        client: &Client,
        place: &str,
        all: &[pb::Schedule],
        actor: &str,
        say: fn(&str),
    ) -> Result<(), ImportError> {
        for schedule in all {
            if !cluster::retire(client, schedule, actor)
                .await
                .map_err(|error| self.sources.broken_off(place, &error))?
            {
                say(&stays(schedule));
            }
        }
        Ok(())
    }

    /// Holds the schedules of a source at a clear moment, and starts its entries. Gives the held schedules.
    async fn restore(
        &mut self,
        client: &Client,
        at: usize,
        returned: Vec<(usize, pb::Schedule)>,
        actor: &str,
        say: fn(&str),
    ) -> Result<Vec<pb::Schedule>, NotMoved> {
        let Sources { all, owner, command, host, namespace, .. } = &mut self.sources;
        let source = &mut all[at];
        let namespace = returned.first().map_or(namespace.as_str(), |(_, it)| names::namespace_of(&it.name));
        let command = format!("{command} -N {namespace} --give-back");
        let reason = holds::of_hand_over(&format!("given back to {owner}"), &command, &host.name);
        let halfway = |error: ClientError| NotMoved::Halfway(error.to_string());
        // A give-back begins with a finished take-over, so the time of an open hand-over is made up for (HANDS-2).
        let taken = |(entry, it): &(usize, pb::Schedule)| Taken {
            entry: *entry,
            schedule: it.name.clone(),
            created_at: created_at(it),
        };
        let marked = source.let_go(&returned.iter().map(taken).collect::<Vec<_>>(), say)?;
        let mut schedules: Vec<_> = returned.into_iter().map(|(_, schedule)| schedule).collect();
        let (end, mut said) = (Instant::now() + WAIT_MAX, String::new());
        let mut refusal = None;
        loop {
            for (schedule, since) in schedules.iter_mut().zip(&marked) {
                let claimed = cluster::claim(client, schedule, *since, actor).await.map_err(halfway)?;
                *schedule = client
                    .get_schedule(pb::GetScheduleRequest { name: claimed.name })
                    .await
                    .map_err(halfway)?;
            }
            if let Some(why) = refusal {
                return Err(NotMoved::Untouched(why));
            }
            let mut why = source.cannot_begin((now(), now()), is_running(&schedules));
            if why.is_none() {
                for schedule in &mut schedules {
                    *schedule =
                        cluster::hold(client, &schedule.name, &reason, actor).await.map_err(halfway)?;
                }
                let times = || schedules.iter().filter_map(held_at);
                let held = (times().min().unwrap_or(now()), times().max().unwrap_or(now()));
                why = source.cannot_begin(held, is_running(&schedules));
                if why.is_none() {
                    let noted = note_given_back(source.place(), held.1).map_err(NotMoved::Untouched);
                    match noted.and_then(|()| source.take_back(held.1, say)) {
                        Err(NotMoved::Untouched(why)) => refusal = Some(why),
                        other => return other.map(|()| schedules),
                    }
                }
            }
            match why {
                Some(why) if Instant::now() >= end => {
                    refusal = Some(format!("{why}. Give the same command again later"))
                }
                Some(why) if said != why => {
                    say(&format!("{}: waiting, because {why}", source.place()));
                    said = why;
                }
                Some(_) => sleep(4 * LOOK_EVERY).await,
                None => {}
            }
        }
    }
}

fn is_running(schedules: &[pb::Schedule]) -> bool {
    schedules.iter().filter_map(|schedule| schedule.status.as_ref()).any(|status| status.running_count > 0)
}

/// The sentence about the work that ends with a schedule that was not held for its give-back.
fn dropped(schedule: &pb::Schedule) -> Option<String> {
    let status = schedule.status.as_ref().filter(|it| it.owed_count > 0 || it.due_count > 0)?;
    let oldest =
        status.oldest_owed_time.as_ref().and_then(belfry_schedule::instant).map(belfry_timing::format_time);
    let (name, from) = (shown(&schedule.name), oldest.map(|at| format!(" from {at} on")).unwrap_or_default());
    (Stage::of(schedule) == Stage::Active).then(|| {
        format!("{name} drops {} waiting run(s), and {} owed period(s){from}. Do that work by hand if it is still needed.", status.due_count, status.owed_count)
    })
}

/// The sentence about periods that the end of a schedule may give up.
fn owed(schedule: &pb::Schedule) -> Option<String> {
    let status = schedule.status.as_ref().filter(|it| it.owed_count > 0)?;
    let oldest = belfry_timing::format_time(belfry_schedule::instant(status.oldest_owed_time.as_ref()?)?);
    let name = shown(&schedule.name);
    Some(format!(
        "{name} owes {} period(s), which end with it if its last run has succeeded. If that work is still needed, first run `belfry repair {name} --from {oldest}`.",
        status.owed_count
    ))
}

fn stays(schedule: &pb::Schedule) -> String {
    format!(
        "{} has no more instants. It deletes itself once its runs have ended, unless the last one has failed.",
        shown(&schedule.name)
    )
}
