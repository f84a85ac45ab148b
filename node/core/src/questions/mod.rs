//! The questions: plans, forecasts and checks that read a state and never change it.
//!
//! Their answers become commands or words. No rule depends on them, so nodes of two releases may answer differently.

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
