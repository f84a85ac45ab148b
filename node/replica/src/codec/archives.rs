//! Archives, as records and in commands.

use belfry_core::archive::{Archive, Gap, Position, Track};
use belfry_core::{Action, ScheduleKey, UnixMillis};
use belfry_internal as pb;

pub(super) fn encode(archive: &Archive) -> pb::Archive {
    pb::Archive {
        namespace: archive.key.namespace.to_string(),
        name: archive.key.name.to_string(),
        folder: archive.folder.to_string(),
        has_cluster: archive.has_cluster,
        first_entry: archive.first_entry,
        runs: Some(encode_track(archive.runs)),
        changes: Some(encode_track(archive.changes)),
        lost_unix_ms: archive.lost_at.map(|at| at.0),
    }
}

pub(super) fn decode(archive: pb::Archive) -> Archive {
    Archive {
        key: ScheduleKey::new(archive.namespace, archive.name),
        folder: archive.folder.into(),
        has_cluster: archive.has_cluster,
        first_entry: archive.first_entry,
        runs: archive.runs.map(decode_track).unwrap_or_default(),
        changes: archive.changes.map(decode_track).unwrap_or_default(),
        lost_at: archive.lost_unix_ms.map(UnixMillis),
    }
}

fn encode_track(Track { next, gap }: Track) -> pb::archive::Track {
    let encode = |Gap { sequence, count, from, until }| pb::archive::Gap {
        sequence,
        count,
        from_unix_ms: from.0,
        until_unix_ms: until.0,
    };
    pb::archive::Track { next, gap: gap.map(encode) }
}

fn decode_track(pb::archive::Track { next, gap }: pb::archive::Track) -> Track {
    let decode = |gap: pb::archive::Gap| Gap {
        sequence: gap.sequence,
        count: gap.count,
        from: UnixMillis(gap.from_unix_ms),
        until: UnixMillis(gap.until_unix_ms),
    };
    Track { next, gap: gap.map(decode) }
}

pub(super) fn encode_call(key: &ScheduleKey, folder: &str, position: Position) -> pb::ArchiveCall {
    pb::ArchiveCall {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        folder: folder.to_owned(),
        next_run: position.runs,
        next_change: position.changes,
        by_administrator: false,
    }
}

pub(super) fn decode_registration(call: pb::ArchiveCall) -> Action {
    Action::RegisterArchive {
        key: ScheduleKey::new(call.namespace, call.name),
        folder: call.folder.into(),
        by_administrator: call.by_administrator,
    }
}

pub(super) fn decode_confirmation(call: pb::ArchiveCall) -> Action {
    Action::ConfirmArchive {
        position: Position { runs: call.next_run, changes: call.next_change },
        key: ScheduleKey::new(call.namespace, call.name),
        folder: call.folder.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codec_1_an_archive_comes_back_as_it_was() {
        let gap = Gap { sequence: 9, count: Some(2), from: UnixMillis(-1), until: UnixMillis(4) };
        let archive = Archive {
            runs: Track { next: 5, gap: Some(gap) },
            changes: Track { next: 6, gap: Some(Gap { count: None, ..gap }) },
            lost_at: Some(UnixMillis(7)),
            ..Archive::new(ScheduleKey::new("-", "main"), "f".into(), true, 3)
        };
        assert_eq!(decode(encode(&archive)), archive);
    }
}
