//! Protects stored settings from clients that are too old to know them.
//!
//! - SENDER-1: a write changes only what its sender can know (KEEP-1). A write that cannot keep the rest is refused.
//! - SENDER-2: a client states its level in the header `belfry-level`. Without the header it has the level of this node. Below the
//!   oldest served level it can read and execute, but change nothing.

use belfry_core::OLDEST_FEATURE_LEVEL;
use belfry_proto::{LEVEL, LEVEL_HEADER};
use belfry_schedule::{INVALID_FIELD, Violations, level};
use http::HeaderMap;
use prost::Message;

use super::methods::Method;
use crate::errors::ApiError;

/// Reads the level of the client of a call (SENDER-2).
pub(super) fn level_of_client(headers: &HeaderMap, method: &Method) -> Result<u32, ApiError> {
    let Some(value) = headers.get(LEVEL_HEADER) else { return Ok(LEVEL) };
    match value.to_str().unwrap_or_default().parse() {
        Ok(level @ ..OLDEST_FEATURE_LEVEL) if method.is_change => Err(ApiError::ClientLevel { level }),
        Ok(level) => Ok(level),
        Err(_) => {
            let why = format!("must be the feature level that the client knows, such as {LEVEL}");
            Err(Violations::one(LEVEL_HEADER, why, INVALID_FIELD).into())
        }
    }
}

/// Refuses a resource with a setting above the cluster's feature level, which a member would not understand.
pub(super) fn check_level(message: &str, written: &impl Message, level: u32) -> Result<(), ApiError> {
    match level::newest(message, &written.encode_to_vec()).filter(|part| part.needed > level) {
        Some(part) => Err(ApiError::FeatureLevel { what: part.name, level, needed: part.needed }),
        None => Ok(()),
    }
}

/// Puts the stored settings above the level of a client back into its write (SENDER-1). `message` is the type of the resource, and
/// `mask` has the paths that the write names.
pub(super) fn protect<M: Message + Default>(
    of_client: u32,
    message: &str,
    stored: &M,
    written: M,
    mask: &[String],
) -> Result<M, ApiError> {
    if of_client >= LEVEL
        || level::newest(message, &stored.encode_to_vec()).is_none_or(|part| part.needed <= of_client)
    {
        return Ok(written);
    }
    level::keep(message, stored, &written, of_client, mask)
        .map_err(|lost| ApiError::ClientTooOld { parts: Vec::from_iter(lost).join(", ") })
}
