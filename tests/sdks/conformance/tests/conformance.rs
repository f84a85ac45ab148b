//! The judge finds no fault with the SDK, and each planted one in another executor.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use belfry_conformance::{ALL, Scenario, ScenarioResult, judge, rules};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Scenarios played at once. Most of them wait.
const AT_ONCE: usize = 8;

/// The executor on the SDK, and the one without.
const SDK: &str = env!("CARGO_BIN_EXE_conformance-executor");
const BARE: &str = env!("CARGO_BIN_EXE_bare-executor");

/// For each rule a scenario that notices when it is broken.
const NOTICED: [(&str, &str); 42] = [
    ("DIAL-1", "redirected"),
    ("DIAL-2", "leadership_moves"),
    ("DIAL-3", "leadership_moves"),
    ("DIAL-4", "leadership_moves"),
    ("DIAL-5", "newer_leader"),
    ("DIAL-6", "replaced_cluster"),
    ("DIAL-7", "mark_comes_back"),
    ("SET-1", "declares"),
    ("SET-2", "declares_to_old_cluster"),
    ("TOKEN-1", "tls_and_token"),
    ("TOKEN-2", "tls_of_another_cluster"),
    ("TOKEN-3", "token_replaced"),
    ("ALIVE-1", "computes"),
    ("ALIVE-2", "silent_leader"),
    ("GRANT-1", "unknown_handler"),
    ("GRANT-2", "succeeds"),
    ("GRANT-3", "other_namespace"),
    ("GRANT-4", "period_key"),
    ("BEGIN-1", "succeeds"),
    ("BEGIN-2", "offered_twice"),
    ("BEGIN-3", "begin_answer_lost"),
    ("BEGIN-4", "late_answer"),
    ("BEGIN-5", "lease_lost_unheard"),
    ("RESULT-1", "completion_lost"),
    ("RESULT-2", "fails"),
    ("RESULT-3", "long_texts"),
    ("RESULT-4", "completion_lost"),
    ("RESULT-5", "completion_refused"),
    ("RESULT-6", "ignores_cancel"),
    ("RESULT-7", "blocked"),
    ("RESULT-8", "result_unknown"),
    ("OUTPUT-1", "output_on_request"),
    ("TIMEOUT-1", "attempt_timeout"),
    ("EXTEND-1", "extended"),
    ("EXTEND-2", "extended_to_the_limit"),
    ("CANCEL-1", "older_token"),
    ("CANCEL-2", "cancelled"),
    ("CANCEL-3", "cancelled_before_begin"),
    ("CANCEL-4", "ignores_cancel"),
    ("DRAIN-1", "terminated"),
    ("DRAIN-2", "terminated"),
    ("DRAIN-3", "terminated_before_acknowledgement"),
];

/// Plays each scenario with its own program.
async fn play(
    stories: impl IntoIterator<Item = (&'static Scenario, Vec<String>)>,
) -> Vec<(Vec<String>, ScenarioResult)> {
    let room = Arc::new(Semaphore::new(AT_ONCE));
    let mut playing = JoinSet::new();
    for (scenario, program) in stories {
        let room = Arc::clone(&room);
        playing.spawn(async move {
            let _turn = room.acquire_owned().await.unwrap();
            let verdict = judge(scenario, &program).await.unwrap();
            (program, verdict)
        });
    }
    playing.join_all().await
}

/// Plays all scenarios. Returns the names of those that were skipped.
async fn passes(program: &str) -> Vec<&'static str> {
    let verdicts = play(ALL.iter().map(|scenario| (scenario, vec![program.to_owned()]))).await;
    let broken = verdicts.iter().filter(|(_, verdict)| verdict.breach.is_some());
    let broken: Vec<_> = broken.map(|(_, verdict)| verdict.to_string()).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    let skipped = verdicts.iter().filter(|(_, verdict)| verdict.skipped.is_some());
    let mut skipped: Vec<_> = skipped.map(|(_, verdict)| verdict.scenario).collect();
    skipped.sort_unstable();
    skipped
}

#[tokio::test]
async fn the_sdk_keeps_all_rules() {
    // A handler that returns an iterator or a stream does not compile.
    assert_eq!(passes(SDK).await, ["lazy_results"]);
}

#[tokio::test]
async fn an_executor_that_was_written_from_the_page_keeps_all_rules() {
    assert_eq!(passes(BARE).await, ["lazy_results", "output_on_request", "table_of_results"]);
}

#[tokio::test]
async fn an_executor_without_tls_is_skipped() {
    let scenario = ALL.iter().find(|scenario| scenario.name == "tls_and_token").unwrap();
    let program = ["env", "-u", "BELFRY_TOKEN_FILE", BARE].map(str::to_owned);
    let line = judge(scenario, &program).await.unwrap().to_string();
    assert!(line.starts_with("skipped ") && line.ends_with("ignores BELFRY_TOKEN_FILE"), "{line}");
}

#[tokio::test]
async fn a_result_that_differs_from_the_table_is_noticed() {
    let scenario = ALL.iter().find(|scenario| scenario.name == "table_of_results").unwrap();
    let program = ["env", "NEVER_LATE=1", SDK].map(str::to_owned);
    let breach = judge(scenario, &program).await.unwrap().breach.unwrap();
    assert_eq!(breach.expected, "the case `late:return` of proto/executors.md is SUCCEEDED");
}

#[tokio::test]
async fn each_broken_rule_is_noticed() {
    let rules: BTreeSet<_> = rules::all().map(|(id, _)| id).collect();
    assert_eq!(
        NOTICED.iter().map(|(rule, _)| *rule).collect::<BTreeSet<_>>(),
        rules,
        "a fault for each rule"
    );
    let stories = NOTICED.iter().map(|(rule, name)| {
        let scenario = ALL.iter().find(|scenario| scenario.name == *name).unwrap();
        (scenario, vec![BARE.to_owned(), (*rule).to_owned()])
    });
    let missed = play(stories).await.into_iter().filter_map(|(program, verdict)| {
        let noticed = verdict.breach.as_ref().map(|breach| breach.rule);
        (noticed != Some(program[1].as_str())).then(|| format!("{} was broken, and:\n{verdict}", program[1]))
    });
    let missed: Vec<_> = missed.collect();
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

#[tokio::test]
async fn a_program_that_is_no_executor_is_not_judged() {
    for (program, words) in
        [("/no/such/program", "cannot start the executor"), ("true", "the executor dials none of")]
    {
        let error = judge(&ALL[0], &[program.to_owned()]).await.unwrap_err().to_string();
        assert!(error.starts_with(words), "{error}");
    }
}

/// The sources of the judge.
fn sources() -> String {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let folders = [src.clone(), src.join("stage"), src.join("scenarios")];
    let files = folders.map(|folder| fs::read_dir(folder).unwrap());
    let files = files.into_iter().flatten().map(|file| file.unwrap().path()).filter(|path| path.is_file());
    files.map(|path| fs::read_to_string(path).unwrap()).collect()
}

#[test]
fn the_judge_knows_no_rule_that_the_page_does_not_have() {
    let is_id = |text: &&str| {
        let parts = text.split_once('-');
        parts.is_some_and(|(group, number)| {
            group.len() > 3
                && group.bytes().all(|byte| byte.is_ascii_uppercase())
                && number.parse::<u32>().is_ok()
        })
    };
    let sources = sources();
    let unknown: BTreeSet<_> =
        sources.split('"').filter(is_id).filter(|id| rules::text(id).is_none()).collect();
    assert!(unknown.is_empty(), "not in proto/executors.md: {unknown:?}");
}
