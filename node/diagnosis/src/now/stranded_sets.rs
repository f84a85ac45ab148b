//! Finds sets of schedules that a service declares, but that are not in force. Each release of a service declares one set.

use std::time::Duration;

use belfry_core::owner::{Ignored, Owner};
use belfry_core::{ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;

use crate::{names, steps};

/// Time for which the executors of two sets may run side by side. A careful rollout takes hours.
const MIXED_FOR: Duration = Duration::from_secs(24 * 3600);

/// Time for which executors may declare another set than the one that a command has put in force. A deploy should follow soon.
const HELD_FOR: Duration = Duration::from_secs(10 * 60);

/// A set that connected executors declare.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunningSet {
    /// The digest of its declaration.
    pub digest: u64,
    /// The number of its executors.
    pub executors: u32,
    /// The time since which this leader has seen executors that declare it.
    pub since: UnixMillis,
    /// True if the executors of the set in force are gone, so that this set comes into force in a minute.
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
    /// It was declared with this version, which is not the highest.
    Ignored(u64),
    /// A command has put another set in force.
    Held,
    /// The set in force has executors too.
    Mixed,
}

impl StrandedSet {
    /// Finds a set of an owner that should be reported as not in force. `running` has the sets that its executors declare.
    pub fn of(
        key: &ScheduleKey,
        owner: Option<&Owner>,
        running: &[RunningSet],
        now: UnixMillis,
    ) -> Option<Self> {
        let stranded = |trouble, since, kept| Self {
            owner: key.clone(),
            since,
            in_force: owner.map_or(0, |owner| owner.version),
            highest: owner.map_or(0, Owner::highest_version),
            kept,
            trouble,
        };
        if let Some((why, since)) = running.iter().find_map(|set| Some((set.refusal.clone()?, set.since))) {
            return Some(stranded(SetTrouble::Refused(why), since, None));
        }
        let owner = owner?;
        // While the set in force has executors, an ignored set comes from an old process, and is harmless.
        let has_executors = running.iter().any(|set| Some(set.digest) == owner.digest());
        if !has_executors && let Some(Ignored { version, since, kept }) = owner.standing.ignored {
            return Some(stranded(SetTrouble::Ignored(version), since, kept));
        }
        let (in_force, others): (Vec<_>, Vec<_>) =
            running.iter().partition(|set| Some(set.digest) == owner.digest());
        let other = others.into_iter().min_by_key(|set| set.since)?;
        let kept = owner.set_of_digest(other.digest).map(|set| set.version);
        match in_force.first() {
            Some(own) => {
                let since = own.since.max(other.since);
                (now.since(since) >= MIXED_FOR).then(|| stranded(SetTrouble::Mixed, since, kept))
            }
            None => (!owner.follows_executors() && now.since(other.since) >= HELD_FOR)
                .then(|| stranded(SetTrouble::Held, other.since, kept)),
        }
    }

    pub(super) fn name(&self) -> String {
        names::owner_name(&self.owner)
    }

    /// The sentence of its cause.
    pub(super) fn text(&self) -> String {
        let Self { owner, in_force, .. } = self;
        let other =
            self.kept.map_or_else(|| "another set".to_owned(), |version| format!("version {version}"));
        match &self.trouble {
            SetTrouble::Refused(why) => {
                format!("The schedules that the executors of {owner} declare are not in force: {why}")
            }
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
                    "Do what that message says. The set then comes into force without a deploy",
                    "",
                )]
            }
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
    use belfry_core::Revision;
    use belfry_core::owner::{Set, Standing};

    use super::*;

    /// The cause after some minutes in which executors have declared these versions. Version 2 is in force.
    fn cause(is_held: bool, versions: &[u64], minutes: i64) -> Option<(String, String)> {
        let set =
            |version| Set { version, declared_at: UnixMillis(0), members: Vec::new(), digest: Some(version) };
        let owner = Owner {
            key: ScheduleKey::new("a", "shop"),
            revision: Revision(1),
            version: 2,
            sets: vec![set(1).into(), set(2).into()],
            standing: Standing { is_held, ..Standing::default() },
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
