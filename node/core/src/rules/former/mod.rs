//! The rules of former feature levels, and the conversions that a raise of the level makes.
//!
//! Old log entries keep their meaning for ever: a new member may be sent the whole log. Each `level_N` has the rules that were last
//! in force at that level. Levels below the last release's are only replayed, so no question and no caller sees their states.
//!
//! An action with a former rule has its line in `actions.rs`. Any other function of today's rules asks for a feature in
//! its first statement, or by a named question of this folder. It hands over to this folder, unless the former rule is one expression.
//!
//! A former rule calls today's functions where both are equal, so a change of such a function
//! begins with a copy here. The scripts in `tests/golden/former` and the logs of the releases notice if it does not.

mod actions;
mod first_coverage;
mod level_10;
mod level_5;
mod level_6;
mod level_7;
mod level_8;
mod level_9;
mod raise;

pub(super) use level_6::pruned_from;
pub(super) use level_10::has_signal_code_until_10;
