//! A judge for executors in any language: a small leader that plays one scenario after the other with a child process.
//!
//! ```text
//!   scenario ──► stage ──► node      takes the streams of the executor under test
//!                  │  └──► subject   its process, and the lines that its code writes
//!                  └─────► book      everything that was said and done (pure)
//! ```
//!
//! `proto/executors.md` has the rules, and the handlers that the executor offers here.

mod book;
mod breach;
mod lock;
mod node;
pub mod rules;
mod scenarios;
mod stage;
mod subject;

use std::io;

use belfry_proto::v1 as pb;

pub use breach::{Breach, ScenarioResult};
pub use scenarios::{ALL, Scenario};
pub use subject::Program;

use scenarios::Need;
use stage::Stage;

/// The handlers that the executor under test offers, and its slots.
const HANDLERS: [&str; 5] = ["succeed", "fail", "wait", "stubborn", "compute"];
const SLOTS: u32 = 8;

/// The reason why a program cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum CannotJudge {
    /// The program cannot be started.
    #[error("cannot start the executor: {0}")]
    Start(#[from] io::Error),
    /// The program dials no node.
    #[error("the executor dials none of the nodes in BELFRY_ENDPOINT: {happened}\n{evidence}")]
    Silent {
        /// The behaviour that was seen.
        happened: String,
        /// The last lines of its log.
        evidence: String,
    },
    /// A handler that scenarios need is missing.
    #[error("the executor does not offer the handler {0:?}: proto/executors.md lists the handlers to offer")]
    Handler(&'static str),
    /// The number of slots is not the one that scenarios need.
    #[error("the executor has {0} slots: give it {SLOTS} for the judge")]
    Slots(u32),
}

/// Plays a scenario with an executor that `program` starts.
pub async fn judge(scenario: &Scenario, program: &Program) -> Result<ScenarioResult, CannotJudge> {
    let has_key = scenario.need == Some(Need::Tls);
    let mut stage = Stage::start(scenario.name, program, scenario.need)?;
    let mut skipped = None;
    let breach = match stage.open().await {
        Ok(()) => {
            check_setup(&stage.book.hello)?;
            skipped = scenario.need.and_then(|need| need.lacking_in(&stage));
            if skipped.is_some() { None } else { play(scenario, &mut stage).await.err() }
        }
        Err(Breach { happened, .. }) if stage.book.streams == 0 && has_key => {
            Some(Breach::new("TOKEN-1", "a stream by TLS, with the token in BELFRY_TOKEN_FILE", happened))
        }
        Err(Breach { happened, .. }) if stage.book.streams == 0 => {
            return Err(CannotJudge::Silent { happened, evidence: stage.evidence().join("\n") });
        }
        Err(breach) => Some(breach),
    };
    let evidence = if breach.is_some() { stage.evidence() } else { Vec::new() };
    Ok(ScenarioResult { scenario: scenario.name, title: scenario.title, skipped, breach, evidence })
}

async fn play(scenario: &Scenario, stage: &mut Stage) -> Result<(), Breach> {
    (scenario.play)(stage).await?;
    stage.close().await
}

fn check_setup(hello: &pb::Hello) -> Result<(), CannotJudge> {
    let is_missing = |name: &&str| !hello.handlers.iter().any(|handler| handler == name);
    match HANDLERS.into_iter().find(is_missing) {
        Some(handler) => Err(CannotJudge::Handler(handler)),
        None if hello.slots != SLOTS => Err(CannotJudge::Slots(hello.slots)),
        None => Ok(()),
    }
}
