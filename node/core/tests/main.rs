//! The state machine from outside. All files are one program: it is linked once, and its tests run side by side.

mod accounts;
mod changes;
mod cluster;
mod coverage;
mod golden;
mod liveness;
mod properties;
mod restoration;
mod retention;
