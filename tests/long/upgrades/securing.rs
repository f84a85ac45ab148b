//! A running cluster gets its key.

use std::path::Path;

use belfry_tests::securing::secure;

pub(crate) async fn a_running_cluster_is_secured_without_a_failed_call() {
    let program = Path::new(env!("CARGO_BIN_EXE_rolling"));
    let report = Box::pin(secure(program, None, 100)).await.unwrap();
    println!("{} operations, {}", report.operations, report.verdict);
    assert_eq!(report.failures, Vec::<String>::new());
    assert_eq!((report.verdict.lost, report.verdict.doubled), (0, 0));
}
