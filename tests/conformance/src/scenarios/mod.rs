//! The scenarios, in the order in which they are played.

mod cancels;
mod drains;
mod flood;
mod leaders;
mod losses;
mod offers;
mod runs;
mod time;

use std::pin::Pin;

use crate::breach::Breach;
use crate::stage::Stage;

type Played<'a> = Pin<Box<dyn Future<Output = Result<(), Breach>> + Send + 'a>>;

/// A story that a leader plays with an executor.
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// The behaviour that it looks for.
    pub title: &'static str,
    pub(crate) play: for<'a> fn(&'a mut Stage) -> Played<'a>,
}

/// Lists async functions as scenarios, each with its title.
macro_rules! scenarios {
    ($($module:ident::$function:ident: $title:literal,)*) => {
        /// All scenarios.
        pub const ALL: &[Scenario] = &[$(Scenario {
            name: stringify!($function),
            title: $title,
            play: |stage| Box::pin($module::$function(stage)),
        }),*];
    };
}

scenarios! {
    runs::succeeds: "a run gets its payload, and its output and result arrive",
    runs::fails: "a failure arrives with its exit code and its message",
    runs::long_texts: "long outputs and messages are cut",
    runs::second_attempt: "another attempt of the same run starts",
    runs::blocked: "work that cannot begin is handed back, and the same attempt starts later",
    runs::result_unknown: "work without a known result is not reported as a plain failure",
    runs::output_on_request: "an executor that offers it sends output while the code runs",
    offers::unknown_handler: "an offer for a handler that is not there is declined",
    offers::other_namespace: "an executor that names its namespaces declines the runs of others",
    offers::full: "the slots limit what runs",
    offers::offered_twice: "a repeated offer starts nothing twice",
    offers::answered_twice: "a repeated answer to Begin starts nothing twice",
    losses::begin_answer_lost: "a lost answer to Begin is asked for again, and the code starts once",
    losses::lease_lost_unheard: "a lease that was lost before its answer is reported as not started",
    losses::begin_refused: "a refused Begin starts nothing, and its slot is free again",
    losses::completion_lost: "a completion is repeated until it is acknowledged, with the time since the end",
    losses::completion_refused: "a refused completion is final",
    leaders::leadership_moves: "code goes on when the leadership moves",
    leaders::newer_leader: "messages of later releases are ignored",
    leaders::node_dies: "code goes on when a node dies",
    leaders::redirected: "the executor goes on dialling until a node takes it",
    leaders::ends_without_leader: "an end without a leader is reported to the next one",
    leaders::unknown_to_the_leader: "a leader that does not know the runs has the last word",
    leaders::replaced_cluster: "a cluster that a restore has replaced gets no credit",
    leaders::silent_leader: "a silent leader is given up",
    cancels::cancelled: "a cancel reaches the code",
    cancels::cancelled_by_next_leader: "a cancel by the next leader reaches the code",
    cancels::cancelled_before_begin: "a run that is cancelled before its lease does not start",
    cancels::older_token: "a cancel with the token of a former lease is ignored",
    cancels::cancelled_after_end: "a cancel after the end changes nothing",
    cancels::ignores_cancel: "code that ignores its cancel is ended after the grace, or waited for",
    drains::terminated: "SIGTERM: what runs ends, and nothing else begins",
    drains::terminated_before_acknowledgement: "SIGTERM: the last completion is delivered before the end",
    drains::terminated_with_long_run: "SIGTERM: code that outlasts the grace is told to end, and reported",
    drains::drained_by_the_cluster: "a drain by the cluster: what runs ends, and nothing else begins",
    time::other_clocks: "runs start whatever the clock of the leader says",
    time::attempt_timeout: "the attempt timeout is a duration, whatever the clock of the leader says",
    time::late_answer: "a lease that comes too late is handed back",
    time::computes: "the executor shows signs of life while its code computes",
    flood::flood: "thousands of runs under changing leaders, and none starts twice",
}
