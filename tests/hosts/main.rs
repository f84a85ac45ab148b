//! Tests that need more than Rust: root, a browser, docker, or the tools that `.ci/needs --all` installs.
//!
//! A test whose need is missing fails, and names the need.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod causes;
mod endings;
mod logins;
mod namespaces;
mod notify;
mod page;
mod proxies;
mod receivers;
mod timers;
mod users;
