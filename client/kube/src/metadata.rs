//! The metadata that objects of all kinds have, and the trait that makes a type a kind.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

/// A kind of object that lives in a namespace.
///
/// The items of a list have neither `apiVersion` nor `kind`.
pub trait Object: DeserializeOwned + Send + Sync + 'static {
    /// The path of its group and version: `/apis/batch/v1`, or `/api/v1` for the core group.
    const API: &'static str;
    /// The name of its collection: `jobs`.
    const PLURAL: &'static str;
    /// The field selector of lists and watches. Empty selects all objects.
    const FIELDS: &'static str = "";

    fn metadata(&self) -> &Metadata;

    /// The part of the object that lists and mirrors keep. `None` leaves the object out.
    fn slim(self) -> Option<Self> {
        Some(self)
    }

    /// Takes over facts that only a former state of the same object shows.
    fn remember(&mut self, _former: &Self) {}

    /// Returns true if a full mirror may drop the object to make room.
    fn is_finished(&self) -> bool {
        false
    }

    /// Returns true if readers that come after the deletion of the object still need its last state.
    fn outlives_deletion(&self) -> bool {
        false
    }
}

/// Times are RFC 3339 in UTC, so their texts sort by time.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    #[serde(deserialize_with = "or_default")]
    pub creation_timestamp: String,
    pub deletion_timestamp: Option<String>,
    pub labels: Pairs,
    pub annotations: Pairs,
    #[serde(deserialize_with = "or_default")]
    pub owner_references: Box<[Owner]>,
    #[serde(deserialize_with = "or_default")]
    pub finalizers: Box<[String]>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Owner {
    pub kind: String,
    pub name: String,
    pub uid: String,
    pub controller: bool,
}

impl Metadata {
    /// The owner that controls the object. An object has one at most.
    pub fn controller(&self) -> Option<&Owner> {
        self.owner_references.iter().find(|owner| owner.controller)
    }

    pub fn is_owned_by(&self, uid: &str) -> bool {
        self.owner_references.iter().any(|owner| owner.uid == uid)
    }

    /// Returns true if the object was deleted, and stays for a grace period or a finalizer.
    pub fn is_being_deleted(&self) -> bool {
        self.deletion_timestamp.is_some()
    }
}

/// Labels or annotations. They share one allocation, because a mirror holds those of many thousand objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pairs(Box<str>);

impl Pairs {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find(|(known, _)| *known == key).map(|(_, value)| value)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut parts = self.0.split('\0');
        std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
    }

    /// Keeps the pairs whose keys pass the test.
    pub fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        *self = self.iter().filter(|(key, _)| is_kept(key)).collect();
    }
}

impl<K: AsRef<str>, V: AsRef<str>> FromIterator<(K, V)> for Pairs {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut text = String::new();
        for (key, value) in pairs {
            for part in [key.as_ref(), value.as_ref()] {
                // An annotation may hold the separator.
                text.push_str(&part.replace('\0', "\u{fffd}"));
                text.push('\0');
            }
        }
        Self(text.as_str().into())
    }
}

impl<'de> Deserialize<'de> for Pairs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let pairs: std::collections::BTreeMap<String, Option<String>> = or_default(deserializer)?;
        Ok(pairs.into_iter().map(|(key, value)| (key, value.unwrap_or_default())).collect())
    }
}

/// Reads `null` as the default. Some answers have it in place of an empty list.
pub fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_cannot_forge_another_pair() {
        let mut pairs: Pairs = [("a", "1\0b\0forged"), ("b", ""), ("c", "3")].into_iter().collect();
        assert_eq!((pairs.get("b"), pairs.get("c"), pairs.get("3")), (Some(""), Some("3"), None));
        pairs.retain(|key| key == "c");
        assert_eq!(Vec::from_iter(pairs.iter()), [("c", "3")]);
        assert_eq!(Pairs::default().iter().count(), 0);
    }
}
