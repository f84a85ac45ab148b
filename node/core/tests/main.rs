//! The state machine from outside. All files are one program: it is linked once, and its tests run side by side.

mod accounts;
mod changes;
mod chores;
mod cluster;
mod consequences;
mod coverage;
mod golden;
mod items;
mod layers;
mod liveness;
mod places;
mod properties;
mod restoration;
mod retention;
mod script;
mod sharing;

use script::group;
