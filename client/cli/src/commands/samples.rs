//! The answers of a node about a bad afternoon, for the recorded screens.

use belfry_sdk::pb;
use pb::concern::{Card, Cause};
use pb::schedule_words::health::Tone;
use pb::step::Action;

use crate::output::examples::{ago, step};

pub(super) const MAIL: &str = "namespaces/billing/schedules/invoice-mail";
const ERROR: &str = "cannot send mail: the variable MAIL_RELAY is not set";

pub(super) fn failed_run() -> pb::Run {
    pb::Run {
        name: format!("{MAIL}/runs/20261231T165430Z"),
        state: pb::run::State::Failed.into(),
        trigger: pb::run::Trigger::try_from(1).unwrap().into(),
        nominal_time: ago(10),
        scheduled_time: ago(10),
        begin_time: ago(10),
        end_time: ago(8),
        attempt: 1,
        executor_name: "web-1".into(),
        exit_code: Some(1),
        message: "exit code 1".into(),
        output_tail: format!("31 invoices to send\n{ERROR}\n").into(),
        ..Default::default()
    }
}

pub(super) fn schedule(name: &str, cron: &str, health: (&str, Tone)) -> pb::Schedule {
    let cron = pb::rule::Rule::Cron(pb::Cron { expression: cron.into(), ..Default::default() });
    let command = pb::CommandTarget { shell: "send-invoices --all".into(), ..Default::default() };
    let health = vec![pb::schedule_words::Health { text: health.0.into(), tone: health.1.into() }];
    pb::Schedule {
        name: name.into(),
        state: pb::schedule::State::Active.into(),
        timing: Some(pb::Timing {
            include: vec![pb::Rule { rule: Some(cron) }],
            time_zone: "Europe/Berlin".into(),
            ..Default::default()
        }),
        target: Some(pb::Target { target: Some(pb::target::Target::Command(command)) }),
        policies: Some(pb::Policies { pause_after_failures: 5, ..belfry_schedule::defaults::POLICIES }),
        status: Some(pb::ScheduleStatus {
            next_times: [ago(-20), ago(-50)].into_iter().flatten().collect(),
            last_success_time: ago(3_232),
            words: Some(Box::new(pb::ScheduleWords { health, ..Default::default() })),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub(super) fn failing() -> pb::Concern {
    let card = Card { schedule: MAIL.into(), state: "Failed".into(), quote: ERROR.into(), ..Card::default() };
    let steps = vec![
        step(Action::Inspect, "Look at its output", "belfry run get billing/invoice-mail/20261231T165430Z"),
        step(
            Action::Repair,
            "Fix the cause, then run it again",
            "belfry repair billing/invoice-mail --reason …",
        ),
    ];
    concern(Cause::Failing, MAIL, &format!("billing/invoice-mail FAILED: exit code 1: {ERROR}"), card, steps)
}

pub(super) fn attention() -> pb::Attention {
    let (erp, lyon) = ("namespaces/shop/schedules/orders-to-erp", "namespaces/fin/schedules/post@lyon");
    let text = "shop/orders-to-erp waits for an executor: none takes runs of pool erp";
    let pool = Card {
        title: "Pool erp".into(),
        state: "No executor".into(),
        text: format!("{text}."),
        ..Card::default()
    };
    let start = step(Action::StartExecutor, "Start an executor", "belfry executor --pool erp");
    let owed = Card {
        schedule: lyon.into(),
        state: "1 owed".into(),
        quote: "FATAL: connection to ledger-lyon:5432 refused".into(),
        held_up: vec!["namespaces/fin/schedules/close".into()],
        held_up_count: 2,
        ..Card::default()
    };
    let repair =
        step(Action::Repair, "Fix the cause, then run it again", "belfry repair fin/post@lyon --reason …");
    let blockers = vec![pb::ScheduleTime { schedule: lyon.into(), time: None }];
    pb::Attention {
        concerns: vec![
            concern(Cause::NoExecutor, erp, text, pool, vec![start]),
            failing(),
            concern(Cause::NotServed, lyon, "fin/post@lyon has 1 owed period", owed, vec![repair]),
        ],
        headline: "3 problems need you".into(),
        urgent_count: 3,
        next_deadline: Some(pb::NextDeadline { due_time: ago(-3_920), blockers, ..Default::default() }),
        ..Default::default()
    }
}

fn concern(cause: Cause, schedule: &str, text: &str, card: Card, steps: Vec<pb::Step>) -> pb::Concern {
    pb::Concern {
        cause: cause.into(),
        text: text.into(),
        remedy: belfry_diagnosis::words::steps(&steps),
        since: ago(3_232),
        schedule_count: 1,
        schedules: vec![schedule.into()],
        card: Some(Box::new(card)),
        steps,
        ..Default::default()
    }
}
