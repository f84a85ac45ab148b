//! Changes of callers, and the notes that commands carry of them.

use std::net::IpAddr;

use arcstr::ArcStr;
use belfry_core::change::{Change, Former, Note};
use belfry_core::{Generation, Revision, ScheduleId, UnixMillis};
use belfry_internal as pb;
use bytes::Bytes;
use prost::Message as _;

use super::definition::{DefinitionDecoder, DefinitionEncoder, Stored};
use super::fields::Fields;
use super::{CodecError, details, objects, required};

pub(super) fn encode_change(
    sequence: u64,
    change: &Change,
    definitions: &mut DefinitionEncoder,
    notes: &mut NoteEncoder,
) -> pb::Change {
    let former = change.former.as_ref();
    let stored = former.map(|former| definitions.encode(&former.definition).fields());
    let (former_definition, former_declared) = stored.unwrap_or_default();
    pb::Change {
        sequence,
        at_unix_ms: change.at.0,
        revision: change.revision.0,
        request_id: change.request.as_ref().map_or_else(String::new, |id| id.with_text(str::to_owned)),
        note: Some(notes.encode(&change.note)),
        actor: change.actor.to_string(),
        reason: change.reason.to_string(),
        former_generation: former.map_or(0, |former| former.generation.0),
        former_definition,
        former_declared,
        former_schedule: former.map_or(0, |former| former.schedule.0),
        before: change.before.as_deref().map(objects::encode),
        after: change.after.as_deref().map(objects::encode),
        of_one_off: change.is_of_one_off,
        details: change.details.as_deref().map(details::encode).map(Box::new),
    }
}

/// Encodes a sequence of notes in the memory of one message.
#[derive(Default)]
pub(super) struct NoteEncoder {
    message: pb::Note,
    /// The address whose text the message has.
    address: Option<IpAddr>,
}

impl NoteEncoder {
    pub(super) fn encode(&mut self, note: &Note) -> Bytes {
        let pb::Note { caller, token, subject, person, address, method, resource, dropped } =
            &mut self.message;
        note.caller.as_str().clone_into(caller);
        note.token.as_str().clone_into(token);
        note.subject.as_str().clone_into(subject);
        note.person.as_str().clone_into(person);
        note.method.as_str().clone_into(method);
        note.resource.as_str().clone_into(resource);
        note.dropped.as_str().clone_into(dropped);
        if self.address != note.address {
            self.address = note.address;
            *address = note.address.map_or_else(String::new, |address| address.to_string());
        }
        self.message.encode_to_vec().into()
    }
}

/// Decodes a sequence of notes. Neighbours share equal texts: most changes come from a few callers.
#[derive(Default)]
pub(super) struct NoteDecoder {
    /// The last note, without its resource.
    last: Note,
    /// The text of its address.
    address: String,
}

/// The texts of a note.
#[derive(Clone, Copy, Default)]
struct NoteTexts<'a> {
    caller: &'a str,
    token: &'a str,
    subject: &'a str,
    person: &'a str,
    address: &'a str,
    method: &'a str,
    resource: &'a str,
    dropped: &'a str,
}

impl NoteDecoder {
    pub(super) fn decode(&mut self, message: &[u8]) -> Result<Note, CodecError> {
        let texts = read_note(message)?;
        let share = |last: &mut ArcStr, text: &str| {
            // Most texts are empty, and `memcmp` is slow for the dangling pointer of an empty one.
            if last.len() != text.len() || (!text.is_empty() && *last != *text) {
                *last = text.into();
            }
        };
        share(&mut self.last.caller, texts.caller);
        share(&mut self.last.token, texts.token);
        share(&mut self.last.subject, texts.subject);
        share(&mut self.last.person, texts.person);
        share(&mut self.last.dropped, texts.dropped);
        share(&mut self.last.method, texts.method);
        if self.address != texts.address {
            texts.address.clone_into(&mut self.address);
            // A text that is no address has none.
            self.last.address = texts.address.parse().ok();
        }
        Ok(Note { resource: texts.resource.into(), ..self.last.clone() })
    }
}

/// A change as a block has it, read in place.
#[derive(Default)]
pub(super) struct StoredChange<'a> {
    sequence: u64,
    at_unix_ms: i64,
    revision: u64,
    request_id: &'a str,
    note: Option<&'a [u8]>,
    former_generation: u64,
    former_definition: &'a [u8],
    former_declared: &'a [u8],
    former_schedule: u64,
    actor: &'a str,
    reason: &'a str,
    before: Option<&'a [u8]>,
    after: Option<&'a [u8]>,
    of_one_off: bool,
    details: Option<&'a [u8]>,
}

impl<'a> StoredChange<'a> {
    pub(super) fn read(message: &'a [u8]) -> Result<Self, CodecError> {
        let (mut read, mut fields) = (Self::default(), Fields::of("Change", message));
        while let Some(field) = fields.next()? {
            match field.number {
                1 => read.sequence = field.unsigned()?,
                2 => read.at_unix_ms = field.signed()?,
                3 => read.revision = field.unsigned()?,
                4 => read.request_id = field.text()?,
                5 => read.note = Some(field.bytes()?),
                6 => read.former_generation = field.unsigned()?,
                7 => read.former_definition = field.bytes()?,
                8 => read.former_declared = field.bytes()?,
                9 => read.former_schedule = field.unsigned()?,
                10 => read.actor = field.text()?,
                11 => read.reason = field.text()?,
                12 => read.of_one_off = field.unsigned()? != 0,
                13 => read.details = Some(field.bytes()?),
                140 => read.before = Some(field.bytes()?),
                141 => read.after = Some(field.bytes()?),
                _ => {}
            }
        }
        Ok(read)
    }

    /// Returns the change with its place among the others.
    pub(super) fn decode(
        self,
        definitions: &mut DefinitionDecoder,
        notes: &mut NoteDecoder,
    ) -> Result<(u64, Change), CodecError> {
        let former = match self.former_generation {
            0 => None,
            generation => {
                let stored = Stored::of(self.former_definition, self.former_declared);
                let (schedule, definition) = (ScheduleId(self.former_schedule), definitions.decode(&stored)?);
                Some(Former { schedule, generation: Generation(generation), definition })
            }
        };
        let object = |message: &[u8]| objects::decode(pb::Object::decode(message)?).map(Box::new);
        let details = |message: &[u8]| details::decode(pb::ChangeDetails::decode(message)?).map(Box::new);
        let change = Change {
            at: UnixMillis(self.at_unix_ms),
            revision: Revision(self.revision),
            request: (!self.request_id.is_empty()).then(|| self.request_id.into()),
            note: notes.decode(required(self.note, "Change", "note")?)?,
            actor: self.actor.into(),
            reason: self.reason.into(),
            former,
            before: self.before.map(object).transpose()?,
            after: self.after.map(object).transpose()?,
            is_of_one_off: self.of_one_off,
            details: self.details.map(details).transpose()?,
        };
        Ok((self.sequence, change))
    }
}

fn read_note(message: &[u8]) -> Result<NoteTexts<'_>, CodecError> {
    let (mut read, mut fields) = (NoteTexts::default(), Fields::of("Note", message));
    while let Some(field) = fields.next()? {
        match field.number {
            1 => read.caller = field.text()?,
            2 => read.token = field.text()?,
            3 => read.address = field.text()?,
            4 => read.method = field.text()?,
            5 => read.resource = field.text()?,
            6 => read.dropped = field.text()?,
            120 => read.subject = field.text()?,
            121 => read.person = field.text()?,
            _ => {}
        }
    }
    Ok(read)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codec_1_a_note_keeps_nothing_of_its_neighbour() {
        let of = |name: &str, address: &str| Note {
            caller: name.into(),
            person: name.into(),
            address: address.parse().ok(),
            ..Note::default()
        };
        let (mut encoder, mut decoder) = (NoteEncoder::default(), NoteDecoder::default());
        for note in [of("ann", "10.0.0.1"), of("bob", "10.0.0.1"), of("", ""), of("bob", "::1")] {
            assert_eq!(decoder.decode(&encoder.encode(&note)).unwrap(), note);
        }
    }
}
