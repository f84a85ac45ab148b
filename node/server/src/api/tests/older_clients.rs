//! Calls by clients of other releases (SENDER-1, SENDER-2).

use tonic::Request;

use super::*;

fn stating<T>(level: Option<&str>, message: T) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(level) = level {
        request.metadata_mut().insert(belfry_proto::LEVEL_HEADER, level.parse().unwrap());
    }
    request
}

#[belfry_limit::test(paused)]
async fn sender_2_a_client_below_the_oldest_level_reads_and_changes_nothing() {
    let alone = Alone::start().await;
    let create =
        async |level| alone.schedules().create_schedule(stating(Some(level), creation("team", "a"))).await;
    let refusal = create("9").await.unwrap_err();
    assert_eq!(told(&refusal), (Code::FailedPrecondition, "CLIENT_TOO_OLD".into()));
    assert_eq!(fields(&create("new").await.unwrap_err()), ["belfry-level"]);
    let name = create("10").await.unwrap().into_inner().name;
    alone.schedules().get_schedule(stating(Some("9"), pb::GetScheduleRequest { name })).await.unwrap();
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_change_with_a_value_of_a_newer_release_is_not_carried_out_in_part() {
    let alone = Alone::start().await;
    let name = alone.schedules().create_schedule(creation("team", "a")).await.unwrap().into_inner().name;
    let pause = pb::PauseScheduleRequest { name: name.clone(), reason: "r".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
    let resume = pb::ResumeScheduleRequest { name: name.clone(), missed: 77, ..Default::default() };
    let refusal = alone.schedules().resume_schedule(resume).await.unwrap_err();
    assert_eq!(told(&refusal), (Code::FailedPrecondition, "FEATURE_LEVEL".into()));
    assert!(alone.get(&name).await.pause.is_some());
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn sender_1_a_write_of_the_last_release_keeps_the_newer_settings() {
    use pb::channel::EveryRun::{Failed, Slow};
    let alone = Alone::start_with(|config| config.notify.hosts = vec!["localhost".into()]).await;
    alone.until(|state| state.feature_level() == 11).await;
    let put = async |level, every_run: Vec<i32>, every_pause| {
        let hook = pb::channel::Webhook { url: "http://localhost:1/".into(), ..Default::default() };
        let mut request = channels::putting(pb::channel::Receiver::Webhook(hook));
        let given = request.channel.as_mut().unwrap();
        (given.every_run, given.every_pause) = (every_run, every_pause);
        let mut client = pb::channel_service_client::ChannelServiceClient::new(alone.channel.clone());
        let stored = client.put_channel(stating(level, request)).await.unwrap().into_inner();
        (stored.every_run, stored.every_pause)
    };
    let all = vec![Failed.into(), Slow.into()];
    put(Some("11"), all.clone(), true).await;
    assert_eq!(put(Some("10"), all.clone(), false).await, (all.clone(), true));
    assert_eq!(put(Some("10"), vec![Failed.into()], false).await, (all, true));
    assert_eq!(put(None, vec![], false).await, (vec![], false));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn sender_1_an_older_client_keeps_the_sources_of_the_days_that_it_keeps() {
    use pb::calendar_service_client::CalendarServiceClient;
    let alone = Alone::start().await;
    let days = ["2027-01-01", "2027-05-01"].map(String::from);
    let sources = days.iter().map(|day| (day.clone(), "Bank".to_owned())).collect();
    let name = "namespaces/a/calendars/holidays".to_owned();
    let imported = pb::Calendar { name: name.clone(), days: days.to_vec(), sources, ..Default::default() };
    let edited = pb::Calendar { name, days: days[..1].to_vec(), ..Default::default() };
    let mut stored = pb::Calendar::default();
    for (calendar, level) in [(imported, "11"), (edited, "10")] {
        let mut request =
            tonic::Request::new(pb::PutCalendarRequest { calendar: Some(calendar), ..Default::default() });
        request.metadata_mut().insert(belfry_proto::LEVEL_HEADER, level.parse().unwrap());
        stored = CalendarServiceClient::new(alone.channel.clone())
            .put_calendar(request)
            .await
            .unwrap()
            .into_inner();
    }
    assert_eq!(Vec::from_iter(stored.sources.keys()), ["2027-01-01"]);
    alone.stop().await;
}

#[test]
fn the_other_documents_have_no_newer_settings() {
    let names = ["Pool", "Account", "Login", "Namespace"].map(|name| format!("belfry.v1.{name}"));
    for field in belfry_proto::descriptors().all_messages().flat_map(|it| it.fields().collect::<Vec<_>>()) {
        let marks = belfry_proto::marks(&field);
        if marks.level > 0 && !marks.output_only {
            let is_of = |name: &String| field.full_name().starts_with(&format!("{name}."));
            assert!(!names.iter().any(is_of), "let `Api::put` protect {}", field.full_name());
        }
    }
}

#[test]
fn the_dashboard_states_the_level_of_its_node() {
    assert!(
        include_str!("../../../../page/api.js")
            .contains(&format!("const LEVEL = \"{}\";", belfry_proto::LEVEL))
    );
}

#[belfry_limit::test(paused)]
async fn sender_2_a_call_without_the_header_gets_the_steps_of_today() {
    let mut site = super::done::Site::with(vec![super::done::declared("a", "0 2 * * *", &[], None)]).await;
    site.at(0, 2, 0).await;
    let leases = site.begin(1).await;
    site.hand.fail(&leases, "disk full").await;
    site.at(0, 2, 5).await;
    let steps = async |level| {
        let request = pb::ExplainRunRequest { name: "namespaces/team/schedules/a".into(), at: String::new() };
        let mut runs = pb::run_service_client::RunServiceClient::new(site.alone.channel.clone());
        runs.explain_run(stating(level, request)).await.unwrap().into_inner().steps
    };
    let plain = steps(None).await;
    assert!(plain.iter().any(|step| step.action() == pb::step::Action::Repair), "{plain:?}");
    assert_eq!(plain, steps(Some("10")).await);
    site.alone.stop().await;
}
