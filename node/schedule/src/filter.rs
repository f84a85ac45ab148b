//! Filters of schedules, as people type them: `backup team=billing state:paused`.
//!
//! The API lists schedules by them.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;

use crate::selector::Selector;

/// Longest filter: more than a user types.
const BYTES_MAX: usize = 1024;
/// Parts of the name in one filter. Each is looked for in the name of every schedule.
const PARTS_MAX: usize = 16;

/// Conditions on a schedule, all of which must hold. A filter without conditions fits everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    parts: Vec<NamePart>,
    selector: Selector,
    states: Vec<Wanted>,
}

/// A part of a name, or a whole namespace. It has the end of the namespace if it has a `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NamePart {
    namespace_end: Option<String>,
    name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    Active,
    Paused,
    Completed,
    Failing,
}

/// The properties of a schedule that a filter looks at.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// Its namespace.
    pub namespace: &'a str,
    /// Its name within the namespace.
    pub name: &'a str,
    /// Its labels.
    pub labels: &'a BTreeMap<String, String>,
    /// Its state.
    pub state: pb::schedule::State,
    /// Its last run did not succeed, or it has an owed period that needs a person.
    pub is_failing: bool,
}

impl Filter {
    /// Reads a filter. The error names the word that is wrong.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() > BYTES_MAX {
            return Err(format!("has {} bytes: at most {BYTES_MAX} are accepted", text.len()));
        }
        let (mut filter, mut conditions) = (Self::default(), Vec::new());
        for word in text.split_whitespace() {
            if let Some(state) = word.strip_prefix("state:") {
                filter.states.push(Wanted::parse(state)?);
            } else if word.contains(['=', '!', ',']) {
                conditions.push(word);
            } else {
                filter.parts.push(NamePart::parse(word)?);
            }
        }
        if filter.parts.len() > PARTS_MAX {
            let found = filter.parts.len();
            return Err(format!("has {found} parts of a name: at most {PARTS_MAX} are accepted"));
        }
        filter.selector = Selector::parse(&conditions.join(","))?;
        Ok(filter)
    }

    /// True if there are no conditions.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.selector.is_empty() && self.states.is_empty()
    }

    /// True if the filter asks for the items of schedules, or has the whole name of this item.
    pub fn wants_item(&self, item: &str) -> bool {
        self.parts
            .iter()
            .any(|part| part.name.contains(crate::each::SEPARATOR) || part.name.eq_ignore_ascii_case(item))
    }

    /// True if the filter looks at [`Subject::is_failing`].
    pub fn wants_failing(&self) -> bool {
        self.states.contains(&Wanted::Failing)
    }

    /// True if the schedule meets all conditions.
    pub fn fits(&self, subject: Subject<'_>) -> bool {
        self.states.iter().all(|wanted| wanted.fits(subject))
            && self.parts.iter().all(|part| part.is_in(subject.namespace, subject.name))
            && self.selector.fits(subject.labels)
    }
}

impl NamePart {
    fn parse(word: &str) -> Result<Self, String> {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'@');
        let (namespace_end, name) = match word.split_once('/') {
            Some((namespace, name)) => (Some(namespace), name),
            None => (None, word),
        };
        if !name.bytes().chain(namespace_end.unwrap_or_default().bytes()).all(fits) {
            let word: String = word.chars().take(80).collect();
            return Err(format!(
                "`{word}` is not a valid condition: write a part of the name, a label such as team=billing, or state:paused"
            ));
        }
        Ok(Self { namespace_end: namespace_end.map(str::to_owned), name: name.to_owned() })
    }

    fn is_in(&self, namespace: &str, name: &str) -> bool {
        let (name, part) = (name.as_bytes(), self.name.as_bytes());
        match &self.namespace_end {
            Some(end) => {
                let namespace = namespace.as_bytes();
                let tail = namespace.len().checked_sub(end.len()).map(|start| &namespace[start..]);
                tail.is_some_and(|tail| tail.eq_ignore_ascii_case(end.as_bytes()))
                    && name.get(..part.len()).is_some_and(|head| head.eq_ignore_ascii_case(part))
            }
            None => {
                namespace.eq_ignore_ascii_case(&self.name)
                    || name.windows(part.len()).any(|window| window.eq_ignore_ascii_case(part))
            }
        }
    }
}

impl Wanted {
    fn parse(state: &str) -> Result<Self, String> {
        match state {
            "active" => Ok(Self::Active),
            "paused" => Ok(Self::Paused),
            "completed" => Ok(Self::Completed),
            "failing" => Ok(Self::Failing),
            other => {
                let other: String = other.chars().take(80).collect();
                Err(format!(
                    "`state:{other}` is not a valid condition: write state:active, state:paused, state:completed or state:failing"
                ))
            }
        }
    }

    fn fits(self, subject: Subject<'_>) -> bool {
        match self {
            Self::Active => subject.state == pb::schedule::State::Active,
            Self::Paused => subject.state == pb::schedule::State::Paused,
            Self::Completed => subject.state == pb::schedule::State::Completed,
            Self::Failing => subject.is_failing,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_word_must_fit() {
        let labels = BTreeMap::from([("team".to_owned(), "billing".to_owned())]);
        let subject = Subject {
            namespace: "shop",
            name: "pg-Backup",
            labels: &labels,
            state: pb::schedule::State::Paused,
            is_failing: true,
        };
        for (text, expected) in [
            ("", true),
            ("backup", true),
            ("  PG  up ", true),
            ("shop", true),
            ("sho", false),
            ("shop/", true),
            ("op/pg-b", true),
            ("op/backup", false),
            ("/pg", true),
            ("a-very-long-namespace/", false),
            ("backup team=billing", true),
            ("backup team=shop", false),
            ("team=billing,!legacy", true),
            ("team,", true),
            ("legacy,", false),
            ("state:paused state:failing", true),
            ("state:paused restore", false),
            ("state:active", false),
            ("state:completed", false),
        ] {
            assert_eq!(Filter::parse(text).unwrap().fits(subject), expected, "{text}");
        }
    }

    #[test]
    fn the_wrong_word_is_named() {
        for (text, named) in [
            ("backup state:broken", "`state:broken`"),
            ("backup stat:paused", "`stat:paused`"),
            ("a/b/c", "`a/b/c`"),
            ("team=x =y", "`=y`"),
            ("bäckup", "`bäckup`"),
            (&"a ".repeat(17), "17 parts"),
            (&"a".repeat(1025), "1025 bytes"),
            (&"a=b,".repeat(65), "65 conditions"),
        ] {
            let refused = Filter::parse(text).unwrap_err();
            assert!(refused.contains(named), "{text}: {refused}");
        }
    }
}
