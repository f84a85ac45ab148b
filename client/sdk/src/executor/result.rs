//! The results that handlers may return, as outcomes of a run.

use std::error::Error;
use std::fmt;

use super::handler::Outcome;

/// A result that says how an attempt ended: an [`Outcome`], `()` for a success, or a `Result` of one of them.
///
/// Any error is a failure, also `anyhow::Error`. Its message has the causes, too. [`NonRetryable`] says that a retry is
/// useless.
///
/// A value whose code has not run yet is no result:
///
/// ```compile_fail,E0277
/// belfry_sdk::executor::IntoOutcome::into_outcome((1..10).map(|page| println!("{page}")));
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not say how a run ended",
    note = "a handler returns an `Outcome`, `()`, or a `Result` of one of them"
)]
pub trait IntoOutcome {
    /// The outcome.
    fn into_outcome(self) -> Outcome;
}

impl IntoOutcome for Outcome {
    fn into_outcome(self) -> Outcome {
        self
    }
}

impl IntoOutcome for () {
    fn into_outcome(self) -> Outcome {
        Outcome::Succeeded
    }
}

impl<T: IntoOutcome, E: Into<Box<dyn Error + Send + Sync>>> IntoOutcome for Result<T, E> {
    fn into_outcome(self) -> Outcome {
        match self {
            Ok(done) => done.into_outcome(),
            Err(error) => failure(&*error.into()),
        }
    }
}

/// A result that is not yet an [`Outcome`]. The compiler tells functions that return one from a [`super::Handler`] by it.
pub trait OtherResult: IntoOutcome {}

impl OtherResult for () {}

impl<T, E> OtherResult for Result<T, E> where Self: IntoOutcome {}

impl OtherResult for <fn() -> ! as Returns>::Type {}

/// For code that only panics or loops for ever, whose type is `!`. That type has no name yet, except as the result of a
/// function.
impl IntoOutcome for <fn() -> ! as Returns>::Type {
    fn into_outcome(self) -> Outcome {
        self
    }
}

/// Names the result of a function.
#[doc(hidden)]
pub trait Returns {
    /// The result.
    type Type;
}

impl<T> Returns for fn() -> T {
    type Type = T;
}

/// An error that no retry can mend: the retries of the schedule do not apply. It may be the cause of other errors.
///
/// ```
/// # use belfry_sdk::{NonRetryable, RunContext};
/// # async fn address_of(_: u64) -> anyhow::Result<Option<String>> { Ok(None) }
/// async fn invoice(run: RunContext, customer: u64) -> anyhow::Result<()> {
///     // A database that does not answer is tried again. A customer who does not exist is not.
///     let address = address_of(customer).await?.ok_or(NonRetryable::new("there is no such customer"))?;
///     run.output.line(&format!("to {address}"));
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub struct NonRetryable(Marked);

/// Every `NonRetryable` has this one as its source. `anyhow` hides the type of an error, and not those of its sources.
#[derive(Debug)]
struct Marked(Box<dyn Error + Send + Sync>);

impl NonRetryable {
    /// Takes a text or any error.
    pub fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(Marked(error.into()))
    }
}

impl fmt::Display for NonRetryable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.0.fmt(f)
    }
}

impl Error for NonRetryable {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.0)
    }
}

impl fmt::Display for Marked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a retry would not help")
    }
}

impl Error for Marked {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}

/// A failure with the message of an error and of its sources.
fn failure(error: &(dyn Error + 'static)) -> Outcome {
    let (mut message, mut is_final) = (error.to_string(), false);
    let mut source = error.source();
    while let Some(error) = source {
        if error.is::<Marked>() {
            is_final = true;
        } else {
            let text = error.to_string();
            // Many errors repeat their source.
            if !message.contains(&text) {
                message = format!("{message}: {text}");
            }
        }
        source = error.source();
    }
    let failure = Outcome::failed(message);
    if is_final { failure.non_retryable() } else { failure }
}

#[cfg(test)]
mod tests {
    use anyhow::Context as _;

    use super::*;

    fn refused() -> std::io::Error {
        std::io::Error::other("connection refused")
    }

    #[test]
    fn results_are_outcomes() {
        let failed = Outcome::failed;
        assert_eq!(().into_outcome(), Outcome::Succeeded);
        assert_eq!(Ok::<_, std::io::Error>(failed("x")).into_outcome(), failed("x"));
        assert_eq!(Err::<(), _>(refused()).into_outcome(), failed("connection refused"));
        assert_eq!(Err::<(), _>("no room").into_outcome(), failed("no room"));
        let error: anyhow::Result<()> = Err(refused()).context("cannot ask the bank").context("customer 7");
        assert_eq!(error.into_outcome(), failed("customer 7: cannot ask the bank: connection refused"));
    }

    #[test]
    fn an_error_can_say_that_a_retry_is_useless() {
        let is_final = |result: anyhow::Result<()>, text: &str| {
            assert_eq!(result.into_outcome(), Outcome::failed(text).non_retryable());
        };
        is_final(Err(NonRetryable::new("no such customer").into()), "no such customer");
        is_final(Err(NonRetryable::new(refused())).context("at last"), "at last: connection refused");
        let caused = anyhow::Error::new(refused()).context("closed");
        is_final(Err(NonRetryable::new(caused).into()), "closed: connection refused");
        assert_eq!(
            Err::<(), _>(NonRetryable::new("plain")).into_outcome(),
            Outcome::failed("plain").non_retryable()
        );
    }
}
