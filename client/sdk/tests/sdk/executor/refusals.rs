//! An executor that the cluster refuses says so.

use std::sync::{Arc, Mutex};

use super::*;

/// The lines of a log.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Lines {
    fn write(&mut self, text: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(text)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Lines {
    fn errors(&self) -> Vec<String> {
        let text = String::from_utf8(self.0.lock().unwrap().clone()).unwrap();
        text.lines().filter(|line| line.contains("ERROR")).map(str::to_owned).collect()
    }
}

#[belfry_limit::test(paused)]
async fn a_refused_or_expired_token_is_one_error_in_the_log() {
    let lines = Lines::default();
    let writer = lines.clone();
    // With a single subscriber, tracing would ask that of whichever thread reaches a line first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let _log = tracing::subscriber::set_default(
        tracing_subscriber::fmt().with_writer(move || writer.clone()).finish(),
    );
    let mut leader = FakeLeader::start().await;
    let builder =
        Executor::builder().all_namespaces().endpoints([leader.endpoint.as_str()]).dialer(in_memory());
    let executor = builder.handler("work", |_: RunContext| async { Outcome::Succeeded }).build().unwrap();
    let probe = executor.probe();
    let running = tokio::spawn(executor.run(std::future::pending()));

    let mut session = leader.session().await;
    let refusal = "account shop: the token expired".to_owned();
    session.say(Reply::Welcome(pb::Welcome { keep_alive_ms: 60_000, refusal, ..Default::default() })).await;
    session.hear().await;
    assert!(!probe.is_connected());
    drop(session);
    let mut session = leader.welcomed().await;
    session.hear().await;
    assert!(probe.is_connected());

    (0..3).for_each(|_| leader.refuse_next(Status::unauthenticated("the token 7 is unknown")));
    drop(session);
    leader.session().await;
    let errors = lines.errors();
    let [expired, revoked] = errors.as_slice() else { panic!("{errors:?}") };
    assert!(
        expired.contains("the token expired") && revoked.contains("the token 7 is unknown"),
        "{errors:?}"
    );
    running.abort();
}
