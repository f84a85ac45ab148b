//! Reads `declare OWNER VERSION remove=a | NAME OPTIONS | …`, and plans it as a node does.
//!
//! A member has the options of `update`, and `formerly`. No edit survives. A version that the owner keeps is a roll-back.

use std::sync::Arc;

use belfry_core::command::Retime;
use belfry_core::owner::planner::{Plan, Refusal};
use belfry_core::owner::{Declare, Member, Put, Set};
use belfry_core::{Action, Revision};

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
        let members: Vec<_> = parts.iter().map(member).collect();
        let plan = Plan::of(&self.state, &owner, &members)?;
        let stored = self.state.owner(&owner);
        let set = if let Some(kept) = stored.and_then(|owner| owner.set(version)) {
            kept.clone()
        } else {
            plan.check_removals(&listed(words, "remove").map(String::from).collect::<Vec<_>>())?;
            Arc::new(Set { version, declared_at: at(words.words[0]), members })
        };
        let mut puts = Vec::new();
        for pair in plan.pairs {
            let Member { name, definition, .. } = pair.member;
            let options = &parts.iter().find(|part| name == part.words[0]).unwrap().options;
            let is_timed =
                options.contains_key("next") || pair.current.is_none() || definition.leader().is_some();
            puts.push(Put {
                uid: format!("uid-{name}-{}", self.index).into(),
                name,
                current: pair.current.map(|it| (it.id, it.revision)),
                pause: None,
                definition,
                retime: if is_timed { Retime::From(instant(options.get("next"))) } else { Retime::Keep },
                calendars: Revision(options.get("calendars").map_or(0, |it| it.parse().unwrap())),
            });
        }
        let leaving = plan.leaving.iter().map(|it| it.id).collect();
        let expected = stored.map(|owner| owner.revision);
        Ok(Action::Declare(Box::new(Declare { owner, expected, set, puts, leaving })))
    }
}

fn member(words: &Words<'_>) -> Member {
    Member {
        name: words.words[0].into(),
        formerly: words.options.get("formerly").map(|name| (*name).into()),
        definition: Arc::new(with_items(definition(words), words)),
    }
}
