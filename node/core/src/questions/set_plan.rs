//! Pairs the members of a set with stored schedules, and refuses sets that look like mistakes.
//!
//! The proposer adds the edits and the next instants, because the core reads neither declarations nor time zones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arcstr::ArcStr;
use thiserror::Error;

use crate::data::definition::Definition;
use crate::data::ids::ScheduleKey;
use crate::data::owner::{Member, Ownership, are_related};
use crate::data::schedule::Schedule;
use crate::rules::State;

/// The schedules that a set concerns.
#[derive(Clone, Debug)]
pub struct Plan {
    /// One for each member, upstream schedules first.
    pub pairs: Vec<Pair>,
    /// The schedules of the owner that the set lacks, and that are not retired yet.
    pub leaving: Vec<Schedule>,
}

/// The names of a namespace as a declaration reads them.
#[derive(Clone, Copy)]
pub struct Names<'a> {
    /// The state.
    pub state: &'a State,
    /// The owner that declares.
    pub owner: &'a ScheduleKey,
    /// The former names that the declaration frees.
    pub freed: &'a [ArcStr],
}

/// A member with its stored schedule.
#[derive(Clone, Debug)]
pub struct Pair {
    /// The new declaration.
    pub member: Member,
    /// The stored schedule, which may have another name.
    pub current: Option<Schedule>,
    /// The ownership of the stored schedule.
    pub ownership: Option<Ownership>,
    /// The declaration in force of the stored schedule. Without one it has no edits to keep.
    pub former: Option<Arc<Definition>>,
}

impl Pair {
    /// Reports whether a retired schedule returns.
    pub fn restores(&self) -> bool {
        self.ownership.as_ref().is_some_and(|it| it.retired_at.is_some())
    }
}

/// The reason why a set is not applied.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Refusal {
    /// A schedule, and its other owner.
    #[error("schedule {0} belongs to the owner {1}: choose another name, or let that owner remove it first")]
    OtherOwner(ArcStr, ArcStr),
    /// Two members that lead to one stored schedule.
    #[error(
        "{0} and {1} are names of one schedule, now or formerly: declare only one of them. To free the former name, put it into `remove` for one release"
    )]
    OneSchedule(ArcStr, ArcStr),
    /// A former name and a new one that both exist.
    #[error("{0} cannot be renamed to {1}, because both exist: delete one of them, or drop `formerly`")]
    BothExist(ArcStr, ArcStr),
    /// A name that goes, and a new one with its target.
    #[error(
        "{0} goes, and {1} comes with the same target: give `formerly` if this is a rename, or else name {0} in `remove`"
    )]
    LooksRenamed(ArcStr, ArcStr),
    /// A name that goes with its handler, and a new one that brings a handler.
    #[error(
        "{0} goes with its handler, and {1} comes with a new one: give `formerly` if this is a rename, or else name {0} in `remove`"
    )]
    HandlerLooksRenamed(ArcStr, ArcStr),
    /// A name that other processes declare, and a new one that may do the same work.
    #[error(
        "{1} comes, and is like {0}, which other processes declare: give `formerly` if this is a rename. To run both, give this program an owner of its own. To stop the other one everywhere, name {0} in `remove`"
    )]
    Twin(ArcStr, ArcStr),
    /// A member, the former name in its link, and the name in the set. A new cluster would not know the former one.
    #[error("{0} runs after {1}, which is called {2} in this set: write {2} in its `after`")]
    FormerLink(ArcStr, String, ArcStr),
    /// The set has no members.
    #[error("the set is empty: if that is intended, name all schedules of the owner in `remove`")]
    Empty,
    /// A name that goes, and a downstream schedule that stays.
    #[error("{0} cannot be removed while {1} runs after it: change or delete {1} first")]
    Awaited(ArcStr, ArcStr),
}

/// The former names that a new set frees: those in `remove`, and those that it gives to another schedule.
///
/// `sync` has become `sync-legacy`. Once no kept set has `sync`, a member of that name is a new schedule, if the set also has
/// `sync-legacy` or the targets differ. Otherwise it takes the rename back.
pub fn freed_names(state: &State, owner: &ScheduleKey, members: &[Member], remove: &[String]) -> Vec<ArcStr> {
    let kept = state.owner(owner).map_or(&[][..], |owner| &owner.sets);
    let is_kept = |name: &ArcStr| kept.iter().flat_map(|set| &set.members).any(|member| member.name == *name);
    let mut freed = Vec::new();
    for schedule in state.owned_by(owner) {
        let is_another = |member: &Member| {
            member.formerly.as_ref().is_none_or(|formerly| !schedule.is_called(formerly))
                && (member.definition.target != schedule.definition.target
                    || members.iter().any(|other| other.name == schedule.key.name))
        };
        let is_freed = |name: &&ArcStr| {
            remove.iter().any(|removed| **name == *removed)
                || (!is_kept(name)
                    && members.iter().any(|member| member.name == **name && is_another(member)))
        };
        let former = state.ownership(schedule).into_iter().flat_map(|it| &it.former_names);
        freed.extend(former.filter(is_freed).filter(|name| state.may_free(owner, name)).cloned());
    }
    freed
}

impl<'a> Names<'a> {
    /// The stored schedule that a member means.
    pub fn stored(self, name: &str, formerly: Option<&str>) -> Option<&'a Schedule> {
        let named = |name: &str| {
            let is_freed = self.freed.iter().any(|freed| freed == name);
            if is_freed { None } else { self.state.beside(self.owner, name) }
        };
        named(name).or_else(|| named(formerly?))
    }
}

impl Plan {
    /// Pairs members of different names with the schedules of a state.
    pub fn of(names: Names<'_>, members: &[Member]) -> Result<Self, Refusal> {
        Self::of_roles(names, members, members)
    }

    /// Like [`Self::of`], for the members of all roles. Only the links within `own`, the set in force, need the present names.
    pub fn of_roles(names: Names<'_>, members: &[Member], own: &[Member]) -> Result<Self, Refusal> {
        let Names { state, owner, .. } = names;
        let mut taken = BTreeMap::new();
        let mut pairs = Vec::new();
        for member in members {
            let pair = pair(names, member)?;
            if let Some(current) = &pair.current
                && let Some(first) = taken.insert(current.id, &member.name)
            {
                return Err(Refusal::OneSchedule(first.clone(), member.name.clone()));
            }
            pairs.push(pair);
        }
        let renamed: BTreeMap<_, _> =
            members.iter().filter_map(|it| Some((it.formerly.as_deref()?, &it.name))).collect();
        // The first member that names each stored schedule.
        let mut awaited = BTreeMap::new();
        for member in members {
            for link in member.definition.links() {
                let present = match names.stored(&link.schedule, None) {
                    Some(upstream) => {
                        awaited.entry(upstream.id).or_insert(&member.name);
                        taken.get(&upstream.id).copied()
                    }
                    None => renamed.get(link.schedule.as_str()).copied(),
                };
                if let Some(present) = present
                    && *present != link.schedule
                    && [present, &member.name].iter().all(|name| own.iter().any(|it| it.name == **name))
                {
                    return Err(Refusal::FormerLink(
                        member.name.clone(),
                        link.schedule.clone(),
                        present.clone(),
                    ));
                }
            }
        }
        let leaves = |it: &&Schedule| !taken.contains_key(&it.id) && !is_retired(state, it);
        let leaving: Vec<_> = state.owned_by(owner).filter(leaves).cloned().collect();
        for upstream in &leaving {
            let outside = state.dependents(upstream.id).find(|it| {
                let is_own = state.ownership(it).is_some_and(|ownership| ownership.owner == owner.name);
                !is_own && !taken.contains_key(&it.id) && !is_retired(state, it) && it.item().is_none()
            });
            if let Some(name) = outside.map(|it| &it.key.name).or(awaited.get(&upstream.id).copied()) {
                return Err(Refusal::Awaited(upstream.key.name.clone(), name.clone()));
            }
        }
        Ok(Self { pairs: upstream_first(pairs), leaving })
    }

    /// Refuses removals that look like mistakes, unless `remove` names them. A roll-back needs no such check.
    ///
    /// `pay` has run on 1 June, and is replaced by `payments` on 15 June. Without `formerly`, the owed periods and the pause
    /// of `pay` would stay behind, and the run of 1 July would not cover the first half of June.
    pub fn check_removals(&self, remove: &[String]) -> Result<(), Refusal> {
        if self.pairs.is_empty() && remove.is_empty() {
            return Err(Refusal::Empty);
        }
        for old in self.leaving.iter().filter(|it| !remove.iter().any(|name| it.key.name == *name)) {
            if self.pairs.is_empty() {
                return Err(Refusal::Empty);
            }
            let mut new = self.pairs.iter().filter(|pair| pair.former.is_none());
            if let Some(new) = new.find(|pair| pair.member.definition.target == old.definition.target) {
                return Err(Refusal::LooksRenamed(old.key.name.clone(), new.member.name.clone()));
            }
        }
        Ok(())
    }

    /// Refuses a new schedule that may be the new name of one that the former release keeps in force. Both would do the work.
    pub fn check_twins(&self, staying: &[Member]) -> Result<(), Refusal> {
        let has_handler =
            |pair: &Pair, of: &Member| pair.member.definition.target.handler == of.definition.target.handler;
        let is_known =
            |new: &Member| self.pairs.iter().any(|it| it.current.is_some() && has_handler(it, new));
        for old in staying {
            let loses_handler = !self.pairs.iter().any(|it| has_handler(it, old));
            let is_twin = |Pair { member: new, current, former, .. }: &&Pair| {
                let is_alike =
                    new.definition.timing == old.definition.timing || are_related(&new.name, &old.name);
                (former.is_none() && new.definition.target == old.definition.target)
                    || (current.is_none() && loses_handler && is_alike && !is_known(new))
            };
            if let Some(new) = self.pairs.iter().find(is_twin) {
                return Err(Refusal::Twin(old.name.clone(), new.member.name.clone()));
            }
        }
        Ok(())
    }

    /// Refuses a set of executors in which a schedule and its handler may have been renamed together.
    ///
    /// Both names often come from one function, so a rename leaves no target that [`Self::check_removals`] could compare.
    /// The timing may change in the same release.
    pub fn check_handlers(&self, remove: &[String]) -> Result<(), Refusal> {
        let declared: BTreeSet<_> =
            self.pairs.iter().map(|it| &it.member.definition.target.handler).collect();
        let stored = self.pairs.iter().filter_map(|it| it.current.as_ref()).chain(&self.leaving);
        let stored: BTreeSet<_> = stored.map(|it| &it.definition.target.handler).collect();
        let goes = self.leaving.iter().find(|it| {
            !declared.contains(&it.definition.target.handler)
                && !remove.iter().any(|name| it.key.name == *name)
        });
        let comes = self
            .pairs
            .iter()
            .find(|it| it.current.is_none() && !stored.contains(&it.member.definition.target.handler));
        match goes.zip(comes) {
            Some((old, new)) => {
                Err(Refusal::HandlerLooksRenamed(old.key.name.clone(), new.member.name.clone()))
            }
            None => Ok(()),
        }
    }
}

fn pair(names: Names<'_>, member: &Member) -> Result<Pair, Refusal> {
    let Names { state, owner, .. } = names;
    let mut pair = Pair { member: member.clone(), current: None, ownership: None, former: None };
    let Some(current) = names.stored(&member.name, member.formerly.as_deref()) else {
        return Ok(pair);
    };
    if let Some(formerly) = &member.formerly
        && let Some(other) = names.stored(formerly, None)
        && other.id != current.id
        && !is_retired(state, other)
        && !is_reused(names, formerly, current)
    {
        return Err(Refusal::BothExist(formerly.clone(), member.name.clone()));
    }
    pair.current = Some(current.clone());
    pair.ownership = state.ownership(current).cloned();
    if let Some(ownership) = &pair.ownership
        && ownership.retired_at.is_none()
        && state.owner_of(current).is_some()
    {
        if ownership.owner != owner.name {
            return Err(Refusal::OtherOwner(current.key.name.clone(), ownership.owner.clone()));
        }
        let former = state.owner(owner).and_then(|owner| owner.member(&current.key.name));
        pair.former = former.map(|member| member.definition.clone());
    }
    Ok(pair)
}

/// Reports whether the owner has given the freed name of a schedule to another one. A kept set may still name it in `formerly`.
fn is_reused(Names { state, owner, .. }: Names<'_>, formerly: &str, current: &Schedule) -> bool {
    let kept = state.owner(owner).into_iter().flat_map(|owner| &owner.sets).flat_map(|set| &set.members);
    let mut renames = kept.filter(|member| member.formerly.as_deref() == Some(formerly));
    state.owner(owner).is_some_and(|owner| owner.member(formerly).is_some())
        && renames.any(|member| current.is_called(&member.name))
}

fn is_retired(state: &State, schedule: &Schedule) -> bool {
    state.ownership(schedule).is_some_and(|it| it.retired_at.is_some())
}

/// Members on a circle come last, and the state machine rejects them.
fn upstream_first(pairs: Vec<Pair>) -> Vec<Pair> {
    let places: BTreeMap<_, _> =
        pairs.iter().enumerate().map(|(place, it)| (it.member.name.as_str(), place)).collect();
    let upstream_of = |pair: &Pair| -> Vec<usize> {
        pair.member
            .definition
            .links()
            .iter()
            .filter_map(|link| places.get(link.schedule.as_str()))
            .copied()
            .collect()
    };
    let upstream: Vec<_> = pairs.iter().map(upstream_of).collect();
    // The rounds compare only numbers, so even the deepest set takes less time than reading it.
    let mut rounds = vec![usize::MAX; pairs.len()];
    for round in 0..pairs.len() {
        for (place, named) in upstream.iter().enumerate() {
            if rounds[place] > round && named.iter().all(|other| rounds[*other] < round) {
                rounds[place] = round;
            }
        }
    }
    let mut ordered: Vec<_> = rounds.into_iter().zip(pairs).collect();
    ordered.sort_by_cached_key(|(round, _)| *round);
    ordered.into_iter().map(|(_, pair)| pair).collect()
}
