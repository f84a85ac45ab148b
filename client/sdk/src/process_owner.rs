//! The owner that this process declares. Its clients name it, so that its reminders go to no other service.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// The owner in each namespace. It is empty where the process declares several.
static OWNERS: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// Notes a declaration of this process. The Python SDK calls it before it builds an executor.
#[doc(hidden)]
pub fn note_owner(namespace: &str, owner: &str) {
    let mut owners = OWNERS.write().unwrap_or_else(PoisonError::into_inner);
    let known = owners.entry(namespace.to_owned()).or_insert_with(|| owner.to_owned());
    if known != owner {
        known.clear();
    }
}

/// The only owner of this process in a namespace, or an empty text.
pub(crate) fn owner_in(namespace: &str) -> String {
    OWNERS.read().unwrap_or_else(PoisonError::into_inner).get(namespace).cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_two_owners_in_a_namespace_names_none() {
        let after = |owner| {
            note_owner("shared", owner);
            owner_in("shared")
        };
        assert_eq!(["shop", "shop", "mailer", "shop"].map(after), ["shop", "shop", "", ""]);
    }
}
