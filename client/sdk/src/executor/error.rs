//! The errors of an executor.

use crate::address::BadAddress;
use crate::credentials::CredentialsError;

/// The reason why an executor cannot be built or cannot go on.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ExecutorError {
    /// No endpoint was given.
    #[error("no endpoint given: name at least one node as host:port")]
    NoEndpoints,
    /// An endpoint is not an address.
    #[error("{text:?} is not the address of a node ({cause}): write host:port or http://host:port")]
    BadEndpoint {
        /// The endpoint as given.
        text: String,
        /// The flaw, such as `it has no port`.
        cause: String,
    },
    /// The credentials in the environment cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// No handler was given.
    #[error("no handler given: an executor offers at least one")]
    NoHandlers,
    /// A handler without a name.
    #[error("a handler has an empty name: give it the name that schedules use as their target")]
    UnnamedHandler,
    /// Two handlers of one name.
    #[error("two handlers are named {name:?}: give each its own name")]
    DuplicateHandler {
        /// The name.
        name: String,
    },
    /// A number of slots out of range.
    #[error("{slots} slots are out of range: choose from 1 to 65536")]
    Slots {
        /// The number as given.
        slots: u32,
    },
    /// Slots of a handler out of range.
    #[error(
        "{slots} slots of the handler {name:?} are out of range: choose from 1 to {all}, the slots of the executor"
    )]
    HandlerSlots {
        /// The handler.
        name: String,
        /// The number as given.
        slots: u32,
        /// The slots of the executor.
        all: u32,
    },
    /// Slots of a handler that is not offered.
    #[error("there are slots for the handler {name:?}, and no handler of that name")]
    SlotsOfNoHandler {
        /// The name.
        name: String,
    },
    /// A label beyond its limits.
    #[error("the label {key:?}={value:?} cannot be used: its key has 1 to 128 bytes, its value at most 128")]
    Label {
        /// Its key.
        key: String,
        /// Its value.
        value: String,
    },
    /// More labels than an executor may have.
    #[error("the label {key:?} is one too many: an executor has at most 64")]
    TooManyLabels {
        /// The key of the first one too many.
        key: String,
    },
    /// Two labels of one key.
    #[error("two labels have the key {key:?}: give one of them")]
    DuplicateLabel {
        /// The key.
        key: String,
    },
    /// A namespace whose name is not valid.
    #[error("{cause}")]
    Namespace {
        /// The flaw.
        cause: String,
    },
    /// Declared schedules with a mistake.
    #[error("the schedules cannot be declared: {cause}")]
    Declaration {
        /// The mistake.
        cause: String,
    },
    /// Claims that one executor cannot go on with.
    #[error("attempts that are taken over must all belong to one executor, and need exactly one handler")]
    Claims,
    /// A second signal came before the last runs had ended and were reported.
    #[error("a second signal ended the executor: the runs that it still had become UNKNOWN")]
    Interrupted,
    /// The process cannot hear signals.
    #[error("cannot listen for signals: {cause}")]
    Signals {
        /// The error of the system.
        #[source]
        cause: std::io::Error,
    },
    /// The loop of the executor panicked, in its own code or in code that it calls, such as a logger or a dialer.
    #[error("the executor panicked ({message}): the runs that it still had become UNKNOWN; start it again")]
    Panicked {
        /// The message of the panic.
        message: String,
    },
    /// The cluster does not take this executor.
    #[error("the cluster refuses this executor: {message}; correct its settings and start it again")]
    Refused {
        /// The message of the node.
        message: String,
        /// The status that the node answered.
        #[source]
        status: Box<tonic::Status>,
    },
}

impl From<BadAddress> for ExecutorError {
    fn from(bad: BadAddress) -> Self {
        Self::BadEndpoint { text: bad.text, cause: bad.cause.to_owned() }
    }
}
