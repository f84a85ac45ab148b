//! The items of a schedule.

use std::time::Duration;

use super::Schedule;

impl Schedule {
    /// Runs once for each of these items at every instant. A handler finds its item in
    /// [`RunContext::item`](crate::RunContext::item).
    pub fn each(self, items: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let items = items.into_iter().map(Into::into).collect();
        self.set("each.items", |schedule| schedule.each.get_or_insert_default().items = items)
    }

    /// Runs once on each executor that fits and has a [fixed name](crate::executor::ExecutorBuilder::display_name). One that
    /// is away runs when it is back.
    pub fn each_executor(self) -> Self {
        self.set("each.executors", |schedule| schedule.each.get_or_insert_default().executors = true)
    }

    /// Takes an executor off the roster once it has missed runs for this long. Default: it stays.
    pub fn each_forget_after(self, after: Duration) -> Self {
        let after = Some(belfry_schedule::duration(after));
        self.set("each.forget_after", |schedule| schedule.each.get_or_insert_default().forget_after = after)
    }

    /// Runs at most this many items at once. Default: all of them.
    pub fn each_max(self, runs: u32) -> Self {
        self.set("each.max_running", |schedule| schedule.each.get_or_insert_default().max_running = runs)
    }
}
