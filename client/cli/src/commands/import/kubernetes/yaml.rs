//! Manifests in YAML 1.1, as `kubectl` reads them: `0400` is octal, `yes` and `on` are switches.
//!
//! The library reads YAML 1.2, where these are texts. It hands out texts as parts of the input, so the
//! character in front of a text shows if it was quoted.

use std::fmt;

use belfry_files::{Excess, Shape};
use serde::de::DeserializeSeed;
use serde::de::{Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess as _, Visitor};
use serde_yaml_ng::{Mapping, Value};

/// The documents of a text as JSON, with merge keys (`<<`) resolved.
pub(super) fn documents(
    text: &str,
) -> Result<impl Iterator<Item = Result<serde_json::Value, serde_yaml_ng::Error>>, Excess> {
    Ok(Shape::default().yaml(text)?.map(move |document| {
        let mut value = Reader { text }.deserialize(document?)?;
        value.apply_merge()?;
        serde_yaml_ng::from_value(value)
    }))
}

#[derive(Clone, Copy)]
struct Reader<'t> {
    text: &'t str,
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
    let octal = digits.starts_with('0').then(|| i64::from_str_radix(&number, 8).ok()).flatten();
    let whole = octal.or_else(|| number.parse().ok()).map(Value::from);
    whole.or_else(|| number.parse::<f64>().ok().map(Value::from))
}

impl<'de> DeserializeSeed<'de> for Reader<'de> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'de> {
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
        let resolved = resolved(value).filter(|_| self.is_plain(value));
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
                    return Err(A::Error::custom("a key that is no text"));
                }
            };
            let value = fields.next_value_seed(self)?;
            if mapping.contains_key(&key) {
                return Err(A::Error::custom(format!("`{key}` is there twice")));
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
        assert!(documents("a: 1\na: 2").unwrap().next().unwrap().unwrap_err().to_string().contains("twice"));
    }
}
