//! Finds sets of schedules that a service declares, but that are not in force. Each release of a service declares one set.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::owner::{Ignored, Member, Owner, ROLLOUT_MAX, is_off};
use belfry_core::{ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;

use crate::{names, steps};

/// Time for which executors may declare another set than the one that a command has put in force. A deploy should follow soon.
const HELD_FOR: Duration = Duration::from_secs(10 * 60);

/// Time for which the warnings of a switch are a cause.
const WARNED_FOR: Duration = Duration::from_secs(24 * 3600);

/// A set that connected executors declare.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunningSet {
    /// The digest of its declaration.
    pub digest: u64,
    /// The number of its executors. It is 0 for a set whose executor was turned away.
    pub executors: u32,
    /// The time since which this leader has seen executors that declare it.
    pub since: UnixMillis,
    /// True if the executors of the set in force are gone, or those of another role, so that a switch comes in a minute.
    pub is_next: bool,
    /// The reason why it could not be put in force.
    pub refusal: Option<String>,
}

/// A set that is not in force.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct StrandedSet {
    pub(super) owner: ScheduleKey,
    pub(super) since: UnixMillis,
    /// The version in force, and the highest one. Both are 0 before the first set.
    in_force: u64,
    highest: u64,
    /// The version of this set, if the owner still stores it.
    kept: Option<u64>,
    trouble: SetTrouble,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum SetTrouble {
    Refused(String),
    /// Its process was refused at its start.
    TurnedAway(String),
    /// A switch away from it had these warnings.
    Warned(String),
    /// Its processes are gone, and with them these schedules.
    Gone(Vec<String>),
    /// Its processes run, and this schedule is retired all the same.
    Overruled(ScheduleKey),
    /// It was declared with this version, which is not the highest.
    Ignored(u64),
    /// A command has put another set in force.
    Held,
    /// The set in force has executors too.
    Mixed,
}

impl StrandedSet {
    /// The causes about an owner whose executors declare these sets.
    pub fn read(state: &State, key: &ScheduleKey, running: &[RunningSet], now: UnixMillis) -> Vec<Self> {
        let owner = state.owner(key);
        let with_roles = owner.filter(|it| !running.is_empty() && !it.standing.roles.is_empty());
        let retired = with_roles.into_iter().flat_map(|owner| Self::of_retired(state, owner, running, now));
        Self::of(key, owner, running, now).into_iter().chain(retired).collect()
    }

    /// Finds the retirements that no person may have meant. A role that is down looks like a removed job.
    fn of_retired(state: &State, owner: &Owner, running: &[RunningSet], now: UnixMillis) -> Vec<Self> {
        // The schedules of one retirement need one decision.
        let (mut gone, mut overruled) = (BTreeMap::<_, Vec<_>>::new(), None);
        for (since, schedule) in state.owned_by(&owner.key).filter_map(|it| Some((it.retired_at()?, it))) {
            let wants = |it: &Member| schedule.is_called(&it.name) && !is_off(&it.definition);
            let declares = |set: &&RunningSet| {
                owner.set_of_digest(set.digest).is_some_and(|it| it.members.iter().any(wants))
            };
            let is_meant = owner.standing.is_held
                || owner.standing.roles.iter().any(|it| it.removed.contains(&schedule.key.name))
                || state.owned_by(&owner.key).any(|successor| successor.created_at == since);
            match running.iter().find(declares) {
                Some(set) if !set.is_next && now.since(since.max(set.since)) >= HELD_FOR => {
                    overruled.get_or_insert((since, SetTrouble::Overruled(schedule.key.clone())));
                }
                None if !is_meant => gone.entry(since).or_default().push(schedule.key.to_string()),
                Some(_) | None => {}
            }
        }
        let (in_force, highest) = (owner.version, owner.highest_version());
        let all = gone.into_iter().map(|(since, names)| (since, SetTrouble::Gone(names))).chain(overruled);
        all.map(|(since, trouble)| Self {
            owner: owner.key.clone(),
            since,
            in_force,
            highest,
            kept: None,
            trouble,
        })
        .collect()
    }

    /// Finds a set of an owner that should be reported as not in force. `running` has the sets that its executors declare.
    fn of(key: &ScheduleKey, owner: Option<&Owner>, running: &[RunningSet], now: UnixMillis) -> Option<Self> {
        let stranded = |trouble, since, kept| Self {
            owner: key.clone(),
            since,
            in_force: owner.map_or(0, |owner| owner.version),
            highest: owner.map_or(0, Owner::highest_version),
            kept,
            trouble,
        };
        if let Some((why, set)) = running.iter().find_map(|set| Some((set.refusal.clone()?, set))) {
            let trouble = if set.executors == 0 { SetTrouble::TurnedAway } else { SetTrouble::Refused };
            return Some(stranded(trouble(why), set.since, None));
        }
        let owner = owner?;
        if let Some((_, at)) = owner.standing.switched_from
            && !owner.standing.warnings.is_empty()
            && now.since(at) < WARNED_FOR
        {
            return Some(stranded(SetTrouble::Warned(owner.standing.warnings.join("; ")), at, None));
        }
        // While the set in force has executors, an ignored set comes from an old process, and is harmless.
        let has_executors = running.iter().any(|set| Some(set.digest) == owner.digest());
        if !has_executors && let Some(Ignored { version, since, kept }) = owner.standing.ignored {
            return Some(stranded(SetTrouble::Ignored(version), since, kept));
        }
        let (in_force, others): (Vec<_>, Vec<_>) =
            running.iter().partition(|set| Some(set.digest) == owner.digest());
        // A role lacks nothing if all its schedules are in force as it declares them.
        let is_in_force =
            |own: &Member| owner.member(&own.name).is_some_and(|it| it.definition == own.definition);
        let is_served = |set: &&RunningSet| {
            owner.follows_executors()
                && owner.set_of_digest(set.digest).is_some_and(|it| it.members.iter().all(is_in_force))
        };
        let other = others.into_iter().filter(|set| !is_served(set)).min_by_key(|set| set.since)?;
        let kept = owner.set_of_digest(other.digest).map(|set| set.version);
        match in_force.first() {
            Some(own) => {
                let since = own.since.max(other.since);
                (now.since(since) >= ROLLOUT_MAX).then(|| stranded(SetTrouble::Mixed, since, kept))
            }
            None => (!owner.follows_executors() && now.since(other.since) >= HELD_FOR)
                .then(|| stranded(SetTrouble::Held, other.since, kept)),
        }
    }

    pub(super) fn name(&self) -> String {
        names::owner_name(&self.owner)
    }

    /// The sentence of its cause.
    pub fn text(&self) -> String {
        let Self { owner, in_force, .. } = self;
        let other =
            self.kept.map_or_else(|| "another set".to_owned(), |version| format!("version {version}"));
        match &self.trouble {
            SetTrouble::Refused(why) => {
                format!("The schedules that the executors of {owner} declare are not in force: {why}")
            }
            SetTrouble::TurnedAway(why) => {
                format!("A release of {owner} was refused, so its processes take no runs: {why}")
            }
            SetTrouble::Warned(warnings) => {
                format!("The schedules of {owner} have followed its executors: {warnings}")
            }
            SetTrouble::Gone(names) => format!(
                "No process of {owner} declares {} any more, so that work has stopped. It goes on if one does again",
                crate::items::listed(names.iter().map(String::as_str))
            ),
            SetTrouble::Overruled(key) => format!(
                "{key} is retired although a process of {owner} declares it, because another version has removed or replaced it"
            ),
            SetTrouble::Ignored(version) => format!(
                "{owner} has declared other schedules than those in force (version {in_force}), and they were ignored, \
                 because their version {version} is not new"
            ),
            SetTrouble::Held => {
                format!(
                    "The executors of {owner} declare {other}, but a command or a declaration keeps version {in_force} in force"
                )
            }
            SetTrouble::Mixed => format!(
                "Executors of {owner} have declared {other} for over a day, beside those of version {in_force}, which is in force"
            ),
        }
    }

    pub(super) fn steps(&self) -> Vec<pb::Step> {
        let Self { owner, in_force, highest, .. } = self;
        let use_version =
            |text: &str, version: u64| steps::advice(text, format!("belfry owner use {owner} {version}"));
        let look = steps::advice("See the executors of each version", format!("belfry owner get {owner}"));
        let meant =
            self.kept.map(|kept| use_version("If those schedules are meant to run, put them in force", kept));
        match self.trouble {
            SetTrouble::Refused(_) => {
                vec![steps::advice(
                    "If processes of the service are down, start them. Otherwise do what that message says. The set then comes into force without a deploy",
                    "",
                )]
            }
            SetTrouble::TurnedAway(_) => {
                vec![steps::advice("Do what that message says, and deploy again", "")]
            }
            SetTrouble::Warned(_) => vec![look],
            SetTrouble::Gone(ref names) => vec![steps::advice(
                "Start its processes if they are down. Only if the job is removed, or runs elsewhere now, delete it, so that no roll-back catches up on this time",
                format!("belfry schedule delete {} --dismiss", names.join(" ")),
            )],
            SetTrouble::Overruled(_) => vec![
                steps::advice(
                    "Stop that process if it is old. If the job should run, deploy the other version without its `remove`",
                    "",
                ),
                look,
            ],
            SetTrouble::Ignored(_) => vec![
                meant.unwrap_or_else(|| {
                    steps::advice(
                        format!("If they are meant to run, declare them with a version above {highest}"),
                        "",
                    )
                }),
                use_version("If an old process has only restarted, confirm the version in force", *in_force),
            ],
            SetTrouble::Held => vec![
                meant.unwrap_or_else(|| {
                    steps::advice("If their schedules are meant to run, restart one of them", "")
                }),
                look,
            ],
            SetTrouble::Mixed => vec![
                look,
                steps::advice(
                    "Stop the processes of the old release. Give each program an owner of its own",
                    "",
                ),
            ],
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use belfry_core::Revision;
    use belfry_core::definition::{Definition, Target, Timing};
    use belfry_core::owner::{Set, Standing};

    use super::*;

    /// The cause after some minutes in which executors have declared these versions. Version 2 is in force.
    fn cause(is_held: bool, versions: &[u64], minutes: i64) -> Option<(String, String)> {
        let target = Target { handler: "pay".into(), payload: Default::default() };
        let definition = Arc::new(Definition::new(Default::default(), Timing::of("every 10s"), target));
        let set = |version| {
            let member = Member {
                name: format!("pay-{version}").into(),
                formerly: None,
                definition: definition.clone(),
            };
            Set { version, declared_at: UnixMillis(0), members: vec![member], digest: Some(version) }
        };
        let owner = Owner {
            key: ScheduleKey::new("a", "shop"),
            revision: Revision(1),
            version: 2,
            sets: vec![set(1).into(), set(2).into()],
            standing: Standing { is_held, ..Standing::default() },
            dropped: Vec::new(),
        };
        let running = |digest: &u64| RunningSet {
            digest: *digest,
            executors: 1,
            since: UnixMillis(0),
            is_next: false,
            refusal: None,
        };
        let running: Vec<_> = versions.iter().map(running).collect();
        let stranded = StrandedSet::of(&owner.key, Some(&owner), &running, UnixMillis(minutes * 60_000))?;
        Some((stranded.text(), stranded.steps().remove(0).command))
    }

    #[test]
    fn two_sets_are_a_cause_after_a_day() {
        assert_eq!((cause(false, &[1, 2], 1439), cause(false, &[2], 9999)), (None, None));
        assert!(cause(false, &[1, 2], 1440).unwrap().0.contains("declared version 1 for over a day"));
    }

    #[test]
    fn a_held_set_without_executors_names_the_one_that_runs() {
        assert_eq!((cause(true, &[1], 9), cause(false, &[1], 10)), (None, None));
        assert_eq!(cause(true, &[1], 10).unwrap().1, "belfry owner use a/shop 1");
    }
}
