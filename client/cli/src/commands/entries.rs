//! The entries that repeatable flags replace: variables, labels, items, addresses.
//!
//! - ENTRY-1: no edit removes an entry unsaid. A person at a terminal is asked, and a script gets a warning.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use clap::Args;

use super::common::ask;
use super::consequences::Consent;
use crate::exit::Failure;
use crate::output::{prose, warning};

/// Entries that a sentence names.
const NAMED_MAX: usize = 10;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct MergeArgs {
    /// Keep the entries that repeatable flags do not name. Without it, such a flag replaces all its entries.
    #[arg(long, help_heading = "Options")]
    merge: bool,
}

impl MergeArgs {
    pub(crate) fn editor(self, consent: &Consent) -> Editor {
        let editor = Editor::new("--merge", consent);
        editor.keeps.set(self.merge);
        editor
    }
}

/// Applies the flags of one command, which may have to do that several times.
pub(crate) struct Editor {
    /// The way to keep entries, for the warning.
    remedy: &'static str,
    keeps: Cell<bool>,
    may_ask: Cell<bool>,
    told: RefCell<BTreeSet<String>>,
}

impl Editor {
    pub(crate) fn new(remedy: &'static str, consent: &Consent) -> Self {
        Self {
            remedy,
            keeps: Cell::new(false),
            may_ask: Cell::new(consent.may_ask()),
            told: RefCell::default(),
        }
    }

    /// Changes a document (ENTRY-1).
    pub(crate) fn edit<T: Clone, R>(
        &self,
        document: &mut T,
        apply: impl Fn(&mut T, &mut Entries) -> Result<R, Failure>,
    ) -> Result<R, Failure> {
        let before = document.clone();
        let mut entries = Entries { keeps: self.keeps.get(), ..Entries::default() };
        let result = apply(document, &mut entries)?;
        let is_new = |sentence: &&String| self.told.borrow_mut().insert((*sentence).clone());
        entries.notes.iter().filter(is_new).for_each(|note| warning(note));
        let lost: Vec<_> = entries.lost.iter().filter(is_new).collect();
        if lost.is_empty() || !self.may_ask.replace(false) {
            lost.iter().for_each(|loss| warning(&format!("this removes {loss}; {} keeps them", self.remedy)));
            return Ok(result);
        }
        lost.iter().for_each(|loss| prose(&format!("This would remove {loss}.")));
        if !wants_to_keep()? {
            return Ok(result);
        }
        self.keeps.set(true);
        *document = before;
        self.edit(document, apply)
    }
}

fn wants_to_keep() -> Result<bool, Failure> {
    loop {
        match ask("Keep them? [Y/n]")?.to_lowercase().as_str() {
            "" | "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _other => prose("Type y to keep them, or n to remove them."),
        }
    }
}

/// The replacements of one edit.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    keeps: bool,
    /// The entries that go although they could stay, with their flag.
    lost: Vec<String>,
    notes: Vec<String>,
}

impl Entries {
    /// Replaces a list by the entries of a flag. Entries are equal if their names are. No entries, as after `none`, clear it.
    pub(crate) fn replace<T>(
        &mut self,
        flag: &str,
        list: &mut Vec<T>,
        given: Vec<T>,
        name: impl Fn(&T) -> String,
    ) {
        let named: BTreeSet<_> = given.iter().map(&name).collect();
        let missing: Vec<_> = list.iter().map(&name).filter(|own| !named.contains(own)).collect();
        if self.keeps && !given.is_empty() {
            // The order stays: the first of `--after` gives a schedule its instants.
            let places: BTreeMap<_, _> = list.iter().map(&name).zip(0..).collect();
            for entry in given {
                match places.get(&name(&entry)) {
                    Some(&place) => list[place] = entry,
                    None => list.push(entry),
                }
            }
            return;
        }
        if !missing.is_empty() && given.is_empty() {
            self.note(format!("{flag} removes {}", listed(&missing)));
        } else if !missing.is_empty() {
            self.lost.push(format!("{}, because {flag} replaces all its entries", listed(&missing)));
        }
        *list = given;
    }

    /// Replaces the entries of one kind in a list of several kinds.
    pub(crate) fn replace_kind<T>(
        &mut self,
        flag: &str,
        (list, is_of_kind): (&mut Vec<T>, impl Fn(&T) -> bool),
        given: Vec<T>,
        name: impl Fn(&T) -> String,
    ) {
        let mut own: Vec<_> = list.extract_if(.., |entry| is_of_kind(entry)).collect();
        self.replace(flag, &mut own, given, name);
        list.append(&mut own);
    }

    /// Replaces a map. Only its keys are ever named, because a value may be a secret.
    pub(crate) fn replace_map(
        &mut self,
        flag: &str,
        map: &mut BTreeMap<String, String>,
        given: BTreeMap<String, String>,
    ) {
        let mut list = Vec::from_iter(std::mem::take(map));
        self.replace(flag, &mut list, Vec::from_iter(given), |(key, _)| key.clone());
        *map = list.into_iter().collect();
    }

    /// Returns true if entries that no flag names stay.
    pub(crate) fn keeps(&self) -> bool {
        self.keeps
    }

    /// Tells of a removal that cannot be avoided.
    pub(crate) fn note(&mut self, sentence: String) {
        self.notes.push(sentence);
    }

    /// All sentences about removals.
    #[cfg(test)]
    pub(crate) fn said(&self) -> String {
        [&self.lost[..], &self.notes].concat().join("; ")
    }

    #[cfg(test)]
    pub(crate) fn keeping() -> Self {
        Self { keeps: true, ..Self::default() }
    }
}

fn listed(names: &[String]) -> String {
    match names.len().saturating_sub(NAMED_MAX) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..NAMED_MAX].join(", ")),
    }
}
