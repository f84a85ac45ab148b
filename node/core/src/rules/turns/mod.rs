//! Turns.

mod freezes;
mod places;
mod ready;
