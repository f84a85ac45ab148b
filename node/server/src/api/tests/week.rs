//! A week of troubles on one node. `week.txt` lists all messages of a channel; `BLESS=1` writes it anew.

use std::fmt::Write as _;
use std::time::Duration;

use belfry_internal::ChannelMemory;
use pb::repair_service_client::RepairServiceClient;
use pb::resolve_run_request::Outcome;

use super::attention::lose;
use super::done::{FRIDAY, Site, declared};
use super::report::pass;
use super::*;
use crate::leader::EXECUTORS_DIAL_FOR;
use crate::notify::Watch;

const DAYS: [&str; 7] = ["Fri", "Sat", "Sun", "Mon", "Tue", "Wed", "Thu"];

struct Week {
    site: Site,
    memory: ChannelMemory,
    /// The incidents, in the order of their first messages.
    threads: Vec<String>,
    messages: String,
}

#[belfry_limit::test(paused)]
async fn a_week_has_these_messages_and_no_other() {
    let mut payout = declared("payout", "0 10 * * *", &[], None);
    payout.liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
    let schedules = vec![
        declared("sync", "0 * * * FRI,SAT", &[], None),
        payout,
        declared("extract", "0 2 * * *", &[], None),
        declared("load", "", &["extract"], None),
        declared("publish", "", &["load"], Some(240)),
    ];
    let site = Site::with(schedules).await;
    tokio::time::sleep(EXECUTORS_DIAL_FOR).await;
    let mut week = Week { site, memory: Default::default(), threads: Vec::new(), messages: String::new() };
    for (number, day) in (0..).zip(DAYS) {
        for hour in 0..24 {
            // The node is away from 01:00 to 07:00.
            if day == "Wed" && (2..7).contains(&hour) {
                continue;
            }
            if (day, hour) == ("Wed", 7) {
                let Site { alone, hand } = week.site;
                drop(hand);
                let back_at = FRIDAY.plus(Duration::from_hours(number * 24 + hour));
                let away_ms = back_at.0 - alone.clock.now().0;
                week.site = Site::on(alone.be_away_for(away_ms).await).await;
                tokio::time::sleep(EXECUTORS_DIAL_FOR).await;
            }
            week.site.at(number, hour, 0).await;
            if (day, hour) == ("Mon", 9) {
                week.settle("20270116T100000Z", Outcome::Succeeded).await;
                week.settle("20270117T100000Z", Outcome::DidNotRun).await;
                week.repair("payout").await;
            } else if (day, hour) == ("Tue", 8) {
                week.repair("extract").await;
            }
            week.work(day, hour).await;
            for seconds in [0, 15, 45, 60] {
                pass(&week.site.alone, Duration::from_secs(seconds)).await;
                week.listen(&format!("{day} {hour:02}h")).await;
            }
        }
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/api/tests/week.txt");
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(path, &week.messages).unwrap();
    }
    assert_eq!(week.messages, std::fs::read_to_string(path).unwrap());
    let open: Vec<_> = week.memory.incidents.iter().map(|it| it.key.trim()).collect();
    assert_eq!(open, ["OWES_UNSTATED"], "nobody has answered for `sync`");
    week.site.alone.stop().await;
}

impl Week {
    /// Ends all runs that may begin.
    async fn work(&mut self, day: &str, hour: u64) {
        let Site { alone, hand } = &mut self.site;
        while alone.replica().read(|state| state.ready().iter().next().is_some()) {
            let grants = hand.take(1).await;
            let leases = hand.begin(&grants).await;
            match (grants[0].run.split('/').nth(3).unwrap(), day, hour) {
                ("sync", "Fri", 9..22) if hour % 2 == 1 => hand.fail(&leases, "connection reset").await,
                ("payout", "Sat" | "Sun", _) => lose(alone, &leases[0]).await,
                ("extract", "Tue", 2) => hand.fail(&leases, "disk full").await,
                _ => hand.succeed(&leases).await,
            }
        }
    }

    async fn listen(&mut self, time: &str) {
        let shown = pb::Channel { cluster: true, ..Default::default() };
        let watch = Watch { uid: 1, namespace: "team", shown: &shown, edited_at: FRIDAY };
        let notifier = &self.site.alone.node.notifier;
        notifier.report_outage(&mut self.memory, watch).await;
        // The disk of this machine is not part of the week.
        notifier.judge(&mut self.memory, Watch { shown: &pb::Channel::default(), ..watch }).await;
        for notice in self.memory.outbox.drain(..) {
            if !self.threads.contains(&notice.thread) {
                self.threads.push(notice.thread.clone());
            }
            let number = 1 + self.threads.iter().position(|it| *it == notice.thread).unwrap();
            let urgency = if notice.urgent { ", urgent" } else { "" };
            writeln!(self.messages, "{time} #{number} {:?}{urgency}: {}", notice.kind(), notice.text)
                .unwrap();
            if !notice.next_step.is_empty() {
                writeln!(self.messages, "    {}", notice.next_step).unwrap();
            }
        }
    }

    async fn settle(&self, run: &str, verdict: Outcome) {
        let request = pb::ResolveRunRequest {
            name: format!("namespaces/team/schedules/payout/runs/{run}"),
            outcome: verdict.into(),
            reason: "asked the bank".into(),
            actor: "ann".into(),
            ..Default::default()
        };
        self.site.alone.runs().resolve_run(request).await.unwrap();
    }

    async fn repair(&self, schedule: &str) {
        let request = pb::RepairRequest {
            parent: "namespaces/team".into(),
            schedules: vec![schedule.into()],
            reason: "fixed".into(),
            actor: "ben".into(),
            ..Default::default()
        };
        RepairServiceClient::new(self.site.alone.channel.clone()).repair(request).await.unwrap();
    }
}
