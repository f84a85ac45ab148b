//! Manifests in YAML 1.1, as `kubectl` reads them: `0400` is octal, `yes` and `on` are switches.
//!
//! The library reads YAML 1.2, where these are texts. It hands out texts as parts of the input, so the
//! character in front of a text shows if it was quoted. JSON has a parser of its own, because it is not quite YAML: it
//! may have tabs, surrogate pairs, and several values in a row.

use std::cell::OnceCell;
use std::fmt;

use belfry_files::{Excess, Shape};
use serde::de::DeserializeSeed;
use serde::de::{Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess as _, Visitor};
use serde_yaml_ng::{Mapping, Value};

/// The reason why a document cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A mapping has this key twice, with different values. The next document can be read.
    Twice(String),
    /// The parser stands in the middle of the document, so the next one cannot be read.
    Syntax(String),
}

pub(super) type Document = Result<serde_json::Value, Fault>;

/// The documents of a text as JSON, with merge keys (`<<`) resolved.
pub(super) fn documents(text: &str) -> Result<Box<dyn Iterator<Item = Document> + '_>, Excess> {
    if let Some(texts) = Shape::json_texts(text)? {
        let read = |text| document(text, &mut serde_json::Deserializer::from_str(text));
        return Ok(Box::new(texts.into_iter().map(read)));
    }
    Ok(Box::new(Shape::default().yaml(text)?.map(move |parsed| {
        let parsed = parsed.map_err(|error| Fault::Syntax(error.to_string()));
        parsed.and_then(|parsed| document(text, parsed))
    })))
}

fn document<'t>(text: &'t str, parsed: impl Deserializer<'t>) -> Document {
    let broken = |error: &dyn fmt::Display| Fault::Syntax(error.to_string());
    let twice = OnceCell::new();
    let mut value = Reader { text, twice: &twice }.deserialize(parsed).map_err(|error| broken(&error))?;
    if let Some(key) = twice.into_inner() {
        return Err(Fault::Twice(key));
    }
    belfry_files::resolve_merges(&mut value)
        .and_then(|()| serde_yaml_ng::from_value(value))
        .map_err(|error| broken(&error))
}

#[derive(Clone, Copy)]
struct Reader<'t> {
    text: &'t str,
    /// The first key that a mapping has twice, with different values.
    twice: &'t OnceCell<String>,
}

impl Reader<'_> {
    /// Returns true if a part of the input is neither quoted nor tagged as a text.
    fn is_plain(&self, scalar: &str) -> bool {
        let at = scalar.as_ptr().addr().checked_sub(self.text.as_ptr().addr());
        let before = at.and_then(|at| self.text.get(..at));
        before.is_some_and(|before| !before.ends_with(['"', '\'']) && !before.trim_end().ends_with("!!str"))
    }
}

/// The YAML 1.1 value of a plain scalar that is a text in YAML 1.2.
fn resolved(scalar: &str) -> Option<Value> {
    match scalar {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Some(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => return Some(false.into()),
        _other => {}
    }
    let (sign, digits) = match scalar.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", scalar.strip_prefix('+').unwrap_or(scalar)),
    };
    if !digits.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let number = format!("{sign}{}", digits.replace('_', ""));
    let octal = if digits.starts_with('0') { i64::from_str_radix(&number, 8).ok() } else { None };
    let whole = octal.or_else(|| number.parse().ok()).map(Value::from);
    whole.or_else(|| number.parse::<f64>().ok().map(Value::from))
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("YAML")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Value, E> {
        let resolved = if self.is_plain(value) { resolved(value) } else { None };
        Ok(resolved.unwrap_or_else(|| value.into()))
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(self)? {
            list.push(item);
        }
        Ok(list.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut mapping = Mapping::new();
        while let Some(key) = fields.next_key_seed(self)? {
            // JSON has only texts as keys.
            let key = match key {
                Value::Bool(key) => key.to_string(),
                Value::Number(key) => key.to_string(),
                Value::String(key) => key,
                Value::Null => "null".to_owned(),
                Value::Sequence(_) | Value::Mapping(_) | Value::Tagged(_) => {
                    return Err(A::Error::custom("a key that is not a string"));
                }
            };
            let value = fields.next_value_seed(self)?;
            if mapping.get(&key).is_some_and(|former| *former != value) {
                self.twice.get_or_init(|| key.clone());
            }
            mapping.insert(key.into(), value);
        }
        Ok(mapping.into())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Value, A::Error> {
        let (_tag, contents) = tagged.variant::<String>()?;
        contents.newtype_variant_seed(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> serde_json::Value {
        documents(text).unwrap().next().unwrap().unwrap()
    }

    #[test]
    fn scalars_are_read_as_kubectl_does() {
        for (scalar, expected) in [
            ("0400", "256"),
            ("-010", "-8"),
            ("08", "8"),
            ("1_000", "1000"),
            ("yes", "true"),
            ("Off", "false"),
            ("n", "false"),
            ("7", "7"),
            ("0x10", "16"),
            ("1.50", "1.5"),
            ("~", "null"),
            ("2026-11-25", "\"2026-11-25\""),
            ("12:30", "\"12:30\""),
            ("1.2.3", "\"1.2.3\""),
            ("'0400'", "\"0400\""),
            ("\"yes\"", "\"yes\""),
            ("!!str yes", "\"yes\""),
            ("yes sir", "\"yes sir\""),
        ] {
            for text in
                [format!("a: {scalar}\n"), format!("{{a: {scalar}}}"), format!("b: &x {scalar}\na: *x")]
            {
                assert_eq!(read(&text)["a"].to_string(), expected, "{text}");
            }
        }
        assert_eq!(read("a: |\n  yes\n")["a"], "yes\n");
        assert_eq!(read("{\"a\":\"on\",\"b\":[\"no\"]}").to_string(), r#"{"a":"on","b":["no"]}"#);
    }

    #[test]
    fn keys_are_texts() {
        assert_eq!(
            read("{on: 1, 7: 2, '8': 3, <<: {x: yes}}").to_string(),
            r#"{"true":1,"7":2,"8":3,"x":true}"#
        );
    }

    #[test]
    fn a_merged_mapping_brings_its_own_merges() {
        let text = "a: &a {suspend: true}\nb: &b {<<: *a}\nc: {<<: *b}";
        assert_eq!(read(text)["c"].to_string(), r#"{"suspend":true}"#);
    }

    #[test]
    fn a_repeated_key_spoils_its_own_document_if_the_values_differ() {
        let expected = [Err(Fault::Twice("a".to_owned())), Ok(serde_json::json!({"b": 1}))];
        for text in ["a: 1\na: 2\n---\nb: 1\nb: 1\n", r#"{"a": 1, "a": 2} {"b": 1, "b": 1}"#] {
            assert_eq!(documents(text).unwrap().collect::<Vec<_>>(), expected, "{text}");
        }
    }

    #[test]
    fn json_is_read_as_json() {
        assert_eq!(read("{\n\t\"a\": \"\\ud83d\\udcbe\\/\"\n}")["a"], "\u{1f4be}/");
        assert_eq!(read("---\n{\"a\": \"\\ud83d\\udcbe\"}\n---\n{}")["a"], "\u{1f4be}");
        for text in ["{\"a\": 1}\n{\"a\": 2}\n", "{\"a\": 1}\n---\n{\"a\": 2,}\n"] {
            let values: Vec<_> = documents(text).unwrap().map(|value| value.unwrap()["a"].clone()).collect();
            assert_eq!(values, [1, 2], "{text}");
        }
        let broken = documents("{\n\t\"a\": 1\n\t\"b\": 2\n}").unwrap().next().unwrap();
        assert!(matches!(&broken, Err(Fault::Syntax(why)) if !why.contains("tab")), "{broken:?}");
    }
}
