//! Functions as handlers: those that take their payload as a value, and those that return another result than an outcome.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use super::context::RunContext;
use super::handler::{Handler, Outcome};
use super::result::{IntoOutcome, NonRetryable, OtherResult};

/// Everything that an executor takes as a handler:
///
/// - an async function of [`RunContext`], which finds its payload there
/// - an async function of [`RunContext`] and an input, which is the payload, read as JSON. If it cannot be read, the run
///   fails without a retry, and its message names the field.
/// - a value of a type that is a [`Handler`]
///
/// The functions return an [`Outcome`], `()`, or a `Result` of one of them: see [`IntoOutcome`].
///
/// `Kind` tells them apart, and follows from the handler.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a handler",
    note = "a handler is an async function of `RunContext`, or of `RunContext` and an input that serde can read",
    note = "it returns an `Outcome`, `()`, or a `Result` of one of them, and its future must be `Send`"
)]
pub trait IntoHandler<Kind> {
    /// The handler.
    type Handler: Handler;

    /// Makes the handler.
    fn into_handler(self) -> Self::Handler;
}

/// A handler that reads its payload by itself.
#[derive(Debug)]
pub struct ByItself;

impl<H: Handler> IntoHandler<ByItself> for H {
    type Handler = H;

    fn into_handler(self) -> H {
        self
    }
}

/// A function that returns another result than an [`Outcome`].
#[derive(Debug)]
pub struct Returning<F>(F);

impl<F, R> IntoHandler<Returning<()>> for F
where
    F: Fn(RunContext) -> R + Send + Sync + 'static,
    R: Future<Output: OtherResult> + Send,
{
    type Handler = Returning<F>;

    fn into_handler(self) -> Self::Handler {
        Returning(self)
    }
}

impl<F, R> Handler for Returning<F>
where
    F: Fn(RunContext) -> R + Send + Sync + 'static,
    R: Future<Output: OtherResult> + Send,
{
    async fn run(&self, run: RunContext) -> Outcome {
        self.0(run).await.into_outcome()
    }
}

/// A function and the type of its input.
#[derive(Debug)]
pub struct WithInput<F, I>(F, PhantomData<fn() -> I>);

impl<F, I, R> IntoHandler<WithInput<(), I>> for F
where
    F: Fn(RunContext, I) -> R + Send + Sync + 'static,
    I: DeserializeOwned + Send + 'static,
    R: Future<Output: IntoOutcome> + Send,
{
    type Handler = WithInput<F, I>;

    fn into_handler(self) -> Self::Handler {
        WithInput(self, PhantomData)
    }
}

impl<F, I, R> Handler for WithInput<F, I>
where
    F: Fn(RunContext, I) -> R + Send + Sync + 'static,
    I: DeserializeOwned + Send + 'static,
    R: Future<Output: IntoOutcome> + Send,
{
    async fn run(&self, run: RunContext) -> Outcome {
        match run.input() {
            Ok(input) => self.0(run, input).await.into_outcome(),
            Err(error) => Err::<(), _>(error).into_outcome(),
        }
    }
}

/// Reads JSON. No payload stands for `null`.
pub(super) fn read<I: DeserializeOwned>(payload: &[u8]) -> Result<I, NonRetryable> {
    let json = if payload.is_empty() { b"null" } else { payload };
    let mut reader = serde_json::Deserializer::from_slice(json);
    let read = serde_path_to_error::deserialize(&mut reader);
    let read = read.map_err(|error| match error.path().to_string().as_str() {
        // The whole input, or a field that is missing, which the error names.
        "." => error.into_inner().to_string(),
        path => format!("{path}: {}", error.inner()),
    });
    let input = read.and_then(|input| reader.end().map(|()| input).map_err(|error| error.to_string()));
    input.map_err(|why| match payload {
        [] => NonRetryable::new("the schedule gives no input, and its handler needs one"),
        _some => NonRetryable::new(format!("the input cannot be read: {why}")),
    })
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Order {
        customer: u64,
        lines: Vec<Line>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Line {
        price: u32,
    }

    #[test]
    fn an_input_that_cannot_be_read_names_its_field() {
        let order = Order { customer: 7, lines: vec![Line { price: 5 }] };
        assert_eq!(read::<Order>(br#"{"customer":7,"lines":[{"price":5}]}"#).unwrap(), order);
        for (payload, why) in [
            (
                r#"{"customer":7,"lines":[{"price":"5"}]}"#,
                "lines[0].price: invalid type: string \"5\", expected u32",
            ),
            (r#"{"lines":[]}"#, "missing field `customer`"),
            ("null", "invalid type: null, expected struct Order"),
            (r#"{"customer":7,"lines":[]} x"#, "trailing characters"),
        ] {
            let error = read::<Order>(payload.as_bytes()).unwrap_err().to_string();
            assert!(error.starts_with(&format!("the input cannot be read: {why}")), "{error}");
        }
        let error = read::<Order>(b"").unwrap_err().to_string();
        assert_eq!(error, "the schedule gives no input, and its handler needs one");
    }

    async fn outcome<Kind>(handler: impl IntoHandler<Kind>, payload: &'static str) -> Outcome {
        let RunContext { run, .. } = RunContext::trial();
        handler.into_handler().run(RunContext::for_trial(run, payload)).await
    }

    async fn plain(_: RunContext) -> Outcome {
        Outcome::failed("plain")
    }

    async fn fallible(run: RunContext) -> anyhow::Result<()> {
        let count: u8 = run.input()?;
        anyhow::ensure!(count > 0, "nothing to do");
        Ok(())
    }

    async fn typed(_: RunContext, order: Order) -> Result<(), String> {
        Err(format!("customer {}", order.customer))
    }

    struct OwnType;

    impl Handler for OwnType {
        async fn run(&self, _: RunContext) -> Outcome {
            Outcome::failed("own type")
        }
    }

    #[belfry_limit::test]
    async fn functions_of_all_kinds_are_handlers() {
        let failed = |message: &str| Outcome::failed(message);
        assert_eq!(outcome(plain, "").await, failed("plain"));
        assert_eq!(outcome(OwnType, "").await, failed("own type"));
        assert_eq!(outcome(fallible, "1").await, Outcome::Succeeded);
        assert_eq!(outcome(fallible, "0").await, failed("nothing to do"));
        assert_eq!(outcome(typed, r#"{"customer":7,"lines":[]}"#).await, failed("customer 7"));
        for unreadable in [outcome(fallible, "x").await, outcome(typed, "x").await] {
            assert!(matches!(unreadable, Outcome::FailedForGood { .. }), "{unreadable:?}");
        }
        assert_eq!(outcome(async |_: RunContext| {}, "").await, Outcome::Succeeded);
        assert_eq!(outcome(|_| async { Outcome::failed("closure") }, "").await, failed("closure"));
        assert_eq!(
            outcome(|_: RunContext, n: u8| async move { Outcome::failed(n.to_string()) }, "5").await,
            failed("5")
        );
        let _compiles = async || outcome(async |_: RunContext| panic!("it never returns"), "").await;
    }

    #[test]
    fn no_payload_is_no_input() {
        read::<()>(b"").unwrap();
        assert_eq!(read::<Option<u8>>(b"").unwrap(), None);
    }
}
