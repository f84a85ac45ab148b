//! The reasons of the holds that imports set.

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
