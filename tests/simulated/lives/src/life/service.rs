//! A service that owns most schedules: its releases, and roll-backs.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::Feature;
use belfry_core::owner::SETS_MAX;

use super::Life;
use super::leader::next_instant;
use super::people::make_valid;
use crate::draw::{Act, Options, Release};
use crate::witness::{Checked, breach, second};

/// The schedule that the service never declares. It can be upstream and downstream of those that it does.
const OUTSIDE: &str = "x";

#[derive(Default)]
pub(super) struct Service {
    /// The code of each version, from 1 on.
    versions: Vec<Code>,
    in_force: Code,
    retired: BTreeSet<&'static str>,
}

#[derive(Clone, Default)]
struct Code {
    files: BTreeMap<&'static str, Options>,
    renamed: BTreeSet<&'static str>,
}

impl Code {
    /// The name that a schedule has in this version, and its other one.
    fn names(&self, first: &str) -> (String, String) {
        let second = format!("{first}2");
        if self.renamed.contains(first) { (second, first.into()) } else { (first.into(), second) }
    }

    /// A link such as `m:failed`, with the name of this version.
    fn link(&self, link: &str) -> String {
        let (name, when) = link.split_at(1);
        self.names(name).0 + when
    }
}

impl Life {
    pub(super) fn release(&mut self, release: Release, act: &Act) -> Checked {
        if !self.state().has(Feature::Owners) {
            return Ok(());
        }
        let name = act.schedule;
        let count = self.service.versions.len();
        // The edits of operators survive, as if the code had them.
        let mut code = Code { files: self.files.clone(), renamed: self.service.in_force.renamed.clone() };
        code.files.retain(|own, _| !self.service.retired.contains(own));
        match release {
            Release::RollBack => {
                let Some(back) = act.pick.checked_rem(count.min(SETS_MAX)) else { return Ok(()) };
                let version = count - back;
                return self.put_in_force(version, self.service.versions[version - 1].clone());
            }
            Release::Change => {}
            Release::Rename if name == OUTSIDE || code.renamed.remove(name) => {}
            Release::Rename => _ = code.renamed.insert(name),
            Release::Remove => {
                // Links lead to older schedules, so a chain leaves from any link to its end.
                let id = |name: &str| self.named(name).map(|it| it.id);
                code.files
                    .retain(|own, _| *own != name && (act.pick.is_multiple_of(2) || id(own) < id(name)));
            }
            Release::Restore if act.pick.is_multiple_of(2) => code.files.clone_from(&self.files),
            Release::Restore => code.files.extend(self.files.get(name).map(|file| (name, file.clone()))),
        }
        code.files.remove(OUTSIDE);
        code.files.entry(name).and_modify(|file| file.extend(act.options.clone()));
        for file in code.files.values_mut() {
            file.retain(|option, value| !value.is_empty() && !["paused", "then-delete"].contains(option));
            make_valid(file);
        }
        self.put_in_force(count + 1, code)
    }

    fn put_in_force(&mut self, version: usize, code: Code) -> Checked {
        let former = self.service.in_force.clone();
        let leaving: Vec<_> =
            former.files.keys().copied().filter(|name| !code.files.contains_key(name)).collect();
        let mut line = format!("declare shop {version} by=shop");
        if !leaving.is_empty() {
            line += &format!(
                " remove={}",
                leaving.iter().map(|name| former.names(name).0).collect::<Vec<_>>().join(",")
            );
        }
        for (name, file) in &code.files {
            line += &self.member(&code, name, file.clone());
        }
        if self.world.refusal(&format!("{} {line}", self.now)).is_some() || !self.say(&line)? {
            return Ok(());
        }
        self.files.extend(code.files.clone());
        self.service.retired.extend(leaving);
        self.service.retired.retain(|name| !code.files.contains_key(name));
        if version > self.service.versions.len() {
            self.service.versions.push(code.clone());
        }
        self.service.in_force = code;
        self.lead();
        self.check_timings()
    }

    /// The part of a line that declares one schedule.
    fn member(&mut self, code: &Code, name: &'static str, mut file: Options) -> String {
        if let Some(after) = file.get_mut("after") {
            *after = after.split(',').map(|link| code.link(link)).collect::<Vec<_>>().join(",");
        }
        let timed_after = match self.named(name) {
            Some(it) if it.is_retired() => Some(second(it.watermark)),
            Some(_) if !self.has_other_timing(name, &file) => None,
            Some(_) | None => Some(self.now),
        };
        let (own, other) = code.names(name);
        format!(" | {own} formerly={other}{}", self.settings(name, &file, timed_after))
    }

    /// The witness hears only the instants that fire, so it cannot notice a timing that has stopped.
    fn check_timings(&self) -> Checked {
        for (name, file) in &self.service.in_force.files {
            let next = self.named(name).and_then(|it| it.next_fire_at).map(second);
            if !file.contains_key("delay")
                && !file.contains_key("max-runs")
                && next != next_instant(file, self.now)
            {
                return breach("DEPLOY-1: a timing loses an instant", name);
            }
        }
        Ok(())
    }
}
