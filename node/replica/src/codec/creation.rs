//! Reads the creation of a schedule in place. Every node reads one for each item of a batch.

use arcstr::ArcStr;
use belfry_core::command::Previous;
use belfry_core::{Action, Revision, ScheduleKey, UnixMillis};

use super::command::decode_slip;
use super::definition::{DefinitionDecoder, Stored};
use super::fields::Fields;
use super::records::decode_pause;
use super::{CodecError, required};

/// Decodes a `CreateSchedule`. `namespace` is that of the last one, and neighbours share its text.
pub(super) fn decode(
    message: &[u8],
    namespace: &mut ArcStr,
    definitions: &mut DefinitionDecoder,
) -> Result<Action, CodecError> {
    let (mut key, mut uid, mut next_fire_at, mut pause, mut calendars) = (None, "", None, None, 0);
    let (mut definition, mut declared): (&[u8], &[u8]) = (&[], &[]);
    let (mut period_ms, mut slip) = (0, None);
    let mut fields = Fields::of("CreateSchedule", message);
    while let Some(field) = fields.next()? {
        match field.number {
            1 => key = Some(decode_key(field.bytes()?, namespace)?),
            2 => uid = field.text()?,
            3 => definition = field.bytes()?,
            4 => next_fire_at = Some(UnixMillis(field.signed()?)),
            5 => pause = Some(decode_pause(field.message()?)),
            6 => calendars = field.unsigned()?,
            7 => declared = field.bytes()?,
            8 => period_ms = field.signed()?,
            9 => slip = Some(Previous::OfNamesake(decode_slip(field.message()?))),
            _ => {}
        }
    }
    Ok(Action::CreateSchedule {
        key: required(key, "Command", "key")?,
        uid: uid.into(),
        definition: definitions.decode(&Stored::of(definition, declared))?,
        previous: slip.or(decode_previous(period_ms, next_fire_at).map(Previous::At)),
        next_fire_at,
        calendars: Revision(calendars),
        pause,
    })
}

/// The length of a first period, which is shorter on the wire than its start. 0 stands for none.
pub(super) fn encode_previous(previous: Option<UnixMillis>, next: Option<UnixMillis>) -> i64 {
    previous.zip(next).map_or(0, |(previous, next)| next.0.wrapping_sub(previous.0))
}

pub(super) fn decode_previous(period_ms: i64, next: Option<UnixMillis>) -> Option<UnixMillis> {
    next.filter(|_| period_ms != 0).map(|next| UnixMillis(next.0.wrapping_sub(period_ms)))
}

fn decode_key(message: &[u8], last: &mut ArcStr) -> Result<ScheduleKey, CodecError> {
    let (mut namespace, mut name) = ("", "");
    let mut fields = Fields::of("ScheduleKey", message);
    while let Some(field) = fields.next()? {
        match field.number {
            1 => namespace = field.text()?,
            2 => name = field.text()?,
            _ => {}
        }
    }
    if *last != namespace {
        *last = namespace.into();
    }
    Ok(ScheduleKey::new(last.clone(), name))
}
