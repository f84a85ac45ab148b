//! A schedule at one instant, with its chain and its items.

use std::time::Duration;

use belfry_schedule::names::last;

use super::done::{FRIDAY, Site, declared};
use super::*;

fn hour(count: u64) -> Option<prost_types::Timestamp> {
    Some(crate::api::encode::timestamp(FRIDAY.plus(Duration::from_hours(count))))
}

async fn read(site: &Site, id: &str, request: pb::GetOverviewRequest) -> pb::Overview {
    let request = pb::GetOverviewRequest { name: format!("namespaces/team/schedules/{id}"), ..request };
    let mut client = pb::overview_service_client::OverviewServiceClient::new(site.alone.channel.clone());
    client.get_overview(request).await.unwrap().into_inner()
}

fn work_line(work: &pb::overview::Work) -> String {
    format!("{} {:?}", last(&work.schedule), work.state())
}

fn chain_lines(overview: &pb::Overview) -> Vec<String> {
    let line = |member: &pb::overview::Member| {
        let mut line = work_line(member.work.as_ref().unwrap());
        for link in &member.links {
            if link.met {
                line += &format!(", has {}", last(&link.upstream));
            } else if !link.awaited.is_empty() {
                line += &format!(", awaits {}", last(&link.awaited));
            }
        }
        line
    };
    overview.members.iter().map(line).collect()
}

#[belfry_limit::test(paused)]
async fn each_link_and_each_item_has_its_state_at_the_chosen_instant() {
    let each = pb::Each { items: vec!["berlin".into(), "lyon".into()], ..Default::default() };
    let mut site = Site::with(vec![
        declared("rates", "0 17 * * *", &[], None),
        pb::Schedule { each: Some(Box::new(each)), ..declared("post", "0 18 * * *", &[], None) },
        declared("close", "", &["post", "rates"], Some(120)),
    ])
    .await;
    let unfired = read(&site, "post", Default::default()).await;
    assert_eq!(chain_lines(&unfired), ["post NoRun", "close NoRun", "rates NoRun"]);

    site.at(0, 17, 0).await;
    site.work(1, 1).await;
    site.at(0, 18, 0).await;
    site.work(2, 1).await;
    site.work(1, 1).await;
    site.at(1, 17, 0).await;
    site.work(1, 1).await;
    site.at(1, 18, 0).await;
    let leases = site.begin(2).await;
    site.hand.succeed(&leases[..1]).await;
    site.hand.fail(&leases[1..], "refused").await;

    let newest = read(&site, "post", Default::default()).await;
    assert_eq!(
        chain_lines(&newest),
        ["post Failed", "close Waiting, awaits post@lyon, has rates", "rates Succeeded"]
    );
    assert_eq!((newest.previous_time, newest.time, newest.next_time), (hour(18), hour(42), None));
    assert_eq!(
        newest.items.iter().map(work_line).collect::<Vec<_>>(),
        ["post@lyon Failed", "post@berlin Succeeded"]
    );
    assert_eq!(newest.recent.iter().map(work_line).collect::<Vec<_>>(), ["post Failed", "post Succeeded"]);
    assert_eq!(newest.next_deadline.unwrap().due_time, hour(44));
    let settings: Vec<_> = newest.settings.iter().map(|it| &*it.text).collect();
    assert_eq!(settings[..2], ["2 items", "ends within 10h"]);

    let earlier = read(&site, "rates", pb::GetOverviewRequest { time: hour(30), ..Default::default() }).await;
    assert_eq!(
        chain_lines(&earlier),
        ["rates Succeeded", "close Succeeded, has post, has rates", "post Succeeded"]
    );
    assert_eq!((earlier.time, earlier.next_time), (hour(17), hour(41)));

    for (filter, item_offset, matching) in [("BER", 0, 1), ("", 1, 2)] {
        let request =
            pb::GetOverviewRequest { item_filter: filter.into(), item_offset, ..Default::default() };
        let page = read(&site, "post", request).await;
        assert_eq!(page.items.iter().map(work_line).collect::<Vec<_>>(), ["post@berlin Succeeded"]);
        assert_eq!(page.matching_item_count, matching);
    }
    site.alone.stop().await;
}
