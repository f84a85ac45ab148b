//! The entries of repeatable flags: variables, labels, items, days, addresses.
//!
//! - ENTRY-1: a flag changes the entries that it names, and the others stay. `NAME-` removes one, and `none` all that are there so far.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::exit::Failure;

/// One value of a repeatable flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change<T> {
    /// Adds the entry, or replaces the one of its name.
    Put(T),
    /// Removes the entry of this one's name.
    Remove(T),
    Clear,
}

/// A name with its value.
pub(crate) type Keyed = Change<(String, String)>;

impl<T> Change<T> {
    pub(crate) fn parse(typed: &str, read: impl Fn(&str) -> Result<T, String>) -> Result<Self, String> {
        match (typed.trim(), typed.trim().strip_suffix('-')) {
            // An unset variable of a script must remove nothing.
            ("", _) => Err("it is empty: write none to remove all entries".to_owned()),
            ("none", _) => Ok(Self::Clear),
            (_, Some(name)) => read(name).map(Self::Remove),
            (entry, None) => read(entry).map(Self::Put),
        }
    }

    fn read<U>(&self, read: impl Fn(&T) -> Result<U, Failure>) -> Result<Change<U>, Failure> {
        Ok(match self {
            Self::Put(entry) => Change::Put(read(entry)?),
            Self::Remove(entry) => Change::Remove(read(entry)?),
            Self::Clear => Change::Clear,
        })
    }
}

impl<T: FromStr<Err: ToString>> FromStr for Change<T> {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        Self::parse(typed, |entry| entry.parse().map_err(|error: T::Err| error.to_string()))
    }
}

/// Reads `KEY=VALUE`.
pub(crate) fn pair(typed: &str) -> Result<Keyed, String> {
    match typed.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok(Change::Put((key.to_owned(), value.to_owned()))),
        Some(_) | None => without_value(typed, "write KEY=VALUE, or KEY- to remove it"),
    }
}

/// Reads `Name: value`.
pub(crate) fn header(typed: &str) -> Result<Keyed, String> {
    match typed.split_once(':').map(|(name, value)| (name.trim(), value.trim())) {
        Some((name, value)) if !name.is_empty() => Ok(Change::Put((name.to_owned(), value.to_owned()))),
        Some(_) | None => without_value(typed, "write NAME:VALUE, or NAME- to remove it"),
    }
}

fn without_value(typed: &str, form: &str) -> Result<Keyed, String> {
    match Change::parse(typed, |key| Ok((key.to_owned(), String::new())))? {
        Change::Put(_) => Err(form.to_owned()),
        removal => Ok(removal),
    }
}

/// Turns the values of a flag into entries of another type.
pub(crate) fn read<T, U>(
    changes: &[Change<T>],
    read: impl Fn(&T) -> Result<U, Failure>,
) -> Result<Vec<Change<U>>, Failure> {
    changes.iter().map(|change| change.read(&read)).collect()
}

/// Applies the values of a flag in their order (ENTRY-1). Entries are the same if their names are, and keep their places.
pub(crate) fn edit<T: Clone>(
    flag: &str,
    list: &mut Vec<T>,
    changes: &[Change<T>],
    name: impl Fn(&T) -> String,
) -> Result<(), Failure> {
    let mut places = BTreeMap::<_, Vec<_>>::new();
    list.iter().enumerate().for_each(|(place, entry)| places.entry(name(entry)).or_default().push(place));
    let mut slots: Vec<_> = list.drain(..).map(Some).collect();
    for change in changes {
        let (Change::Put(entry) | Change::Remove(entry)) = change else {
            (places, slots) = Default::default();
            continue;
        };
        let name = name(entry);
        let former = places.remove(&name).unwrap_or_default();
        former.iter().for_each(|place| slots[*place] = None);
        match (change, former.first()) {
            (Change::Put(_), place) => {
                let place = place.copied().unwrap_or(slots.len());
                slots.resize(slots.len().max(place + 1), None);
                slots[place] = Some(entry.clone());
                places.insert(name, vec![place]);
            }
            (_, None) => return Err(Failure::usage(format!("{flag} cannot remove {name}: it is not there"))),
            (_, Some(_)) => {}
        }
    }
    list.extend(slots.into_iter().flatten());
    Ok(())
}

/// Edits a list that stands for its `defaults` while it is empty. The removal of its last entry would allow more, not less.
pub(crate) fn edit_allowed<T: Clone + ToString>(
    flag: &str,
    (list, defaults): (&mut Vec<T>, &str),
    changes: &[Change<T>],
) -> Result<(), Failure> {
    edit(flag, list, changes, T::to_string)?;
    if list.is_empty() && matches!(changes.last(), Some(Change::Remove(_))) {
        return Err(Failure::usage(format!(
            "{flag} would remove the last entry, which allows {defaults}: add another, or write {flag} none"
        )));
    }
    Ok(())
}

/// Edits the entries of one kind in a list of several kinds.
pub(crate) fn edit_kind<T: Clone>(
    flag: &str,
    (list, is_of_kind): (&mut Vec<T>, impl Fn(&T) -> bool),
    changes: &[Change<T>],
    name: impl Fn(&T) -> String,
) -> Result<(), Failure> {
    if changes.is_empty() {
        return Ok(());
    }
    let mut own: Vec<_> = list.extract_if(.., |entry| is_of_kind(entry)).collect();
    edit(flag, &mut own, changes, name)?;
    list.append(&mut own);
    Ok(())
}

/// Edits a map. `name` is `str::to_ascii_lowercase` where case does not count.
pub(crate) fn edit_map(
    flag: &str,
    map: &mut BTreeMap<String, String>,
    changes: &[Keyed],
    name: fn(&str) -> String,
) -> Result<(), Failure> {
    let mut list = Vec::from_iter(std::mem::take(map));
    edit(flag, &mut list, changes, |(key, _)| name(key))?;
    map.extend(list);
    Ok(())
}
