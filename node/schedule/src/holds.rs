//! The holds that imports set. Their reasons keep the words by which a cluster below feature level 10 recognises them.

use belfry_proto::v1 as pb;
use pb::pause::Kind;

/// The start of the reason of an import's hold.
pub const IMPORTED: &str = "imported from ";

const HAND_OVER: &str = "; the hand-over is open: ";

/// The reason of a hold that lasts while a command moves a schedule. `state` says on which way it is.
pub fn of_hand_over(state: &str, command: &str, host: &str) -> String {
    format!("{state}{HAND_OVER}`{command}` on {host}")
}

/// The command and the host that the reason of a hand-over's hold names.
pub fn command_in(reason: &str) -> &str {
    reason.split_once(HAND_OVER).map_or("The command that began it", |(_, command)| command)
}

/// The kind of one of `status.holds`. A node below feature level 10 gives only its words.
pub fn kind_of(hold: &pb::Pause) -> Kind {
    match (hold.kind(), hold.reason.starts_with(IMPORTED), hold.reason.contains(HAND_OVER)) {
        (Kind::Unspecified, false, false) => Kind::Plain,
        (Kind::Unspecified, true, false) => Kind::Import,
        (Kind::Unspecified, true, true) => Kind::TakeOver,
        (Kind::Unspecified, false, true) => Kind::GiveBack,
        (stated, ..) => stated,
    }
}
