//! The attribute of a test that waits for something. The test fails if it does not end, so each of its waits has a limit.
//!
//! | attribute | the test runs |
//! |---|---|
//! | `#[belfry_limit::test]` | as with `#[test]`, or as with `#[tokio::test]` if it is `async` |
//! | `#[belfry_limit::test(paused)]` | on tokio's paused time, which jumps to the next timer when all tasks wait |
//! | `#[belfry_limit::test(threads = 2)]` | on a runtime with so many threads |
//!
//! Paused time also jumps while a task waits for a socket, a process or a thread of its own. It stands still for `spawn_blocking`.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Limit on the machine's clock. It only ends a test that hangs, so it is many times what the slowest one needs.
const REAL_SECONDS: u64 = 600;
/// Limit on paused time, which a test that hangs reaches much sooner.
const PAUSED_SECONDS: u64 = 3600;

/// Makes a function a test with a limit.
///
/// The body runs on a thread of its own. So the limit also holds for a body that blocks, or that spins and keeps paused time from
/// passing. That thread and its child processes are not stopped.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let mut head: Vec<TokenTree> = function.into_iter().collect();
    let Some(body @ TokenTree::Group(_)) = head.pop() else { panic!("a test is a function") };
    let word =
        head.iter().position(|token| matches!(token, TokenTree::Ident(it) if it.to_string() == "async"));
    let mut inner = code("let body = ");
    if let Some(word) = word {
        head.remove(word);
        inner.extend(code("async"));
        inner.extend([body]);
        inner.extend(code(&on_runtime(&arguments.to_string())));
    } else {
        assert!(arguments.is_empty(), "only an asynchronous test takes an argument");
        inner.extend(code("||"));
        inner.extend([body]);
        inner.extend(code("; body()"));
    }
    let mut outer = code("let test: fn() -> _ = ||");
    outer.extend([block(inner)]);
    outer.extend(code(&on_thread()));
    code("#[::core::prelude::v1::test]").into_iter().chain(head).chain([block(outer)]).collect()
}

/// The code that runs the future `body`. It is boxed, so that the runtime is compiled once for all tests of a crate.
fn on_runtime(arguments: &str) -> String {
    let limited = format!(
        r#"async {{
            let ended = ::tokio::time::timeout(::std::time::Duration::from_secs({PAUSED_SECONDS}), body).await;
            ended.unwrap_or_else(|_| panic!("the test has not ended after {PAUSED_SECONDS} seconds of paused time"))
        }}"#
    );
    let (builder, future) = match arguments.split_once('=') {
        None if arguments.is_empty() => ("new_current_thread()".to_owned(), "body"),
        None if arguments == "paused" => ("new_current_thread().start_paused(true)".to_owned(), &*limited),
        Some((name, count)) if name.trim() == "threads" => {
            (format!("new_multi_thread().worker_threads({count})"), "body")
        }
        None | Some(_) => panic!("the argument is `paused` or `threads = N`"),
    };
    let boxed = "::std::pin::Pin<Box<dyn ::std::future::Future<Output = _>>>";
    format!(
        r#";
        let body: {boxed} = Box::pin(body);
        let future: {boxed} = Box::pin({future});
        ::tokio::runtime::Builder::{builder}.enable_all().build().expect("a runtime").block_on(future)"#
    )
}

/// The code that runs the function `test`.
fn on_thread() -> String {
    format!(
        r#";
        let (running, ended) = ::std::sync::mpsc::channel::<()>();
        let test: Box<dyn FnOnce() -> _ + Send> = Box::new(move || {{
            let _running = running;
            test()
        }});
        let name = ::std::thread::current().name().unwrap_or_default().to_owned();
        let thread = ::std::thread::Builder::new().name(name).spawn(test).expect("a thread");
        let waited = ended.recv_timeout(::std::time::Duration::from_secs({REAL_SECONDS}));
        assert!(
            waited != Err(::std::sync::mpsc::RecvTimeoutError::Timeout),
            "the test has not ended after {REAL_SECONDS} seconds"
        );
        thread.join().unwrap_or_else(|panic| ::std::panic::resume_unwind(panic))"#
    )
}

fn code(text: &str) -> TokenStream {
    text.parse().expect("the text is Rust")
}

fn block(code: TokenStream) -> TokenTree {
    Group::new(Delimiter::Brace, code).into()
}
