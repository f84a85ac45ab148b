//! The rules of former feature levels, and the conversions that a raise of the level makes.
//!
//! Old log entries keep their meaning, and a cluster decides by these rules until its last member is upgraded. Today's
//! rules branch off to them where they differ. Each `level_N` has the rules that were last in force at that level.

mod first_coverage;
mod level_5;
mod level_6;
mod level_7;
mod raise;
