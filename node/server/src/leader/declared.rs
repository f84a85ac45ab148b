//! Reads the names in the declaration of a Hello. Dispatch needs them at once, and the API checks the whole set later.

use arcstr::ArcStr;
use belfry_core::owner::MEMBERS_MAX;
use prost::Message as _;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::hello::NAME_BYTES_MAX;
use crate::names;

/// The needed fields of a `DeclareSchedulesRequest`.
#[derive(prost::Message)]
struct Request {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "3")]
    schedules: Vec<Entry>,
}

/// The needed fields of a `DeclaredSchedule`.
#[derive(prost::Message)]
struct Entry {
    #[prost(string, tag = "1")]
    schedule_id: String,
    #[prost(string, tag = "3")]
    formerly: String,
    #[prost(bool, tag = "4")]
    by_hand: bool,
}

/// The owner, and the sorted names of its schedules with a timing. `None` without a valid declaration.
pub(super) fn names_in(mut bytes: &[u8]) -> Option<(String, Vec<ArcStr>)> {
    let mut request = Request::default();
    // Field by field, because a list without a limit would fill the memory.
    while !bytes.is_empty() && request.schedules.len() <= MEMBERS_MAX {
        let field = bytes;
        let (number, kind) = decode_key(&mut bytes).ok()?;
        skip_field(kind, number, &mut bytes, DecodeContext::default()).ok()?;
        request.merge(&field[..field.len() - bytes.len()]).ok()?;
    }
    let timed =
        request.schedules.into_iter().filter(|it| !it.by_hand).flat_map(|it| [it.schedule_id, it.formerly]);
    let mut timed: Vec<_> =
        timed.filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len())).map(ArcStr::from).collect();
    timed.sort();
    Some((names::parse_owner(&request.name, NAME_BYTES_MAX).ok()?.to_string(), timed))
}
