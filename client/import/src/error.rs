//! The errors that end an import. An entry that cannot be imported is none: it is [rejected](crate::Rejected).

use std::sync::Arc;

use belfry_sdk::ClientError;

/// The reason why an import has stopped.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A flag or the input as a whole is wrong. Nothing was changed.
    #[error("{0}")]
    Usage(String),
    /// A call about many schedules failed.
    #[error(transparent)]
    Batch(Arc<ClientError>),
    /// A call about this entry or channel failed.
    #[error("{0}: {1}")]
    Call(String, #[source] Arc<ClientError>),
    /// The write of this entry failed. Other entries may have been written.
    #[error("{0}: {1}")]
    Write(String, #[source] Arc<ClientError>),
    /// Another client has changed the schedule of this entry.
    #[error("{0}: it was changed during the import: import again")]
    Conflict(String),
    /// A hand-over cannot begin or go on. The message says how far it has come.
    #[error("{0}")]
    HandOver(String),
}

impl From<ClientError> for ImportError {
    fn from(error: ClientError) -> Self {
        Self::Batch(error.into())
    }
}

impl ImportError {
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::Usage(message.into())
    }
}
