//! The way to Belfry: its plan, and its steps.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_schedule::holds;
use belfry_sdk::{Client, ClientError, pb};
use pb::check_schedule_response::Result as CheckResult;
use tokio::time::{Instant, sleep};

use super::cluster::{self, SOURCE_LABEL};
use super::pairs::{Stage, created_at, hold_in_the_way, other_hold, shown};
use super::{Entry, HOST_LABEL, LOOK_EVERY, NotMoved, Side, Sources, Taken, WAIT_MAX, Wait, now};
use crate::apply::{FINGERPRINT_LABEL, creation, fingerprint, labelled};
use crate::plan::{Draft, Plan, Rejected};
use crate::{Import, ImportError, Outcome, identity, mailto};

/// The feature level from which a resume takes the time of a hand-over.
const LEVEL: u32 = 9;
/// The time that an executor has to connect after its start, or after an election.
const CONNECTS_WITHIN: Duration = Duration::from_secs(10);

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
}

/// The work on one source.
#[derive(Default)]
struct Steps {
    /// Schedules that an unfinished hand-over has left, and whose entries their scheduler runs.
    retired: Vec<pb::Schedule>,
    /// Entries whose schedules exist: the hand-over is open, or the entry has come back.
    finished: Vec<(usize, pb::Schedule)>,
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
        sources: &Sources,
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
                } else if draft.is_some_and(|draft| is_as_imported(draft, schedule, sources)) {
                    self.sentences.push(format!(
                        "{place} has come back, so {owner} runs it beside {name}. It is taken out again."
                    ));
                    return Ok(Step::Finish(schedule));
                } else {
                    format!(
                        "{place} has come back with changes, so {owner} runs it beside {name}: give it back, and take it over again"
                    )
                }
            }
            (Side::Runs, _) => return Ok(Step::Create(schedule)),
            (Side::Marked(_), Some((Stage::Active, ..))) => return Ok(Step::None),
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
}

impl TakeOver {
    /// Plans the take-over, and has the executor check each entry. Changes nothing.
    pub async fn plan(client: &Client, mut sources: Sources) -> Result<Self, ImportError> {
        let pool = pool_of_host(client, &sources).await?;
        let pairs = cluster::pairs_of(client, &sources).await?;
        let mut found = std::mem::take(&mut sources.found);
        let (mut steps, mut words, mut drafts) = (Vec::new(), Words::default(), Vec::new());
        let mut twins = Vec::new();
        for (source, pairs) in sources.all.iter().zip(pairs) {
            let retired =
                pairs.others.iter().filter(|it| matches!(Stage::of(it), Stage::Coming | Stage::Left));
            let mut own = Steps { retired: retired.cloned().collect(), ..Steps::default() };
            for (index, (entry, schedule)) in source.entries().iter().zip(&pairs.of_entries).enumerate() {
                let draft = found.drafts.extract_if(.., |draft| draft.place == entry.place).next();
                match words.step_for(&sources, entry, schedule.as_ref(), draft.as_ref())? {
                    Step::None => {}
                    Step::Finish(schedule) => own.finished.push((index, schedule.clone())),
                    Step::Create(former) => {
                        own.retired.extend(former.cloned());
                        let Some(mut draft) = draft else { continue };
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
                        new.executor_labels.insert(HOST_LABEL.to_owned(), sources.host.name.clone());
                        new.labels.insert(identity::LABEL.to_owned(), entry.key.clone());
                        new.labels
                            .insert(SOURCE_LABEL.to_owned(), cluster::source_label(&sources, &**source));
                        drafts.push(draft);
                    }
                }
            }
            steps.push(own);
        }
        let marked = sources.marked();
        give_free_names(client, &mut drafts, &steps, marked.iter().cloned().collect()).await?;
        identity::remark_on_twins(
            &mut drafts,
            &identity::imported(client, &sources.namespace, sources.origin).await?,
        );
        found.drafts = drafts;
        // `--only` can name entries that have been taken already.
        let mut args = sources.args.clone();
        args.only.retain(|only| !marked.iter().any(|name| crate::is_called(only, name)));
        if args.only.is_empty() && !sources.args.only.is_empty() {
            (found.drafts, found.rejected) = (Vec::new(), Vec::new());
        }
        let mut import = found.plan(sources.origin, &args, now())?;
        for (place, twin) in twins {
            let Some(plan) = import.plans.extract_if(.., |plan| plan.place == place).next() else { continue };
            let name = belfry_schedule::names::last(&plan.name);
            let reason = format!("{twin}. If it is another job, take it with --only {name} --accept-changes");
            import.rejected.push(Rejected { place, text: plan.command, reason });
        }
        mailto::check(client, &import.channels, &mut import.plans).await?;
        check(client, &mut import, args.accept_changes).await?;
        for (source, own) in sources.all.iter().zip(&mut steps) {
            let plan_of = |entry: &Entry| {
                import.plans.iter().position(|it| it.place == entry.place && it.result.is_none())
            };
            own.new =
                (0..).zip(source.entries()).filter_map(|(at, entry)| Some((at, plan_of(entry)?))).collect();
        }
        let (Words { mut sentences, troubles }, owner) = (words, sources.owner);
        let count: usize = steps.iter().map(|own| own.new.len()).sum();
        if count > 0 {
            let host = &sources.host.name;
            sentences.push(format!(
                "{count} schedule(s) will run on {host}. Checked: users, folders, shells and programs. No job was started."
            ));
            sentences.push(format!("{owner} has the instants up to the switch, and Belfry all later ones."));
        }
        Ok(Self { import, sentences, troubles, sources, steps })
    }

    /// Reports whether the plan changes anything.
    pub fn has_work(&self) -> bool {
        let is_over = |it: &pb::Schedule| Stage::of(it) == Stage::Left && it.pause.is_none();
        self.steps
            .iter()
            .any(|own| !own.new.is_empty() || !own.finished.is_empty() || !own.retired.iter().all(is_over))
    }

    /// Moves one source after the other. `say` gets lines of progress.
    pub async fn carry_out(
        &mut self,
        client: &Client,
        actor: &str,
        say: fn(&str),
    ) -> Result<(), ImportError> {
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
        let Steps { retired, finished, new } = steps;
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
                // The channels come first, because no later command would create them.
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

/// The pool of the executor that runs the entries of this host.
async fn pool_of_host(client: &Client, sources: &Sources) -> Result<String, ImportError> {
    let (host, namespace) = (&sources.host.name, &sources.namespace);
    let level = client.get_cluster_status(pb::GetClusterStatusRequest {}).await?.feature_level;
    if level < LEVEL {
        return Err(ImportError::usage(format!(
            "--take-over needs feature level {LEVEL}, and the cluster has {level}: upgrade it"
        )));
    }
    let request = pb::ListExecutorsRequest { pool: sources.args.pool.clone() };
    let end = Instant::now() + CONNECTS_WITHIN;
    let own = loop {
        let mut own = client.list_executors(request.clone()).await?.executors;
        own.retain(|executor| executor.labels.get(HOST_LABEL) == Some(host) && !executor.draining);
        if !own.is_empty() || Instant::now() >= end {
            break own;
        }
        sleep(LOOK_EVERY).await;
    };
    let takes = |executor: &&pb::ExecutorStatus| {
        executor.namespaces.is_empty() || executor.namespaces.contains(namespace)
    };
    let pools: BTreeSet<_> = own.iter().filter(takes).map(|executor| executor.pool.as_str()).collect();
    Err(ImportError::HandOver(match (Vec::from_iter(pools).as_slice(), own.first()) {
        ([pool], _) => return Ok((*pool).to_owned()),
        ([], Some(other)) => {
            let namespaces = other.namespaces.join(" or -N ");
            format!("the executor of {host} does not take the namespace {namespace}: add -N {namespaces}")
        }
        ([], None) => format!(
            "no executor that you may use has the label {HOST_LABEL}={host}{}: name the users of the jobs in /etc/belfry/cron.env, as in BELFRY_CRON_USERS=shop,backup, and run `systemctl enable --now belfry-cron`",
            if sources.args.pool.is_empty() { "" } else { " in that pool" }
        ),
        (pools, _) => {
            format!("{host} has executors in the pools {}: choose one with --pool", pools.join(" and "))
        }
    }))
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

/// Leaves out the plans with another meaning, and rejects those that the executor could not start.
async fn check(client: &Client, import: &mut Import, accept_changes: bool) -> Result<(), ImportError> {
    for mut plan in std::mem::take(&mut import.plans) {
        if !plan.is_same() && !accept_changes {
            plan.result = Some(Outcome::LeftOut);
        }
        match obstacle(client, &plan).await? {
            Some(reason) => import.rejected.push(Rejected { place: plan.place, text: plan.command, reason }),
            None => import.plans.push(plan),
        }
    }
    Ok(())
}

async fn obstacle(client: &Client, plan: &Plan) -> Result<Option<String>, ImportError> {
    let request =
        pb::CheckScheduleRequest { name: plan.name.clone(), schedule: Some((*plan.definition).clone()) };
    let end = Instant::now() + CONNECTS_WITHIN;
    let answers = loop {
        let checked = client.check_schedule(request.clone()).await;
        let answers = checked.map_err(|error| ImportError::Call(plan.place.clone(), error.into()))?.answers;
        let is_answered =
            !answers.is_empty() && answers.iter().all(|it| it.result() != CheckResult::NotChecked);
        if is_answered {
            break answers;
        }
        if Instant::now() >= end {
            let why = answers.iter().find(|it| it.result() == CheckResult::NotChecked);
            let why = why.map_or("it takes no commands, or has left", |answer| &answer.message);
            return Err(ImportError::HandOver(format!(
                "{}: the executor of this host has not checked it: {why}",
                plan.place
            )));
        }
        sleep(LOOK_EVERY).await;
    };
    let refused = answers.into_iter().find(|answer| answer.result() != CheckResult::CanStart);
    Ok(refused.map(|answer| match answer.message.split_once(" (--allow-user)") {
        Some((refusal, _)) => format!(
            "{refusal}: add the user to BELFRY_CRON_USERS in /etc/belfry/cron.env, and restart belfry-cron"
        ),
        None => answer.message,
    }))
}

fn planned(draft: &Draft) -> pb::Schedule {
    pb::Schedule { timing: Some(draft.when.proto(false)), ..(*draft.schedule).clone() }
}

/// Reports whether a draft says what the entry of a schedule said when it was taken over. Its comment may differ.
fn is_as_imported(draft: &Draft, schedule: &pb::Schedule, sources: &Sources) -> bool {
    [&draft.schedule.description, &schedule.description].into_iter().any(|description| {
        let planned = pb::Schedule { description: description.clone(), ..planned(draft) };
        schedule.labels.get(FINGERPRINT_LABEL) == Some(&fingerprint(&planned, sources.origin))
    })
}

pub(super) fn also_held(schedule: &pb::Schedule, hold: &pb::Pause) -> ImportError {
    let (name, reason) = (shown(&schedule.name), belfry_schedule::text::quoted(&hold.reason));
    ImportError::HandOver(format!(
        "{name} is also paused by {}: first run `belfry schedule resume {name} --reason {reason}`",
        hold.actor
    ))
}
