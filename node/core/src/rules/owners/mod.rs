//! Owners.

mod declarations;
mod renames;
mod retirement;
mod set_checks;
