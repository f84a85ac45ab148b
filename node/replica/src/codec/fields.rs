//! Reads protobuf messages in place, field by field. A checkpoint has millions of records; with prost, each
//! would first be copied into a message with its own strings and lists.
//!
//! Source: Protocol Buffers documentation, "Encoding" (message structure, ZigZag).

use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::CodecError;
use super::packed::unzigzag;

/// The fields of a message, in the order of its bytes.
pub(super) struct Fields<'a> {
    message: &'static str,
    rest: &'a [u8],
}

/// A field. Reading it as another type than its own is an error.
pub(super) struct Field<'a> {
    within: &'static str,
    pub(super) number: u32,
    value: Value<'a>,
}

enum Value<'a> {
    Varint(u64),
    Bytes(&'a [u8]),
    /// A fixed-width number or a group. No known field has these types.
    Other,
}

impl<'a> Fields<'a> {
    /// Reads `bytes` as a message. Its name is used in errors.
    pub(super) fn of(message: &'static str, bytes: &'a [u8]) -> Self {
        Self { message, rest: bytes }
    }

    /// Returns true if no field is left.
    pub(super) fn are_read(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads the next field. It is inlined, because a call for each field costs more than reading it.
    #[inline(always)]
    pub(super) fn next(&mut self) -> Result<Option<Field<'a>>, CodecError> {
        if self.are_read() {
            return Ok(None);
        }
        let (number, value) = match usual_field(self.rest) {
            Some((number, value, rest)) => {
                self.rest = rest;
                (number, value)
            }
            None => self.unusual_field()?,
        };
        Ok(Some(Field { within: self.message, number, value }))
    }

    /// Passes over a field that [`usual_field`] does not read, or says why it is damaged.
    #[cold]
    fn unusual_field(&mut self) -> Result<(u32, Value<'a>), CodecError> {
        let (number, wire_type) = decode_key(&mut self.rest)?;
        skip_field(wire_type, number, &mut self.rest, DecodeContext::default())
            .map_err(|_| CodecError::Field { message: self.message, field: number })?;
        Ok((number, Value::Other))
    }
}

/// Reads an intact field of a number or of bytes. Returns the bytes behind it, too.
#[inline(always)]
fn usual_field(bytes: &[u8]) -> Option<(u32, Value<'_>, &[u8])> {
    const VARINT: u32 = WireType::Varint as u32;
    const LENGTH_DELIMITED: u32 = WireType::LengthDelimited as u32;
    let (key, rest) = varint(bytes)?;
    let key = u32::try_from(key).ok().filter(|key| key >> 3 != 0)?;
    let (value, rest) = varint(rest)?;
    match key & 7 {
        VARINT => Some((key >> 3, Value::Varint(value), rest)),
        LENGTH_DELIMITED => {
            let (bytes, rest) = rest.split_at_checked(usize::try_from(value).ok()?)?;
            Some((key >> 3, Value::Bytes(bytes), rest))
        }
        _ => None,
    }
}

/// Reads a number, and returns the bytes behind it.
#[inline(always)]
fn varint(mut bytes: &[u8]) -> Option<(u64, &[u8])> {
    match bytes {
        [only @ ..0x80, rest @ ..] => Some((u64::from(*only), rest)),
        _ => Some((decode_varint(&mut bytes).ok()?, bytes)),
    }
}

impl<'a> Field<'a> {
    fn malformed(&self) -> CodecError {
        CodecError::Field { message: self.within, field: self.number }
    }

    /// Reads a `uint64`.
    #[inline]
    pub(super) fn unsigned(&self) -> Result<u64, CodecError> {
        match self.value {
            Value::Varint(value) => Ok(value),
            Value::Bytes(_) | Value::Other => Err(self.malformed()),
        }
    }

    /// Reads a `sint64`.
    #[inline]
    pub(super) fn signed(&self) -> Result<i64, CodecError> {
        Ok(unzigzag(self.unsigned()?))
    }

    /// Reads a `bool`.
    #[inline]
    pub(super) fn flag(&self) -> Result<bool, CodecError> {
        Ok(self.unsigned()? != 0)
    }

    /// Decodes a message with prost. Rare messages are not worth reading in place.
    pub(super) fn message<M: Message + Default>(&self) -> Result<M, CodecError> {
        Ok(M::decode(self.bytes()?)?)
    }

    /// Reads `bytes`, or a message that is read in place.
    #[inline]
    pub(super) fn bytes(&self) -> Result<&'a [u8], CodecError> {
        match self.value {
            Value::Bytes(bytes) => Ok(bytes),
            Value::Varint(_) | Value::Other => Err(self.malformed()),
        }
    }

    /// Reads a `string`.
    #[inline]
    pub(super) fn text(&self) -> Result<&'a str, CodecError> {
        str::from_utf8(self.bytes()?).map_err(|_| self.malformed())
    }
}

#[cfg(test)]
mod tests {
    use belfry_internal as pb;
    use proptest::prelude::*;

    use super::*;

    /// As prost reads it.
    fn read(bytes: &[u8]) -> Result<pb::Pause, CodecError> {
        let (mut pause, mut fields) = (pb::Pause::default(), Fields::of("Pause", bytes));
        while let Some(field) = fields.next()? {
            match field.number {
                1 => pause.reason = field.text()?.to_owned(),
                2 => pause.actor = field.text()?.to_owned(),
                3 => pause.paused_unix_ms = field.signed()?,
                4 => pause.until_unix_ms = Some(field.signed()?),
                5 => pause.skipped = field.unsigned()?,
                6 => pause.holds.push(field.message()?),
                _ => {}
            }
        }
        Ok(pause)
    }

    proptest! {
        #[test]
        fn a_message_is_read_as_it_was_written(
            reason in ".{0,200}", actor in ".{0,3}", paused_unix_ms: i64, until_unix_ms: Option<i64>, skipped: u64,
        ) {
            let pause = pb::Pause { reason, actor, paused_unix_ms, until_unix_ms, skipped, ..Default::default() };
            prop_assert_eq!(read(&pause.encode_to_vec()).ok(), Some(pause));
        }

        /// CODEC-2: this reader refuses the same bytes as prost.
        #[test]
        fn any_bytes_are_read_as_prost_reads_them(bytes in prop::collection::vec(prop_oneof![0..48u8, any::<u8>()], 0..12)) {
            prop_assert_eq!(read(&bytes).ok(), pb::Pause::decode(&*bytes).ok());
        }
    }

    #[test]
    fn what_a_newer_release_added_is_passed_over() {
        // Fields 9 (fixed64), 10 (fixed32), 11 (varint) and 12 (bytes), then 5.
        let bytes = [&[73][..], &[1; 8], &[85], &[1; 4], &[88, 1, 98, 1, 0, 40, 7]].concat();
        assert_eq!(read(&bytes).ok(), Some(pb::Pause { skipped: 7, ..Default::default() }));
    }
}
