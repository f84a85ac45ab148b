//! The facts about the recovery of a cluster, and the proof of a set-back.

use belfry_core::recovery::{LostHistory, Recovery, SetBack, Standstill};
use belfry_core::{FencingToken, UnixMillis};
use belfry_internal as pb;

/// `None` for a cluster that has no such facts, so that lower feature levels store nothing new.
pub(super) fn encode(recovery: Recovery) -> Option<pb::Recovery> {
    (recovery != Recovery::default()).then(|| pb::Recovery {
        paused: recovery.is_paused,
        resumed_unix_ms: recovery.resumed_at.map(|at| at.0),
        set_back: recovery.set_back.map(|it| pb::recovery::SetBack {
            from_unix_ms: it.from.map(|at| at.0),
            until_unix_ms: it.until.0,
            doubled: it.doubled,
            seen_unix_ms: it.seen_at.map(|at| at.0),
        }),
        snapshot_saved_unix_ms: recovery.snapshot_saved_at.map(|at| at.0),
    })
}

pub(super) fn decode(stored: pb::Recovery) -> Recovery {
    Recovery {
        is_paused: stored.paused,
        resumed_at: stored.resumed_unix_ms.map(UnixMillis),
        set_back: stored.set_back.map(|it| SetBack {
            from: it.from_unix_ms.map(UnixMillis),
            until: UnixMillis(it.until_unix_ms),
            doubled: it.doubled,
            seen_at: it.seen_unix_ms.map(UnixMillis),
        }),
        snapshot_saved_at: stored.snapshot_saved_unix_ms.map(UnixMillis),
    }
}

pub(super) fn encode_standstill(it: &Standstill) -> pb::Standstill {
    pb::Standstill {
        dated_unix_ms: it.dated_at.0,
        due_unix_ms: it.due_at.map(|at| at.0),
        term: it.term,
        until_unix_ms: it.until.0,
        fencing_token: it.token.0,
    }
}

pub(super) fn decode_standstill(it: &pb::Standstill) -> Standstill {
    Standstill {
        dated_at: UnixMillis(it.dated_unix_ms),
        due_at: it.due_unix_ms.map(UnixMillis),
        term: it.term,
        until: UnixMillis(it.until_unix_ms),
        token: FencingToken(it.fencing_token),
    }
}

pub(super) fn encode_lost(lost: &LostHistory) -> pb::LostHistory {
    pb::LostHistory {
        cluster_id: lost.cluster.to_string(),
        expected_restored_unix_ms: lost.expected.map(|at| at.0),
        restored_unix_ms: lost.restored_at.map(|at| at.0),
        from_unix_ms: lost.from.0,
        seen_unix_ms: lost.seen_at.0,
        fencing_token: lost.token.0,
    }
}

pub(super) fn decode_lost(lost: pb::LostHistory) -> LostHistory {
    LostHistory {
        cluster: lost.cluster_id.into(),
        expected: lost.expected_restored_unix_ms.map(UnixMillis),
        restored_at: lost.restored_unix_ms.map(UnixMillis),
        from: UnixMillis(lost.from_unix_ms),
        seen_at: UnixMillis(lost.seen_unix_ms),
        token: FencingToken(lost.fencing_token),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codec_1_a_recovery_and_a_proof_come_back_as_they_were() {
        let [one, two, three, four] = [1, 2, 3, 4].map(UnixMillis);
        let set_back = Some(SetBack { from: Some(one), until: two, doubled: 5, seen_at: Some(three) });
        let standstill =
            Standstill { dated_at: one, due_at: Some(two), term: 6, until: three, token: FencingToken(5) };
        assert_eq!(decode_standstill(&encode_standstill(&standstill)), standstill);
        let recovery =
            Recovery { is_paused: true, resumed_at: Some(three), set_back, snapshot_saved_at: Some(four) };
        assert_eq!(encode(recovery).map(decode), Some(recovery));
        assert_eq!(encode(Recovery::default()), None);
        let (expected, restored_at) = (Some(one), Some(two));
        let lost = LostHistory {
            cluster: "c".into(),
            expected,
            restored_at,
            from: three,
            seen_at: four,
            token: FencingToken(5),
        };
        assert_eq!(decode_lost(encode_lost(&lost)), lost);
    }
}
