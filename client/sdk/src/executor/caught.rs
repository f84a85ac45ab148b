//! Calls of users' code beside a handler: observers, and copies of outputs. A panic there ends no attempt.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs such code. After a panic, which the panic hook reports, the answer is the default.
pub(super) fn caught<T: Default>(code: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(code)).unwrap_or_default()
}

/// The message of a panic.
pub(super) fn message_of(panic: &(dyn Any + Send)) -> String {
    let words = panic.downcast_ref::<&str>().map(|words| (*words).to_owned());
    words.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no message".to_owned())
}
