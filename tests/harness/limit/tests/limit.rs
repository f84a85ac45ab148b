//! The limit ends a test, and a failure of the test reaches the harness.

use std::time::Duration;

#[belfry_limit::test(paused)]
#[should_panic = "the test has not ended after 3600 seconds of paused time"]
async fn a_wait_for_nothing_fails() {
    std::future::pending::<()>().await;
}

#[belfry_limit::test(paused)]
#[should_panic = "the test has not ended after 3600 seconds of paused time"]
async fn an_endless_poll_fails() {
    let mut polls = tokio::time::interval(Duration::from_secs(1));
    loop {
        polls.tick().await;
    }
}

#[belfry_limit::test(threads = 2)]
#[should_panic = "its own words"]
async fn a_panic_on_a_runtime_fails_the_test() {
    panic!("its own words");
}

#[belfry_limit::test]
#[should_panic = "its own words"]
fn a_panic_without_a_runtime_fails_the_test() {
    panic!("its own words");
}
