//! The claims of a JSON Web Token.

use arcstr::ArcStr;
use belfry_core::UnixMillis;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Characters that are kept of a subject or a name: the limit of OpenID Connect for `sub`.
const NAME_CHARS_MAX: usize = 255;
/// Claims that name a person for people, the best one first.
const NAMES: [&str; 3] = ["email", "preferred_username", "name"];

/// The claims of a token.
#[derive(Clone, PartialEq, Debug, Deserialize)]
pub(crate) struct Claims(Map<String, Value>);

impl Claims {
    /// Reports whether the claim at a path has a value. A list has the values of all its items.
    ///
    /// Dots lead into objects, and may be part of a name, too: `kubernetes.io.namespace`.
    pub(crate) fn has(&self, path: &str, wanted: &str) -> bool {
        is_in_object(&self.0, path, wanted)
    }

    /// The claim `sub`, fit for logs and terminals. Empty if there is none.
    pub(crate) fn subject(&self) -> ArcStr {
        printable(self.text("sub").unwrap_or_default())
    }

    /// The name of the holder, fit for logs and terminals. Empty if there is none.
    pub(crate) fn name(&self) -> ArcStr {
        let mut names = NAMES.iter().filter_map(|claim| self.text(claim));
        printable(names.find(|name| !name.is_empty()).unwrap_or_default())
    }

    /// Adds the claims that these do not have. Claims about another subject are left out.
    pub(crate) fn complete(&mut self, more: Self) {
        if self.text("sub").is_some() && self.text("sub") == more.text("sub") {
            for (name, value) in more.0 {
                self.0.entry(name).or_insert(value);
            }
        }
    }

    /// A claim that is a string.
    pub(crate) fn text(&self, claim: &str) -> Option<&str> {
        self.0.get(claim)?.as_str()
    }

    /// A claim that is a time. The cast saturates.
    pub(super) fn time(&self, claim: &str) -> Option<UnixMillis> {
        Some(UnixMillis((self.0.get(claim)?.as_f64()? * 1e3) as i64))
    }
}

fn is_in_object(object: &Map<String, Value>, path: &str, wanted: &str) -> bool {
    let splits = path.match_indices('.').map(|(at, _)| (&path[..at], Some(&path[at + 1..])));
    let mut splits = [(path, None)].into_iter().chain(splits);
    splits.any(|(name, rest)| object.get(name).is_some_and(|value| is_in(value, rest, wanted)))
}

/// Looks for a value at the rest of a path. The parser has limited the depth.
fn is_in(value: &Value, rest: Option<&str>, wanted: &str) -> bool {
    match (value, rest) {
        (Value::Array(items), _) => items.iter().any(|item| is_in(item, rest, wanted)),
        (Value::Object(object), Some(rest)) => is_in_object(object, rest, wanted),
        (Value::String(text), None) => text == wanted,
        (Value::Bool(flag), None) => flag.to_string() == wanted,
        (Value::Number(number), None) => number.to_string() == wanted,
        _other => false,
    }
}

/// People choose their own names at some providers.
fn printable(text: &str) -> ArcStr {
    let plain = |each: char| if each.is_control() { char::REPLACEMENT_CHARACTER } else { each };
    text.chars().take(NAME_CHARS_MAX).map(plain).collect::<String>().into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(claims: Value) -> Claims {
        serde_json::from_value(claims).unwrap()
    }

    #[test]
    fn lists_and_nested_claims_fit() {
        let claims = claims(json!({
            "groups": ["ops", "dev"], "verified": true, "level": 3, "none": null,
            "kubernetes.io": {"namespace": "ci", "serviceaccount": {"name": "builds"}},
            "https://example.com/roles": ["admin"], "realm_access": {"roles": ["a"]}, "teams": [{"id": 7}],
        }));
        for (path, value, fits) in [
            ("groups", "ops", true),
            ("groups", "op", false),
            ("groups.ops", "ops", false),
            ("verified", "true", true),
            ("level", "3", true),
            ("none", "null", false),
            ("missing", "", false),
            ("kubernetes.io.namespace", "ci", true),
            ("kubernetes.io.serviceaccount.name", "builds", true),
            ("kubernetes.io", "ci", false),
            ("kubernetes.io.", "ci", false),
            ("namespace", "ci", false),
            ("https://example.com/roles", "admin", true),
            ("realm_access.roles", "a", true),
            ("teams.id", "7", true),
        ] {
            assert_eq!(claims.has(path, value), fits, "{path}={value}");
        }
    }

    #[test]
    fn names_are_short_and_printable() {
        let claims = claims(json!({"sub": "é".repeat(300), "email": "", "name": "a\n\u{1b}[2Jb"}));
        assert_eq!(claims.subject().chars().count(), NAME_CHARS_MAX);
        assert_eq!(claims.name(), "a\u{fffd}\u{fffd}[2Jb");
    }

    #[test]
    fn user_info_adds_claims_of_the_same_subject() {
        let mut own = claims(json!({"sub": "1", "email": "signed"}));
        own.complete(claims(json!({"sub": "2", "groups": ["admins"]})));
        own.complete(claims(json!({"sub": "1", "email": "other", "groups": ["ops"]})));
        assert_eq!(own, claims(json!({"sub": "1", "email": "signed", "groups": ["ops"]})));
    }
}
