//! Tests of the judge: each builds facts, and checks the concerns.

use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_proto::v1 as pb;

use super::facts::{
    BlockedRun, Facts, Limit, NamedRun, Need, Node, SchedulePause, SlowRun, Suspect, UnknownRun, WaitingRun,
};
use super::{FailingChannel, LastToken, add_health, attention, concerns as judge, findings};
use crate::owed::EndedRun;
use crate::{OwedKind, OwedWork};

const MINUTE: i64 = 60_000;
const NOW: UnixMillis = UnixMillis(10_000 * MINUTE);

fn ago(minutes: i64) -> UnixMillis {
    UnixMillis(NOW.0 - minutes * MINUTE)
}

fn run(schedule: &str) -> NamedRun {
    (NOW, format!("namespaces/ops/schedules/{schedule}/runs/r"))
}

/// A schedule without any fault.
fn suspect(name: &str) -> Suspect {
    Suspect {
        id: belfry_core::ScheduleId(name.bytes().map(u64::from).sum()),
        name: format!("namespaces/ops/schedules/{name}"),
        need: Need { pool: "default".into(), handler: "command".into(), ..Default::default() },
        replace_step: None,
        roll_back_step: None,
        service: None,
        waiting: None,
        no_row_since: None,
        pause: None,
        blocked_run: None,
        owed: None,
        reported: None,
        owes_each: false,
        is_frozen: false,
        is_making_up: false,
        stopped_repair: None,
        failures_in_a_row: 0,
        may_recover: true,
        owed_at: None,
        is_late: false,
        slow: None,
        stale: None,
        doubled: None,
        merged: None,
        frozen: None,
        undecided: None,
        late: None,
        skipped: None,
        excused_or_open: Default::default(),
        is_outside: false,
        success_missed_at: None,
        ahead_until: None,
        lingering: Default::default(),
        holds_up: Default::default(),
    }
}

/// A schedule whose run has waited for so many minutes. After five of them it is overdue.
fn waiting(name: &str, pool: &str, minutes: i64) -> Suspect {
    let mut suspect = suspect(name);
    suspect.need.pool = pool.into();
    suspect.waiting = Some(WaitingRun {
        is_cluster_paused: false,
        run: run(name),
        since: ago(minutes),
        may_begin: true,
        is_overdue: minutes > 5,
        silent_upstream: None,
        limit: None,
    });
    suspect
}

fn limited(limit: Limit, suspect: Suspect) -> Suspect {
    let waiting = suspect.waiting.map(|waiting| WaitingRun { limit: Some(limit), ..waiting });
    Suspect { waiting, ..suspect }
}

/// A schedule whose latest period is owed.
fn owing(name: &str, owing: OwedKind, ended: EndedRun) -> Suspect {
    let ended = EndedRun { name: run(name).1, ..ended };
    let owed = OwedWork::one(&format!("namespaces/ops/schedules/{name}"), ago(30), owing, Some(ended));
    Suspect { owed: Some(owed.clone()), reported: Some(owed), ..suspect(name) }
}

fn failing(name: &str, message: &str) -> Suspect {
    let is_bare = message.starts_with("exit code") && !message.contains(':');
    let pattern = if is_bare { String::new() } else { crate::error_pattern::pattern(message) };
    let ended =
        EndedRun { state: pb::run::State::Failed, message: message.into(), pattern, ..EndedRun::default() };
    Suspect { failures_in_a_row: 3, ..owing(name, OwedKind::Failed, ended) }
}

fn expired(name: &str) -> Suspect {
    let ended = EndedRun {
        state: pb::run::State::Expired,
        reason: pb::run::Reason::StartDeadline,
        ..EndedRun::default()
    };
    owing(name, OwedKind::Missed, ended)
}

fn actions(concern: &pb::Concern) -> Vec<&str> {
    concern.steps.iter().map(|step| step.action().as_str_name()).collect()
}

fn executor(pool: &str, credits: u32) -> pb::ExecutorStatus {
    let handlers = vec!["command".into()];
    pb::ExecutorStatus { pool: pool.into(), handlers, credits, ..Default::default() }
}

/// A cluster that works, with an executor that has room in pool default.
fn facts(suspects: Vec<Suspect>) -> Facts {
    let executors = Some(vec![executor("default", 1)]);
    Facts { now: NOW, is_led: true, is_leader: true, executors, suspects, ..Default::default() }
}

/// Each concern as a line: its cause, its subject, the number of schedules, and the sentence.
fn lines(facts: &Facts) -> Vec<String> {
    let line = |concern: &pb::Concern| {
        let pb::Concern { subject, schedule_count, text, .. } = concern;
        format!("{} {subject:?} {schedule_count}: {text}", concern.cause().as_str_name())
    };
    judge(facts).iter().map(line).collect()
}

#[test]
fn late_schedules_share_one_cause_and_a_failure_does_not_end_it() {
    let late = |name: &str| {
        let (cause, text) = (pb::concern::Cause::NotDone, format!("{name} is late"));
        let end = if name == "a" { NOW.next() } else { NOW };
        let late = super::Late {
            cause,
            id: None,
            run: None,
            since: NOW,
            end,
            text,
            predicate: String::new(),
            steps: vec![],
        };
        Suspect { late: Some(late), ..suspect(name) }
    };
    let failed = Suspect {
        lingering: super::facts::Lingering { is_not_done: true, ..Default::default() },
        ..suspect("c")
    };
    let (id, suspects) = (failed.id.0, vec![late("a"), late("b"), failed]);
    let judgement =
        findings(&Facts { is_led: true, executors: Some(vec![]), suspects, ..Facts::default() }).unwrap();
    let texts: Vec<_> = judgement.found.iter().map(|finding| finding.concern.text.as_str()).collect();
    assert_eq!(texts, ["2 schedules are not done in time. For example, a is late"]);
    assert!(judgement.may_have_cause("AT_RISK", id) && judgement.may_have_cause("NOT_DONE", id));
}

#[test]
fn nothing_wrong_is_no_concern() {
    assert_eq!(judge(&facts(vec![suspect("a"), waiting("b", "default", 1)])), []);
}

#[test]
fn attention_2_a_pool_without_executors_is_one_concern() {
    let waiting = vec![waiting("a", "mainframe", 23), waiting("b", "mainframe", 1)];
    let concerns = judge(&facts(waiting));
    let [concern] = concerns.as_slice() else { panic!("{concerns:?}") };
    assert_eq!(concern.text, "2 schedules wait for an executor: none takes runs of pool mainframe");
    assert_eq!(concern.remedy, "Start an executor: `belfry executor --pool mainframe`");
    assert_eq!(concern.schedules, ["namespaces/ops/schedules/a", "namespaces/ops/schedules/b"]);
    assert_eq!(concern.since.map(|since| since.seconds * 1000), Some(ago(23).0));
    assert!(!concern.can_wait);
}

#[test]
fn attention_1_a_schedule_is_named_under_its_main_cause() {
    let everything = Suspect {
        success_missed_at: Some(ago(9)),
        owed: failing("a", "").owed,
        ..waiting("a", "mainframe", 23)
    };
    assert_eq!(
        lines(&facts(vec![everything])),
        ["NO_EXECUTOR \"mainframe\" 1: ops/a waits for an executor: none takes runs of pool mainframe"]
    );
    // A run that is slow is the reason why the next one waits.
    let mut behind = waiting("a", "default", 23);
    behind.waiting.as_mut().unwrap().may_begin = false;
    assert_eq!(
        lines(&facts(vec![behind.clone()])),
        ["OVERDUE \"namespaces/ops/schedules/a\" 1: ops/a has not begun in time: an earlier run is not over"]
    );
    behind.slow =
        Some(SlowRun { since: ago(3), run: run("a"), expected: Duration::from_secs(600), can_wait: false });
    assert_eq!(
        lines(&facts(vec![behind])),
        ["SLOW \"namespaces/ops/schedules/a\" 1: ops/a has been running for longer than 10m"]
    );
}

#[test]
fn a_pool_with_other_executors_lacks_the_handler() {
    let mut needs = waiting("a", "default", 1);
    needs.need.handler = "container".into();
    needs.need.labels = [("disk".to_owned(), "ssd".to_owned())].into();
    let concerns = judge(&facts(vec![needs]));
    assert_eq!(
        (concerns[0].text.as_str(), concerns[0].remedy.as_str()),
        (
            "ops/a waits for an executor with container and disk=ssd: pool default has none",
            "Start an executor: `belfry executor --container docker --pool default --label disk=ssd`"
        )
    );
}

#[test]
fn an_executor_that_drains_takes_nothing() {
    let mut facts = facts(vec![waiting("a", "default", 1)]);
    facts.executors.as_mut().unwrap()[0].draining = true;
    assert_eq!(judge(&facts)[0].cause(), pb::concern::Cause::NoExecutor);
}

#[test]
fn limits_are_reported_once_a_run_is_overdue_and_pauses_of_pools_at_once() {
    let paused = Limit::PoolPaused { actor: "ann".into(), reason: "migration".into() };
    let full = Limit::PoolSlots(4);
    let namespace = Limit::NamespaceRuns { namespace: "ops".into(), max: 9 };
    let young = |limit: &Limit| limited(limit.clone(), waiting("a", "default", 1));
    assert_eq!(
        lines(&facts(vec![young(&paused), young(&full), young(&namespace)])),
        ["POOL_PAUSED \"default\" 1: ops/a waits for pool default, which is paused by ann: migration"]
    );
    let old = |limit: &Limit, name: &str| limited(limit.clone(), waiting(name, "default", 9));
    assert_eq!(
        lines(&facts(vec![old(&full, "a"), old(&full, "b"), old(&namespace, "c")])),
        [
            "NO_SLOT \"default\" 2: 2 schedules wait for a slot of pool default, and all 4 are in use",
            "OVERDUE \"namespaces/ops\" 1: ops/c waits for namespace ops, which may run 9 at once",
        ]
    );
}

#[test]
fn executors_may_be_busy_or_unknown_or_innocent() {
    let overdue = || vec![waiting("a", "default", 9)];
    let busy = Facts { executors: Some(vec![executor("default", 0)]), ..facts(overdue()) };
    let unknown = Facts { executors: None, ..facts(overdue()) };
    assert_eq!(
        [lines(&busy), lines(&unknown), lines(&facts(overdue()))].concat(),
        [
            "NO_SLOT \"default\" 1: ops/a waits for a free slot in pool default, and all its executors are busy",
            "OVERDUE \"default\" 1: ops/a waits for an executor or a free slot in pool default",
            "OVERDUE \"namespaces/ops/schedules/a\" 1: ops/a has not begun in time",
        ]
    );
}

#[test]
fn schedules_that_fail_with_one_message_have_one_cause() {
    let down = "connection refused: db-1";
    let failing = vec![
        failing("a", down),
        failing("b", down),
        failing("c", "exit code 1"),
        failing("d", "exit code 1"),
        failing("e", "no space left"),
    ];
    assert_eq!(
        lines(&facts(failing)),
        [
            "FAILING \"\" 2: 2 schedules fail with the same error: connection refused: db-1",
            "FAILING \"namespaces/ops/schedules/c\" 1: ops/c FAILED, 3 runs in a row: exit code 1",
            "FAILING \"namespaces/ops/schedules/d\" 1: ops/d FAILED, 3 runs in a row: exit code 1",
            "FAILING \"namespaces/ops/schedules/e\" 1: ops/e FAILED, 3 runs in a row: no space left",
        ]
    );
}

#[test]
fn a_pause_is_a_concern_if_it_seems_forgotten() {
    let paused = |name: &str, days: i64, has_end: bool, is_automatic: bool| {
        let (actor, reason) = ("ann".into(), "migration".into());
        let pause = SchedulePause {
            resume_target: suspect(name).name,
            since: ago(days * 24 * 60 + 1),
            has_end,
            is_automatic,
            hand_over: None,
            actor,
            reason,
        };
        Suspect { pause: Some(pause), ..suspect(name) }
    };
    let suspects = vec![
        paused("new", 0, false, false),
        paused("with-end", 3, true, false),
        paused("old", 1, false, false),
        paused("older", 2, false, false),
        paused("by-itself", 0, false, true),
    ];
    let concerns = judge(&facts(suspects));
    let lines: Vec<_> = concerns.iter().map(|concern| (concern.text.as_str(), concern.can_wait)).collect();
    let long = "2 schedules have been paused by ann for more than a day, with no end time: migration";
    assert_eq!(lines, [("ops/by-itself paused itself: migration", false), (long, true)]);
}

#[test]
fn unknown_runs_are_grouped_by_executor() {
    let lost = |schedule: &str, at: i64, executor: &str| UnknownRun {
        holds_up: Default::default(),
        schedule_id: belfry_core::ScheduleId(0),
        run_id: belfry_core::RunId(at.unsigned_abs()),
        schedule: format!("namespaces/ops/schedules/{schedule}"),
        run: (UnixMillis(at), format!("namespaces/ops/schedules/{schedule}/runs/{at}")),
        executor: executor.into(),
        can_repair: schedule != "c",
        is_outside: false,
        since: ago(at),
    };
    let mut facts = facts(Vec::new());
    facts.unsettled =
        vec![lost("a", 1, "web-7"), lost("a", 2, "web-7"), lost("b", 3, "web-7"), lost("c", 4, "db")];
    let concerns = judge(&facts);
    let [first, second] = concerns.as_slice() else { panic!("{concerns:?}") };
    assert_eq!(
        first.text,
        "Runs of 2 schedules may or may not have done the work on web-7: the result is unknown"
    );
    assert_eq!(second.text, "ops/c may or may not have done the work on db: the result is unknown");
    assert_eq!(first.runs[0], "namespaces/ops/schedules/b/runs/3", "the newest comes first");
    assert!(second.remedy.contains("`belfry run resolve ops/c/4 … --reason …`"), "{}", second.remedy);
    let commands: Vec<_> = first.steps.iter().map(|step| step.command.as_str()).collect();
    assert_eq!(
        commands,
        [
            "belfry why ops/b/3",
            "belfry repair ops/b --reason …",
            "belfry why ops/a/2",
            "belfry repair ops/a --reason …"
        ]
    );
}

#[test]
fn nodes_come_last_and_a_missing_leader_first() {
    let node = |id: u64| Node { id, address: format!("n{id}:7400"), votes: true, ..Default::default() };
    let away = Node { is_away: true, silent_for: Some(Duration::from_secs(60)), ..node(3) };
    let off = Node { clock_ahead_ms: Some(-812), ..node(2) };
    let nodes = vec![node(1), off, away];
    let led = Facts { nodes, ..facts(vec![failing("a", "")]) };
    let of_nodes = [
        "NODE_AWAY \"3\" 0: Node 3 (n3:7400) does not answer: nothing fires if another one fails",
        "CLOCK_OFF \"2\" 0: The clock of node 2 is 812ms behind the others",
    ];
    let failing = "FAILING \"namespaces/ops/schedules/a\" 1: ops/a FAILED, 3 runs in a row";
    assert_eq!(lines(&led), [&[failing], of_nodes.as_slice()].concat());
    assert_eq!(judge(&led)[1].since.map(|since| since.seconds * 1000), Some(ago(1).0));
    let alone = Facts { is_led: false, ..led };
    let first = [
        "NO_LEADER \"\" 0: No leader is known: nothing fires until a majority of nodes are up and connected",
        "NODE_AWAY \"3\" 0: Node 3 (n3:7400) does not answer, and the cluster has no leader",
    ];
    assert_eq!(lines(&alone)[..2], first);
    assert!(!judge(&alone)[1].can_wait, "without a leader, a dead node cannot wait until the morning");
}

#[test]
fn a_dead_voter_that_only_costs_a_vote_is_named_with_its_removal() {
    let first_command = |voters: u64| {
        let node = |id| Node { id, votes: true, is_away: id == 1, ..Default::default() };
        let concerns = judge(&Facts { nodes: (1..=voters).map(node).collect(), ..facts(Vec::new()) });
        concerns[0].steps[0].command.clone()
    };
    assert_eq!(
        [3, 4, 5, 6].map(first_command),
        ["", "belfry cluster remove 1", "", "belfry cluster remove 1"]
    );
}

#[test]
fn executors_of_other_namespaces_take_nothing() {
    let of = |namespace: &str| {
        let executor = pb::ExecutorStatus { namespaces: vec![namespace.into()], ..executor("default", 1) };
        judge(&Facts { executors: Some(vec![executor]), ..facts(vec![waiting("a", "default", 1)]) })
    };
    assert_eq!(of("ops"), []);
    let concern = &of("shop")[0];
    assert_eq!(
        concern.text,
        "ops/a waits for an executor: those of pool default take no runs of namespace ops"
    );
    assert_eq!(concern.remedy, "Start an executor: `belfry executor --pool default --allow-namespace ops`");
}

#[test]
fn a_refused_executor_is_named_if_it_could_take_the_runs() {
    let of = |handler: &str| {
        let (refusal, handlers) = ("account ops: the token expired".into(), vec![handler.into()]);
        let refused = pb::ExecutorStatus { refusal, handlers, draining: true, ..executor("default", 1) };
        judge(&Facts { executors: Some(vec![refused]), ..facts(vec![waiting("a", "default", 1)]) }).remove(0)
    };
    assert!(of("command").text.ends_with("An executor is refused (account ops: the token expired)"));
    assert!(of("command").remedy.starts_with("Remove the cause of the refusal"));
    assert!(!format!("{:?}", of("mail")).contains("refused"));
}

#[test]
fn step_3_a_label_is_one_word_of_the_command() {
    let mut needs = waiting("a", "default", 1);
    needs.need.labels = [("zone".to_owned(), "eu; echo other #".to_owned())].into();
    let command = &judge(&facts(vec![needs]))[0].steps[0].command;
    assert_eq!(command, "belfry executor --pool default --label 'zone=eu; echo other #'");
}

#[test]
fn expired_runs_of_a_pool_without_executors_blame_the_pool() {
    let mut missed = suspect("a");
    missed.success_missed_at = Some(ago(9));
    assert_eq!(judge(&facts(vec![missed.clone()]))[0].cause(), pb::concern::Cause::SuccessMissed);
    missed.need.pool = "mainframe".into();
    assert_eq!(judge(&facts(vec![missed]))[0].cause(), pb::concern::Cause::NoExecutor);
}

#[test]
fn instants_without_rows_and_ledgers_ahead_of_the_clock_are_one_concern_each() {
    let behind = |name: &str| Suspect { no_row_since: Some(ago(9)), ..suspect(name) };
    let ahead = |name: &str| Suspect { ahead_until: Some(UnixMillis(NOW.0 + MINUTE)), ..suspect(name) };
    assert_eq!(
        lines(&facts(vec![behind("a"), ahead("b"), behind("c"), ahead("d")])),
        [
            "OVERDUE \"\" 2: The leader is behind: 2 schedules have not fired",
            "AHEAD \"\" 2: A clock was ahead: 2 schedules start nothing until the time that it showed",
        ]
    );
}

#[test]
fn a_lost_run_says_why_and_is_run_again_and_never_triggered() {
    let mut lost = expired("a");
    lost.need.pool = "nobody".into();
    let concerns = judge(&facts(vec![lost, failing("b", "")]));
    let [failed, lost] = concerns.as_slice() else { panic!("{concerns:?}") };
    assert_eq!(actions(failed), ["INSPECT", "REPAIR", "DISMISS"]);
    assert_eq!(lost.cause(), pb::concern::Cause::NotServed);
    assert_eq!(
        lost.text,
        "ops/a has 1 owed period: the run of 1970-01-07T22:10:00Z is EXPIRED (its start deadline passed before an \
         executor began it)"
    );
    assert_eq!(actions(lost), ["START_EXECUTOR", "REPAIR", "DISMISS"]);
    let alike = judge(&facts(vec![expired("a"), expired("b")]));
    assert_eq!((alike.len(), actions(&alike[0])), (1, vec!["REPAIR", "DISMISS", "REPAIR", "DISMISS"]));
}

#[test]
fn a_pause_does_not_hide_owed_work() {
    let (actor, reason) = ("ann".into(), "migration".into());
    let pause = SchedulePause {
        resume_target: String::new(),
        since: ago(1),
        has_end: true,
        is_automatic: false,
        hand_over: None,
        actor,
        reason,
    };
    for owes_each in [false, true] {
        let answer =
            attention(&facts(vec![Suspect { pause: Some(pause.clone()), owes_each, ..failing("a", "") }]));
        let concern = &answer.concerns[0];
        assert_eq!((concern.cause(), concern.can_wait), (pb::concern::Cause::Failing, !owes_each));
        assert!(!answer.all_clear);
    }
}

#[test]
fn runs_that_cannot_start_are_a_cause_after_ten_seconds() {
    let held = |name: &str, seconds: i64| {
        let since = UnixMillis(NOW.0 - seconds * 1000);
        let blocked_run = BlockedRun { run: run(name), since, message: "the registry is down".into() };
        Suspect { blocked_run: Some(blocked_run), ..suspect(name) }
    };
    assert_eq!(
        lines(&facts(vec![held("a", 10), held("b", 9)])),
        ["CANNOT_START \"namespaces/ops/schedules/a\" 1: ops/a cannot start: the registry is down"]
    );
    assert_eq!(
        lines(&facts(vec![held("a", 10), held("b", 60)])),
        ["CANNOT_START \"\" 2: 2 schedules cannot start: the registry is down"]
    );
}

#[test]
fn clear_1_the_all_clear_is_earned() {
    let verdict = |facts: Facts| {
        let answer = attention(&facts);
        (answer.all_clear, format!("{}. {}", answer.headline, answer.summary), answer.unjudged.len())
    };
    let well = || facts(vec![suspect("a")]);
    assert_eq!(
        verdict(well()),
        (true, "Nothing needs attention now. Everything that was due has run.".into(), 0)
    );
    assert_eq!(
        attention(&Facts { omits_healthy: true, ..well() }).summary,
        "No work of the last day is owed."
    );
    let incomplete = (false, "This answer is incomplete. ".to_owned(), 1);
    assert_eq!(verdict(Facts { is_leader: false, executors: None, ..well() }), incomplete);
    assert_eq!(verdict(Facts { is_partial: true, ..well() }), incomplete);
    assert_eq!(verdict(Facts { executors: None, ..facts(vec![waiting("a", "default", 1)]) }), incomplete);
    let late = (false, "Nothing needs attention now. Some runs are late.".to_owned(), 0);
    assert_eq!(verdict(Facts { is_behind: true, ..well() }), late);
    assert_eq!(verdict(facts(vec![Suspect { is_late: true, ..suspect("a") }])), late);
    assert_eq!(
        verdict(facts(vec![expired("a")])),
        (false, "1 problem needs you. 1 period of 1 schedule is not done.".into(), 0)
    );

    // A later run has succeeded.
    let past = || Suspect { owed: None, ..expired("a") };
    let answer = attention(&facts(vec![past()]));
    assert_eq!((answer.all_clear, answer.concerns.len(), answer.past_concerns.len()), (false, 0, 1));
    assert_eq!(actions(&answer.past_concerns[0]), ["REPAIR", "DISMISS"]);
}

#[test]
fn a_channel_is_a_cause_once_it_is_refused_or_has_failed_for_a_minute() {
    let channel = |name: &str, minutes, is_refused| FailingChannel {
        name: format!("namespaces/ops/channels/{name}"),
        since: ago(minutes),
        is_refused,
        error: "410 Gone".into(),
    };
    let channels = vec![channel("away", 1, false), channel("blip", 0, false), channel("gone", 0, true)];
    assert_eq!(
        lines(&Facts { channels, ..facts(vec![]) }),
        [
            "CHANNEL_FAILING \"namespaces/ops/channels/away\" 0: Channel ops/away cannot deliver its messages: 410 Gone",
            "CHANNEL_FAILING \"namespaces/ops/channels/gone\" 0: Channel ops/gone cannot deliver its messages: 410 Gone",
        ]
    );
}

#[test]
fn a_token_is_a_cause_for_a_week_before_and_after_its_end() {
    const DAY: i64 = 24 * 60;
    for (made_days_ago, ends_in_days, expected) in
        [(80, 8, None), (80, 6, Some("expires")), (80, -6, Some("expired")), (80, -8, None), (1, 1, None)]
    {
        let (created_at, expires_at) = (ago(made_days_ago * DAY), ago(-ends_in_days * DAY));
        let tokens = vec![LastToken { account: "ci".into(), created_at, expires_at }];
        let text = judge(&Facts { tokens, ..facts(vec![]) }).pop().map(|concern| concern.text);
        let at = crate::words::time(expires_at);
        assert_eq!(text, expected.map(|verb| format!("The last token of account ci {verb} at {at}")));
    }
}

#[test]
fn a_slow_disk_can_wait_and_makes_runs_late_only_if_a_majority_needs_it() {
    let fast = |id| Node { id, votes: true, ..Default::default() };
    let slow = |id| Node { slow_sync: Some(Duration::from_millis(700)), ..fast(id) };
    let said = |nodes: &[Node]| {
        let concerns = judge(&Facts { nodes: nodes.to_vec(), ..facts(vec![]) });
        let slow = concerns
            .into_iter()
            .filter(|concern| concern.cause() == belfry_proto::v1::concern::Cause::DiskSlow);
        slow.inspect(|it| assert!(it.can_wait && !it.steps.is_empty())).map(|it| it.text).collect::<Vec<_>>()
    };
    let late = |id| format!("The disk of node {id} takes 700ms for a sync, which makes runs late");
    let spare = "The disk of node 1 takes 700ms for a sync, but runs do not wait for it";
    assert_eq!(said(&[slow(1), fast(2), fast(3)]), [spare]);
    assert_eq!(said(&[fast(1), slow(2), slow(3)]), [late(2), late(3)]);
    assert_eq!(said(&[slow(1), fast(2), Node { is_away: true, ..slow(3) }]), [late(1)]);
    assert_eq!(said(&[slow(1)]), [late(1)]);

    let of_one = |nodes: &[Node]| {
        let concerns = judge(&Facts { nodes: nodes.to_vec(), ..facts(vec![]) }.of_one_schedule());
        concerns.into_iter().map(|concern| concern.text).collect::<Vec<_>>()
    };
    assert_eq!(of_one(&[slow(1), fast(2), fast(3)]), [""; 0]);
    assert_eq!(of_one(&[slow(1), fast(2), Node { is_away: true, ..fast(3) }]), [late(1)]);
}

#[test]
fn a_finding_keeps_its_key_while_its_words_change() {
    let of = |free_bytes| {
        let nodes = vec![Node { id: 2, low_disk_bytes: Some(free_bytes), ..Default::default() }];
        findings(&Facts { nodes, ..facts(vec![]) }).unwrap().found.remove(0)
    };
    let (before, after) = (of(900 << 20), of(800 << 20));
    assert_eq!(after.concern.text, "Node 2 has 800 MiB of disk left, and stops when the disk is full");
    assert_eq!((before.key, before.members), (after.key, after.members));
}

#[test]
fn findings_have_all_members_and_need_known_executors() {
    let mut suspects: Vec<_> = ["a", "b", "c", "d", "e", "f"].map(|name| waiting(name, "dead", 1)).into();
    suspects[0].owed = failing("a", "").owed;
    let judgement = findings(&facts(suspects.clone())).unwrap();
    assert_eq!((judgement.found.len(), judgement.found[0].members.len()), (1, 6));
    let still_fails = |suspect: &Suspect| judgement.may_have_cause("FAILING", suspect.id.0);
    assert!(still_fails(&suspects[0]) && !still_fails(&suspects[1]), "the dead pool hides a failure");
    assert!(findings(&Facts { executors: None, ..facts(suspects) }).is_none());
}

#[test]
fn items_count_as_their_schedule() {
    let behind = |name| Suspect { no_row_since: Some(ago(60)), ..suspect(name) };
    let suspects = ["vacuum@a", "vacuum@b", "backup"].map(behind).into();
    let facts = Facts { now: NOW, is_led: true, suspects, ..Facts::default() };
    let counted =
        super::CauseLabels { namespace: "ops".into(), cause: pb::concern::Cause::Overdue, is_urgent: true };
    assert_eq!(super::counts(&facts), [(counted, 2)].into());
}

/// A schedule that is not done in time.
fn not_done(name: &str, end: UnixMillis, steps: Vec<pb::Step>) -> Suspect {
    let cause = pb::concern::Cause::NotDone;
    let late = super::Late {
        cause,
        id: None,
        run: None,
        since: NOW,
        end,
        text: format!("{name} is late"),
        predicate: "is late".to_owned(),
        steps,
    };
    Suspect { late: Some(late), ..suspect(name) }
}

#[test]
fn attention_3_sentence_output_and_step_have_one_subject() {
    let slow = |name: &str| {
        let slow = SlowRun { since: NOW, run: run(name), expected: Duration::from_secs(1), can_wait: false };
        Suspect { slow: Some(slow), ..suspect(name) }
    };
    let running = not_done("v@a", NOW, crate::steps::for_running(&run("v@a").1));
    let waiting = not_done("v@b", NOW.next(), vec![crate::steps::see_wait(&run("v@b").1)]);
    for (suspects, subject) in [
        (vec![failing("v@a", "full"), failing("v@b", "locked")], "v@a"),
        (vec![slow("v@a"), slow("v@b")], "v@b"),
        (vec![running, waiting], "v@b"),
    ] {
        let finding = findings(&facts(suspects)).unwrap().found.remove(0);
        assert!(finding.concern.text.contains(subject), "{finding:?}");
        assert!(crate::incidents::next_step(&finding.concern).contains(subject), "{finding:?}");
        assert_eq!(finding.run, run(subject).1);
    }
}

/// A judgement of the lost runs of one schedule. The number of a run is the second of its loss.
pub(crate) fn lost(runs: impl IntoIterator<Item = u32>) -> Option<super::Findings> {
    let unsettled = |number: u32| UnknownRun {
        holds_up: Default::default(),
        schedule_id: belfry_core::ScheduleId(999),
        run_id: belfry_core::RunId(number.into()),
        schedule: "namespaces/ops/schedules/pay".into(),
        run: (UnixMillis(number.into()), format!("namespaces/ops/schedules/pay/runs/{number}")),
        executor: String::new(),
        can_repair: true,
        is_outside: false,
        since: UnixMillis(i64::from(number) * 1000),
    };
    findings(&Facts { unsettled: runs.into_iter().map(unsettled).collect(), ..facts(Vec::new()) })
}

#[test]
fn only_failures_that_a_later_run_makes_up_for_are_tolerable() {
    let tolerable = |suspect| findings(&facts(vec![suspect])).unwrap().found[0].work.tolerable_failures;
    assert_eq!(tolerable(failing("a", "")), Some(3));
    assert_eq!(tolerable(Suspect { may_recover: false, ..failing("a", "") }), None);
    assert_eq!(tolerable(Suspect { success_missed_at: Some(NOW), ..failing("a", "") }), None);
    assert_eq!(tolerable(expired("a")), None);
}

#[test]
fn a_deadline_has_the_subject_of_the_failure_that_it_waits_for() {
    let head = failing("a", "");
    let late = not_done("b", NOW, crate::steps::for_owed(head.owed.as_ref().unwrap()));
    let found = findings(&facts(vec![head, late])).unwrap().found;
    assert_eq!(found[0].work.subjects.len(), 1);
    assert_eq!(found[0].work.subjects, found[1].work.subjects);
}

fn only_card(suspects: Vec<Suspect>) -> pb::concern::Card {
    let mut concerns = attention(&facts(suspects)).concerns;
    assert_eq!(concerns.len(), 1);
    *concerns.remove(0).card.unwrap()
}

#[test]
fn card_1_a_message_stands_apart_from_the_sentence() {
    let card = only_card(vec![failing("post", "exit code 2: no rates: 1970-01-07T22:10:00Z")]);
    assert_eq!([card.title, card.state], ["ops/post", "Failed 3 times"]);
    assert_eq!(card.text, "The run of 1970-01-07T22:10:00Z is owed.");
    assert_eq!([card.quote_label, card.quote], ["exit code 2", "no rates: 1970-01-07T22:10:00Z"]);

    let card = only_card(vec![failing("a", "disk full"), failing("b", "disk full")]);
    assert_eq!([card.title, card.schedule, card.quote], ["2 schedules", "", "disk full"]);
    let card = only_card(vec![waiting("a", "gpu", 9)]);
    assert_eq!([card.title, card.state], ["Pool gpu", "No executor"]);
}

#[test]
fn health_1_a_schedule_has_the_states_of_its_cards() {
    let facts = facts(vec![failing("post@lyon", "disk full"), waiting("copy", "erp", 9), suspect("calm")]);
    let health = |name: &str, change: fn(&mut pb::Schedule)| {
        let name = format!("namespaces/ops/schedules/{name}");
        let mut schedule = pb::Schedule { name, status: Some(Default::default()), ..Default::default() };
        change(&mut schedule);
        add_health(&facts, [(&mut schedule, super::NextRun::default())]);
        let all = schedule.status.unwrap().words.unwrap().health;
        all.iter().map(|it| format!("{} {}", it.text, it.tone().as_str_name())).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(health("post@lyon", |_| {}), "Failed 3 times BAD");
    assert_eq!(health("post@oslo", |_| {}), "OK GOOD");
    let pause = |it: &mut pb::Schedule| it.set_state(pb::schedule::State::Paused);
    assert_eq!(health("post", pause), "Failed 3 times BAD, Paused HELD");
    assert_eq!(health("copy", |it| it.status.as_mut().unwrap().due_count = 1), "No executor BAD");
    assert_eq!(health("calm", |it| it.status.as_mut().unwrap().due_count = 1), "Waiting WAITING");
    assert_eq!(health("calm", |it| it.status.as_mut().unwrap().unknown_count = 1), "Unknown UNKNOWN");
    assert_eq!(health("calm", |it| it.status.as_mut().unwrap().by_hand = true), "By hand IDLE");
}

#[test]
fn the_card_of_several_items_repairs_them_all() {
    let item = |name: &str| {
        let mut item = failing(name, "disk full");
        item.owed = item.owed.map(|it| OwedWork { needs_attention: true, ..it });
        item
    };
    let command = |suspects| only_card(suspects).primary_step.unwrap().command;
    assert_eq!(command(vec![item("post@a")]), "belfry repair ops/post@a --reason …");
    assert_eq!(command(vec![item("post@a"), item("post@b")]), "belfry repair ops/post --reason …");
}
