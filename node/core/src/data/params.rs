//! Parameters: the values that a trigger may give to a run.
//!
//! - PARAMS-1: a run has a value for each parameter of its definition, and for no other name. Retries and repeats keep them,
//!   unless they are all defaults and the run gets a newer definition.
//! - PARAMS-2: a run with other values than the defaults has an empty window, takes in no other row and repairs no period.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::data::command::Rejection;
use crate::data::definition::Definition;
use crate::data::ids::ScheduleKey;
use crate::data::run::Run;

/// A parameter as its schedule declares it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Param {
    /// Its name.
    pub name: String,
    /// `None` if each trigger must give a value.
    pub default: Option<String>,
    /// The allowed values. Empty: any.
    pub choices: Vec<String>,
}

/// The values of a run, as a line `name=value` for each parameter. Empty if all have their defaults, so that rows of the
/// timing cost nothing. The API lets no line break into a name or a value.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Values(pub ArcStr);

/// The reason why a run cannot get its values.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum ParamError {
    /// The schedule does not declare the name.
    #[error("unknown parameter `{name}`: the schedule declares {}", listed(declared))]
    Unknown {
        /// The given name.
        name: String,
        /// The declared names.
        declared: Vec<String>,
    },
    /// The value is not among the choices.
    #[error("parameter `{name}` must be one of {}", listed(choices))]
    NotAChoice {
        /// Its name.
        name: String,
        /// The allowed values.
        choices: Vec<String>,
    },
    /// A trigger leaves out a required value.
    #[error("parameter `{name}` is required: give it a value, as in --param {name}=VALUE")]
    Missing {
        /// Its name.
        name: String,
    },
    /// A run for a period would have no value.
    #[error(
        "parameter `{name}` has no default, which runs for past periods need: give it one until they are over"
    )]
    NoDefault {
        /// Its name.
        name: String,
    },
}

fn listed(words: &[String]) -> String {
    if words.is_empty() { "none".to_owned() } else { words.join(", ") }
}

impl Values {
    /// Checks the values that a trigger gives, and fills in the defaults (PARAMS-1).
    pub fn resolve(declared: &[Param], given: &BTreeMap<String, String>) -> Result<Self, ParamError> {
        let names = || declared.iter().map(|param| &param.name);
        if let Some(name) = given.keys().find(|name| !names().any(|known| known == *name)) {
            return Err(ParamError::Unknown { name: name.clone(), declared: names().cloned().collect() });
        }
        let (mut lines, mut differs) = (String::new(), false);
        for Param { name, default, choices } in declared {
            let value = given.get(name).or(default.as_ref());
            let value = value.ok_or_else(|| ParamError::Missing { name: name.clone() })?;
            if !choices.is_empty() && !choices.contains(value) {
                return Err(ParamError::NotAChoice { name: name.clone(), choices: choices.clone() });
            }
            differs |= Some(value) != default.as_ref();
            _ = writeln!(lines, "{name}={value}");
        }
        Ok(if differs { Self(lines.into()) } else { Self::default() })
    }

    /// Reports whether they are those of a run that covers no period (PARAMS-2).
    pub(crate) fn are_own(&self) -> bool {
        !self.0.is_empty()
    }

    /// Marks the values as those of a run that covers no period, even if all of them are defaults.
    pub(crate) fn as_own(&self, declared: &[Param]) -> Self {
        let lines: Vec<_> =
            self.by_name(declared).iter().map(|(name, value)| format!("{name}={value}")).collect();
        Self((lines.join("\n") + "\n").into())
    }

    /// All values by name. `declared` belongs to the definition of the run.
    pub fn by_name(&self, declared: &[Param]) -> BTreeMap<String, String> {
        if self.0.is_empty() {
            return declared
                .iter()
                .filter_map(|param| Some((param.name.clone(), param.default.clone()?)))
                .collect();
        }
        let pairs = self.0.lines().filter_map(|line| line.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

/// Refuses a definition by which a run that no trigger makes would lack a value (PARAMS-1).
pub(crate) fn have_defaults(key: &ScheduleKey, definition: &Definition) -> Result<(), Rejection> {
    let Some(required) = definition.params.iter().find(|param| param.default.is_none()) else {
        return Ok(());
    };
    Err(Rejection::Params { key: key.clone(), error: ParamError::NoDefault { name: required.name.clone() } })
}

impl Run {
    /// Its values for a run with another definition, if they fit that one. A rehearsal stays a rehearsal (PARAMS-2).
    pub fn values_under(&self, definition: &Definition) -> Option<Values> {
        let declared = &definition.params;
        let values = Values::resolve(declared, &self.rare.params.by_name(declared)).ok()?;
        Some(if self.has_own_values() { values.as_own(declared) } else { values })
    }

    /// Reports whether it has other values than the defaults (PARAMS-2).
    pub fn has_own_values(&self) -> bool {
        self.rare.params.are_own()
    }
}
