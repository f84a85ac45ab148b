//! The table of API methods: the node that answers each, its limits, and the right that it needs.
//!
//! The build writes [`METHODS`] and the implementations of [`Mutation`] from the option `belfry.v1.method` that each
//! method has in the contract.

/// The node that answers a method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// The node that received the call, even without a leader.
    Here,
    /// The leader.
    Leader,
    /// The leader, or the node that received the call if the caller accepts a stale read.
    LeaderUnlessStale,
}

/// The limits that apply to a method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Counts as a call and has a deadline.
    Call,
    /// Has a deadline but no concurrency limit: an overloaded node must still report its health.
    Probe,
    /// A stream without a time limit.
    Stream,
    /// An executor stream. It has no time limit, and takes precedence over calls because runs depend on it.
    Executor,
}

/// The right that a caller needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Needs {
    /// None at all, not even a token.
    Nothing,
    /// A token of any account.
    Known,
    /// The right to view the namespaces that the request names. The handler judges it (ACCESS-3).
    View,
    /// The right to run in the namespaces that the request names. The handler judges it.
    Run,
    /// The right to edit the namespaces that the request names. The handler judges it.
    Edit,
    /// The right to execute the runs of a pool. The session judges it.
    Execute,
    /// To be an administrator.
    Admin,
}

/// A method.
#[derive(PartialEq, Eq, Debug)]
pub struct Method {
    /// Its path in gRPC: `/belfry.v1.RunService/GetRun`.
    pub path: &'static str,
    /// The node that answers it.
    pub place: Place,
    /// Its limits.
    pub kind: Kind,
    /// The right that its caller needs.
    pub needs: Needs,
    /// True if it changes something. Dashboards and probes make the other calls all the time.
    pub is_change: bool,
}

impl Method {
    /// Returns the name in metrics and spans: the last part of the path.
    pub fn name(&self) -> &'static str {
        self.path.rsplit('/').next().unwrap_or(self.path)
    }

    /// Returns true for methods of the contract, but for the streams of executors.
    pub fn is_of_callers(&self) -> bool {
        self.path.starts_with("/belfry.") && self.kind != Kind::Executor
    }
}

/// The request of a change, with an id by which nodes recognise a second try.
pub trait Mutation: prost::Message {
    /// The kind of the request: two kinds with the same fields are different requests.
    const NAME: &'static str;
    /// The request id that the client chose.
    fn request_id(&mut self) -> &mut String;
    /// Returns true if the request is only to be checked.
    fn validate_only(&self) -> bool;
}

macro_rules! mutation {
    ($request:ident) => {
        impl Mutation for crate::v1::$request {
            const NAME: &'static str = stringify!($request);

            fn request_id(&mut self) -> &mut String {
                &mut self.request_id
            }

            fn validate_only(&self) -> bool {
                self.validate_only
            }
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/methods.rs"));
