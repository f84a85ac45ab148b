//! The documents of a text that is YAML or JSON.
//!
//! - SYNTAX-1: JSON is read as JSON. A YAML parser refuses its tabs, its escaped emoji, and documents that directly
//!   follow each other.
//! - SYNTAX-2: YAML's merge keys (`<<`) are resolved, also in a mapping that is merged itself.

use serde::Deserialize as _;
use serde::de::IgnoredAny;
use serde_yaml_ng::Value;

use crate::{Excess, Shape};

/// The reason why a text has no documents. The message follows the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The text exceeds a limit.
    #[error(transparent)]
    Excess(#[from] Excess),
    /// The text begins as JSON does, and is neither JSON nor YAML.
    #[error("invalid JSON: {0}")]
    Json(String),
    /// Any other text that is not YAML.
    #[error("invalid YAML: {0}")]
    Yaml(String),
}

impl Shape {
    /// Reads all documents of a text (SYNTAX-1, SYNTAX-2).
    pub fn documents(&mut self, text: &str) -> Result<Vec<Value>, Unreadable> {
        if let Some(texts) = Self::json_texts(text)?
            && let Ok(documents) = texts.into_iter().map(serde_json::from_str).collect()
        {
            return Ok(documents);
        }
        let documents = self.yaml(text)?.map(|document| {
            let mut value = Value::deserialize(document?)?;
            resolve_merges(&mut value).map(|()| value)
        });
        documents.collect::<Result<_, _>>().map_err(|error| {
            // The parser of JSON would blame a separator.
            let is_json = begins_as_json(text) && !text.lines().any(|line| line == "---");
            let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
            let json_error = if is_json { values.find_map(Result::err) } else { None };
            match json_error {
                Some(error) => Unreadable::Json(error.to_string()),
                None if error.to_string().contains("duplicate entry with key \"<<\"") => Unreadable::Yaml(
                    format!("{error}: write one merge key with a list, as in `<<: [*a, *b]`"),
                ),
                None => Unreadable::Yaml(error.to_string()),
            }
        })
    }

    /// The text of each document, or `None` unless all are JSON. They follow each other, directly or after `---`.
    pub fn json_texts(text: &str) -> Result<Option<Vec<&str>>, Excess> {
        let json = text.strip_prefix("---\n").unwrap_or(text);
        if !begins_as_json(json) {
            return Ok(None);
        }
        Self::json(text)?;
        // No string of JSON has a line break.
        let texts = json.split("\n---\n").flat_map(|part| {
            let mut values = serde_json::Deserializer::from_str(part).into_iter::<IgnoredAny>();
            std::iter::from_fn(move || {
                let start = values.byte_offset();
                Some(values.next()?.ok().and_then(|_| part.get(start..values.byte_offset())))
            })
        });
        Ok(texts.collect())
    }
}

/// Replaces each merge key with the entries that its mapping lacks (SYNTAX-2).
///
/// The inner ones come first, because `apply_merge` alone leaves the merge key of a merged mapping in place.
pub fn resolve_merges(value: &mut Value) -> Result<(), serde_yaml_ng::Error> {
    match value {
        Value::Mapping(mapping) => {
            mapping.values_mut().try_for_each(resolve_merges)?;
            if mapping.contains_key("<<") { value.apply_merge() } else { Ok(()) }
        }
        Value::Sequence(items) => items.iter_mut().try_for_each(resolve_merges),
        Value::Tagged(tagged) => resolve_merges(&mut tagged.value),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

fn begins_as_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(text: &str) -> Result<Vec<serde_json::Value>, String> {
        let documents = Shape::default().documents(text).map_err(|error| error.to_string())?;
        Ok(documents.iter().map(|document| json!(document)).collect())
    }

    #[test]
    fn syntax_2_own_entries_win_and_then_those_of_the_first_merge() {
        let anchors = "a: &a {x: 1, y: 1}\nb: &b {<<: *a, y: 2}\nc: &c {y: 3, z: 3}\n";
        for (mapping, expected) in [
            ("{x: 0, <<: *a}", json!({"x": 0, "y": 1})),
            ("{<<: *b}", json!({"x": 1, "y": 2})),
            ("{<<: [*c, *b]}", json!({"x": 1, "y": 3, "z": 3})),
            ("[{<<: {w: {<<: *b}}}]", json!([{"w": {"x": 1, "y": 2}}])),
        ] {
            assert_eq!(read(&format!("{anchors}d: {mapping}")).unwrap()[0]["d"], expected, "{mapping}");
        }
        let twice = read(&format!("{anchors}d: {{<<: *a, <<: *c}}")).unwrap_err();
        assert!(twice.ends_with("as in `<<: [*a, *b]`"), "{twice}");
        assert!(read("<<: 7").unwrap_err().starts_with("invalid YAML: expected a mapping"));
    }

    #[test]
    fn syntax_1_json_is_read_as_json() {
        let one = "{\n\t\"a\": \"\\ud83d\\udd14\"\n}";
        for text in [
            format!("{one}{one}"),
            format!("\n{one}\n{one}\n"),
            format!("{one}\n---\n{one}\n---\n"),
            format!("---\n{one}\n---\n{one}"),
            "{a: 🔔}\n---\na: 🔔\n".to_owned(),
        ] {
            assert_eq!(read(&text), Ok(vec![json!({ "a": "🔔" }); 2]), "{text}");
        }
    }

    #[test]
    fn an_error_names_the_syntax_and_the_line() {
        for (text, syntax, line) in [
            ("\n\n{\n\t\"a\" 1}", "invalid JSON: ", "line 4"),
            ("a: 1\n\tb: 2\n", "invalid YAML: ", "line 2"),
            ("{\"a\": 1}\n---\n{\"a\": ]}\n", "invalid YAML: ", "line 3"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with(syntax) && error.contains(line), "{error}");
        }
    }
}
