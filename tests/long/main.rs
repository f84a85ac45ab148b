//! Floods, and rolling deploys and examples in which no call may time out. Each scenario has the machine to itself.
//!
//! Cargo runs one test program at a time, and a lock does the same for the scenarios of this one. Beside 500 executors, a node on
//! two slow processors needs 12 seconds just to start.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod floods {
    pub(crate) mod backlog;
    pub(crate) mod hosts;
    pub(crate) mod limits;
    pub(crate) mod plans;
    pub(crate) mod strangers;
}

mod upgrades {
    pub(crate) mod examples;
    pub(crate) mod rolling;
    pub(crate) mod securing;
}

use std::sync::{Mutex, PoisonError};

use floods::{backlog, hosts, limits, plans, strangers};
use upgrades::{examples, rolling, securing};

fn alone(scenario: impl Future<Output = ()>) {
    static MACHINE: Mutex<()> = Mutex::new(());
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    belfry_tests::binary::belfry().unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(scenario);
}

/// Makes a test of each scenario. The compiler reports a scenario that is missing here as dead code.
macro_rules! tests {
    ($($file:ident: [$($scenario:ident),+],)+) => {
        mod tests {$(
            mod $file {$(
                #[test]
                fn $scenario() {
                    crate::alone(crate::$file::$scenario());
                }
            )+}
        )+}
    };
}

tests! {
    backlog: [what_nobody_carries_out_stays_due_and_rows_stay_within_their_limit],
    examples: [the_examples_of_the_last_release_run_as_they_did],
    hosts: [of_500_hosts_the_one_that_is_away_is_named_and_runs_late],
    limits: [items_times_size, items_times_links, depth_times_width, parameters_times_triggers, repair_of_items_times_links, running_sets_times_items],
    plans: [many_plans_at_once_take_turns],
    rolling: [a_rolling_deploy_under_load_is_not_noticed],
    securing: [a_running_cluster_is_secured_without_a_failed_call],
    strangers: [strangers_take_no_room_from_callers],
}
