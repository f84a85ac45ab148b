//! Views of a part of a chain, and the words for work that has not run.

use pb::concern::Cause;
use pb::report_runs_response::Verdict;

use super::attention::lose;
use super::done::{Site, declared, with_items};
use super::liveness::listener;
use super::notify::{put, webhook};
use super::*;

const TEAM: &str = "namespaces/team";
const EXTRACT: &str = "namespaces/team/schedules/extract";
const PUBLISH: &str = "namespaces/team/schedules/publish";

/// A chain of three at its first instant. Ann owns the last link.
async fn chain(done_within: Option<u64>) -> Site {
    let mut publish = declared("publish", "", &["load"], done_within);
    publish.labels.insert("owner".into(), "ann".into());
    let extract = declared("extract", "0 2 * * *", &[], None);
    let site = Site::with(vec![extract, declared("load", "", &["extract"], None), publish]).await;
    site.at(0, 2, 0).await;
    site
}

impl Site {
    async fn attention(&self, parent: &str, selector: &str) -> pb::Attention {
        let request = pb::GetAttentionRequest { parent: parent.into(), selector: selector.into() };
        self.alone.runs().get_attention(request).await.unwrap().into_inner()
    }

    /// The last page of a report that has a page for each schedule.
    async fn report(&self, parent: &str, selector: &str) -> pb::ReportRunsResponse {
        let mut request = pb::ReportRunsRequest {
            parent: parent.into(),
            selector: selector.into(),
            summarize: true,
            page_size: 1,
            ..Default::default()
        };
        loop {
            let page = self.alone.runs().report_runs(request.clone()).await.unwrap().into_inner();
            if page.next_page_token.is_empty() {
                return page;
            }
            request.page_token = page.next_page_token;
        }
    }

    async fn dismiss_extract(&self) {
        let request =
            pb::DismissDebtRequest { name: EXTRACT.into(), reason: "no file".into(), ..Default::default() };
        self.alone.schedules().dismiss_debt(request).await.unwrap();
    }
}

#[belfry_limit::test(paused)]
async fn outside_1_a_downstream_schedule_has_the_failure_that_it_waits_for() {
    let mut site = Box::pin(chain(None)).await;
    let leases = site.begin(1).await;
    for parent in [TEAM, PUBLISH] {
        assert_eq!(site.attention(parent, "").await.summary, "Some runs are still waiting to begin.");
    }
    site.hand.fail(&leases, "disk full").await;
    let whole = site.attention(TEAM, "").await.concerns;
    assert_eq!(whole[0].text, "team/extract FAILED: disk full; 2 schedules wait for it");
    for (parent, selector) in [(PUBLISH, ""), (TEAM, "owner=ann")] {
        let narrowed = site.attention(parent, selector).await;
        assert_eq!((narrowed.all_clear, &narrowed.concerns), (false, &whole));
    }
    assert_eq!(site.report(PUBLISH, "").await.verdict(), Verdict::NotClean);
    assert_eq!(site.attention(TEAM, "owner=ben").await.concerns, []);
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn outside_1_an_unknown_upstream_run_counts_while_it_is_in_the_way() {
    let mut site = Box::pin(chain(None)).await;
    let leases = site.begin(1).await;
    lose(&site.alone, &leases[0]).await;
    assert_eq!(site.attention(PUBLISH, "").await.concerns[0].cause(), Cause::UnknownOutcome);
    site.at(1, 2, 0).await;
    site.work(1, 0).await;
    site.begin(1).await;
    assert_eq!(site.attention(PUBLISH, "").await.concerns[0].cause(), Cause::UnknownOutcome);
    let name = format!("{PUBLISH}/runs/20270115T020000Z");
    let load = name.replace("publish", "load");
    for name in [name, load] {
        let cancel = pb::CancelRunRequest { name, reason: "too late".into(), ..Default::default() };
        site.alone.runs().cancel_run(cancel).await.unwrap();
    }
    assert_eq!(site.attention(PUBLISH, "").await.concerns, []);
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn outside_1_all_failed_upstream_items_are_named() {
    let mut site = Site::with(vec![with_items(0, None), declared("publish", "", &["vacuum"], None)]).await;
    site.at(0, 2, 0).await;
    let leases = site.begin(4).await;
    site.hand.fail(&leases[..2], "locked").await;
    let concerns = site.attention(PUBLISH, "").await.concerns;
    assert_eq!((concerns.len(), concerns[0].schedule_count), (1, 2));
    assert!(concerns[0].remedy.contains("`belfry repair team/vacuum --reason"), "{concerns:?}");
    site.alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_team_hears_of_an_upstream_failure_and_that_the_work_was_given_up() {
    let mut site = Box::pin(chain(None)).await;
    let (hook, url) = listener().await;
    site.fail().await;
    put(&site.alone, pb::Channel { selector: "owner=ann".into(), ..webhook("own", &url) }).await.unwrap();
    let text = "team/extract FAILED: disk full; 2 schedules wait for it, among them team/publish";
    assert_eq!(site.heard(&hook).await["text"], text);
    site.dismiss_extract().await;
    assert_eq!(
        site.heard(&hook).await["text"],
        "Resolved: the work of team/extract was dismissed and did not run"
    );
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn clear_2_a_dismissed_chain_has_not_run_and_misses_its_deadline() {
    let mut site = Box::pin(chain(Some(240))).await;
    site.fail().await;
    site.dismiss_extract().await;
    let told = site.attention(TEAM, "").await;
    assert_eq!(told.summary, "No work of the last day is owed. 3 periods were excused and did not run.");
    let concerns: Vec<_> = told.concerns.iter().map(|it| (it.cause(), &*it.subject, it.can_wait)).collect();
    assert_eq!(concerns, [(Cause::NotDone, PUBLISH, true)]);
    site.at(1, 2, 0).await;
    for _link in 0..3 {
        site.work(1, 1).await;
    }
    let told = site.attention(TEAM, "").await;
    assert_eq!((&*told.summary, told.concerns.len()), ("Everything that was due has run.", 0));
    site.alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn several_failures_get_one_repair_for_the_whole_view() {
    const ALL: &str = "namespaces/-/schedules/-";
    let mut site =
        Site::with(["extract", "rates"].map(|id| declared(id, "0 * * * *", &[], None)).into()).await;
    let command = |report: pb::ReportRunsResponse| report.repair.unwrap_or_default().command;
    site.at(0, 1, 0).await;
    site.fail().await;
    assert_eq!(command(site.report(ALL, "").await), "");
    site.fail().await;
    assert_eq!(command(site.report(ALL, "").await), "belfry repair -N - --reason …");
    let selected = "belfry repair -N team -l '!owner' --reason …";
    assert_eq!(command(site.report("namespaces/team/schedules/-", "!owner").await), selected);

    let (hook, url) = listener().await;
    put(&site.alone, pb::Channel { selector: "!owner".into(), ..webhook("own", &url) }).await.unwrap();
    let opened = site.heard(&hook).await;
    assert!(opened["next_step"].as_str().unwrap().contains(selected), "{opened}");

    site.at(0, 2, 0).await;
    site.work(2, 1).await;
    // No single command runs the healed failures of schedules whose jobs may read the clock.
    let report = site.report(ALL, "").await;
    let [question] = report.attention.clone().unwrap().concerns.try_into().unwrap();
    assert_eq!((question.cause(), question.schedule_count), (pb::concern::Cause::OwesUnstated, 2));
    assert_eq!(command(report), "");
    site.alone.stop().await;
}
