//! The coverage of schedules, in their records.

use std::sync::Arc;

use belfry_core::coverage::{Coverage, Doubt, PeriodKind, Stretch, Window, WorkSign};
use belfry_core::{FencingToken, RunId, ScheduleId, UnixMillis};
use belfry_internal as pb;

use super::CodecError;
use super::records::{decode_series, encode_series};

pub(super) fn encode_stretches(stretches: &[Stretch]) -> Vec<pb::coverage::Stretch> {
    let mut reached = UnixMillis::default();
    let stretch = |stretch: &Stretch| pb::coverage::Stretch {
        gap_ms: stretch.start.0 - std::mem::replace(&mut reached, stretch.end).0,
        first_ms: stretch.first.0 - stretch.start.0,
        rest_ms: stretch.end.0 - stretch.first.0,
        count: stretch.count,
        kind: stretch.kind as u32,
        latest: stretch.is_latest,
        booked_unix_ms: stretch.booked_at.0,
    };
    stretches.iter().map(stretch).collect()
}

pub(super) fn decode_stretches(stored: &[pb::coverage::Stretch]) -> Result<Vec<Stretch>, CodecError> {
    let mut reached = UnixMillis::default();
    let stretch = |stretch: &pb::coverage::Stretch| {
        let [start, first, end] = [stretch.gap_ms, stretch.first_ms, stretch.rest_ms].map(|millis| {
            reached.0 = reached.0.saturating_add(millis);
            reached
        });
        let kind = PeriodKind::from_number(stretch.kind);
        let kind =
            kind.ok_or(CodecError::Unknown { field: "kind of a stretch", value: stretch.kind.into() })?;
        let (count, is_latest, booked_at) =
            (stretch.count, stretch.latest, UnixMillis(stretch.booked_unix_ms));
        Ok(Stretch { start, first, end, count, kind, is_latest, booked_at })
    };
    stored.iter().map(stretch).collect()
}

pub(super) fn encode(coverage: &Coverage) -> pb::Coverage {
    let awaited = |((run, other), at): (&(RunId, ScheduleId), &UnixMillis)| pb::coverage::Awaited {
        run: run.0,
        schedule: other.0,
        unix_ms: at.0,
    };
    let stale =
        |window: &Window| pb::coverage::Stale { start_unix_ms: window.start.0, end_unix_ms: window.end.0 };
    let doubt = |(window, doubt): (&Window, &Doubt)| pb::coverage::Doubt {
        start_unix_ms: window.start.0,
        end_unix_ms: window.end.0,
        key: doubt.key.map(encode_series),
        open: doubt.is_open,
        sign: doubt.sign.to_numbers().0,
        sign_unix_ms: doubt.sign.to_numbers().1,
    };
    pb::Coverage {
        doubts: coverage.doubts.iter().map(doubt).collect(),
        agreed: coverage.agreed.iter().map(doubt).collect(),
        doubled_unix_ms: coverage.doubled.iter().map(|at| at.0).collect(),
        stale: coverage.stale.iter().map(stale).collect(),
        stale_if_done: coverage.stale_if_done.iter().map(stale).collect(),
        stale_attempts: coverage.stale_attempts.iter().map(|(run, token)| (run.0, token.0)).collect(),
        awaited: coverage.awaited.iter().map(awaited).collect(),
        stretches: encode_stretches(&coverage.stretches),
        restored: encode_stretches(&coverage.restored),
        undecided: encode_stretches(&coverage.undecided),
        own_starts_unix_ms: coverage.own_starts.iter().map(|(run, start)| (run.0, start.0)).collect(),
    }
}

fn decode_doubt(doubt: pb::coverage::Doubt) -> Result<(Window, Doubt), CodecError> {
    let window = Window::new(UnixMillis(doubt.start_unix_ms), UnixMillis(doubt.end_unix_ms));
    let key = doubt.key.map(decode_series).transpose()?;
    let sign = WorkSign::from_numbers(doubt.sign, doubt.sign_unix_ms)
        .ok_or(CodecError::Unknown { field: "sign of a doubt", value: doubt.sign.into() })?;
    Ok((window, Doubt { key, is_open: doubt.open, sign }))
}

pub(super) fn decode(stored: pb::Coverage) -> Result<Arc<Coverage>, CodecError> {
    let (stretches, restored) = (decode_stretches(&stored.stretches)?, decode_stretches(&stored.restored)?);
    let undecided = decode_stretches(&stored.undecided)?;
    let mut coverage = Coverage { stretches, restored, undecided, ..Coverage::default() };
    coverage.own_starts =
        stored.own_starts_unix_ms.into_iter().map(|(run, at)| (RunId(run), UnixMillis(at))).collect();
    let awaited =
        stored.awaited.iter().map(|it| ((RunId(it.run), ScheduleId(it.schedule)), UnixMillis(it.unix_ms)));
    coverage.awaited = awaited.collect();
    let window =
        |it: &pb::coverage::Stale| Window::new(UnixMillis(it.start_unix_ms), UnixMillis(it.end_unix_ms));
    coverage.stale = stored.stale.iter().map(window).collect();
    coverage.stale_if_done = stored.stale_if_done.iter().map(window).collect();
    coverage.stale_attempts =
        stored.stale_attempts.into_iter().map(|(run, token)| (RunId(run), FencingToken(token))).collect();
    coverage.doubts = stored.doubts.into_iter().map(decode_doubt).collect::<Result<_, _>>()?;
    coverage.agreed = stored.agreed.into_iter().map(decode_doubt).collect::<Result<_, _>>()?;
    coverage.doubled = stored.doubled_unix_ms.into_iter().map(UnixMillis).collect();
    // CODEC-2: the rules compute with these numbers.
    match coverage.is_valid() {
        true => Ok(Arc::new(coverage)),
        false => Err(CodecError::Missing { message: "Coverage", field: "stretches in order" }),
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::coverage::PeriodKind;

    use super::*;

    #[test]
    fn each_list_of_a_coverage_survives_its_encoding() {
        let window = |start| Window::new(UnixMillis(start), UnixMillis(start + 10));
        let periods = |start| {
            let Window { start, end } = window(start);
            let (kind, booked_at) = (PeriodKind::Missed, UnixMillis::default());
            vec![Stretch { start, first: end, end, count: 1, kind, is_latest: false, booked_at }]
        };
        let doubt = |start| {
            [(window(start), Doubt { key: None, is_open: true, sign: WorkSign::Merged(UnixMillis(5)) })]
                .into()
        };
        let coverage = Coverage {
            stretches: periods(100),
            own_starts: [(RunId(1), UnixMillis(2))].into(),
            awaited: [((RunId(3), ScheduleId(4)), UnixMillis(5))].into(),
            stale: vec![window(200)],
            stale_attempts: [(RunId(6), FencingToken(7))].into(),
            doubts: doubt(300),
            doubled: [UnixMillis(8)].into(),
            restored: periods(400),
            undecided: periods(500),
            agreed: doubt(600),
            stale_if_done: vec![window(700)],
        };
        assert_eq!(*decode(encode(&coverage)).unwrap(), coverage);
    }
}
