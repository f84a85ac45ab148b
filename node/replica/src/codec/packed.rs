//! The hot commands as packed blobs: one opaque field of a log entry for thousands of runs.
//!
//! A protobuf message per run inside an entry costs about a microsecond per run on the leader and half of
//! that on each follower, as much as everything else together. Packed, a fire takes about 6 bytes, a begin 3,
//! a plain completion 5.
//!
//! All numbers are LEB128 varints. Ids are written as zigzag differences from the one before, because batches
//! are nearly sorted. Layouts (version 1 in front of each blob):
//! ```text
//! fire      = 1 count { nominal count { schedule~ generation next-nominal (0: never again) [details] } }
//! details   = spread-ms flags (1: frozen)                       only in `fire_with_details`, feature level 2
//! begin     = 1 count { executor-text [name-text] count { run~ attempt } }
//!             names only in `begin_named`, feature level 6
//! complete  = 1 count { run~ token~ result|flags [exit-code] [message-text] [output-text] [ended-ago-ms] [output-size]
//!             [host-text path-text missing-size] [next-try-unix-ms] [follow-at-text] }
//! ```

use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::command::{Begin, BeginGroup, Completion, Fire, FireGroup, Freeze, Retryable};
use belfry_core::run::{AttemptResult, Blocked, OutputFile, Report};
use belfry_core::{AttemptNo, FencingToken, Generation, RunId, ScheduleId, UnixMillis};
use bytes::Bytes;
use prost::encoding::decode_varint;

use super::CodecError;

const VERSION: u64 = 1;

/// Limit on preallocated items: the size of the largest batch. A false count allocates no more.
const MANY_RESERVED_MAX: usize = 4096;

const HAS_EXIT_CODE: u64 = 8;
const HAS_MESSAGE: u64 = 16;
const HAS_OUTPUT: u64 = 32;
/// Feature level 2.
const NEVER_AGAIN: u64 = 64;
/// Feature level 6.
const ENDED_AGO: u64 = 128;
/// Feature level 6.
const OUTPUT_BYTES: u64 = 256;
/// Feature level 6.
const OUTPUT_FILE: u64 = 512;
/// Feature level 7: a fourth bit of the result.
const DETAILED: u64 = 1024;
/// Feature level 9.
const NEXT_TRY: u64 = 2048;
/// Feature level 9.
const FOLLOW_AT: u64 = 4096;
const RESULT: u64 = 7 | DETAILED;
/// A newer release set bits beyond these (CODEC-3).
const KNOWN_BITS: u64 = RESULT
    | HAS_EXIT_CODE
    | HAS_MESSAGE
    | HAS_OUTPUT
    | NEVER_AGAIN
    | ENDED_AGO
    | OUTPUT_BYTES
    | OUTPUT_FILE
    | NEXT_TRY
    | FOLLOW_AT;

/// A packed fire. One with details has a field of its own in the command, so that older builds refuse it
/// instead of misreading it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FireBlob {
    /// Every run is scheduled at its nominal time.
    Plain(Bytes),
    /// Some are spread or frozen.
    Detailed(Bytes),
}

const FROZEN: u64 = 1;

/// Packs a fire.
pub fn encode_fire(groups: &[FireGroup]) -> FireBlob {
    let detailed = groups.iter().any(|group| group.fires.iter().any(|fire| !fire.is_plain()));
    let mut out = Writer::new(groups.iter().map(|group| group.fires.len() * 8 + 12).sum());
    out.number(groups.len() as u64);
    for group in groups {
        out.signed(group.nominal_at.0);
        out.number(group.fires.len() as u64);
        let mut former = 0;
        for fire in &group.fires {
            out.step(&mut former, fire.schedule.0);
            out.number(fire.generation.0);
            let gap = fire.next_fire_at.map_or(0, |next| next.0.wrapping_sub(group.nominal_at.0));
            out.number(gap.cast_unsigned());
            if detailed {
                out.number(u64::try_from(fire.spread_for.as_millis()).unwrap_or(u64::MAX));
                out.number(match fire.freeze {
                    Freeze::Open => 0,
                    Freeze::Frozen => FROZEN,
                });
            }
        }
    }
    let blob = out.finish();
    if detailed { FireBlob::Detailed(blob) } else { FireBlob::Plain(blob) }
}

/// Unpacks a fire.
pub fn decode_fire(blob: &FireBlob) -> Result<Vec<FireGroup>, CodecError> {
    let (blob, detailed) = match blob {
        FireBlob::Plain(blob) => (blob, false),
        FireBlob::Detailed(blob) => (blob, true),
    };
    let mut input = Reader::new("fire", blob)?;
    let groups = input.many(|input| {
        let nominal_at = UnixMillis(input.signed()?);
        let mut former = 0;
        let fires = input.many(|input| {
            let schedule = ScheduleId(input.step(&mut former)?);
            let generation = Generation(input.number()?);
            let gap = input.number()?.cast_signed();
            let next_fire_at = (gap != 0).then_some(UnixMillis(nominal_at.0.wrapping_add(gap)));
            let mut fire = Fire::new(schedule, generation, next_fire_at);
            if detailed {
                fire.spread_for = Duration::from_millis(input.number()?);
                fire.freeze = match input.number()? {
                    0 => Freeze::Open,
                    FROZEN => Freeze::Frozen,
                    value => return Err(CodecError::Unknown { field: "fire flags", value }),
                };
            }
            Ok(fire)
        })?;
        Ok(FireGroup { nominal_at, fires })
    })?;
    input.end(groups)
}

/// Packed begins. Those with names have a field of their own in the command, so that older builds refuse them
/// instead of misreading them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BeginBlob {
    /// Executors have ids only.
    Plain(Bytes),
    /// Executors have display names, too.
    Named(Bytes),
}

/// Packs begins.
pub fn encode_begin(groups: &[BeginGroup]) -> BeginBlob {
    let named = groups.iter().any(|group| !group.executor_name.is_empty());
    let mut out = Writer::new(groups.iter().map(|group| group.begins.len() * 4 + 40).sum());
    out.number(groups.len() as u64);
    for group in groups {
        out.bytes(group.executor.as_bytes());
        if named {
            out.bytes(group.executor_name.as_bytes());
        }
        out.number(group.begins.len() as u64);
        let mut former = 0;
        for begin in &group.begins {
            out.step(&mut former, begin.run.0);
            out.number(begin.attempt.0.into());
        }
    }
    let blob = out.finish();
    if named { BeginBlob::Named(blob) } else { BeginBlob::Plain(blob) }
}

/// Unpacks begins.
pub fn decode_begin(blob: &BeginBlob) -> Result<Vec<BeginGroup>, CodecError> {
    let (blob, named) = match blob {
        BeginBlob::Plain(blob) => (blob, false),
        BeginBlob::Named(blob) => (blob, true),
    };
    let mut input = Reader::new("begin", blob)?;
    let groups = input.many(|input| {
        let executor: ArcStr = input.text()?.into();
        let executor_name = if named { input.text()?.into() } else { ArcStr::new() };
        let mut former = 0;
        let begins = input.many(|input| {
            Ok(Begin { run: RunId(input.step(&mut former)?), attempt: AttemptNo(input.small()?) })
        })?;
        Ok(BeginGroup { executor, executor_name, begins })
    })?;
    input.end(groups)
}

/// Packs completions.
pub fn encode_complete(completions: &[Completion]) -> Bytes {
    let weight: u64 = completions.iter().map(|completion| 12 + completion.report.weight_bytes()).sum();
    let mut out = Writer::new(weight as usize);
    out.number(completions.len() as u64);
    let (mut run, mut token) = (0, 0);
    for completion in completions {
        out.step(&mut run, completion.run.0);
        out.step(&mut token, completion.token.0);
        let report = &completion.report;
        let flags = if report.exit_code.is_some() { HAS_EXIT_CODE } else { 0 }
            | if report.message.is_empty() { 0 } else { HAS_MESSAGE }
            | if report.output_tail.is_empty() { 0 } else { HAS_OUTPUT }
            | if completion.retryable == Retryable::Never { NEVER_AGAIN } else { 0 }
            | if completion.ended_ago.is_zero() { 0 } else { ENDED_AGO }
            | if report.output_bytes == 0 { 0 } else { OUTPUT_BYTES }
            | if report.output_file.is_none() { 0 } else { OUTPUT_FILE }
            | if report.blocked.is_none() { 0 } else { NEXT_TRY }
            | if report.follow_at.is_none() { 0 } else { FOLLOW_AT };
        out.number(result_number(completion.result) | flags);
        if let Some(code) = report.exit_code {
            out.signed(code.into());
        }
        if flags & HAS_MESSAGE != 0 {
            out.bytes(report.message.as_bytes());
        }
        if flags & HAS_OUTPUT != 0 {
            out.bytes(&report.output_tail);
        }
        if flags & ENDED_AGO != 0 {
            out.number(u64::try_from(completion.ended_ago.as_millis()).unwrap_or(u64::MAX));
        }
        if flags & OUTPUT_BYTES != 0 {
            out.number(report.output_bytes);
        }
        if let Some(file) = &report.output_file {
            out.bytes(file.host.as_bytes());
            out.bytes(file.path.as_bytes());
            out.number(file.missing_bytes);
        }
        if let Some(wish) = &report.blocked {
            out.signed(wish.next_try_at.0);
        }
        if let Some(path) = &report.follow_at {
            out.bytes(path.as_bytes());
        }
    }
    out.finish()
}

/// Unpacks completions.
pub fn decode_complete(blob: &Bytes) -> Result<Vec<Completion>, CodecError> {
    let mut input = Reader::new("complete", blob)?;
    let (mut run, mut token) = (0, 0);
    let completions = input.many(|input| {
        let run = RunId(input.step(&mut run)?);
        let token = FencingToken(input.step(&mut token)?);
        let word = input.number()?;
        if word & !KNOWN_BITS != 0 {
            return Err(CodecError::Unknown { field: "completion flags", value: word });
        }
        let result = result_of(word & RESULT).ok_or_else(|| input.malformed())?;
        let retryable = if word & NEVER_AGAIN == 0 { Retryable::Perhaps } else { Retryable::Never };
        let mut report = Report::default();
        if word & HAS_EXIT_CODE != 0 {
            report.exit_code = Some(i32::try_from(input.signed()?).map_err(|_| input.malformed())?);
        }
        if word & HAS_MESSAGE != 0 {
            report.message = input.text()?;
        }
        if word & HAS_OUTPUT != 0 {
            // Copy the output. A slice would keep the whole log entry in memory.
            report.output_tail = Bytes::copy_from_slice(input.bytes()?);
        }
        let ended_ago = if word & ENDED_AGO == 0 { 0 } else { input.number()? };
        let ended_ago = Duration::from_millis(ended_ago);
        if word & OUTPUT_BYTES != 0 {
            report.output_bytes = input.number()?;
        }
        if word & OUTPUT_FILE != 0 {
            let (host, path, missing_bytes) = (input.text()?, input.text()?, input.number()?);
            report.output_file = Some(Box::new(OutputFile { host, path, missing_bytes }));
        }
        if word & NEXT_TRY != 0 {
            report.blocked = Some(Blocked::until(UnixMillis(input.signed()?)));
        }
        if word & FOLLOW_AT != 0 {
            report.follow_at = Some(input.text()?.into());
        }
        Ok(Completion { run, token, result, ended_ago, retryable, report })
    })?;
    input.end(completions)
}

fn result_number(result: AttemptResult) -> u64 {
    match result {
        AttemptResult::Succeeded => 1,
        AttemptResult::Failed => 2,
        AttemptResult::TimedOut => 3,
        AttemptResult::NotStarted => 4,
        AttemptResult::Cancelled => 5,
        AttemptResult::Blocked => DETAILED | 1,
        AttemptResult::BlockedHere => DETAILED | 2,
        AttemptResult::Unknown => DETAILED | 3,
        AttemptResult::Unanswered => DETAILED | 4,
        AttemptResult::Doubtful => DETAILED | 5,
        AttemptResult::Killed => DETAILED | 6,
    }
}

fn result_of(number: u64) -> Option<AttemptResult> {
    match (number & DETAILED != 0, number & !DETAILED) {
        (false, 1) => Some(AttemptResult::Succeeded),
        (false, 2) => Some(AttemptResult::Failed),
        (false, 3) => Some(AttemptResult::TimedOut),
        (false, 4) => Some(AttemptResult::NotStarted),
        (false, 5) => Some(AttemptResult::Cancelled),
        (true, 1) => Some(AttemptResult::Blocked),
        (true, 2) => Some(AttemptResult::BlockedHere),
        (true, 3) => Some(AttemptResult::Unknown),
        (true, 4) => Some(AttemptResult::Unanswered),
        (true, 5) => Some(AttemptResult::Doubtful),
        (true, 6) => Some(AttemptResult::Killed),
        _ => None,
    }
}

/// The continuation bit of a varint byte, and the greatest number that fits into one byte.
const MORE: u8 = 0x80;
const BYTE_MAX: u64 = 0x7f;

struct Writer(Vec<u8>);

impl Writer {
    fn new(capacity: usize) -> Self {
        let mut out = Self(Vec::with_capacity(capacity + 8));
        out.number(VERSION);
        out
    }

    /// Write the bytes to the list directly. `BufMut`, which prost uses, takes several times as long.
    fn number(&mut self, mut value: u64) {
        while value > BYTE_MAX {
            self.0.push((value & BYTE_MAX) as u8 | MORE);
            value >>= 7;
        }
        self.0.push(value as u8);
    }

    fn signed(&mut self, value: i64) {
        self.number(zigzag(value));
    }

    fn step(&mut self, former: &mut u64, value: u64) {
        self.signed(value.wrapping_sub(*former).cast_signed());
        *former = value;
    }

    fn bytes(&mut self, value: &[u8]) {
        self.number(value.len() as u64);
        self.0.extend_from_slice(value);
    }

    fn finish(self) -> Bytes {
        self.0.into()
    }
}

struct Reader<'a> {
    what: &'static str,
    whole: usize,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn new(what: &'static str, blob: &'a [u8]) -> Result<Self, CodecError> {
        let mut reader = Self { what, whole: blob.len(), rest: blob };
        match reader.number()? {
            VERSION => Ok(reader),
            value => Err(CodecError::Unknown { field: what, value }),
        }
    }

    fn malformed(&self) -> CodecError {
        CodecError::Packed { what: self.what, at: self.whole - self.rest.len() }
    }

    #[inline]
    fn number(&mut self) -> Result<u64, CodecError> {
        // Nearly all numbers of a batch have one byte.
        if let [byte @ 0..MORE, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(u64::from(*byte));
        }
        decode_varint(&mut self.rest).map_err(|_| self.malformed())
    }

    fn small(&mut self) -> Result<u32, CodecError> {
        u32::try_from(self.number()?).map_err(|_| self.malformed())
    }

    fn signed(&mut self) -> Result<i64, CodecError> {
        Ok(unzigzag(self.number()?))
    }

    fn step(&mut self, former: &mut u64) -> Result<u64, CodecError> {
        *former = former.wrapping_add(self.signed()?.cast_unsigned());
        Ok(*former)
    }

    fn bytes(&mut self) -> Result<&'a [u8], CodecError> {
        let length = usize::try_from(self.number()?).map_err(|_| self.malformed())?;
        self.rest.split_off(..length).ok_or_else(|| self.malformed())
    }

    fn text(&mut self) -> Result<String, CodecError> {
        String::from_utf8(self.bytes()?.into()).map_err(|_| self.malformed())
    }

    /// Reads a counted sequence. Every item takes at least one byte, so a count larger than the rest is
    /// refused.
    fn many<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, CodecError>,
    ) -> Result<Vec<T>, CodecError> {
        let count = usize::try_from(self.number()?).map_err(|_| self.malformed())?;
        if count > self.rest.len() {
            return Err(self.malformed());
        }
        let mut items = Vec::with_capacity(count.min(MANY_RESERVED_MAX));
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn end<T>(self, value: T) -> Result<T, CodecError> {
        if self.rest.is_empty() { Ok(value) } else { Err(self.malformed()) }
    }
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

pub(super) fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn fires() -> Vec<FireGroup> {
        (0..3)
            .map(|group| FireGroup {
                nominal_at: UnixMillis(1_800_000_000_000 + group * 1000),
                fires: (0..1000)
                    .map(|n| {
                        let next = (n != 7).then_some(UnixMillis(1_800_000_060_000 + group * 1000));
                        Fire::new(ScheduleId(5000 + n), Generation(1 + n % 3), next)
                    })
                    .collect(),
            })
            .collect()
    }

    #[test]
    fn fires_survive_and_stay_small() {
        let blob = encode_fire(&fires());
        assert_eq!(decode_fire(&blob).unwrap(), fires());
        let FireBlob::Plain(blob) = blob else { panic!("none of them has details") };
        assert!(blob.len() < 3000 * 7, "{} bytes for 3000 fires", blob.len());
    }

    #[test]
    fn fires_with_details_survive_as_a_kind_of_their_own() {
        let mut fires = fires();
        fires[1].fires[2].spread_for = Duration::from_millis(1500);
        fires[2].fires[0].freeze = Freeze::Frozen;
        let blob = encode_fire(&fires);
        assert!(matches!(blob, FireBlob::Detailed(_)));
        assert_eq!(decode_fire(&blob).unwrap(), fires);
    }

    #[test]
    fn begins_survive() {
        let groups = vec![
            BeginGroup {
                executor: "01J".into(),
                executor_name: "".into(),
                begins: vec![Begin { run: RunId(9), attempt: AttemptNo(1) }],
            },
            BeginGroup {
                executor: "02K".into(),
                executor_name: "".into(),
                begins: (0..50).rev().map(|n| Begin { run: RunId(n), attempt: AttemptNo(3) }).collect(),
            },
        ];
        let plain = encode_begin(&groups);
        assert!(matches!(plain, BeginBlob::Plain(_)), "members of a lower level read it");
        assert_eq!(decode_begin(&plain).unwrap(), groups);
        let mut named = groups;
        named[1].executor_name = "web-7".into();
        let blob = encode_begin(&named);
        assert!(matches!(blob, BeginBlob::Named(_)));
        assert_eq!(decode_begin(&blob).unwrap(), named);
    }

    #[test]
    fn completions_survive() {
        let report = Report {
            exit_code: Some(-9),
            message: "killed".into(),
            output_tail: Bytes::from_static(b"\xff\x00 raw"),
            output_dropped: false,
            is_unknown: false,
            follow_at: Some(Box::new("/jobs/7".into())),
            has_not_begun: false,
            blocked: Some(Blocked::until(UnixMillis(1_800_000_000_000))),
            output_bytes: 70_000,
            output_file: Some(Box::new(OutputFile {
                host: "web-7".into(),
                path: "/var/log/x".into(),
                missing_bytes: 300,
            })),
        };
        let results = [
            AttemptResult::Succeeded,
            AttemptResult::Failed,
            AttemptResult::TimedOut,
            AttemptResult::NotStarted,
            AttemptResult::Cancelled,
            AttemptResult::Blocked,
            AttemptResult::BlockedHere,
            AttemptResult::Unknown,
            AttemptResult::Unanswered,
            AttemptResult::Doubtful,
            AttemptResult::Killed,
        ];
        let completions: Vec<_> = results
            .into_iter()
            .flat_map(|result| [(result, Report::default()), (result, report.clone())])
            .zip(1..)
            .map(|((result, report), n)| Completion {
                run: RunId(n * 7),
                token: FencingToken(n),
                result,
                ended_ago: Duration::from_millis(n % 4 * 700),
                retryable: if n % 3 == 0 { Retryable::Never } else { Retryable::Perhaps },
                report,
            })
            .collect();
        assert_eq!(decode_complete(&encode_complete(&completions)).unwrap(), completions);
    }

    #[test]
    fn codec_3_an_unknown_flag_is_an_error() {
        // One completion of run 1 by token 1, succeeded, with a flag of a future release.
        let blob = Bytes::from_static(&[1, 1, 2, 2, 0x81, 64]);
        assert!(matches!(decode_complete(&blob), Err(CodecError::Unknown { value: 8193, .. })));
    }

    proptest! {
        #[test]
        fn numbers_are_varints_as_protobuf_has_them(value in any::<u64>(), shift in 0..64u32) {
            let (mut ours, mut theirs) = (Writer(Vec::new()), Vec::new());
            ours.number(value >> shift);
            prost::encoding::encode_varint(value >> shift, &mut theirs);
            prop_assert_eq!(ours.0, theirs);
        }

        /// CODEC-2.
        #[test]
        fn no_input_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut blob = vec![1];
            blob.extend(bytes);
            let blob = Bytes::from(blob);
            let _ = decode_fire(&FireBlob::Plain(blob.clone()));
            let _ = decode_fire(&FireBlob::Detailed(blob.clone()));
            let _ = decode_begin(&BeginBlob::Plain(blob.clone()));
            let _ = decode_begin(&BeginBlob::Named(blob.clone()));
            let _ = decode_complete(&blob);
        }

        #[test]
        fn a_cut_blob_is_refused(cut in 1..6000usize) {
            let FireBlob::Plain(blob) = encode_fire(&fires()) else { panic!("none of them has details") };
            let cut = blob.slice(..blob.len().saturating_sub(cut));
            prop_assert!(decode_fire(&FireBlob::Plain(cut)).is_err());
        }
    }
}
