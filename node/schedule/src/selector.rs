//! Conditions on labels: `team=billing,tier!=test,owned,!legacy`.
//!
//! All selections share this grammar: those of requests, and those of commands that
//! select among what they read.

use std::collections::BTreeMap;
use std::fmt;

/// Conditions of one selector: more than a user types.
const CONDITIONS_MAX: usize = 64;

/// Conditions on labels, all of which must hold. A selector without conditions fits everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector(Vec<Condition>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Condition {
    Equals(String, String),
    Differs(String, String),
    Present(String),
    Absent(String),
}

impl Selector {
    /// Reads a selector. The error tells what is wrong with it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        // Count first: a parsed condition takes many times its size.
        let count = parts.clone().count();
        if count > CONDITIONS_MAX {
            return Err(format!("has {count} conditions: at most {CONDITIONS_MAX} are accepted"));
        }
        parts.map(Condition::parse).collect::<Result<_, _>>().map(Self)
    }

    /// True if there are no conditions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if the labels meet all conditions.
    pub fn fits(&self, labels: &BTreeMap<String, String>) -> bool {
        self.0.iter().all(|condition| condition.holds(labels))
    }
}

/// Writes the selector so that [`Selector::parse`] can read it.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, condition) in self.0.iter().enumerate() {
            if place > 0 {
                f.write_str(",")?;
            }
            match condition {
                Condition::Equals(key, value) => write!(f, "{key}={value}")?,
                Condition::Differs(key, value) => write!(f, "{key}!={value}")?,
                Condition::Present(key) => f.write_str(key)?,
                Condition::Absent(key) => write!(f, "!{key}")?,
            }
        }
        Ok(())
    }
}

impl Condition {
    fn parse(text: &str) -> Result<Self, String> {
        let owned = |(key, value): (&str, &str)| (key.trim().to_owned(), value.trim().to_owned());
        let condition = if let Some(pair) = text.split_once("!=") {
            let (key, value) = owned(pair);
            Self::Differs(key, value)
        } else if let Some(pair) = text.split_once("==").or_else(|| text.split_once('=')) {
            let (key, value) = owned(pair);
            Self::Equals(key, value)
        } else if let Some(key) = text.strip_prefix('!') {
            Self::Absent(key.trim().to_owned())
        } else {
            Self::Present(text.to_owned())
        };
        let key = condition.key();
        if key.is_empty() || key.contains(['!', '=', ' ']) {
            let text: String = text.chars().take(80).collect();
            return Err(format!(
                "`{text}` is not a valid condition: write key=value, key!=value, key or !key"
            ));
        }
        Ok(condition)
    }

    fn key(&self) -> &str {
        match self {
            Self::Equals(key, _) | Self::Differs(key, _) | Self::Present(key) | Self::Absent(key) => key,
        }
    }

    fn holds(&self, labels: &BTreeMap<String, String>) -> bool {
        let value = labels.get(self.key());
        match self {
            Self::Equals(_, wanted) => value == Some(wanted),
            Self::Differs(_, unwanted) => value != Some(unwanted),
            Self::Present(_) => value.is_some(),
            Self::Absent(_) => value.is_none(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_select() {
        let labels =
            BTreeMap::from([("team".to_owned(), "billing".to_owned()), ("owned".to_owned(), String::new())]);
        for (text, expected) in [
            ("", true),
            ("team=billing", true),
            ("team==billing, owned", true),
            ("team!=billing", false),
            ("tier!=test,!legacy", true),
            ("!owned", false),
            ("legacy", false),
            ("team=billing,legacy", false),
        ] {
            let selector = Selector::parse(text).unwrap();
            assert_eq!(selector.fits(&labels), expected, "{text}");
            assert_eq!(Selector::parse(&selector.to_string()).unwrap(), selector, "{text}");
        }
        for text in ["=x", "a b", "!", &"a,".repeat(65)] {
            assert!(Selector::parse(text).is_err(), "{text}");
        }
    }
}
