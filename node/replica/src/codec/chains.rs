//! Chores and judgements of chains, in their records.

use belfry_core::chain::Judgement;
use belfry_core::chores::{Chore, Chores, Duty, LateWork};
use belfry_core::coverage::Window;
use belfry_core::{FencingToken, RunId, ScheduleId, UnixMillis};
use belfry_internal as pb;
use pb::judgement::Decision;

use super::{CodecError, required};

/// Gives `None` below feature level 8.
pub(super) fn encode_chores(chores: &Chores) -> Option<pb::Chores> {
    let queues = chores.queues().map(|(namespace, queue)| pb::chores::Queue {
        namespace: namespace.to_string(),
        chores: queue.iter().map(encode_chore).collect(),
    });
    (chores.batch > 0).then(|| pb::Chores { batch: chores.batch, queues: queues.collect() })
}

fn encode_chore(chore: &Chore) -> pb::chores::Chore {
    let (duty, handle, window) = match chore.duty {
        Duty::Fire { head, window } => (1, head.0, Some(window)),
        Duty::Judge(from) => (2, from.0, None),
        Duty::Wake => (3, 0, None),
        Duty::WakeAll => (4, 0, None),
        Duty::Done(window) => (5, 0, Some(window)),
        Duty::Owe(window) => (6, 0, Some(window)),
        Duty::DoneLate(work) => (20, work.token.0, Some(Window::new(work.first_at, work.last_at))),
        Duty::MarkStale(work) => (21, work.token.0, Some(Window::new(work.first_at, work.last_at))),
    };
    let (previous_unix_ms, next_unix_ms) = match chore.duty {
        Duty::DoneLate(work) | Duty::MarkStale(work) => (work.start_at.0, work.next_at.0),
        _other => (0, 0),
    };
    let (start_unix_ms, end_unix_ms) = window.map_or((0, 0), |window| (window.start.0, window.end.0));
    pb::chores::Chore {
        schedule: chore.schedule.0,
        duty,
        handle,
        start_unix_ms,
        end_unix_ms,
        next_unix_ms,
        previous_unix_ms,
    }
}

pub(super) fn decode_chores(stored: Option<&pb::Chores>) -> Result<Chores, CodecError> {
    let mut chores = Chores::default();
    let Some(stored) = stored else { return Ok(chores) };
    chores.batch = stored.batch;
    for queue in &stored.queues {
        let namespace = queue.namespace.as_str().into();
        for chore in &queue.chores {
            chores.push(&namespace, decode_chore(chore)?);
        }
    }
    Ok(chores)
}

fn decode_chore(stored: &pb::chores::Chore) -> Result<Chore, CodecError> {
    let window = Window { start: UnixMillis(stored.start_unix_ms), end: UnixMillis(stored.end_unix_ms) };
    let work = LateWork {
        start_at: UnixMillis(stored.previous_unix_ms),
        first_at: window.start,
        last_at: window.end,
        next_at: UnixMillis(stored.next_unix_ms),
        token: FencingToken(stored.handle),
    };
    let duty = match stored.duty {
        1 => Duty::Fire { head: ScheduleId(stored.handle), window },
        2 => Duty::Judge(RunId(stored.handle)),
        3 => Duty::Wake,
        4 => Duty::WakeAll,
        5 => Duty::Done(window),
        6 => Duty::Owe(window),
        20 => Duty::DoneLate(work),
        21 => Duty::MarkStale(work),
        other => return Err(CodecError::Unknown { field: "duty of a chore", value: other.into() }),
    };
    Ok(Chore { schedule: ScheduleId(stored.schedule), duty })
}

pub(super) fn encode_judgement((run, judgement): &(RunId, Judgement)) -> pb::Judgement {
    let decision = match judgement {
        Judgement::Released(at) => Decision::ReleasedUnixMs(at.0),
        Judgement::Behind(item) => Decision::BehindItem(item.0),
    };
    pb::Judgement { run: run.0, decision: Some(decision) }
}

pub(super) fn decode_judgement(stored: pb::Judgement) -> Result<(RunId, Judgement), CodecError> {
    let judgement = match required(stored.decision, "Judgement", "decision")? {
        Decision::ReleasedUnixMs(at) => Judgement::Released(UnixMillis(at)),
        Decision::BehindItem(item) => Judgement::Behind(ScheduleId(item)),
    };
    Ok((RunId(stored.run), judgement))
}
