//! A small client of the Kubernetes API.
//!
//! It repeats no call by itself, and its errors say whether a call can have had an effect. The crate `kube` repeats calls
//! after 503 and 504, which hides whether a Job was created.

#![allow(missing_docs, reason = "most items mirror fields that Kubernetes documents")]

pub mod access;
pub mod api;
pub mod metadata;
pub mod mirror;
pub mod objects;
pub mod tries;

use std::error::Error;

/// The text of the innermost cause, such as `Connection refused (os error 111)`.
pub fn innermost(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause: &&dyn Error| (*cause).source());
    causes.last().map_or_else(|| error.to_string(), ToString::to_string)
}
