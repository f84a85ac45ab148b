//! Commands that were taken over from this host's cron or systemd. The executor knows neither, so it asks before each start.

use std::collections::BTreeMap;

/// The variable of such a command that names its crontab or timer.
pub const TAKEN_FROM: &str = "BELFRY_TAKEN_FROM";

/// A run of such a command.
#[derive(Clone, Debug)]
pub struct TakenOver {
    /// The namespace of its schedule.
    pub namespace: String,
    /// Its nominal time, in milliseconds.
    pub nominal_at: i64,
    /// True for the first attempt of a run that no person has asked for.
    pub is_unasked: bool,
    /// The user that it runs as. `None` stands for the executor's own.
    pub user: Option<String>,
    /// The variables of its target.
    pub variables: BTreeMap<String, String>,
}

/// Gives the variables that a run gets in place of the executor's, or the reason why it must not start. It may block.
pub type Prepare = fn(&TakenOver) -> Result<BTreeMap<String, String>, String>;
