//! The way to Belfry: its plan, and its steps.

use std::collections::BTreeSet;

use belfry_schedule::{holds, names};
use belfry_sdk::{Client, ClientError, pb};
use tokio::time::sleep;

use super::binding::{awaited_digest, bind};
use super::cluster::{self, SOURCE_LABEL};
use super::pairs::{Pairs, Stage, created_at, hold_in_the_way, other_hold, shown};
use super::{Entry, LOOK_EVERY, NotMoved, Side, Source, Sources, Taken, WAIT_MAX, Wait, executors, now};
use crate::apply::{FINGERPRINT_LABEL, creation, fingerprint, labelled};
use crate::mailto::{self, Mailto};
use crate::plan::{Draft, Rejected};
use crate::{Import, ImportError, Outcome, identity};

const NO_KEY: &str = "the cluster asks for no token, so every user of this host could run commands as the users of these jobs. \
    If its node is the package's and alone, run /usr/lib/belfry/secure there. Otherwise follow \"Secure a running cluster\" in the manual";

/// A planned take-over.
pub struct TakeOver {
    /// The entries that their scheduler runs. A plan without a result will be taken.
    pub import: Import,
    /// The plan in sentences.
    pub sentences: Vec<String>,
    /// Entries that run twice, or not at all, and that the take-over cannot mend.
    pub troubles: Vec<String>,
    sources: Sources,
    /// For each source.
    steps: Vec<Steps>,
    /// The channels that lines of an earlier take-over lack.
    late_channels: Vec<Mailto>,
}

/// The work on one source.
#[derive(Default)]
struct Steps {
    /// Schedules that an unfinished hand-over has left, and whose entries their scheduler runs.
    retired: Vec<pb::Schedule>,
    /// Entries whose schedules exist: the hand-over is open, or the entry has come back.
    finished: Vec<(usize, pb::Schedule)>,
    /// Schedules that go on without their entries.
    untied: Vec<pb::Schedule>,
    /// Entries that become schedules, each with its index in the plans.
    new: Vec<(usize, usize)>,
}

/// The work on one entry.
enum Step<'a> {
    None,
    /// Its schedule exists: the hand-over is open, or the entry has come back.
    Finish(&'a pb::Schedule),
    /// It needs a schedule, in place of one that an unfinished hand-over has left.
    Create(Option<&'a pb::Schedule>),
}

#[derive(Default)]
struct Words {
    sentences: Vec<String>,
    troubles: Vec<String>,
}

impl Words {
    /// Decides about an entry, and notes what a person should know of it.
    fn step_for<'a>(
        &mut self,
        (sources, source): (&Sources, &dyn Source),
        entry: &Entry,
        schedule: Option<&'a pb::Schedule>,
        draft: Option<&Draft>,
    ) -> Result<Step<'a>, ImportError> {
        let (place, owner) = (&entry.place, sources.owner);
        let trouble = match (&entry.side, schedule.map(|it| (Stage::of(it), it, shown(&it.name)))) {
            (Side::Runs, Some((Stage::Active, schedule, name))) => {
                if other_hold(schedule).is_some() {
                    format!(
                        "{place} has come back, and {name} is paused, so only {owner} runs it: give it back, and take it over again"
                    )
                } else if draft.is_some_and(|draft| is_as_imported(draft, schedule, sources, (source, entry)))
                {
                    self.sentences.push(format!(
                        "{place} has come back, so {owner} runs it. It is taken out again, for {name}."
                    ));
                    return Ok(Step::Finish(schedule));
                } else {
                    format!(
                        "{place} has come back with changes, so {owner} runs it, and it differs from {name}: give it back, and take it over again"
                    )
                }
            }
            (Side::Runs, _) => return Ok(Step::Create(schedule)),
            (Side::Marked(_), Some((Stage::Active, schedule, name))) => {
                if awaited_digest(schedule).is_none_or(|digest| entry.digest.starts_with(digest)) {
                    return Ok(Step::None);
                }
                let edited =
                    if crate::systemd::is_timer(place) { "its service" } else { "a variable above it" };
                format!(
                    "{place} or {edited} was edited, so {name} does not run: undo the edit, or give it back and take it over again"
                )
            }
            (_, Some((Stage::Coming | Stage::Active | Stage::Leaving, schedule, name))) => {
                if let Some(hold) = hold_in_the_way(schedule) {
                    return Err(also_held(schedule, hold));
                }
                self.sentences.push(format!(
                    "{place}: the hand-over is open. {name} makes up for the time in between."
                ));
                return Ok(Step::Finish(schedule));
            }
            (Side::Marked(name), _) => {
                format!(
                    "{place} is marked for {}, which this host does not have: --give-back returns it to {owner}",
                    shown(name)
                )
            }
            (Side::Stopped, _) => format!("{place} is not active, so there is nothing to take over"),
        };
        self.troubles.push(trouble);
        Ok(Step::None)
    }

    /// Decides about the schedules whose runs look for a line that is gone. Gives those that go on without it.
    fn untied(&mut self, sources: &Sources, source: &dyn Source, pairs: &Pairs) -> Vec<pb::Schedule> {
        let mut all = Vec::new();
        for schedule in
            pairs.others.iter().filter(|it| Stage::of(it) == Stage::Active && awaited_digest(it).is_some())
        {
            let (name, place) = (shown(&schedule.name), source.place());
            if sources.args.accept_changes
                && sources.args.only.iter().any(|only| crate::is_called(only, &schedule.name))
            {
                self.sentences.push(format!("{name} will run without an entry in {place}."));
                all.push(schedule.clone());
            } else {
                let why = source.absence().map(|why| format!(" ({why})")).unwrap_or_default();
                self.troubles.push(format!(
                    "{name} does not run, because its entry in {place} is gone{why}. If the job has ended, or has another entry now, run `belfry schedule delete {name} --dismiss`. To run it without one, add --only {} --accept-changes",
                    names::last(&schedule.name)
                ));
            }
        }
        all
    }
}

impl TakeOver {
    /// Plans the take-over, and has the executor check each entry. Changes nothing.
    pub async fn plan(client: &Client, mut sources: Sources) -> Result<Self, ImportError> {
        let status = client.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
        let pool = executors::pool_of_host(client, &sources).await?;
        let pairs = cluster::pairs_of(client, &sources).await?;
        sources.refuse_absent(&pairs)?;
        let mut found = std::mem::take(&mut sources.found);
        let (mut steps, mut words, mut drafts) = (Vec::new(), Words::default(), Vec::new());
        let mut twins = Vec::new();
        let existing = || pairs.iter().flat_map(|it| it.of_entries.iter().flatten().chain(&it.others));
        let late_channels = mailto::missing(client, &found.mailtos, existing(), &mut words.sentences).await?;
        let mut taken = sources.marked();
        taken.extend(existing().filter(|it| Stage::of(it) == Stage::Active).map(|it| it.name.clone()));
        for (source, pairs) in sources.all.iter().zip(pairs) {
            let retired =
                pairs.others.iter().filter(|it| matches!(Stage::of(it), Stage::Coming | Stage::Left));
            let untied = words.untied(&sources, &**source, &pairs);
            let mut own = Steps { retired: retired.cloned().collect(), untied, ..Steps::default() };
            for (index, (entry, schedule)) in source.entries().iter().zip(&pairs.of_entries).enumerate() {
                let draft = found.drafts.extract_if(.., |draft| draft.place == entry.place).next();
                match words.step_for((&sources, &**source), entry, schedule.as_ref(), draft.as_ref())? {
                    Step::None => {}
                    Step::Finish(schedule) => own.finished.push((index, schedule.clone())),
                    Step::Create(former) => {
                        own.retired.extend(former.cloned());
                        let Some(mut draft) = draft else { continue };
                        if let Some(reason) = draft.pause {
                            let text = names::last(&draft.name).to_owned();
                            found.rejected.push(Rejected { place: draft.place, text, reason });
                            continue;
                        }
                        if let Some(twin) = pairs.twin_of(entry, &planned(&draft)) {
                            // `--accept-changes` alone may be meant for something else.
                            if sources.args.only.is_empty() {
                                twins.push((entry.place.clone(), twin));
                            } else {
                                draft.remarks.change("line", twin);
                            }
                        }
                        let new = &mut draft.schedule;
                        new.pool.clone_from(&pool);
                        bind(new, &sources.host, source.place(), entry);
                        new.labels.insert(identity::LABEL.to_owned(), entry.key.clone());
                        new.labels
                            .insert(SOURCE_LABEL.to_owned(), cluster::source_label(&sources, &**source));
                        drafts.push(draft);
                    }
                }
            }
            steps.push(own);
        }
        give_free_names(client, &mut drafts, &steps, taken.iter().cloned().collect()).await?;
        identity::remark_on_twins(
            &mut drafts,
            &identity::imported(client, &sources.namespace, sources.origin).await?,
        );
        found.drafts = drafts;
        // `--only` can name entries that have been taken already.
        let mut args = sources.args.clone();
        args.only.retain(|only| !taken.iter().any(|name| crate::is_called(only, name)));
        if args.only.is_empty() && !sources.args.only.is_empty() {
            (found.drafts, found.rejected) = (Vec::new(), Vec::new());
        }
        let mut import = found.plan(sources.origin, &args, now())?;
        for (place, twin) in twins {
            let Some(plan) = import.plans.extract_if(.., |plan| plan.place == place).next() else { continue };
            let name = names::last(&plan.name);
            let reason = format!("{twin}. If it is another job, take it with --only {name} --accept-changes");
            import.rejected.push(Rejected { place, text: plan.command, reason });
        }
        mailto::check(client, &import.channels, &mut import.plans).await?;
        executors::check(client, &mut import, args.accept_changes).await?;
        for (source, own) in sources.all.iter().zip(&mut steps) {
            let plan_of = |entry: &Entry| {
                import.plans.iter().position(|it| it.place == entry.place && it.result.is_none())
            };
            own.new =
                (0..).zip(source.entries()).filter_map(|(at, entry)| Some((at, plan_of(entry)?))).collect();
        }
        let (Words { mut sentences, troubles }, owner) = (words, sources.owner);
        sentences.extend(sources.about_stray_marks());
        let count: usize = steps.iter().map(|own| own.new.len()).sum();
        if count > 0 {
            if status.security.is_none_or(|it| it.mode() != pb::security::Mode::On) {
                return Err(ImportError::HandOver(NO_KEY.to_owned()));
            }
            let host = &sources.host.name;
            sentences.push(format!(
                "{count} schedule(s) will run on {host}. Checked: users, folders, shells and programs. No job was started."
            ));
            sentences.push(format!("{owner} has the instants up to the switch, and Belfry all later ones."));
            let namespace = &sources.namespace;
            if !mailto::reach_all(&import.plans) && !cluster::has_channel(client, namespace).await? {
                sentences.push(format!(
                    "Nobody may hear of a failure, because you have no channel for all of {namespace}: run `belfry channel set team -N {namespace} --slack @hook.url`."
                ));
            }
        }
        Ok(Self { import, sentences, troubles, sources, steps, late_channels })
    }

    /// Reports whether the plan changes anything.
    pub fn has_work(&self) -> bool {
        let is_over = |it: &pb::Schedule| Stage::of(it) == Stage::Left && it.pause.is_none();
        let has_work = |Steps { retired, finished, untied, new }: &Steps| {
            new.len() + finished.len() + untied.len() > 0 || !retired.iter().all(is_over)
        };
        self.steps.iter().any(has_work)
            || !self.late_channels.is_empty()
            || !self.sources.stray_marks.is_empty()
    }

    /// Moves one source after the other. `say` gets lines of progress.
    pub async fn carry_out(
        &mut self,
        client: &Client,
        actor: &str,
        say: fn(&str),
    ) -> Result<(), ImportError> {
        self.sources.remove_stray_marks()?;
        for channel in &self.late_channels {
            channel.create(client, false).await?;
        }
        for (source, steps) in std::mem::take(&mut self.steps).into_iter().enumerate() {
            Box::pin(self.take(client, source, steps, actor, say)).await?;
        }
        Ok(())
    }

    async fn take(
        &mut self,
        client: &Client,
        at: usize,
        steps: Steps,
        actor: &str,
        say: fn(&str),
    ) -> Result<(), ImportError> {
        let Self { sources, import, .. } = self;
        let place = sources.all[at].place().to_owned();
        let Steps { retired, finished, untied, new } = steps;
        for schedule in untied {
            cluster::untie(client, schedule).await?;
        }
        for schedule in &retired {
            cluster::retire(client, schedule, actor).await?;
        }
        let command = format!("{} -N {} --take-over", sources.command, sources.namespace);
        let mut all = Vec::new();
        let mut failure = None;
        for (entry, plan) in &new {
            let plan = &import.plans[*plan];
            let reason = holds::of_hand_over(&plan.pause_reason, &command, &sources.host.name);
            match client
                .create_schedule(creation(
                    &labelled(&plan.definition, sources.origin),
                    pb::pause::Kind::TakeOver,
                    &reason,
                    actor.to_owned(),
                ))
                .await
            {
                Ok(created) => all.push((*entry, created)),
                Err(error) => {
                    failure = Some(format!("{}: {error}", plan.place));
                    break;
                }
            }
        }
        let created = all.len();
        all.extend(finished);
        if all.is_empty() && failure.is_none() {
            return Ok(());
        }
        let marked = match failure {
            Some(why) => Err(NotMoved::Untouched(why)),
            None => {
                new.iter().for_each(|(_, plan)| import.plans[*plan].result = Some(Outcome::Created));
                mailto::apply(client, &mut import.channels, &import.plans).await?;
                let_go(sources, at, &all, say).await
            }
        };
        let marked = match marked {
            Ok(marked) => marked,
            Err(NotMoved::Halfway(why)) => return Err(sources.broken_off(&place, &why)),
            Err(NotMoved::Untouched(why)) => {
                new.iter().for_each(|(_, plan)| import.plans[*plan].result = None);
                for (_, schedule) in &all[..created] {
                    cluster::retire(client, schedule, actor)
                        .await
                        .map_err(|_| sources.broken_off(&place, &why))?;
                }
                return Err(ImportError::HandOver(format!("{place} is as before: {why}")));
            }
        };
        for ((_, schedule), since) in all.iter().zip(marked) {
            cluster::claim(client, schedule, since, actor)
                .await
                .map_err(|error| sources.broken_off(&place, &error))?;
        }
        new.iter().for_each(|(_, plan)| import.plans[*plan].result = Some(Outcome::TakenOver));
        say(&format!("{place}: Belfry has taken over {} schedule(s)", all.len()));
        Ok(())
    }
}

/// Waits until the scheduler can let go of some entries, and stops them.
async fn let_go(
    sources: &mut Sources,
    at: usize,
    all: &[(usize, pb::Schedule)],
    say: fn(&str),
) -> Result<Vec<i64>, NotMoved> {
    let source = &mut sources.all[at];
    let taken = |(entry, it): &(usize, pb::Schedule)| Taken {
        entry: *entry,
        schedule: it.name.clone(),
        created_at: created_at(it),
    };
    let taken: Vec<Taken> = all.iter().map(taken).collect();
    let running = taken.iter().filter(|it| source.entries()[it.entry].side == Side::Runs);
    if let Some(created_at) = running.map(|it| it.created_at).max() {
        let (end, mut said) = (now() + WAIT_MAX.as_secs().cast_signed() * 1000, String::new());
        while let Some(Wait { why, until }) = source.keeps_hold(created_at).map_err(NotMoved::Untouched)? {
            if until.max(now()) > end {
                return Err(NotMoved::Untouched(format!("{why}. Give the same command again later")));
            }
            if said != why {
                say(&format!("{}: waiting, because {why}", source.place()));
                said = why;
            }
            sleep(LOOK_EVERY).await;
        }
    }
    source.let_go(&taken, say)
}

/// Renames the drafts whose names are taken, or among those `given` by marks. A schedule that never ran frees its name.
async fn give_free_names(
    client: &Client,
    drafts: &mut [Draft],
    steps: &[Steps],
    mut given: BTreeSet<String>,
) -> Result<(), ClientError> {
    let retired = steps.iter().flat_map(|own| &own.retired);
    let freed: BTreeSet<_> = retired.filter(|it| Stage::of(it) == Stage::Coming).map(|it| &it.name).collect();
    for draft in drafts {
        let numbered = (2..).map(|number| format!("{}-{number}", draft.name));
        for name in [draft.name.clone()].into_iter().chain(numbered) {
            if !given.contains(&name)
                && (freed.contains(&name) || cluster::existing(client, vec![name.clone()]).await?.is_empty())
            {
                given.insert(name.clone());
                draft.name = name;
                break;
            }
        }
    }
    Ok(())
}

fn planned(draft: &Draft) -> pb::Schedule {
    pb::Schedule { timing: Some(draft.when.proto(false)), ..(*draft.schedule).clone() }
}

/// Reports whether a draft says what the entry of a schedule said when it was taken over. Its comment may differ.
fn is_as_imported(
    draft: &Draft,
    schedule: &pb::Schedule,
    sources: &Sources,
    (source, entry): (&dyn Source, &Entry),
) -> bool {
    [&draft.schedule.description, &schedule.description].into_iter().any(|description| {
        let is_same = |it: &pb::Schedule| {
            schedule.labels.get(FINGERPRINT_LABEL) == Some(&fingerprint(it, sources.origin))
        };
        let mut planned = pb::Schedule { description: description.clone(), ..planned(draft) };
        let is_of_level_9 = is_same(&planned);
        bind(&mut planned, &sources.host, source.place(), entry);
        is_of_level_9 || is_same(&planned)
    })
}

pub(super) fn also_held(schedule: &pb::Schedule, hold: &pb::Pause) -> ImportError {
    let (name, reason) = (shown(&schedule.name), belfry_schedule::text::quoted(&hold.reason));
    ImportError::HandOver(format!(
        "{name} is also paused by {}: first run `belfry schedule resume {name} --reason {reason}`",
        hold.actor
    ))
}
