//! Reads `declare OWNER VERSION remove=a | NAME OPTIONS | …`, and plans it as a node does.
//!
//! A member has the options of `update`, and `formerly`. No edit survives. A version that the owner keeps is a roll-back.
//! With `origin=executor` or `origin=switch` executors declare the set, and none can run a schedule that a switch retires.
//! With `beside=a`, a second role declares the member `a`, and the roles offer all handlers. With `beside=` that role has gone.

use std::sync::Arc;

use belfry_core::command::Retime;
use belfry_core::owner::planner::{Names, Plan, Refusal, freed_names};
use belfry_core::owner::{Declare, Member, Origin, Put, Role, Set, Terms};
use belfry_core::{Action, Feature, Revision};

use super::World;
use super::declarations::{definition, with_items};
use super::words::{Words, at, instant, key, listed};

impl World {
    /// The reason why a node would not propose a line.
    pub(crate) fn refusal(&self, line: &str) -> Option<Refusal> {
        let words = Words::of(line);
        if words.words[1] == "declare" { self.declare(&words).err() } else { None }
    }

    pub(super) fn declare(&self, words: &Words<'_>) -> Result<Action, Refusal> {
        let owner = key(words.words[2]);
        let version = words.words[3].parse().unwrap();
        let parts: Vec<_> = words.parts.iter().map(|part| Words::of(part)).collect();
        let mut members: Vec<_> = parts.iter().map(member).collect();
        let remove: Vec<_> = listed(words, "remove").map(String::from).collect();
        let stored = self.state.owner(&owner);
        let kept = stored.and_then(|owner| owner.set(version));
        let mut terms = Terms::default();
        if self.state.has(Feature::RunningSets) {
            terms.origin = match (words.options.get("origin").copied(), kept) {
                (Some("switch"), _) => Origin::Switch,
                (Some(_), _) => Origin::Executor,
                (None, Some(_)) => Origin::Person,
                (None, None) => Origin::Version,
            };
            terms.running = listed(words, "running").map(|version| version.parse().unwrap()).collect();
            if kept.is_none() {
                terms.freed = freed_names(&self.state, &owner, &members, &remove);
            }
        }
        let plan = Plan::of(Names { state: &self.state, owner: &owner, freed: &terms.freed }, &members)?;
        if words.options.contains_key("beside") {
            let mut role = Role::default();
            let definitions = members.iter().map(|it| &it.definition);
            role.add_handlers(
                definitions.map(|it| (it.pool.as_str().into(), it.target.handler.as_str().into())),
            );
            role.members =
                members.extract_if(.., |it| listed(words, "beside").any(|name| it.name == name)).collect();
            terms.roles = vec![Role::default(), role];
        }
        let set = if let Some(kept) = kept {
            kept.clone()
        } else {
            plan.check_removals(&remove)?;
            if terms.origin == Origin::Executor {
                plan.check_handlers(&remove)?;
            }
            Arc::new(Set { version, declared_at: at(words.words[0]), members, digest: None })
        };
        let mut puts = Vec::new();
        for pair in plan.pairs {
            let Member { name, definition, .. } = pair.member;
            let part = parts.iter().find(|part| name == part.words[0]).unwrap();
            let options = &part.options;
            let is_timed = options.contains_key("next")
                || pair.current.is_none()
                || definition.timing_upstream().is_some();
            puts.push(Put {
                previous: None,
                uid: format!("uid-{name}-{}", self.index).into(),
                name,
                current: pair.current.map(|it| (it.id, it.revision)),
                pause: None,
                definition,
                retime: if is_timed { Retime::From(instant(options.get("next"))) } else { Retime::Keep },
                calendars: Revision(options.get("calendars").map_or(0, |it| it.parse().unwrap())),
                slip: super::actions::slip(part),
            });
        }
        let leaving: Vec<_> = plan.leaving.iter().map(|it| it.id).collect();
        if terms.origin == Origin::Switch && terms.roles.is_empty() {
            terms.withdrawn.clone_from(&leaving);
        }
        let expected = stored.map(|owner| owner.revision);
        Ok(Action::Declare(Box::new(Declare { owner, expected, set, puts, leaving, terms })))
    }
}

fn member(words: &Words<'_>) -> Member {
    Member {
        name: words.words[0].into(),
        formerly: words.options.get("formerly").map(|name| (*name).into()),
        definition: Arc::new(with_items(definition(words), words)),
    }
}
