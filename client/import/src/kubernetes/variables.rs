//! `$(NAME)` in commands, which Kubernetes replaces before it starts a container.

use std::collections::{BTreeMap, BTreeSet};

/// Programs that scripts call without arguments, as in `$(date)`.
const PROGRAMS: [&str; 9] = ["cat", "date", "hostname", "ls", "mktemp", "nproc", "pwd", "uuidgen", "whoami"];

/// The variables of a container, as far as its manifest tells.
#[derive(Default)]
pub(super) struct Variables {
    /// A value is `None` if it is not in the manifest.
    values: BTreeMap<String, Option<String>>,
    /// True if there are variables whose names are not in the manifest.
    has_others: bool,
    /// Variables that a text refers to and whose values are unknown.
    missing: BTreeSet<String>,
}

impl Variables {
    pub(super) fn with_others(has_others: bool) -> Self {
        Self { has_others, ..Self::default() }
    }

    pub(super) fn add(&mut self, name: &str, value: Option<String>) {
        self.values.insert(name.to_owned(), value);
    }

    /// The variables whose values are in the manifest.
    pub(super) fn known(&self) -> BTreeMap<String, String> {
        let known = self.values.iter();
        known.filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect()
    }

    /// Names that texts refer to and whose values are not in the manifest.
    pub(super) fn missing(&self) -> Vec<&str> {
        self.missing.iter().map(String::as_str).collect()
    }

    /// The text as a container gets it: `$$` becomes `$`, and an unknown `$(NAME)` stays.
    pub(super) fn expand(&mut self, text: &str) -> String {
        let mut expanded = String::with_capacity(text.len());
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            rest = after;
            if let Some(after) = after.strip_prefix('$') {
                expanded.push('$');
                rest = after;
            } else if let Some((name, after)) = after.strip_prefix('(').and_then(|name| name.split_once(')'))
            {
                match self.values.get(name) {
                    Some(Some(value)) => expanded.push_str(value),
                    known => {
                        // The cluster itself sets variables about its services.
                        let may_be_other = self.has_others && !PROGRAMS.contains(&name);
                        let is_elsewhere = known.is_some() || may_be_other || name.contains("_SERVICE_");
                        if is_elsewhere && is_name(name) {
                            self.missing.insert(name.to_owned());
                        }
                        expanded.push_str(&format!("$({name})"));
                    }
                }
                rest = after;
            } else {
                expanded.push('$');
            }
        }
        expanded + rest
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_variables_are_replaced() {
        let mut variables = Variables::default();
        variables.add("DAY", Some("monday".to_owned()));
        variables.add("TOKEN", None);
        for (text, expected) in [
            ("on $(DAY)s, $DAY", "on mondays, $DAY"),
            ("at $(date -Is)", "at $(date -Is)"),
            ("$$(DAY) $$ $(DAY", "$(DAY) $ $(DAY"),
            ("$(TOKEN) $(OTHER) 5$", "$(TOKEN) $(OTHER) 5$"),
        ] {
            assert_eq!(variables.expand(text), expected);
        }
        assert_eq!(variables.missing(), ["TOKEN"]);
        let mut variables = Variables::with_others(true);
        variables.expand("$(OTHER) $(date -Is) $(date)");
        assert_eq!(variables.missing(), ["OTHER"]);
    }
}
