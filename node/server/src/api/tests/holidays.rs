//! Instants that holidays move, with downstream schedules and items, over edits of the calendar.

use belfry_proto::v1::calendar_service_client::CalendarServiceClient;
use belfry_timing::{TimeZone, format_time, parse_time};

use super::hand::Hand;
use super::*;

/// A Friday. The 22nd of January is a Friday, too, and those of February and March are Mondays.
const START: &str = "01-15T08:00";

fn at(time: &str) -> UnixMillis {
    UnixMillis(parse_time(&format!("2027-{time}"), &TimeZone::utc()).unwrap())
}

fn shown(time: &prost_types::Timestamp) -> String {
    format_time(time.seconds * 1000)[5..16].to_owned()
}

fn name(id: &str) -> String {
    format!("namespaces/ops/schedules/{id}")
}

fn paying(rule: &str, on_holiday: pb::OnHoliday) -> pb::Schedule {
    let rule = pb::rule::Rule::Calendar(belfry_schedule::parse_calendar_rule(rule).unwrap());
    let used = pb::CalendarUse { calendar: "holidays".into(), mode: pb::calendar_use::Mode::Exclude.into() };
    let (include, on_holiday) = (vec![pb::Rule { rule: Some(rule) }], on_holiday.into());
    let timing = pb::Timing { include, calendars: vec![used], on_holiday, ..Default::default() };
    pb::Schedule { name: name("pay"), timing: Some(timing), ..schedule() }
}

fn payday() -> pb::Schedule {
    paying("days=22 times=09:00", pb::OnHoliday::Previous)
}

fn downstream() -> pb::Schedule {
    let after = vec![belfry_schedule::after::parse("pay").unwrap()];
    pb::Schedule { name: name("book"), timing: None, after, ..schedule() }
}

/// A node with a clock that the test moves. Each method returns when the ticker has nothing left to do.
struct Office(Alone);

impl Office {
    async fn open(holidays: &[&str]) -> Office {
        let office = Office(Alone::start_by(Arc::new(StillClock(at(START))), |_| {}).await);
        office.holidays(holidays).await;
        office
    }

    async fn rest(&self) {
        let now = self.0.clock.now();
        self.0
            .until(|state| state.outdated().next().is_none() && state.due().until(now).next().is_none())
            .await;
    }

    async fn go_to(&self, time: &str) {
        self.0.clock.step_ms(at(time).0 - self.0.clock.now().0);
        self.rest().await;
    }

    /// Stores the holidays. Returns the notes on that change.
    async fn holidays(&self, days: &[&str]) -> String {
        self.calendar(days, &[]).await.notes.join(" ")
    }

    async fn calendar(&self, days: &[&str], working_days: &[&str]) -> pb::Consequences {
        let [days, working_days] =
            [days, working_days].map(|days| days.iter().map(|day| format!("2027-{day}")).collect::<Vec<_>>());
        let calendar = pb::Calendar {
            name: "namespaces/ops/calendars/holidays".into(),
            days,
            working_days,
            ..Default::default()
        };
        let request =
            pb::PutCalendarRequest { calendar: Some(calendar), explain: true, ..Default::default() };
        let stored = CalendarServiceClient::new(self.0.channel.clone()).put_calendar(request).await.unwrap();
        self.rest().await;
        *stored.into_inner().consequences.unwrap()
    }

    /// Checks a schedule and then stores it. Returns the notes, which both answers must have.
    async fn notes(&self, schedule: pb::Schedule) -> String {
        let mut all = Vec::new();
        for validate_only in [true, false] {
            let schedule = Some(schedule.clone());
            let request = pb::UpdateScheduleRequest {
                schedule,
                allow_missing: true,
                explain: true,
                validate_only,
                ..Default::default()
            };
            let answer = self.0.schedules().update_schedule(request).await.unwrap().into_inner();
            let told = answer.status.unwrap().consequences.unwrap();
            assert!(told.notes.is_empty() || told.needs_confirmation);
            all.push(told.notes.concat());
        }
        self.rest().await;
        assert_eq!(all[0], all[1]);
        all.remove(0)
    }

    async fn delete(&self, id: &str) {
        let request = pb::DeleteScheduleRequest { name: name(id), ..Default::default() };
        self.0.schedules().delete_schedule(request).await.unwrap();
    }

    async fn put(&self, schedule: pb::Schedule) {
        let request =
            pb::UpdateScheduleRequest { schedule: Some(schedule), allow_missing: true, ..Default::default() };
        self.0.schedules().update_schedule(request).await.unwrap();
        self.rest().await;
    }

    async fn rows(&self, id: &str) -> Vec<String> {
        let request = pb::ListRunsRequest { parent: name(id), ..Default::default() };
        let runs = self.0.runs().list_runs(request).await.unwrap().into_inner().runs;
        let mut times: Vec<_> = runs.iter().map(|run| shown(&run.nominal_time.unwrap())).collect();
        times.sort();
        times
    }

    /// The next time of a schedule, and its warnings.
    async fn outlook(&self, id: &str) -> String {
        let status = self.0.get(&name(id)).await.status.unwrap();
        status.next_times.iter().take(1).map(shown).chain(status.warnings).collect::<Vec<_>>().join("; ")
    }

    async fn why(&self, id: &str, at: &str) -> pb::RunExplanation {
        let request = pb::ExplainRunRequest { name: name(id), at: format!("2027-{at}") };
        self.0.runs().explain_run(request).await.unwrap().into_inner()
    }
}

#[belfry_limit::test(paused)]
async fn a_downstream_schedule_takes_the_moved_instants_from_upstream() {
    let office = Office::open(&["01-22"]).await;
    office.put(payday()).await;
    office.put(downstream()).await;
    assert_eq!(office.outlook("book").await, "01-21T09:00");
    office.go_to("01-21T12:00").await;
    let facts = office.why("book", "01-21T09:00").await.facts;
    assert!(facts.iter().any(|fact| fact.text.contains("for 2027-01-22")), "{facts:?}");
    office.holidays(&[]).await;
    let passed_over = "02-22T09:00; 2027-01-22T09:00:00Z does not fire: it has already fired at another time";
    for id in ["pay", "book"] {
        assert_eq!(office.outlook(id).await, passed_over);
        assert_eq!(office.why(id, "01-22T09:00").await.finding(), pb::run_explanation::Finding::NotAnInstant);
    }
    office.go_to("02-20T12:00").await;
    office.holidays(&["02-22"]).await;
    office.go_to("03-23T12:00").await;
    for id in ["pay", "book"] {
        assert_eq!(office.rows(id).await, ["01-21T09:00", "02-20T12:00", "03-22T09:00"], "{id}");
    }
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn each_item_has_one_row_for_each_occurrence() {
    let with = |items: &str| {
        let each = pb::Each { items: items.split(' ').map(str::to_owned).collect(), ..Default::default() };
        pb::Schedule { each: Some(Box::new(each)), ..payday() }
    };
    let office = Office::open(&["01-22"]).await;
    office.put(with("a")).await;
    office.put(downstream()).await;
    office.go_to("01-21T12:00").await;
    office.put(with("a b")).await;
    office.holidays(&[]).await;
    office.put(with("a b c")).await;
    office.go_to("02-20T12:00").await;
    office.holidays(&["02-22"]).await;
    office.put(with("a b c d")).await;
    let office = Office(office.0.be_away_for(60_000).await);
    office.holidays(&[]).await;
    office.go_to("03-23T12:00").await;
    let all = ["01-21T09:00", "02-20T12:00", "03-22T09:00"];
    for (id, first) in [("pay@a", 0), ("book", 0), ("pay@b", 1), ("pay@c", 1), ("pay@d", 2)] {
        assert_eq!(office.rows(id).await, all[first..], "{id}");
    }
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_holiday_that_comes_back_loses_no_payday() {
    let office = Office::open(&["01-22"]).await;
    office.go_to("01-21T12:00").await;
    office.put(payday()).await;
    office.holidays(&[]).await;
    assert_eq!(office.outlook("pay").await, "01-22T09:00");
    office.go_to("01-21T13:00").await;
    office.holidays(&["01-22"]).await;
    assert_eq!(office.rows("pay").await, ["01-21T13:00"]);
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn slip_5_no_holiday_brings_back_the_payday_that_an_edit_has_left_out() {
    let office = Office::open(&[]).await;
    office.put(paying("days=21 times=09:00", pb::OnHoliday::Next)).await;
    office.go_to("01-21T12:00").await;
    assert!(office.notes(paying("days=26 times=09:00", pb::OnHoliday::Next)).await.contains("leaves out"));
    for days in [&["01-26"][..], &["01-26", "01-27"], &["01-26", "02-26"]] {
        let notes = office.holidays(days).await;
        assert!(!notes.contains("twice"), "{notes}");
    }
    office.go_to("03-02T12:00").await;
    assert_eq!(office.rows("pay").await, ["01-21T09:00", "03-01T09:00"]);
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_timing_that_moves_no_more_repeats_no_occurrence() {
    let rule = "days=21,22 times=09:00,18:00";
    let office = Office::open(&["01-22"]).await;
    office.put(paying(rule, pb::OnHoliday::Previous)).await;
    office.go_to("01-21T12:00").await;
    office.holidays(&[]).await;
    office.put(paying(rule, pb::OnHoliday::Unspecified)).await;
    office.go_to("02-21T12:00").await;
    assert_eq!(office.rows("pay").await, ["01-21T09:00", "01-21T18:00", "01-22T18:00", "02-21T09:00"]);
    let key = belfry_core::ScheduleKey::new("ops", "pay");
    assert!(
        office.0.replica().read(|state| state.schedule_named(&key).unwrap().rare().occurrences.is_empty())
    );
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_edit_of_the_time_or_the_zone_repeats_no_payday() {
    for (rule, zone, next) in [
        ("days=17 times=15:00", "UTC", "02-17T15:00"),
        ("days=17 times=09:00", "Pacific/Honolulu", "02-17T19:00"),
    ] {
        let office = Office::open(&["01-01"]).await;
        office.put(paying("days=17 times=09:00", pb::OnHoliday::Unspecified)).await;
        office.go_to("01-17T12:00").await;
        let mut edited = paying(rule, pb::OnHoliday::Next);
        edited.timing.as_mut().unwrap().time_zone = zone.into();
        office.put(edited).await;
        let outlook = office.outlook("pay").await;
        assert!(outlook.starts_with(next), "{outlook}");
        office.0.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_wider_season_runs_no_past_payday() {
    let mut seasonal = payday();
    seasonal.timing.as_mut().unwrap().calendars[0].mode = pb::calendar_use::Mode::Include.into();
    let office = Office::open(&["03-22"]).await;
    office.put(seasonal).await;
    office.go_to("01-25T12:00").await;
    office.holidays(&["01-22", "03-22"]).await;
    assert!(office.rows("pay").await.is_empty());
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_payday_that_moves_past_the_end_is_named() {
    let mut last = paying("days=22 times=09:00", pb::OnHoliday::Next);
    last.timing.as_mut().unwrap().end_time = Some(crate::codec::normal::timestamp(at("01-23T00:00")));
    let office = Office::open(&[]).await;
    office.put(last).await;
    office.holidays(&["01-22"]).await;
    assert!(
        office.outlook("pay").await.starts_with("2027-01-22 gets no run: it moves to 2027-01-25T09:00:00Z")
    );
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_payday_that_fires_again_is_named_by_the_edit_that_causes_it() {
    for (recreates, is_calendar_first) in [(true, true), (true, false), (false, true), (false, false)] {
        let office = Office::open(&["01-22"]).await;
        office.put(payday()).await;
        office.go_to("01-21T12:00").await;
        let mut hand = Hand::dial(&office.0, "bill", 1).await;
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        hand.succeed(&leases).await;
        let edit = async || {
            if recreates {
                office.delete("pay").await;
                return office.notes(payday()).await;
            }
            office.notes(paying("workdays=-6 times=09:00", pb::OnHoliday::Unspecified)).await
        };
        let [first, second] = if is_calendar_first {
            [office.holidays(&[]).await, edit().await]
        } else {
            [edit().await, office.holidays(&[]).await]
        };
        assert!(!first.contains("fire at") && !first.contains("fires again"), "{first}");
        if recreates && !is_calendar_first {
            assert!(office.outlook("pay").await.starts_with("02-22T09:00"));
            assert!(!second.contains("fires again"), "{second}");
        } else {
            // A calendar does not know the occurrences of a former rule.
            let fate = if is_calendar_first { "leaves out" } else { "fires again at" };
            assert!(second.contains(&format!("{fate} Fri 2027-01-22 09:00")), "{recreates}: {second}");
        }
        office.0.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_payday_that_an_edit_or_a_holiday_drops_is_named() {
    let office = Office::open(&[]).await;
    office.put(paying("days=22 times=18:00", pb::OnHoliday::Unspecified)).await;
    office.go_to("01-22T12:00").await;
    let notes = office.notes(paying("days=22 times=09:00", pb::OnHoliday::Unspecified)).await;
    assert!(notes.starts_with("ops/pay gets no run for Fri 2027-01-22 18:00"), "{notes}");
    let notes = office.holidays(&["02-22"]).await;
    assert!(notes.contains("ops/pay gets no run for Mon 2027-02-22 09:00"), "{notes}");
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_time_before_the_first_items_and_the_owed_work_of_a_removed_one_are_named() {
    let with = |item: &str| {
        let each = pb::Each { items: vec![item.to_owned()], ..Default::default() };
        pb::Schedule { each: Some(Box::new(each)), ..payday() }
    };
    let office = Office::open(&[]).await;
    office.put(payday()).await;
    office.go_to("02-05T12:00").await;
    office.delete("pay").await;
    office.go_to("03-05T12:00").await;
    let notes = office.notes(with("lyon")).await;
    let gap = "No run of ops/pay covers the time from Fri 2027-01-22 09:00";
    assert!(notes.starts_with(gap) && notes.contains(" until Mon 2027-02-22 09:00"), "{notes}");
    office.go_to("03-22T12:00").await;
    let notes = office.notes(with("lyons")).await;
    assert!(notes.contains("unfinished periods: lyon."), "{notes}");
    let office = Office(office.0.be_away_for(1).await);
    let key = belfry_core::ScheduleKey::new("ops", "pay@lyon");
    assert!(office.0.replica().read(|state| state.schedule_named(&key).unwrap().is_removed()));
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn links_that_can_never_all_hold_get_a_warning() {
    let alert = |links: [&str; 2]| {
        let after = links.map(|link| belfry_schedule::after::parse(link).unwrap()).into();
        pb::Schedule { name: name("alert"), after, ..downstream() }
    };
    let office = Office::open(&[]).await;
    office.put(payday()).await;
    office.put(downstream()).await;
    assert_eq!(office.notes(alert(["pay", "book:failed"])).await, "");
    let notes = office.notes(alert(["pay:failed", "book:failed"])).await;
    assert!(notes.contains("book runs only after pay has succeeded"), "{notes}");
    assert!(office.outlook("alert").await.ends_with(&notes));
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn why_names_the_calendar_and_the_nearest_instants() {
    let office = Office::open(&["01-26"]).await;
    office.put(paying("times=09:00", pb::OnHoliday::Skip)).await;
    office.go_to("01-15T12:00").await;
    for (time, said) in [
        ("01-26T09:00", "Calendar holidays excludes that time. The previous one is 2027-01-25T09:00:00Z."),
        ("01-24T09:00", "That day is not a working day. The previous one is 2027-01-22T09:00:00Z."),
    ] {
        let headline = office.why("pay", time).await.headline;
        assert!(headline.contains(said), "{headline}");
    }
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_status_shows_the_end_of_a_schedule_and_of_its_upstream() {
    let office = Office::open(&[]).await;
    let mut pay = pb::Schedule { max_runs: 2, ..payday() };
    office.put(pay.clone()).await;
    office.put(downstream()).await;
    for id in ["pay", "book"] {
        assert_eq!(office.0.get(&name(id)).await.status.unwrap().next_times.len(), 2, "{id}");
    }
    office.put(pb::Schedule { timing: payday().timing, ..downstream() }).await;
    pay.timing.as_mut().unwrap().end_time = Some(crate::codec::normal::timestamp(at("01-23T00:00")));
    office.put(pay).await;
    assert_eq!(office.outlook("book").await, "01-22T09:00");
    office.go_to("01-24T00:00").await;
    let outlook = office.outlook("book").await;
    assert!(outlook.contains("keeps firing without new work from pay"), "{outlook}");
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_interval_that_misses_its_start_names_the_phase_that_meets_it() {
    let office = Office::open(&[]).await;
    let outlook = async |phase: &str| {
        let [every, phase] = ["14d", phase]
            .map(|text| belfry_timing::parse_duration(text).ok().map(belfry_schedule::duration));
        let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Interval(pb::Interval { every, phase })) }];
        let start_time = Some(crate::codec::normal::timestamp(at("01-18T09:00")));
        let timing = Some(pb::Timing { include, start_time, ..Default::default() });
        office.put(pb::Schedule { timing, ..payday() }).await;
        office.outlook("pay").await
    };
    let hint = outlook("0s").await;
    assert!(hint.starts_with("01-28T00:00") && hint.contains("--phase 4d9h "), "{hint}");
    assert_eq!(outlook("4d9h").await, "01-18T09:00");
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_change_names_the_coming_days_that_go_and_the_fires_that_move() {
    let office = Office::open(&["01-01", "12-22"]).await;
    office.put(payday()).await;
    office.put(pb::Schedule { name: name("tax"), ..payday() }).await;
    office.put(pb::Schedule { name: name("once"), max_runs: 1, ..payday() }).await;
    let told = office.calendar(&[], &[]).await;
    assert_eq!(
        told.notes,
        [
            "Calendar ops/holidays loses these coming days: 2027-12-22.",
            "ops/pay, ops/tax will fire at Wed 2027-12-22 09:00:00 UTC, but not at Tue 2027-12-21 09:00:00 UTC.",
        ]
    );
    assert!(told.needs_confirmation);
    assert_eq!(office.holidays(&[]).await, "");
    assert!(!office.calendar(&["03-22"], &[]).await.needs_confirmation);
    office.go_to("01-21T12:00").await;
    let notes = office.holidays(&["01-22", "03-22"]).await;
    assert!(notes.contains("will fire at once, but not at Fri 2027-01-22 09:00"), "{notes}");
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_working_saturday_doubles_no_payday() {
    let office = Office::open(&[]).await;
    office.put(paying("days=16,23 times=09:00", pb::OnHoliday::Previous)).await;
    office.go_to("01-15T12:00").await;
    assert_eq!(
        office.calendar(&[], &["01-16", "01-23"]).await.notes,
        ["ops/pay will fire at Sat 2027-01-23 09:00:00 UTC, but not at Fri 2027-01-22 09:00:00 UTC."]
    );
    let office = Office(office.0.be_away_for(1).await);
    office.go_to("01-25T12:00").await;
    assert_eq!(office.rows("pay").await, ["01-15T09:00", "01-23T09:00"]);
    office.0.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_backfill_after_a_new_creation_is_partial_only_for_a_job_that_reads_its_window() {
    let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
    let policies =
        Some(pb::Policies { window_policy: pb::WindowPolicy::SinceSuccess.into(), ..Default::default() });
    for (new, is_partial) in
        [(pb::Schedule { liveness, ..payday() }, false), (pb::Schedule { policies, ..payday() }, true)]
    {
        let office = Office::open(&[]).await;
        office.put(payday()).await;
        office.go_to("02-05T12:00").await;
        office.delete("pay").await;
        office.go_to("03-05T12:00").await;
        let notes = office.notes(new).await;
        assert_eq!(notes.split('`').nth(1).unwrap().contains("--partial"), is_partial, "{notes}");
        office.0.stop().await;
    }
}
