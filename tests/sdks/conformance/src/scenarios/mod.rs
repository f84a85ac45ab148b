//! The scenarios, in the order in which they are played.

mod cancels;
mod declarations;
mod drains;
mod extensions;
mod flood;
mod leaders;
mod losses;
mod offers;
mod results;
mod runs;
mod time;
mod tokens;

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
    pub(crate) need: Option<Need>,
    pub(crate) play: for<'a> fn(&'a mut Stage) -> Played<'a>,
}

/// Something optional that a scenario needs. It is skipped for an executor without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Handler(&'static str),
    /// An executor that is told to declare schedules, and a first leader that takes them or not.
    Declaration {
        is_taken: bool,
    },
    Namespaces,
    Output,
    /// The nodes of such a scenario have a cluster key.
    Tls,
}

impl Need {
    /// The reason to skip the scenario, if the first stream of the executor shows one.
    pub(crate) fn lacking_in(self, stage: &Stage) -> Option<String> {
        let hello = &stage.book.hello;
        let (is_lacking, words) = match self {
            Self::Handler(name) => {
                (!hello.handlers.iter().any(|offered| offered == name), format!("has no handler `{name}`"))
            }
            Self::Declaration { .. } => (hello.declaration.is_empty(), "declares no schedules".to_owned()),
            Self::Namespaces => (hello.namespaces.is_empty(), "names no namespaces".to_owned()),
            Self::Output => (!hello.sends_output, "does not set `sends_output`".to_owned()),
            Self::Tls => {
                let is_ignored = stage.lock.as_ref().is_some_and(|lock| lock.state().is_ignored);
                (is_ignored, "ignores BELFRY_TOKEN_FILE".to_owned())
            }
        };
        is_lacking.then(|| format!("the executor {words}"))
    }
}

/// Lists async functions as scenarios, each with its need in brackets and its title.
macro_rules! scenarios {
    (@need) => { None };
    (@need $need:expr) => { Some($need) };
    ($($module:ident::$function:ident $([$need:expr])?: $title:literal,)*) => {
        /// All scenarios.
        pub const ALL: &[Scenario] = &[$(Scenario {
            name: stringify!($function),
            title: $title,
            need: scenarios!(@need $($need)?),
            play: |stage| Box::pin($module::$function(stage)),
        }),*];
    };
}

scenarios! {
    runs::succeeds: "a run gets its payload, and its output and result arrive",
    runs::fails: "a failure arrives with its exit code and its message",
    runs::long_texts: "long outputs and messages are cut",
    runs::second_attempt: "another attempt of the same run starts",
    runs::name_used_again: "a new run with the name of a former one starts",
    runs::blocked [Need::Handler("blocked")]: "work that cannot begin is handed back, and the same attempt starts later",
    runs::result_unknown [Need::Handler("unknown")]: "work without a known result is not reported as a plain failure",
    runs::period_key [Need::Handler("key")]: "the code gets the key that names its work",
    runs::unanswered [Need::Handler("unanswered")]: "a request without an answer is not reported as a plain failure",
    runs::output_on_request [Need::Output]: "an executor that offers it sends output while the code runs",
    results::table_of_results [Need::Handler("table")]: "returns, errors and marks end a run as in the SDKs",
    results::lazy_results [Need::Handler("lazy")]: "a returned value whose code has not run is no success",
    offers::unknown_handler: "an offer for a handler that is not there is declined",
    offers::other_namespace [Need::Namespaces]: "an executor that names its namespaces declines the runs of others",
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
    // Executors that were written before marks have no handler `key` either.
    leaders::mark_comes_back [Need::Handler("key")]: "the next leader gets the last mark",
    leaders::silent_leader: "a silent leader is given up",
    declarations::declares [Need::Declaration { is_taken: true }]: "each Hello has the declared schedules",
    declarations::declares_to_old_cluster [Need::Declaration { is_taken: false }]: "a cluster that ignores them is an error",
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
    extensions::extended [Need::Handler("extend")]: "code that asks for more time gets it, and leaders are told",
    extensions::extended_to_the_limit [Need::Handler("extend")]: "extensions end at the limit of the leader",
    tokens::tls_and_token [Need::Tls]: "each dial has TLS and the token",
    tokens::tls_of_another_cluster [Need::Tls]: "a node with another key does not get the token",
    tokens::token_replaced [Need::Tls]: "code goes on while its token is refused, and the new token is read",
    flood::flood: "thousands of runs under changing leaders, and none starts twice",
}
