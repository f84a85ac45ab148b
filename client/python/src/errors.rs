//! Errors of the SDK as the exceptions of `belfry.errors`.

use belfry_sdk::ClientError;
use belfry_sdk::executor::ExecutorError;
use pyo3::types::PyAnyMethods as _;
use pyo3::{PyErr, Python};
use tonic::Code;

/// The exception for a call that failed.
pub(crate) fn of_client(py: Python<'_>, error: &ClientError) -> PyErr {
    let kind = match error {
        ClientError::NotFound(_) => "NotFound",
        ClientError::AlreadyExists(_) => "AlreadyExists",
        ClientError::Conflict(_) => "Conflict",
        ClientError::InvalidArgument(_) => "InvalidArgument",
        ClientError::FailedPrecondition(_) => "FailedPrecondition",
        ClientError::Unauthenticated(_) => "Unauthenticated",
        ClientError::PermissionDenied(_) => "PermissionDenied",
        ClientError::ResourceExhausted(_) => "ResourceExhausted",
        ClientError::NoLeader(_) => "NoLeader",
        ClientError::Unreachable { .. } => "Unreachable",
        ClientError::OtherCluster { .. } => "OtherCluster",
        ClientError::OutcomeUnknown { .. } => "OutcomeUnknown",
        ClientError::NotEnded { .. } => "NotEnded",
        _other => "BelfryError",
    };
    let fields: Vec<(&str, &str)> =
        error.fields().iter().map(|field| (field.field.as_str(), field.description.as_str())).collect();
    exception(py, kind, &error.to_string(), error.reason(), fields)
}

/// The exception for an executor that could not go on.
pub(crate) fn of_executor(py: Python<'_>, error: &ExecutorError) -> PyErr {
    let kind = match error {
        ExecutorError::Refused { status, .. } => match status.code() {
            Code::InvalidArgument => "InvalidArgument",
            Code::Unauthenticated => "Unauthenticated",
            Code::PermissionDenied => "PermissionDenied",
            _other => "BelfryError",
        },
        _other => "BelfryError",
    };
    exception(py, kind, &error.to_string(), None, Vec::new())
}

fn exception(
    py: Python<'_>,
    kind: &str,
    message: &str,
    reason: Option<&str>,
    fields: Vec<(&str, &str)>,
) -> PyErr {
    let made = py
        .import("belfry.errors")
        .and_then(|module| module.getattr(kind))
        .and_then(|class| class.call1((message, reason, fields)));
    made.map_or_else(|error| error, PyErr::from_value)
}
