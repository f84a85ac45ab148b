//! The work that a command leaves for the leader.

use arcstr::ArcStr;

use crate::data::ids::RunId;
use crate::data::object::ObjectName;

/// A piece of work for the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Offer this run to an executor.
    Offer(RunId),
    /// Tell the executor of this run to end it.
    Cancel(RunId),
    /// Read the limits of this pool again: it was declared, changed or deleted.
    LimitPool(ArcStr),
    /// Read the limits of this namespace again: it was declared, changed or deleted.
    LimitNamespace(ArcStr),
}

impl Effect {
    /// The effect of a change of an object, if the object limits runs.
    pub fn limit(name: &ObjectName) -> Option<Self> {
        match name {
            ObjectName::Pool(name) => Some(Self::LimitPool(name.clone())),
            ObjectName::Namespace(name) => Some(Self::LimitNamespace(name.clone())),
            ObjectName::Calendar(_)
            | ObjectName::Channel(_)
            | ObjectName::Owner(_)
            | ObjectName::Archive(_)
            | ObjectName::Account(_)
            | ObjectName::Token(..) => None,
        }
    }
}
