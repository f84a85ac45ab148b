//! The questions: plans, forecasts and checks that read a state and never change it.
//!
//! An answer becomes text, or a command that one node proposes. No rule asks a question, so nodes of two releases may answer differently.

pub mod archive_pages;
pub mod consequences;
pub(crate) mod demand;
pub(crate) mod excerpt;
pub(crate) mod invariants;
pub(crate) mod liveness;
pub mod quota;
pub(crate) mod repair;
pub mod retention;
pub mod set_plan;
