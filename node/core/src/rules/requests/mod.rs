//! Requests: each is answered once, and its change goes into the audit.
//!
//! This folder owns [`Requests`].

mod answers;
mod audit;
mod subjects;

use std::collections::BTreeMap;

use crate::data::answer::Subject;
use crate::data::tables::{Answers, Counts, Noted};

pub(crate) use subjects::AuditSubject;

/// The answers to requests, and the audit.
#[derive(Clone, Default)]
pub(crate) struct Requests {
    answers: Answers,
    /// Changes of callers, by a sequence of their own.
    noted: Noted,
    /// Number of answers about a run or an object, which keep its record (API-2). A slot counts those about
    /// its schedule.
    answered: BTreeMap<Subject, u32>,
    /// Number of answers by the account whose name stands before the request id.
    answers_by_account: Counts,
    /// Those of them that are about a run.
    rows_by_account: Counts,
}
