//! The reasons of the holds that imports set. Nodes recognise these holds by their words.

/// The start of the reason of an import's hold.
pub const IMPORTED: &str = "imported from ";

const HAND_OVER: &str = "; the hand-over is open: ";

/// The reason of a hold that lasts while a command moves a schedule. `state` says on which way it is.
pub fn of_hand_over(state: &str, command: &str, host: &str) -> String {
    format!("{state}{HAND_OVER}`{command}` on {host}")
}

/// The command and the host of the hold of a hand-over, or `None` for another hold.
pub fn hand_over(reason: &str) -> Option<&str> {
    Some(reason.split_once(HAND_OVER)?.1)
}
