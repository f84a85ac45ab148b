//! Archives, as records and in commands.

use belfry_core::archive::{Archive, Gap, Position, Track};
use belfry_core::coverage::Window;
use belfry_core::{Action, ScheduleKey, UnixMillis};
use belfry_internal as pb;

pub(super) fn encode(archive: &Archive) -> pb::Archive {
    pb::Archive {
        namespace: archive.key.namespace.to_string(),
        name: archive.key.name.to_string(),
        folder: archive.folder.to_string(),
        has_cluster: archive.has_cluster,
        first_entry: archive.first_entry,
        runs: Some(encode_track(archive.runs, archive.read_until.map(|it| it.runs))),
        changes: Some(encode_track(archive.changes, archive.read_until.map(|it| it.changes))),
        lost_unix_ms: archive.lost_at.map(|at| at.0),
        creator: archive.creator.to_string(),
        set_back_from_unix_ms: archive.set_back.map(|it| it.start.0),
        set_back_until_unix_ms: archive.set_back.map(|it| it.end.0),
    }
}

pub(super) fn decode(archive: pb::Archive) -> Archive {
    let [runs, changes] = [archive.runs, archive.changes].map(|track| track?.read_until);
    let set_back = archive.set_back_from_unix_ms.zip(archive.set_back_until_unix_ms);
    Archive {
        key: ScheduleKey::new(archive.namespace, archive.name),
        folder: archive.folder.into(),
        has_cluster: archive.has_cluster,
        first_entry: archive.first_entry,
        runs: archive.runs.map(decode_track).unwrap_or_default(),
        changes: archive.changes.map(decode_track).unwrap_or_default(),
        lost_at: archive.lost_unix_ms.map(UnixMillis),
        creator: archive.creator.into(),
        read_until: runs.zip(changes).map(|(runs, changes)| Position { runs, changes }),
        set_back: set_back.map(|(from, until)| Window::new(UnixMillis(from), UnixMillis(until))),
    }
}

fn encode_track(Track { next, gap, shift, seam }: Track, read_until: Option<u64>) -> pb::archive::Track {
    let encode = |Gap { sequence, count, from, until }| pb::archive::Gap {
        sequence,
        count,
        from_unix_ms: from.0,
        until_unix_ms: until.0,
    };
    pb::archive::Track { next, gap: gap.map(encode), shift, seam: seam.map(encode), read_until }
}

fn decode_track(pb::archive::Track { next, gap, shift, seam, .. }: pb::archive::Track) -> Track {
    let decode = |gap: pb::archive::Gap| Gap {
        sequence: gap.sequence,
        count: gap.count,
        from: UnixMillis(gap.from_unix_ms),
        until: UnixMillis(gap.until_unix_ms),
    };
    Track { next, gap: gap.map(decode), shift, seam: seam.map(decode) }
}

pub(super) fn encode_call(key: &ScheduleKey, folder: &str, position: Position) -> pb::ArchiveCall {
    pb::ArchiveCall {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        folder: folder.to_owned(),
        next_run: position.runs,
        next_change: position.changes,
        ..Default::default()
    }
}

pub(super) fn decode_registration(call: pb::ArchiveCall) -> Action {
    Action::RegisterArchive {
        key: ScheduleKey::new(call.namespace, call.name),
        folder: call.folder.into(),
        by_administrator: call.by_administrator,
        creator: call.creator.into(),
    }
}

pub(super) fn decode_read(call: pb::ArchiveCall) -> Action {
    Action::ReadArchive {
        position: Position { runs: call.next_run, changes: call.next_change },
        key: ScheduleKey::new(call.namespace, call.name),
        folder: call.folder.into(),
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
            runs: Track { next: 5, gap: Some(gap), shift: 8, seam: Some(Gap { sequence: 12, ..gap }) },
            changes: Track { next: 6, gap: Some(Gap { count: None, ..gap }), ..Track::default() },
            creator: "ann".into(),
            read_until: Some(Position { runs: 10, changes: 0 }),
            set_back: Some(Window::new(UnixMillis(1), UnixMillis(2))),
            lost_at: Some(UnixMillis(7)),
            ..Archive::new(ScheduleKey::new("-", "main"), "f".into(), true, 3)
        };
        assert_eq!(decode(encode(&archive)), archive);
    }
}
