//! The record of one scenario: everything that the leader and the executor said, and that the code did.
//!
//! The book is pure. It checks the rules that hold in every scenario, and scenarios look into it for the others.

use std::collections::{BTreeMap, HashMap};

use belfry_proto::v1 as pb;
use pb::completion::Result as Ending;
use tokio::time::Instant;

use crate::breach::{Breach, check};

/// Limits of the contract.
const MESSAGE_BYTES_MAX: usize = 1024;
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// An attempt by its run and its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct AttemptId {
    pub(crate) run: u64,
    pub(crate) number: u32,
}

/// The history of one attempt.
#[derive(Debug, Default)]
pub(crate) struct Attempt {
    pub(crate) grant: pb::Grant,
    /// Begins that asked for it.
    pub(crate) asked: u32,
    pub(crate) declined: u32,
    /// The token of its lease, once the leader has committed one.
    pub(crate) token: Option<u64>,
    /// Answers that were sent with the token.
    pub(crate) answered: u32,
    /// Starts and ends of its code.
    pub(crate) began: u32,
    pub(crate) ended: u32,
    pub(crate) reports: Vec<(Instant, pb::Completion)>,
    /// Acknowledgements that were sent.
    pub(crate) acknowledged: u32,
}

impl Attempt {
    /// The last report.
    pub(crate) fn report(&self) -> Option<&pb::Completion> {
        self.reports.last().map(|(_, report)| report)
    }

    /// True if the executor must know of the lease, and no answer has ended it.
    fn is_held(&self) -> bool {
        (self.began > 0 || !self.reports.is_empty()) && self.acknowledged == 0
    }
}

#[derive(Debug, Default)]
pub(crate) struct Book {
    attempts: BTreeMap<AttemptId, Attempt>,
    by_token: HashMap<u64, AttemptId>,
    /// The Hello of the latest stream.
    pub(crate) hello: pb::Hello,
    pub(crate) streams: u32,
    /// Grants that the executor still allows on this stream.
    pub(crate) credits: u32,
    /// True if the executor has sent Drain on this stream.
    pub(crate) draining: bool,
    pub(crate) outputs: Vec<pb::Output>,
    pub(crate) extensions: Vec<pb::Extension>,
    /// Attempts whose completion was answered.
    pub(crate) settled: usize,
    last_token: u64,
}

impl Book {
    pub(crate) fn attempts(&self) -> impl Iterator<Item = (AttemptId, &Attempt)> {
        self.attempts.iter().map(|(id, attempt)| (*id, attempt))
    }

    /// An attempt that was offered.
    pub(crate) fn of(&self, id: AttemptId) -> &Attempt {
        &self.attempts[&id]
    }

    /// Notes an offer.
    pub(crate) fn offered(&mut self, grant: pb::Grant) -> AttemptId {
        let id = AttemptId { run: grant.run_id, number: grant.attempt };
        self.credits = self.credits.saturating_sub(1);
        self.attempts.entry(id).or_default().grant = grant;
        id
    }

    /// Forgets the lease of an attempt that was handed back. Its next Begin gets a new one.
    pub(crate) fn handed_back(&mut self, id: AttemptId) {
        if let Some(token) = self.attempts.remove(&id).and_then(|attempt| attempt.token) {
            self.by_token.remove(&token);
        }
    }

    /// Notes a new stream.
    pub(crate) fn dialled(&mut self, first: Option<pb::executor_message::Message>) -> Result<(), Breach> {
        let Some(pb::executor_message::Message::Hello(hello)) = first else {
            return Err(Breach::new(
                "DIAL-2",
                "Hello as the first message of a stream",
                format!("it was {first:?}"),
            ));
        };
        let is_known = self.streams == 0 || self.hello.executor_id == hello.executor_id;
        let ids = format!("{:?} after {:?}", hello.executor_id, self.hello.executor_id);
        check(
            "DIAL-2",
            is_known && !hello.executor_id.is_empty(),
            "one id on all streams of the process",
            ids,
        )?;
        for held in &hello.held {
            let is_lease = self.by_token.get(&held.fencing_token).is_some_and(|id| id.run == held.run_id);
            let happened = format!("it names run {} with token {}", held.run_id, held.fencing_token);
            check("DIAL-3", is_lease, "Hello names leases that the leader gave", happened)?;
        }
        for (id, attempt) in self.attempts.iter().filter(|(_, attempt)| attempt.is_held()) {
            let is_named = hello.held.iter().any(|held| Some(held.fencing_token) == attempt.token);
            let expected = "Hello names every lease whose completion is not acknowledged";
            check("DIAL-3", is_named, expected, format!("run {} is missing in {:?}", id.run, hello.held))?;
        }
        (self.hello, self.credits, self.draining) = (hello, 0, false);
        self.streams += 1;
        Ok(())
    }

    /// Notes credit.
    pub(crate) fn credited(&mut self, count: u32) -> Result<(), Breach> {
        self.credits = self.credits.saturating_add(count);
        let happened =
            format!("{} offers are allowed at once, with {} slots", self.credits, self.hello.slots);
        check("GRANT-2", self.credits <= self.hello.slots, "no more credit than slots", happened)
    }

    /// Notes a request to begin. Returns the attempt if it was offered.
    pub(crate) fn asked(&mut self, begin: &pb::Begin) -> Option<AttemptId> {
        let id = AttemptId { run: begin.run_id, number: begin.attempt };
        self.attempts.get_mut(&id)?.asked += 1;
        Some(id)
    }

    pub(crate) fn declined(&mut self, run: u64) {
        let attempts = AttemptId { run, number: 0 }..=AttemptId { run, number: u32::MAX };
        if let Some((_, attempt)) = self.attempts.range_mut(attempts).next_back() {
            attempt.declined += 1;
        }
    }

    /// Commits a lease. A repeated request gets the token of the first one.
    pub(crate) fn lease(&mut self, id: AttemptId) -> u64 {
        let attempt = self.attempts.get_mut(&id).expect("only offered attempts are leased");
        if let Some(token) = attempt.token {
            return token;
        }
        // The distance lets an executor that counts by itself be caught.
        self.last_token += 1 + id.run % 7;
        attempt.token = Some(self.last_token);
        self.by_token.insert(self.last_token, id);
        self.last_token
    }

    /// Notes an answer with a token.
    pub(crate) fn answered(&mut self, id: AttemptId) {
        self.attempts.get_mut(&id).expect("only offered attempts are answered").answered += 1;
    }

    /// Notes a completion.
    pub(crate) fn reported(&mut self, report: &pb::Completion, now: Instant) -> Result<AttemptId, Breach> {
        let pb::Completion { run_id, fencing_token, .. } = *report;
        let id = self.by_token.get(&fencing_token).copied().filter(|id| id.run == run_id);
        let attempt = id.and_then(|id| Some((id, self.attempts.get_mut(&id)?)));
        let Some((id, attempt)) = attempt.filter(|(_, attempt)| attempt.answered > 0) else {
            let happened = format!("run {run_id} with token {fencing_token}, which was never given");
            return Err(Breach::new("RESULT-1", "completions of leases that the leader gave", happened));
        };
        let has_result = report.result() != Ending::Unspecified;
        check("RESULT-2", has_result, "a completion with a result", format!("run {run_id} has none"))?;
        let sizes = (report.message.len(), report.output_tail.len());
        let happened = format!("run {run_id} has {} and {} bytes", sizes.0, sizes.1);
        let is_short = sizes.0 <= MESSAGE_BYTES_MAX && sizes.1 <= OUTPUT_BYTES_MAX;
        check("RESULT-3", is_short, "a message of at most 1 KiB and at most 64 KiB of output", happened)?;
        if let Some((_, first)) = attempt.reports.first() {
            let again = pb::Completion { ended_ago_ms: first.ended_ago_ms, ..report.clone() };
            let happened = format!("first {}, then {}", words(first), words(report));
            check("RESULT-1", again == *first, "an equal completion when it is repeated", happened)?;
        }
        attempt.reports.push((now, report.clone()));
        Ok(id)
    }

    /// Notes an acknowledgement.
    pub(crate) fn acknowledged(&mut self, id: AttemptId) {
        let attempt = self.attempts.get_mut(&id).expect("only offered attempts are acknowledged");
        attempt.acknowledged += 1;
        self.settled += usize::from(attempt.acknowledged == 1);
    }

    /// Reads a line of the executor. Others than those of its code are ignored.
    pub(crate) fn wrote(&mut self, line: &str) -> Result<(), Breach> {
        let mut words = line.split(' ');
        let (Some(verb @ ("began" | "ended")), Some(run), Some(token), None) =
            (words.next(), words.next(), words.next(), words.next())
        else {
            return Ok(());
        };
        let id = token.parse().ok().and_then(|token: u64| self.by_token.get(&token)).copied();
        let attempt = id.and_then(|id| self.attempts.get_mut(&id));
        let given = attempt.filter(|attempt| attempt.answered > 0 && attempt.grant.run == run);
        let Some(attempt) = given else {
            return Err(Breach::new(
                "BEGIN-1",
                "code starts with the token that its run was given",
                format!("`{line}`"),
            ));
        };
        if verb == "ended" {
            attempt.ended += 1;
            return Ok(());
        }
        attempt.began += 1;
        check(
            "BEGIN-2",
            attempt.began == 1,
            "the code of an attempt starts once",
            format!("a second `{line}`"),
        )
    }

    /// Checks what can be known only once the process has ended.
    pub(crate) fn closed(&self) -> Result<(), Breach> {
        for (id, attempt) in &self.attempts {
            let is_settled = attempt.answered == 0 || attempt.acknowledged > 0;
            let expected = "no process ends with a lease that is not acknowledged: its run becomes UNKNOWN";
            check("DRAIN-3", is_settled, expected, format!("run {} had one", id.run))?;
            let Some(report) = attempt.report() else { continue };
            let ran = matches!(report.result(), Ending::Succeeded | Ending::Failed | Ending::TimedOut);
            let happened = format!("run {} is {}, and its code never started", id.run, words(report));
            check("RESULT-2", !ran || attempt.began > 0, "a result of code that ran", happened)?;
        }
        Ok(())
    }
}

/// A completion in a few words.
pub(crate) fn words(report: &pb::Completion) -> String {
    let pb::Completion { run_id, fencing_token, exit_code, message, ended_ago_ms, .. } = report;
    let code = exit_code.map_or(String::new(), |code| format!(" code {code}"));
    let message: String = message.chars().take(80).collect();
    let bytes = report.output_tail.len();
    let detail = Some(report.detail()).filter(|detail| *detail != pb::completion::Detail::Unspecified);
    let detail = detail.map_or(String::new(), |detail| format!(" {}", detail.as_str_name()));
    format!(
        "{}{detail}{code} {message:?} (run {run_id}, token {fencing_token}, {bytes} bytes of output, {ended_ago_ms} ms ago)",
        report.result().as_str_name()
    )
}
