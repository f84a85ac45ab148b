//! The parts of a row that come from a caller's request. A run of the timing has none, as a rule.

use std::ops::Deref;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{Cancellation, Repeated, Series, Verdict};
use crate::data::ids::UnixMillis;
use crate::data::params::Values;

/// Data that few runs have.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Rare {
    /// The caller who asked for the run; empty for runs of the timing.
    pub actor: ArcStr,
    /// It runs beside other runs of its schedule.
    pub beside: bool,
    /// No freeze holds it. Feature level 11.
    pub ignores_freeze: bool,
    /// It is additional work, and touches no period. Feature level 11.
    pub is_extra: bool,
    /// The time of the last trigger that has taken it for its own run. It passes a pause and its upstream then. Feature level 11.
    pub hastened_at: Option<UnixMillis>,
    /// The values of its parameters.
    pub params: Values,
    /// The request to cancel it, if there was one.
    pub cancel: Option<Box<Cancellation>>,
    /// The word of the operator who settled it after it was UNKNOWN.
    pub resolution: Option<Box<Verdict>>,
    /// The run that it repeats. Only with [`Trigger::Repeat`](super::Trigger::Repeat).
    pub repeats: Option<Box<Repeated>>,
    /// The keys of a remedy. Without them, both name the run itself. Feature level 9.
    pub keys: Option<Box<Keys>>,
    /// Its place in the order in which [archives](crate::archive) read ended rows. 0 unless one has its namespace. Feature level 9.
    pub entry: u64,
}

/// The series that the keys of a run have behind the uid of its schedule and its nominal time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Keys {
    /// That of the period key, which names the work.
    pub period: Series,
    /// That of the idempotency key. It differs only in rows from below feature level 11.
    pub idempotency: Series,
    /// A repair has asked for this key in the place of the period's first one. Feature level 11.
    pub is_renewed: bool,
}

/// [`Rare`] behind one pointer. The default value has no allocation, so equal values have one form.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RareBox(Option<Box<Rare>>);

static NOTHING: Rare = Rare {
    actor: ArcStr::new(),
    beside: false,
    ignores_freeze: false,
    is_extra: false,
    hastened_at: None,
    params: Values(ArcStr::new()),
    cancel: None,
    resolution: None,
    repeats: None,
    keys: None,
    entry: 0,
};

impl RareBox {
    /// Reports whether all fields have their defaults.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Changes the data.
    pub fn change(&mut self, change: impl FnOnce(&mut Rare)) {
        change(self.0.get_or_insert_default());
        self.0.take_if(|rare| **rare == NOTHING);
    }
}

impl From<Rare> for RareBox {
    fn from(rare: Rare) -> Self {
        Self((rare != NOTHING).then(|| Box::new(rare)))
    }
}

impl Deref for RareBox {
    type Target = Rare;

    #[inline]
    fn deref(&self) -> &Rare {
        self.0.as_deref().unwrap_or(&NOTHING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_have_one_form() {
        let mut rare = RareBox::from(Rare::default());
        assert!(rare.is_empty());
        rare.change(|rare| rare.beside = true);
        assert!(rare.beside);
        rare.change(|rare| rare.beside = false);
        assert_eq!(rare, RareBox::default());
    }
}
