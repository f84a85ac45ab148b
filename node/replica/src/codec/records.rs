//! Records of checkpoints and snapshots.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::answer::{Answer, Subject};
use belfry_core::chain::Judgement;
use belfry_core::deadline::{LateEnd, LateEnds};
use belfry_core::params::Values;
use belfry_core::run::{
    Blocked, Cancellation, Ending, Keys, Lease, OutputFile, Reason, Repeated, Report, Retrying, Run,
    RunState, Series, Trigger, Verdict,
};
use belfry_core::schedule::{Counters, Deletion, Hold, HoldKind, LastRun, Pause, Rare, Schedule};
use belfry_core::state::{BlockKind, Record, Restore, Totals};
use belfry_core::zones::{ZoneChange, ZoneData, ZoneMove};
use belfry_core::{
    AttemptNo, BackfillId, Definition, FencingToken, Generation, ObjectId, Revision, RunId, ScheduleId,
    ScheduleKey, UnixMillis,
};
use belfry_internal as pb;
use bytes::Bytes;
use lz4_flex::block::DecompressError;
use prost::Message as _;

use super::changes::{NoteDecoder, NoteEncoder, StoredChange, encode_change};
use super::definition::{DefinitionDecoder, DefinitionEncoder, Stored};
use super::fields::Fields;
use super::{CodecError, chains, coverage, objects, owners, required};

/// The most bytes that one byte of a compressed block can stand for: LZ4 block format, "matchlength".
const LZ4_RATIO_MAX: usize = 255;
/// Limit on the size of a compressed block. Normal blocks have some megabytes at most. Larger ones are not
/// compressed, and no snapshot accepts them.
const UNCOMPRESSED_BYTES_MAX: usize = 256 << 20;
/// Limit on the records of a block. Runs are the kind with the most.
const RECORDS_MAX: usize = BlockKind::Runs.span() as usize;
/// The field number of the compressed part of a block.
const LZ4: u32 = 7;

/// Encodes the records of a block.
pub fn encode_block(records: &[Record]) -> Bytes {
    let mut block = match records.first() {
        Some(record) => with_room(record.block().kind, records.len()),
        None => pb::Block::default(),
    };
    let mut definitions = DefinitionEncoder::default();
    let mut notes = NoteEncoder::default();
    for record in records {
        match record {
            Record::Totals(totals) => block.totals = Some(encode_totals(totals)),
            Record::Schedule(schedule) => block.schedules.push(encode_schedule(schedule, &mut definitions)),
            Record::Run(run) => block.runs.push(encode_run(run)),
            Record::Report(id, report) => block.reports.push(encode_report(*id, report)),
            Record::Answer(sequence, answer) => block.answers.push(encode_answer(*sequence, answer)),
            Record::Object(object) => block.objects.push(objects::encode(object)),
            Record::Change(sequence, change) => {
                block.changes.push(encode_change(*sequence, change, &mut definitions, &mut notes));
            }
        }
    }
    block.encode_to_vec().into()
}

/// Creates a message with room for `count` records. Growing the lists would copy them again and again.
fn with_room(kind: BlockKind, count: usize) -> pb::Block {
    let mut block = pb::Block::default();
    match kind {
        BlockKind::Schedules => block.schedules.reserve_exact(count),
        BlockKind::Runs => block.runs.reserve_exact(count),
        BlockKind::Answers => block.answers.reserve_exact(count),
        BlockKind::Totals | BlockKind::Reports | BlockKind::Objects | BlockKind::Changes => {}
    }
    block
}

/// Compresses a value of [`encode_block`] if that saves room.
pub fn compress_block(value: Bytes) -> Bytes {
    if value.len() > UNCOMPRESSED_BYTES_MAX {
        return value;
    }
    let block =
        pb::Block { lz4: lz4_flex::block::compress_prepend_size(&value).into(), ..Default::default() };
    if block.encoded_len() < value.len() { block.encode_to_vec().into() } else { value }
}

/// Decompresses a block into `room`, which grows if it has to.
fn decompress_block<'a>(lz4: &[u8], room: &'a mut Vec<u8>) -> Result<&'a [u8], CodecError> {
    let malformed = |error: DecompressError| CodecError::Compressed(error.into());
    let (said, packed) = lz4_flex::block::uncompressed_size(lz4).map_err(malformed)?;
    // Check the stated size before allocating (CODEC-2).
    let max = packed.len().saturating_mul(LZ4_RATIO_MAX).min(UNCOMPRESSED_BYTES_MAX);
    if said > max {
        return Err(CodecError::CompressedSize { said, max });
    }
    if room.len() < said {
        *room = vec![0; said];
    }
    let found = lz4_flex::block::decompress_into(packed, &mut room[..said]).map_err(malformed)?;
    if found != said {
        return Err(CodecError::CompressedSize { said, max: found });
    }
    Ok(&room[..said])
}

/// Decodes the records of a block.
pub fn decode_block(value: &[u8]) -> Result<Vec<Record>, CodecError> {
    BlockDecoder::default().decode(value)
}

/// Decodes a sequence of blocks. A definition that schedules share is decoded once.
#[derive(Default)]
pub struct BlockDecoder {
    definitions: DefinitionDecoder,
    /// The namespace of the last schedule. Its neighbours share the text.
    namespace: ArcStr,
    notes: NoteDecoder,
    /// Memory for a decompressed block. The next block reuses it.
    room: Vec<u8>,
    last_bytes: usize,
}

impl BlockDecoder {
    /// Decodes the records of a block.
    pub fn decode(&mut self, value: &[u8]) -> Result<Vec<Record>, CodecError> {
        let mut fields = Fields::of("Block", value);
        match fields.next()? {
            Some(field) if field.number == LZ4 && fields.are_read() => {
                let mut room = std::mem::take(&mut self.room);
                let records = self.decode_records(decompress_block(field.bytes()?, &mut room)?);
                self.room = room;
                records
            }
            _ => self.decode_records(value),
        }
    }

    /// The size of the last block without compression.
    pub fn last_bytes(&self) -> usize {
        self.last_bytes
    }

    fn decode_records(&mut self, block: &[u8]) -> Result<Vec<Record>, CodecError> {
        self.last_bytes = block.len();
        let (mut records, mut fields) =
            (Vec::with_capacity(RECORDS_MAX.min(block.len())), Fields::of("Block", block));
        while let Some(field) = fields.next()? {
            if records.len() == RECORDS_MAX {
                let value = RECORDS_MAX as u64 + 1;
                return Err(CodecError::TooLarge { field: "the number of records of a block", value });
            }
            records.push(match field.number {
                1 => Record::Schedule(Box::new(self.decode_schedule(field.bytes()?)?)),
                2 => Record::Run(Box::new(decode_run(field.message()?)?)),
                3 => {
                    let (id, report) = decode_report(field.message()?);
                    Record::Report(id, Box::new(report))
                }
                4 => {
                    let (sequence, answer) = decode_answer(field.bytes()?)?;
                    Record::Answer(sequence, answer)
                }
                5 => Record::Totals(Box::new(decode_totals(&field.message()?)?)),
                6 => Record::Object(Box::new(objects::decode(field.message()?)?)),
                8 => {
                    let change = StoredChange::read(field.bytes()?)?;
                    let (sequence, change) = change.decode(&mut self.definitions, &mut self.notes)?;
                    Record::Change(sequence, Box::new(change))
                }
                LZ4 => return Err(CodecError::CompressedWithMore),
                other => {
                    return Err(CodecError::Unknown { field: "a kind of record", value: other.into() });
                }
            });
        }
        Ok(records)
    }

    fn decode_schedule(&mut self, message: &[u8]) -> Result<Schedule, CodecError> {
        let schedule = StoredSchedule::read(message)?;
        let count = |value| {
            u32::try_from(value).map_err(|_| CodecError::TooLarge { field: "a counter of a schedule", value })
        };
        // Runs are counted from 1. A damaged record can say otherwise (CODEC-2).
        let last = |last: Option<pb::LastRun>| match last {
            Some(pb::LastRun { run: 0, .. }) => Err(CodecError::Missing { message: "LastRun", field: "run" }),
            last => Ok(LastRun::from(last.map(|last| (RunId(last.run), UnixMillis(last.ended_unix_ms))))),
        };
        if self.namespace != schedule.namespace {
            self.namespace = schedule.namespace.into();
        }
        let (id, key) = (ScheduleId(schedule.id), ScheduleKey::new(self.namespace.clone(), schedule.name));
        let target = NonZeroU64::new(schedule.former_target);
        let deletion = schedule.deleted_unix_ms.map(|at| Box::new(Deletion { at: UnixMillis(at), target }));
        let definition = match deletion.is_some() && target.is_some() {
            true => Definition::none(),
            false => self.definitions.decode(&Stored::of(schedule.definition, schedule.declared))?,
        };
        let mut retired = BTreeMap::new();
        for (generation, stored) in schedule.retired {
            retired.insert(generation, self.definitions.decode(&stored)?);
        }
        let created_at = UnixMillis(schedule.created_unix_ms);
        let rare = Rare {
            retired,
            occurrences: schedule.occurrences.to_vec(),
            coverage: schedule.coverage.map(coverage::decode).transpose()?,
            took_ms: schedule.took_ms,
            late_ends: schedule.late_ends.map(decode_late_ends),
            kept_wait_ms: schedule.kept_wait_ms,
            is_removed: schedule.is_removed,
            ownership: schedule.ownership.map(owners::decode_ownership),
            departed: schedule
                .departed
                .into_iter()
                .map(|it| (it.name.into(), UnixMillis(it.end_unix_ms)))
                .collect(),
            judgements: schedule.judgements,
            pruned_until: schedule.pruned_until_unix_ms.map(UnixMillis),
            trials_until: schedule.trials_until_unix_ms.map(UnixMillis),
            redefined_at: schedule.redefined_unix_ms.map(UnixMillis),
            left_out_until: schedule.left_out_until_unix_ms.map(UnixMillis),
            doubles_next: schedule.doubles_next,
            second_instant: schedule.second_instant_unix_ms.map(UnixMillis),
            absences: coverage::decode_stretches(&schedule.absences)?,
            covered_until: schedule.covered_until_unix_ms.map(UnixMillis),
        };
        let mut decoded = Schedule::new(id, schedule.uid.into(), key, definition, created_at);
        decoded.generation = Generation(schedule.generation);
        decoded.revision = Revision(schedule.revision);
        decoded.next_fire_at = schedule.next_fire_unix_ms.map(UnixMillis);
        decoded.watermark = UnixMillis(schedule.watermark_unix_ms);
        decoded.handed_until = UnixMillis(schedule.watermark_unix_ms.wrapping_add(schedule.handed_after_ms));
        decoded.first_window_at = UnixMillis(created_at.0.wrapping_sub(schedule.first_window_before_ms));
        decoded.catching_up = schedule.catching_up;
        decoded.pause = schedule.pause.map(decode_pause).map(Box::new);
        decoded.updated_at = UnixMillis(schedule.updated_unix_ms);
        decoded.deletion = deletion;
        decoded.timed_with = Revision(schedule.timed_with_revision);
        let counters = schedule.counters;
        decoded.counters = Counters {
            succeeded: count(counters.succeeded)?,
            unsuccessful: count(counters.unsuccessful)?,
            not_started: count(counters.not_started)?,
            last_success: last(counters.last_success)?,
            last_failure: last(counters.last_failure)?,
            consecutive_failures: counters.consecutive_failures,
            begun: counters.begun,
        }
        .into();
        if !rare.is_empty() {
            decoded.change_rare(|kept| *kept = rare);
        }
        Ok(decoded)
    }
}

fn encode_totals(totals: &Totals) -> pb::Totals {
    pb::Totals {
        feature_level: totals.feature_level,
        next_schedule: totals.next_schedule,
        next_run: totals.next_run,
        next_token: totals.next_token,
        next_answer: totals.next_answer,
        next_object: totals.next_object,
        next_change: totals.next_change,
        next_entry: totals.next_entry,
        tzdata_version: totals.zones.version.clone(),
        zone_change: totals.zones.change.as_ref().map(|change| pb::ZoneChange {
            from_version: change.from.clone(),
            to_version: change.to.clone(),
            at_unix_ms: change.at.0,
            moved: change.moved,
            named: change
                .named
                .iter()
                .map(|step| pb::zone_change::Move {
                    namespace: step.key.namespace.to_string(),
                    name: step.key.name.to_string(),
                    former_unix_ms: step.former.0,
                    next_unix_ms: step.next.map(|at| at.0),
                })
                .collect(),
        }),
        restored_until_unix_ms: totals.restored_until.map(|until| until.0),
        restored_unix_ms: totals.restore.as_ref().map(|restore| restore.at.0),
        origin_cluster_id: totals
            .restore
            .as_ref()
            .map(|restore| restore.origin.to_string())
            .unwrap_or_default(),
        dated_unix_ms: totals.dated_at.map(|at| at.0),
        chores: chains::encode_chores(&totals.chores),
        recovery: super::recovery::encode(totals.recovery),
        standstills: totals.standstills.iter().map(super::recovery::encode_standstill).collect(),
    }
}

fn decode_zones(version: &str, change: Option<&pb::ZoneChange>) -> ZoneData {
    let step = |step: &pb::zone_change::Move| ZoneMove {
        key: ScheduleKey::new(step.namespace.as_str(), step.name.as_str()),
        former: UnixMillis(step.former_unix_ms),
        next: step.next_unix_ms.map(UnixMillis),
    };
    let change = change.map(|change| ZoneChange {
        from: change.from_version.clone(),
        to: change.to_version.clone(),
        at: UnixMillis(change.at_unix_ms),
        moved: change.moved,
        named: change.named.iter().map(step).collect(),
    });
    ZoneData { version: version.to_owned(), change }
}

fn decode_totals(totals: &pb::Totals) -> Result<Totals, CodecError> {
    Ok(Totals {
        feature_level: totals.feature_level,
        next_schedule: totals.next_schedule,
        next_run: totals.next_run,
        next_token: totals.next_token,
        next_answer: totals.next_answer,
        next_object: totals.next_object,
        next_change: totals.next_change,
        next_entry: totals.next_entry,
        zones: decode_zones(&totals.tzdata_version, totals.zone_change.as_ref()),
        restored_until: totals.restored_until_unix_ms.map(UnixMillis),
        restore: totals
            .restored_unix_ms
            .map(|at| Restore { origin: totals.origin_cluster_id.as_str().into(), at: UnixMillis(at) }),
        dated_at: totals.dated_unix_ms.map(UnixMillis),
        chores: chains::decode_chores(totals.chores.as_ref())?,
        recovery: totals.recovery.map(super::recovery::decode).unwrap_or_default(),
        standstills: totals.standstills.iter().map(super::recovery::decode_standstill).collect(),
    })
}

fn encode_schedule(schedule: &Schedule, definitions: &mut DefinitionEncoder) -> pb::Schedule {
    let last = |last: LastRun| last.get().map(|(run, at)| pb::LastRun { run: run.0, ended_unix_ms: at.0 });
    let rare = schedule.rare();
    let (definition, declared) = definitions.encode(&schedule.definition).fields();
    let (mut retired, mut retired_declared) = (BTreeMap::new(), BTreeMap::new());
    for (generation, former) in &rare.retired {
        match definitions.encode(former) {
            Stored::Level5(bytes) => _ = retired.insert(generation.0, bytes),
            Stored::Declared(bytes) => _ = retired_declared.insert(generation.0, bytes),
        }
    }
    pb::Schedule {
        id: schedule.id.0,
        uid: schedule.uid.to_string(),
        namespace: schedule.key.namespace.to_string(),
        name: schedule.key.name.to_string(),
        generation: schedule.generation.0,
        revision: schedule.revision.0,
        definition,
        declared,
        retired,
        retired_declared,
        next_fire_unix_ms: schedule.next_fire_at.map(|at| at.0),
        watermark_unix_ms: schedule.watermark.0,
        catching_up: schedule.catching_up,
        pause: schedule.pause.as_deref().map(encode_pause),
        created_unix_ms: schedule.created_at.0,
        updated_unix_ms: schedule.updated_at.0,
        counters: Some(pb::Counters {
            succeeded: schedule.counters.succeeded.into(),
            unsuccessful: schedule.counters.unsuccessful.into(),
            not_started: schedule.counters.not_started.into(),
            last_success: last(schedule.counters.last_success),
            last_failure: last(schedule.counters.last_failure),
            consecutive_failures: schedule.counters.consecutive_failures,
            begun: schedule.counters.begun,
        }),
        trials_until_unix_ms: rare.trials_until.map(|at| at.0),
        redefined_unix_ms: rare.redefined_at.map(|at| at.0),
        left_out_until_unix_ms: rare.left_out_until.map(|at| at.0),
        doubles_next: rare.doubles_next,
        second_instant_unix_ms: rare.second_instant.map(|at| at.0),
        first_window_before_ms: schedule.created_at.0.wrapping_sub(schedule.first_window_at.0),
        absences: coverage::encode_stretches(&rare.absences),
        deleted_unix_ms: schedule.deleted_at().map(|at| at.0),
        former_target: schedule.former_target().map_or(0, u64::from),
        timed_with_revision: schedule.timed_with.0,
        pruned_until_unix_ms: rare.pruned_until.map(|at| at.0),
        covered_until_unix_ms: rare.covered_until.map(|at| at.0),
        occurrences: Bytes::copy_from_slice(&rare.occurrences),
        took_ms: rare.took_ms.clone(),
        late_ends: rare.late_ends.as_deref().map(encode_late_ends),
        kept_wait_ms: rare.kept_wait_ms,
        is_removed: rare.is_removed,
        ownership: rare.ownership.as_deref().map(owners::encode_ownership),
        departed: rare
            .departed
            .iter()
            .map(|(name, end)| pb::DepartedItem { name: name.to_string(), end_unix_ms: end.0 })
            .collect(),
        judgements: rare.judgements.iter().map(chains::encode_judgement).collect(),
        handed_after_ms: schedule.handed_until.0.wrapping_sub(schedule.watermark.0),
        coverage: schedule.coverage().map(coverage::encode),
    }
}

fn encode_late_ends(all: &LateEnds) -> pb::LateEnds {
    let encode = |end: &LateEnd| pb::LateEnd {
        run: end.run.0,
        instant_unix_ms: end.instant.0,
        due_unix_ms: end.due_at.0,
        ended_unix_ms: end.ended_at.0,
        revision: end.revision.0,
    };
    pb::LateEnds { count: all.count, kept: all.kept.iter().map(encode).collect() }
}

fn decode_late_ends(all: pb::LateEnds) -> Arc<LateEnds> {
    let decode = |end: pb::LateEnd| LateEnd {
        run: RunId(end.run),
        instant: UnixMillis(end.instant_unix_ms),
        due_at: UnixMillis(end.due_unix_ms),
        ended_at: UnixMillis(end.ended_unix_ms),
        revision: Revision(end.revision),
    };
    Arc::new(LateEnds { count: all.count, kept: all.kept.into_iter().map(decode).collect() })
}

/// A [`pb::Schedule`], read in place.
#[derive(Default)]
struct StoredSchedule<'a> {
    id: u64,
    uid: &'a str,
    namespace: &'a str,
    name: &'a str,
    generation: u64,
    revision: u64,
    definition: &'a [u8],
    declared: &'a [u8],
    retired: Vec<(Generation, Stored<&'a [u8]>)>,
    next_fire_unix_ms: Option<i64>,
    watermark_unix_ms: i64,
    catching_up: bool,
    pause: Option<pb::Pause>,
    created_unix_ms: i64,
    updated_unix_ms: i64,
    counters: pb::Counters,
    deleted_unix_ms: Option<i64>,
    former_target: u64,
    timed_with_revision: u64,
    pruned_until_unix_ms: Option<i64>,
    covered_until_unix_ms: Option<i64>,
    occurrences: &'a [u8],
    took_ms: Vec<u32>,
    late_ends: Option<pb::LateEnds>,
    kept_wait_ms: i64,
    is_removed: bool,
    departed: Vec<pb::DepartedItem>,
    ownership: Option<pb::Ownership>,
    trials_until_unix_ms: Option<i64>,
    redefined_unix_ms: Option<i64>,
    left_out_until_unix_ms: Option<i64>,
    doubles_next: bool,
    second_instant_unix_ms: Option<i64>,
    first_window_before_ms: i64,
    absences: Vec<pb::coverage::Stretch>,
    handed_after_ms: i64,
    coverage: Option<pb::Coverage>,
    judgements: Vec<(RunId, Judgement)>,
}

impl<'a> StoredSchedule<'a> {
    fn read(message: &'a [u8]) -> Result<Self, CodecError> {
        let (mut read, mut fields) = (Self::default(), Fields::of("Schedule", message));
        let mut has_took = false;
        while let Some(field) = fields.next()? {
            match field.number {
                1 => read.id = field.unsigned()?,
                2 => read.uid = field.text()?,
                3 => read.namespace = field.text()?,
                4 => read.name = field.text()?,
                5 => read.generation = field.unsigned()?,
                6 => read.revision = field.unsigned()?,
                7 => read.definition = field.bytes()?,
                8 => read.retired.push(read_retired(field.bytes()?, Stored::Level5)?),
                9 => read.next_fire_unix_ms = Some(field.signed()?),
                10 => read.watermark_unix_ms = field.signed()?,
                11 => read.catching_up = field.flag()?,
                12 => read.pause = Some(field.message()?),
                13 => read.created_unix_ms = field.signed()?,
                14 => read.updated_unix_ms = field.signed()?,
                15 => read.counters = field.message()?,
                16 => read.deleted_unix_ms = Some(field.signed()?),
                17 => read.timed_with_revision = field.unsigned()?,
                18 => read.pruned_until_unix_ms = Some(field.signed()?),
                19 => read.covered_until_unix_ms = Some(field.signed()?),
                20 => read.declared = field.bytes()?,
                21 => read.retired.push(read_retired(field.bytes()?, Stored::Declared)?),
                65 => read.occurrences = field.bytes()?,
                // Few schedules have this list, so prost may read the message once more.
                45 if !std::mem::replace(&mut has_took, true) => {
                    read.took_ms = pb::Schedule::decode(message)?.took_ms
                }
                46 => read.late_ends = Some(field.message()?),
                85 => read.kept_wait_ms = field.signed()?,
                110 => read.is_removed = field.flag()?,
                111 => read.departed.push(field.message()?),
                130 => read.ownership = Some(field.message()?),
                170 => read.trials_until_unix_ms = Some(field.signed()?),
                200 => read.redefined_unix_ms = Some(field.signed()?),
                201 => read.left_out_until_unix_ms = Some(field.signed()?),
                24 => read.first_window_before_ms = field.signed()?,
                202 => read.doubles_next = field.flag()?,
                211 => read.second_instant_unix_ms = Some(field.signed()?),
                203 => read.absences.push(field.message()?),
                204 => read.former_target = field.unsigned()?,
                22 => read.handed_after_ms = field.signed()?,
                23 => read.coverage = Some(field.message()?),
                80 => read.judgements.push(chains::decode_judgement(field.message()?)?),
                _ => {}
            }
        }
        Ok(read)
    }
}

/// Reads a former definition that an open run still needs.
fn read_retired<'a>(
    entry: &'a [u8],
    form: fn(&'a [u8]) -> Stored<&'a [u8]>,
) -> Result<(Generation, Stored<&'a [u8]>), CodecError> {
    let (mut generation, mut retired) = (0, &[][..]);
    let mut fields = Fields::of("Schedule.RetiredEntry", entry);
    while let Some(field) = fields.next()? {
        match field.number {
            1 => generation = field.unsigned()?,
            2 => retired = field.bytes()?,
            _ => {}
        }
    }
    Ok((Generation(generation), form(retired)))
}

pub(super) fn encode_pause(pause: &Pause) -> pb::Pause {
    pb::Pause {
        reason: pause.reason.clone(),
        actor: pause.actor.clone(),
        paused_unix_ms: pause.paused_at.0,
        until_unix_ms: pause.until.map(|until| until.0),
        kind: pause.kind.map_or(0, |kind| kind as u32),
        skipped: pause.skipped,
        holds: pause.several.iter().map(|hold| encode_pause(&hold.clone().into())).collect(),
    }
}

pub(super) fn decode_pause(pause: pb::Pause) -> Pause {
    let hold = |hold: pb::Pause| Hold {
        reason: hold.reason,
        actor: hold.actor,
        since: UnixMillis(hold.paused_unix_ms),
        until: hold.until_unix_ms.map(UnixMillis),
        kind: HoldKind::from_number(hold.kind),
    };
    Pause {
        reason: pause.reason,
        actor: pause.actor,
        paused_at: UnixMillis(pause.paused_unix_ms),
        until: pause.until_unix_ms.map(UnixMillis),
        kind: HoldKind::from_number(pause.kind),
        skipped: pause.skipped,
        several: pause.holds.into_iter().map(hold).collect(),
    }
}

const DUE: u32 = 1;
const RUNNING: u32 = 2;
const SUCCEEDED: u32 = 3;
const FAILED: u32 = 4;
const TIMED_OUT: u32 = 5;
const UNKNOWN: u32 = 6;
const SKIPPED: u32 = 7;
const MERGED: u32 = 8;
const EXPIRED: u32 = 9;
const CANCELLED: u32 = 10;

fn encode_run(run: &Run) -> pb::Run {
    let state = match &run.state {
        RunState::Due { .. } => DUE,
        RunState::Running(_) => RUNNING,
        RunState::Ended { ending, .. } => match ending {
            Ending::Succeeded => SUCCEEDED,
            Ending::Failed(_) => FAILED,
            Ending::TimedOut => TIMED_OUT,
            Ending::Unknown(_) => UNKNOWN,
            Ending::Skipped(_) => SKIPPED,
            Ending::Merged { .. } => MERGED,
            Ending::Expired => EXPIRED,
            Ending::Cancelled(_) => CANCELLED,
        },
    };
    let merged_into = match &run.state {
        RunState::Ended { ending: Ending::Merged { into, .. }, .. } => into.0,
        RunState::Due { .. } | RunState::Running(_) | RunState::Ended { .. } => 0,
    };
    let retry = match &run.state {
        RunState::Due { retry, .. } => retry.as_ref(),
        RunState::Running(_) | RunState::Ended { .. } => None,
    };
    pb::Run {
        id: run.id.0,
        schedule: run.schedule.0,
        generation: run.generation.0,
        nominal_unix_ms: run.nominal_at.0,
        trigger: match run.trigger {
            Trigger::Timer => 1,
            Trigger::CatchUp => 2,
            Trigger::Manual => 3,
            Trigger::Backfill(_) => 4,
            Trigger::Resume => 5,
            Trigger::Repeat => 6,
        },
        created_unix_ms: run.created_at.0,
        queued_after_ms: run.queued_at.map(|at| at.0.wrapping_sub(run.created_at.0)),
        window_start_unix_ms: run.window_start_at.0,
        merged_count: run.merged_count,
        attempt: run.attempt.0,
        actor: run.rare.actor.to_string(),
        state,
        reason: own_reason(&run.state).map_or(0, |reason| reason.of_level_6() as u32),
        newer_reason: own_reason(&run.state).and_then(Reason::if_newer).map_or(0, |reason| reason as u32),
        merged_into,
        lease: run.state.lease().map(|lease| pb::Lease {
            executor: lease.executor.to_string(),
            executor_name: lease.executor_name.to_string(),
            fencing_token: lease.token.0,
            begun_unix_ms: lease.begun_at.0,
            late_reason: lease.late.map_or(0, |reason| reason.of_level_6() as u32),
            newer_late_reason: lease.late.and_then(Reason::if_newer).map_or(0, |reason| reason as u32),
        }),
        ended_unix_ms: run.state.ended_at().map_or(0, |at| at.0),
        scheduled_unix_ms: (run.scheduled_at != run.nominal_at).then_some(run.scheduled_at.0),
        retry_unix_ms: retry.map(|retry| retry.not_before.0),
        retry_cause: retry.map_or(0, |retry| retry.cause as u32),
        cancel: run.rare.cancel.as_ref().map(|cancel| encode_verdict(&cancel.verdict)),
        cancel_cause: run.rare.cancel.as_ref().map_or(0, |cancel| cancel.cause as u32),
        resolution: run.rare.resolution.as_deref().map(encode_verdict),
        backfill: match run.trigger {
            Trigger::Backfill(id) => id.0,
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume | Trigger::Repeat => 0,
        },
        beside: run.rare.beside,
        ignores_freeze: run.rare.ignores_freeze,
        is_extra: run.rare.is_extra,
        hastened_unix_ms: run.rare.hastened_at.map(|at| at.0),
        params: run.rare.params.0.to_string(),
        repeats: run.rare.repeats.as_deref().map(encode_repeated),
        entry: run.rare.entry,
        period_key: run.rare.keys.as_ref().map(|keys| encode_series(keys.period)),
        idempotency_key: run.rare.keys.as_ref().map(|keys| encode_series(keys.idempotency)),
        has_renewed_key: run.keys().is_renewed,
    }
}

fn encode_repeated(repeated: &Repeated) -> pb::Repeated {
    let pb::Series { series, id } = encode_series(repeated.series);
    pb::Repeated { series, id, reason: repeated.reason.to_string(), guarded: repeated.is_guarded }
}

pub(super) fn encode_series(series: Series) -> pb::Series {
    let (series, id) = match series {
        Series::Timing => (1, 0),
        Series::Manual => (3, 0),
        Series::Backfill(id) => (4, id.0),
        Series::Repeat(id) => (6, id.0),
    };
    pb::Series { series, id }
}

fn decode_repeated(repeated: pb::Repeated) -> Result<Repeated, CodecError> {
    let series = decode_series(pb::Series { series: repeated.series, id: repeated.id })?;
    Ok(Repeated { series, reason: repeated.reason.into(), is_guarded: repeated.guarded })
}

pub(super) fn decode_series(pb::Series { series, id }: pb::Series) -> Result<Series, CodecError> {
    match series {
        1 => Ok(Series::Timing),
        3 => Ok(Series::Manual),
        4 => Ok(Series::Backfill(BackfillId(id))),
        6 => Ok(Series::Repeat(RunId(id))),
        other => Err(CodecError::Unknown { field: "series", value: other.into() }),
    }
}

fn decode_keys(
    (period, idempotency): (pb::Series, pb::Series),
    is_renewed: bool,
) -> Result<Keys, CodecError> {
    Ok(Keys { period: decode_series(period)?, idempotency: decode_series(idempotency)?, is_renewed })
}

pub(super) fn encode_verdict(verdict: &Verdict) -> pb::Verdict {
    pb::Verdict {
        actor: verdict.actor.to_string(),
        reason: verdict.reason.to_string(),
        at_unix_ms: verdict.at.0,
    }
}

pub(super) fn decode_verdict(verdict: pb::Verdict) -> Verdict {
    Verdict { actor: verdict.actor.into(), reason: verdict.reason.into(), at: UnixMillis(verdict.at_unix_ms) }
}

/// Returns the reason of the state itself. The reason of a late begin is stored with the lease.
fn own_reason(state: &RunState) -> Option<Reason> {
    match state {
        RunState::Due { held, .. } => *held,
        RunState::Running(_) => None,
        RunState::Ended { ending, .. } => match ending {
            Ending::Unknown(reason) | Ending::Skipped(reason) | Ending::Cancelled(reason) => Some(*reason),
            Ending::Merged { reason, .. } => Some(*reason),
            Ending::Failed(reason) => *reason,
            Ending::Succeeded | Ending::TimedOut | Ending::Expired => None,
        },
    }
}

fn decode_run(run: pb::Run) -> Result<Run, CodecError> {
    let state = decode_state(&run)?;
    let cancel = match run.cancel {
        Some(verdict) => {
            let cause = required(decode_reason(run.cancel_cause)?, "Run", "cancel_cause")?;
            Some(Box::new(Cancellation { cause, verdict: decode_verdict(verdict) }))
        }
        None => None,
    };
    let rare = belfry_core::run::Rare {
        actor: run.actor.into(),
        beside: run.beside,
        ignores_freeze: run.ignores_freeze,
        is_extra: run.is_extra,
        hastened_at: run.hastened_unix_ms.map(UnixMillis),
        params: Values(run.params.into()),
        cancel,
        resolution: run.resolution.map(decode_verdict).map(Box::new),
        repeats: run.repeats.map(decode_repeated).transpose()?.map(Box::new),
        entry: run.entry,
        keys: run
            .period_key
            .zip(run.idempotency_key)
            .map(|keys| decode_keys(keys, run.has_renewed_key))
            .transpose()?
            .map(Box::new),
    };
    Ok(Run {
        id: RunId(run.id),
        schedule: ScheduleId(run.schedule),
        generation: Generation(run.generation),
        nominal_at: UnixMillis(run.nominal_unix_ms),
        scheduled_at: UnixMillis(run.scheduled_unix_ms.unwrap_or(run.nominal_unix_ms)),
        trigger: match run.trigger {
            1 => Trigger::Timer,
            2 => Trigger::CatchUp,
            3 => Trigger::Manual,
            4 => Trigger::Backfill(BackfillId(run.backfill)),
            5 => Trigger::Resume,
            6 => Trigger::Repeat,
            other => return Err(CodecError::Unknown { field: "trigger", value: other.into() }),
        },
        created_at: UnixMillis(run.created_unix_ms),
        queued_at: match run.state {
            DUE | RUNNING => {
                run.queued_after_ms.map(|after| UnixMillis(run.created_unix_ms.wrapping_add(after)))
            }
            _ended => None,
        },
        window_start_at: UnixMillis(run.window_start_unix_ms),
        merged_count: run.merged_count,
        attempt: AttemptNo(run.attempt),
        rare: rare.into(),
        state,
    })
}

fn decode_state(run: &pb::Run) -> Result<RunState, CodecError> {
    let reason = decode_reason(run.newer_reason)?.or(decode_reason(run.reason)?);
    let given = || required(reason, "Run", "reason");
    let lease = run.lease.as_ref().map(decode_lease).transpose()?;
    let ending = match run.state {
        DUE => {
            let retry = match (run.retry_unix_ms, lease) {
                (Some(at), Some(lease)) => {
                    let cause = required(decode_reason(run.retry_cause)?, "Run", "retry_cause")?;
                    Some(Retrying { not_before: UnixMillis(at), lease, cause })
                }
                (Some(_), None) => return Err(CodecError::Missing { message: "Run", field: "lease" }),
                (None, _) => None,
            };
            return Ok(RunState::Due { held: reason, retry });
        }
        RUNNING => return Ok(RunState::Running(required(lease, "Run", "lease")?)),
        SUCCEEDED => Ending::Succeeded,
        FAILED => Ending::Failed(reason),
        TIMED_OUT => Ending::TimedOut,
        UNKNOWN => Ending::Unknown(given()?),
        SKIPPED => Ending::Skipped(given()?),
        MERGED => Ending::Merged { into: RunId(run.merged_into), reason: given()? },
        EXPIRED => Ending::Expired,
        CANCELLED => Ending::Cancelled(given()?),
        other => return Err(CodecError::Unknown { field: "state", value: other.into() }),
    };
    Ok(RunState::Ended { ending, at: UnixMillis(run.ended_unix_ms), lease })
}

fn decode_lease(lease: &pb::Lease) -> Result<Lease, CodecError> {
    Ok(Lease {
        executor: lease.executor.as_str().into(),
        executor_name: lease.executor_name.as_str().into(),
        token: FencingToken(lease.fencing_token),
        begun_at: UnixMillis(lease.begun_unix_ms),
        late: decode_reason(lease.newer_late_reason)?.or(decode_reason(lease.late_reason)?),
    })
}

pub(super) fn decode_reason(number: u32) -> Result<Option<Reason>, CodecError> {
    match (number, Reason::from_number(number)) {
        (0, _) => Ok(None),
        (_, Some(reason)) => Ok(Some(reason)),
        (other, None) => Err(CodecError::Unknown { field: "reason", value: other.into() }),
    }
}

fn encode_report(id: RunId, report: &Report) -> pb::Report {
    pb::Report {
        run: id.0,
        exit_code: report.exit_code,
        message: report.message.clone(),
        output_tail: report.output_tail.clone(),
        output_dropped: report.output_dropped,
        output_bytes: report.output_bytes,
        output_file: report.output_file.as_deref().map(|OutputFile { host, path, missing_bytes }| {
            pb::OutputFile { host: host.clone(), path: path.clone(), missing_bytes: *missing_bytes }
        }),
        is_unknown: report.is_unknown,
        has_not_begun: report.has_not_begun,
        follow_at: report.follow_at.as_deref().cloned().unwrap_or_default(),
        blocked: report.blocked().map(|it| pb::Blocked {
            since: it.since.0,
            tries: it.tries,
            next_try_at: it.next_try_at.0,
        }),
    }
}

fn decode_report(report: pb::Report) -> (RunId, Report) {
    let pb::Report {
        run,
        exit_code,
        message,
        output_tail,
        output_dropped,
        output_bytes,
        output_file,
        is_unknown,
        has_not_begun,
        follow_at,
        blocked,
    } = report;
    let blocked = blocked.map(|pb::Blocked { since, tries, next_try_at }| {
        Box::new(Blocked { since: UnixMillis(since), tries, next_try_at: UnixMillis(next_try_at) })
    });
    let output_file = output_file.map(|pb::OutputFile { host, path, missing_bytes }| {
        Box::new(OutputFile { host, path, missing_bytes })
    });
    (
        RunId(run),
        Report {
            exit_code,
            message,
            output_tail,
            output_dropped,
            output_bytes,
            output_file,
            is_unknown,
            has_not_begun,
            follow_at: (!follow_at.is_empty()).then(|| follow_at.into()),
            blocked,
        },
    )
}

fn encode_answer(sequence: u64, answer: &Answer) -> pb::Answer {
    pb::Answer {
        sequence,
        request_id: answer.id.to_string(),
        fingerprint: answer.fingerprint,
        answered_unix_ms: answer.answered_at.0,
        subject: Some(match answer.subject {
            Subject::Schedule(schedule) => pb::answer::Subject::Schedule(schedule.0),
            Subject::Run(run) => pb::answer::Subject::Run(run.0),
            Subject::Object(object) => pb::answer::Subject::Object(object.0),
        }),
    }
}

fn decode_answer(message: &[u8]) -> Result<(u64, Answer), CodecError> {
    let (mut sequence, mut id, mut fingerprint, mut answered_at, mut subject) = (0, "", 0, 0, None);
    let mut fields = Fields::of("Answer", message);
    while let Some(field) = fields.next()? {
        match field.number {
            1 => sequence = field.unsigned()?,
            2 => id = field.text()?,
            3 => fingerprint = field.unsigned()?,
            4 => answered_at = field.signed()?,
            5 => subject = Some(Subject::Schedule(ScheduleId(field.unsigned()?))),
            6 => subject = Some(Subject::Run(RunId(field.unsigned()?))),
            7 => subject = Some(Subject::Object(ObjectId(field.unsigned()?))),
            _ => {}
        }
    }
    let subject = required(subject, "Answer", "subject")?;
    Ok((sequence, Answer { id: id.into(), fingerprint, answered_at: UnixMillis(answered_at), subject }))
}
