//! A short backlog of due runs without an executor. The long form, which looks at memory, is `overload backlog`.

use tokio::process::Command;

pub(crate) async fn what_nobody_carries_out_stays_due_and_rows_stay_within_their_limit() {
    let program = env!("CARGO_BIN_EXE_overload");
    // The test makes 15 000 rows. The retention may not have dropped those of the last ten seconds yet.
    let load = ["backlog", "--due", "500", "--cron", "* * * * * *", "--seconds", "30"];
    let limits = ["--rows-max", "1500", "--rows-beyond", "7000", "--answered-within-ms", "10000"];
    let output = Command::new(program).args(load).args(limits).output().await.unwrap();
    let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    println!("{}", said[0]);
    assert!(output.status.success(), "{said:?}");
}
