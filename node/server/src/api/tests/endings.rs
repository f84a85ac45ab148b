//! The resolutions of incidents, read from the state of a real node.

use std::time::Duration;

use belfry_core::command::Freeze;
use belfry_diagnosis::incidents::{ChannelSettings, decide, resolve};
use belfry_diagnosis::now::{ChainSearch, Facts, Suspect, findings};
use belfry_internal::ChannelMemory;

use super::done::{Site, declared};
use super::*;

const PAY: &str = "namespaces/team/schedules/pay";

/// The messages of two judgements, now and 10 seconds on.
fn told(site: &Site, memory: &mut ChannelMemory, is_watched: bool) -> Vec<String> {
    for seconds in [0, 10] {
        let now = site.alone.clock.now().plus(Duration::from_secs(seconds));
        site.alone.replica().read(|state| {
            let mut facts = Facts { now, is_led: true, executors: Some(Vec::new()), ..Facts::default() };
            if is_watched
                && let Some(pay) = state.schedule_named(&belfry_core::ScheduleKey::new("team", "pay"))
            {
                facts.suspects.push(Suspect::of(
                    state,
                    pay,
                    (now, Freeze::Open),
                    &mut ChainSearch::for_many(),
                    &mut 0,
                ));
            }
            decide(memory, ChannelSettings::default(), findings(&facts).as_ref(), now);
            resolve(memory, state, &|_| is_watched, now);
        });
    }
    memory.outbox.drain(..).map(|notice| notice.text).collect()
}

fn owing_latest() -> pb::Schedule {
    let mut pay = declared("pay", "30 * * * *", &[], None);
    pay.liveness.as_mut().unwrap().set_owes(pb::Owes::Latest);
    pay
}

async fn fail_at(site: &mut Site, memory: &mut ChannelMemory, hour: u64) {
    site.at(0, hour, 30).await;
    site.fail().await;
    assert!(told(site, memory, true)[0].starts_with("team/pay FAILED"));
}

#[belfry_limit::test(paused)]
async fn a_resolution_says_how_and_by_whom_and_only_a_recovery_waits() {
    let mut site = Site::with(vec![owing_latest()]).await;
    let memory = &mut ChannelMemory::default();
    fail_at(&mut site, memory, 0).await;
    for hour in 1..=4 {
        assert_eq!(told(&site, memory, true), [""; 0]);
        site.at(0, hour, 30).await;
        site.work(1, 1).await;
    }
    assert_eq!(told(&site, memory, true), ["team/pay succeeded"]);

    fail_at(&mut site, memory, 5).await;
    let repair = pb::RepairRequest {
        parent: "namespaces/team".into(),
        schedules: vec!["pay".into()],
        reason: "fixed".into(),
        actor: "ann".into(),
        ..Default::default()
    };
    pb::repair_service_client::RepairServiceClient::new(site.alone.channel.clone())
        .repair(repair)
        .await
        .unwrap();
    site.work(1, 1).await;
    assert_eq!(told(&site, memory, true), ["team/pay was repaired by ann"]);

    fail_at(&mut site, memory, 6).await;
    let dismiss = pb::DismissDebtRequest {
        name: PAY.into(),
        reason: "paid".into(),
        actor: "ben".into(),
        ..Default::default()
    };
    site.alone.schedules().dismiss_debt(dismiss).await.unwrap();
    assert_eq!(told(&site, memory, true), ["the work of team/pay was dismissed by ben and did not run"]);

    fail_at(&mut site, memory, 7).await;
    assert!(
        told(&site, &mut memory.clone(), false)[0].starts_with("this channel no longer watches team/pay")
    );
    let delete = pb::DeleteScheduleRequest { name: PAY.into(), ..Default::default() };
    site.alone.schedules().delete_schedule(delete).await.unwrap();
    assert_eq!(told(&site, memory, true), ["team/pay was deleted"]);
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn only_a_repair_of_its_own_owed_period_ends_the_rest_of_an_incident() {
    let mut site = Site::with(vec![owing_latest()]).await;
    let memory = &mut ChannelMemory::default();
    fail_at(&mut site, memory, 0).await;
    site.at(0, 1, 30).await;
    site.work(1, 1).await;
    assert_eq!(told(&site, memory, true), [""; 0]);

    site.at(0, 1, 40).await;
    let trigger = pb::TriggerScheduleRequest { name: PAY.into(), ..Default::default() };
    site.alone.schedules().trigger_schedule(trigger).await.unwrap();
    assert_eq!(told(&site, memory, true), [""; 0]);
    site.work(1, 1).await;
    assert_eq!(told(&site, memory, true), [""; 0]);

    site.at(0, 1, 50).await;
    let repeat = pb::RepeatRunRequest {
        name: format!("{PAY}/runs/20270115T003000Z"),
        reason: "fixed".into(),
        actor: "ann".into(),
        ..Default::default()
    };
    site.alone.runs().repeat_run(repeat).await.unwrap();
    site.work(1, 1).await;
    assert_eq!(told(&site, memory, true), ["team/pay was repaired by ann"]);
    site.alone.stop().await;
}
