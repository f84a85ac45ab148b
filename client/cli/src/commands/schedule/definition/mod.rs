//! The flags that define a schedule, and their effect on it.
//!
//! - DEF-1: a flag changes its field and no other field. A repeatable one changes only the entries that it names (ENTRY-1).

mod chain;
mod each;
#[cfg(test)]
mod every_field;
mod params;
mod placement;
mod policies;
mod target;
mod timing;
mod upkeep;

use belfry_sdk::pb;
use clap::Args;

use self::chain::ChainArgs;
use self::each::EachArgs;
use self::params::ParamArgs;
use self::placement::PlacementArgs;
use self::policies::PolicyArgs;
use self::target::TargetArgs;
pub(crate) use self::timing::TimingArgs;
use self::upkeep::UpkeepArgs;
use crate::exit::Failure;

/// The flags of `create` and `set`.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(crate) struct DefinitionArgs {
    #[command(flatten)]
    timing: TimingArgs,
    #[command(flatten)]
    chain: ChainArgs,
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    params: ParamArgs,
    #[command(flatten)]
    placement: PlacementArgs,
    #[command(flatten)]
    each: EachArgs,
    #[command(flatten)]
    policies: PolicyArgs,
    #[command(flatten)]
    upkeep: UpkeepArgs,
}

impl DefinitionArgs {
    /// Returns true if no flag was given.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The schedule that these flags define by themselves.
    pub(crate) fn new_schedule(&self) -> Result<pb::Schedule, Failure> {
        let mut schedule = pb::Schedule::default();
        self.apply(&mut schedule)?;
        if schedule.timing.as_ref().is_none_or(|timing| timing.include.is_empty())
            && schedule.after.is_empty()
        {
            return Err(Failure::usage(
                "say when it fires: --cron EXPR, --quartz EXPR, --every DURATION, --at TIME, --calendar-rule RULE, --delay DURATION or --after NAME",
            ));
        }
        if schedule.target.is_none() {
            return Err(Failure::usage(
                "say what it runs: --command SHELL, --argv -- PROGRAM…, --http-post URL, --url URL or --handler NAME",
            ));
        }
        Ok(schedule)
    }

    /// Changes the fields that the flags name (DEF-1), and returns their paths for the update mask.
    pub(crate) fn apply(&self, schedule: &mut pb::Schedule) -> Result<Vec<&'static str>, Failure> {
        let mut paths = Vec::new();
        // A downstream schedule that gets its own rules keeps the zone that it has shown.
        let mut timing = schedule.timing.clone();
        if let Some(timing) = &mut timing {
            timing.time_zone = belfry_schedule::after::zone(schedule).to_owned();
        }
        if self.timing.apply(&mut timing)? {
            schedule.timing = timing;
            paths.push("timing");
        }
        self.chain.apply(schedule, &mut paths)?;
        if self.target.apply(&mut schedule.target)? {
            paths.push("target");
        }
        if self.params.apply(&mut schedule.params)? {
            paths.push("params");
        }
        paths.extend(self.placement.apply(schedule)?);
        paths.extend(self.each.apply(schedule)?);
        paths.extend(self.policies.apply(schedule)?);
        paths.extend(self.upkeep.apply(schedule));
        Ok(paths)
    }
}

/// Replaces a text if there is a new one, and returns true if there was.
fn replace(field: &mut String, text: Option<&String>) -> bool {
    if let Some(text) = text {
        field.clone_from(text);
    }
    text.is_some()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::text;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        definition: DefinitionArgs,
    }

    pub(super) fn args(words: &[&str]) -> DefinitionArgs {
        try_args(words).unwrap()
    }

    fn try_args(words: &[&str]) -> Result<DefinitionArgs, clap::Error> {
        Line::try_parse_from(std::iter::once(&"belfry").chain(words)).map(|line| line.definition)
    }

    fn command_of(schedule: &pb::Schedule) -> pb::CommandTarget {
        match schedule.target.clone().and_then(|target| target.target) {
            Some(pb::target::Target::Command(command)) => command,
            other => panic!("not a command: {other:?}"),
        }
    }

    fn nightly() -> pb::Schedule {
        args(&["--cron", "0 3 * * *", "--tz", "Europe/Berlin", "--command", "backup", "--env", "A=1"])
            .new_schedule()
            .unwrap()
    }

    #[test]
    fn a_schedule_needs_a_timing_and_a_target() {
        let message = |words: &[&str]| args(words).new_schedule().unwrap_err().to_string();
        assert!(message(&["--command", "true"]).starts_with("say when it fires"));
        assert!(message(&["--tz", "UTC", "--command", "true"]).starts_with("say when it fires"));
        assert!(message(&["--every", "1h"]).starts_with("say what it runs"));
        assert!(message(&["--every", "1h", "--env", "A=1"]).starts_with("say what it runs"));
    }

    #[test]
    fn what_excludes_each_other_is_refused() {
        for words in [
            &["--priority", "0", "--every", "1h"][..],
            &["--overlap", "forbid"],
            &["--max-runs", "-1"],
            &["--command", "true", "--handler", "h"],
            &["--command", "true", "--", "prog"],
            &["--argv"],
            &["--phase", "1m"],
            &["--http-post", "u", "--http-method", "PUT"],
            &["--success-code", "99"],
            &["--every", "soon"],
        ] {
            assert!(try_args(words).is_err(), "{words:?}");
        }
        for words in [
            &["--every", "1h", "--allow-never", "--command", "true"][..],
            &["--every", "1h", "--every", "2h", "--phase", "1m", "--command", "true"],
            &["--calendar-rule", "months=1", "--command", "true"],
            &["--every", "1h", "--end", "later", "--command", "true"],
            &["--every", "1h", "--command", "true", "--header", "A:b"],
            &["--every", "1h", "--handler", "h", "--env", "A=b"],
            &["--every", "1h", "--url", "u", "--workdir", "/"],
            &["--at", "someday", "--command", "true"],
            &["--every", "1h", "--exclude-at", "tomorrow", "--command", "true"],
            &["--at", "2026-11-23T02:00", "--tz", "Mars/Base", "--command", "true"],
            &["--every", "1h", "--url", "u", "--body", "@/no/such/file"],
        ] {
            assert!(args(words).new_schedule().is_err(), "{words:?}");
        }
    }

    #[test]
    fn programs_come_from_behind_the_dashes() {
        let schedule =
            args(&["--every", "1h", "--argv", "--", "tar", "--create", "x"]).new_schedule().unwrap();
        assert_eq!(command_of(&schedule).argv, ["tar", "--create", "x"]);
    }

    #[test]
    fn civil_times_are_read_by_the_clocks_of_the_zone() {
        let words = ["--at", "2026-11-23T03:00", "--tz", "Europe/Berlin", "--command", "true"];
        let rule = args(&words).new_schedule().unwrap().timing.unwrap().include.remove(0).rule.unwrap();
        assert_eq!(rule, pb::rule::Rule::AtTime(text::timestamp(1_795_399_200_000)));
    }

    #[test]
    fn set_changes_what_is_named_and_nothing_else() {
        let mut schedule = nightly();
        let paths = args(&["--env", "B=2", "--start-deadline", "1h"]).apply(&mut schedule).unwrap();
        assert_eq!(paths, ["target", "policies.start_deadline"]);
        let command = command_of(&schedule);
        assert_eq!((command.shell.as_str(), command.environment.len()), ("backup", 2));
        assert_eq!(command.environment["B"], "2");

        let paths = args(&["--tz", "UTC"]).apply(&mut schedule).unwrap();
        assert_eq!(paths, ["timing"]);
        let timing = schedule.timing.clone().unwrap();
        assert_eq!((timing.time_zone.as_str(), timing.include.len()), ("UTC", 1));

        let paths = args(&["--start-deadline", "none", "--pool", "gpu"]).apply(&mut schedule).unwrap();
        assert_eq!(paths, ["pool", "policies.start_deadline"]);
        assert_eq!(schedule.policies.as_ref().unwrap().start_deadline, None);

        assert!(args(&[]).is_empty() && args(&[]).apply(&mut schedule).unwrap().is_empty());
        assert_eq!(command_of(&schedule).shell, "backup");
    }

    #[test]
    fn entry_1_a_repeatable_flag_changes_only_what_it_names() {
        let (command, request) = ("--every=1h --image=a", "--every=1h --url=http://a.example");
        for (base, flag, old, new, named) in [
            (command, "--env", "A=secret", "B=2", "A"),
            (command, "--secret", "A=a", "B=b", "A"),
            (command, "--volume", "/a:/a", "/b:/b", "/a:/a"),
            (command, "--label", "team=fin", "tier=1", "team"),
            (command, "--executor-label", "host=a", "gpu=yes", "host"),
            (command, "--param", "region=eu", "note=", "region"),
            (command, "--each", "a", "b,c", "a"),
            (command, "--after", "load", "rates", "load"),
            (command, "--no-retry-code", "2", "3", "2"),
            (command, "--calendar", "open", "other", "open"),
            (command, "--exclude-calendar", "closed", "other", "closed"),
            (command, "--freeze-calendar", "frozen", "other", "frozen"),
            (command, "--exclude-cron", "@monthly", "@weekly", "@monthly"),
            (command, "--exclude-every", "2d", "3d", "2d"),
            (command, "--exclude-at", "2099-01-01T00:00", "2098-01-01T00:00", "2099-01-01T00:00"),
            (request, "--header", "Authorization:secret", "Accept:a", "authorization"),
            (request, "--secret-header", "A=a", "B=b", "A"),
            (request, "--success-code", "200", "404", "200"),
            ("--every=1h --url=http://a.example --sign=key", "--header", "A:a", "B:b", "A"),
        ] {
            let [old, new, removal, none] =
                [old, new, &format!("{named}-"), "none"].map(|value| format!("{flag}={value}"));
            let with = |more: &[&str]| {
                args(&[&base.split(' ').collect::<Vec<_>>(), more].concat()).new_schedule().unwrap()
            };
            let edited = |mut schedule: pb::Schedule, flags: &[&str]| {
                args(flags).apply(&mut schedule).map_err(|error| error.to_string())?;
                // An edit of the timing spells its zone out.
                schedule.timing.as_mut().unwrap().time_zone = with(&[&old]).timing.unwrap().time_zone;
                Ok::<_, String>(schedule)
            };
            assert_eq!(edited(with(&[&old]), &[&new]), Ok(with(&[&old, &new])), "{flag}");
            assert_eq!(edited(with(&[&old, &new]), &[&old]), Ok(with(&[&old, &new])), "{flag}");
            assert_eq!(edited(with(&[&old, &new]), &[&removal]), Ok(with(&[&new])), "{flag}");
            assert_eq!(edited(with(&[&old]), &[&none, &new]), Ok(with(&[&new])), "{flag}");
            assert!(edited(with(&[&new]), &[&removal]).unwrap_err().contains("is not there"), "{flag}");
            assert!(try_args(&[&format!("{flag}=")]).is_err(), "{flag}");
        }
    }

    #[test]
    fn entry_1_an_entry_is_known_by_what_it_means() {
        let edited = |stored: &str, edit: &str| {
            let mut schedule = args(&stored.split(' ').collect::<Vec<_>>()).new_schedule().unwrap();
            args(&edit.split(' ').collect::<Vec<_>>()).apply(&mut schedule).unwrap();
            schedule.target.unwrap().target.unwrap()
        };
        let request = |edit: &str| match edited("--every=1h --url=http://a --header=x-version:1", edit) {
            pb::target::Target::Http(request) => request,
            other => panic!("not a request: {other:?}"),
        };
        assert_eq!(request("--header=X-Version:2-").headers, [("X-Version".into(), "2-".into())].into());
        assert!(request("--success-code=409").success_codes.into_iter().eq((200..300).chain([409])));
        assert!(request("--success-code=200-").success_codes.into_iter().eq(201..300));
        assert_eq!(request("--success-code=204").success_codes, [0; 0]);
        assert_eq!(request("--success-code=none --success-code=204").success_codes, [204]);
        let pb::target::Target::Container(moved) =
            edited("--every=1h --image=a --volume=/a:/x", "--volume=/b:/x:ro")
        else {
            panic!("not a container")
        };
        assert_eq!(moved.volumes, ["/b:/x:ro"]);
    }

    #[test]
    fn a_downstream_schedule_that_gets_a_rule_keeps_the_upstream_zone() {
        let status = pb::ScheduleStatus { leader_time_zone: "Asia/Tokyo".into(), ..Default::default() };
        let mut downstream =
            pb::Schedule { timing: Some(pb::Timing::default()), status: Some(status), ..nightly() };
        args(&["--cron", "30 9 * * *"]).apply(&mut downstream).unwrap();
        assert_eq!(downstream.timing.unwrap().time_zone, "Asia/Tokyo");
    }

    #[test]
    fn rules_unite_and_are_narrowed() {
        let words = [
            "--cron",
            "0 3 * * *",
            "--cron",
            "0 15 * * *",
            "--every",
            "1h",
            "--at-local",
            "2026-12-24T18:00",
            "--calendar-rule",
            "days=-1 times=09:00",
            "--exclude-cron",
            "* * 24 12 *",
            "--calendar",
            "open",
            "--freeze-calendar",
            "freeze",
            "--start",
            "2026-01-01T00:00:00Z",
            "--end",
            "2027-01-01T00:00",
            "--spread",
            "5m",
            "--tz",
            "Europe/Berlin",
            "--command",
            "true",
        ];
        let mut schedule = args(&words).new_schedule().unwrap();
        let timing = schedule.timing.clone().unwrap();
        assert_eq!((timing.include.len(), timing.exclude.len(), timing.calendars.len()), (5, 1, 2));
        assert_eq!(timing.end_time, Some(text::timestamp(1_798_758_000_000)));
        assert_eq!(timing.spread, Some(prost_types::Duration { seconds: 300, nanos: 0 }));

        let words = ["--exclude-cron", "none", "--calendar", "none", "--start", "none", "--spread", "none"];
        assert_eq!(args(&words).apply(&mut schedule).unwrap(), ["timing"]);
        let timing = schedule.timing.clone().unwrap();
        assert_eq!((timing.include.len(), timing.exclude.len()), (5, 0));
        assert_eq!(timing.calendars, [pb::CalendarUse { calendar: "freeze".into(), mode: 3 }]);
        assert_eq!((timing.start_time, timing.end_time.is_some(), timing.spread), (None, true, None));

        args(&["--delay", "10m"]).apply(&mut schedule).unwrap();
        assert_eq!(schedule.timing.unwrap().include.len(), 1, "a rule replaces all rules");
    }

    #[test]
    fn none_removes_the_exclusions_of_one_kind() {
        let mut schedule = nightly();
        let mut excluded = |line: &str| {
            args(&line.split(' ').collect::<Vec<_>>()).apply(&mut schedule)?;
            Ok::<_, Failure>(belfry_schedule::words::timing::short(schedule.timing.as_ref().unwrap()))
        };
        excluded("--exclude-every 2d --exclude-at 2026-11-23T03:00 --exclude-at-local 2026-12-24T03:00")
            .unwrap();
        assert_eq!(
            excluded("--exclude-at none --exclude-at 2026-11-24T03:00 --exclude-every none").unwrap(),
            "0 3 * * * − at 2026-12-24T03:00 − at 2026-11-24T02:00:00Z"
        );
        assert_eq!(excluded("--exclude-at none --exclude-at-local none").unwrap(), "0 3 * * *");
        assert!(excluded("--exclude-every 2d --exclude-every 3d --exclude-phase 1h").is_err());
    }

    #[test]
    fn every_rule_can_be_set_and_taken_back() {
        let (given, unset): (Vec<&str>, Vec<&str>) = [
            ("--priority", "9"),
            ("--max-runs", "7"),
            ("--start-deadline", "1m"),
            ("--attempt-timeout", "2m"),
            ("--lease", "3m"),
            ("--cancel-grace", "4m"),
            ("--overlap-limit", "5"),
            ("--misfire-window", "6m"),
            ("--misfire-limit", "7"),
            ("--retry-backoff", "8m"),
            ("--retry-max-backoff", "9m"),
            ("--no-retry-code", "-1"),
            ("--pause-after-failures", "3"),
            ("--keep-for", "10d"),
            ("--keep-count", "11"),
            ("--start-grace", "12m"),
            ("--success-within", "13h"),
        ]
        .into_iter()
        .map(|(flag, value)| ([flag, value], [flag, "none"]))
        .fold((vec![], vec![]), |(mut given, mut unset), (one, other)| {
            given.extend(one);
            unset.extend(other);
            (given, unset)
        });
        let chosen = [
            "--overlap",
            "allow",
            "--misfire",
            "fire-all",
            "--on-unknown",
            "retry",
            "--retries",
            "3",
            "--executor-label",
            "gpu=yes",
            "--then-delete",
            "--no-liveness",
        ];
        let mut schedule = nightly();
        let before = schedule.clone();
        let paths = args(&[&given[..], &chosen[..]].concat()).apply(&mut schedule).unwrap();
        assert_eq!(
            paths,
            [
                "executor_labels",
                "priority",
                "max_runs",
                "completion_action",
                "policies.start_deadline",
                "policies.attempt_timeout",
                "policies.lease_duration",
                "policies.cancel_grace",
                "policies.overlap_policy",
                "policies.misfire_policy",
                "policies.misfire_window",
                "policies.unknown_outcome_policy",
                "policies.overlap_limit",
                "policies.misfire_limit",
                "policies.pause_after_failures",
                "policies.retry",
                "history",
                "liveness",
            ]
        );
        let minutes = |count: i64| Some(prost_types::Duration { seconds: 60 * count, nanos: 0 });
        let policies = schedule.policies.clone().unwrap();
        assert_eq!((schedule.priority, schedule.max_runs, policies.overlap_limit), (9, 7, 5));
        assert_eq!((policies.misfire_window, policies.misfire_limit), (minutes(6), 7));
        let retry = pb::Retry {
            max_attempts: 4,
            initial_backoff: minutes(8),
            max_backoff: minutes(9),
            non_retryable_codes: vec![-1],
        };
        assert_eq!(policies.retry, Some(retry));
        assert!(schedule.liveness.as_ref().unwrap().disabled);

        let defaults = [
            "--overlap",
            "hold-one",
            "--misfire",
            "coalesce",
            "--on-unknown",
            "hold",
            "--retries",
            "0",
            "--executor-label",
            "none",
            "--then-keep",
            "--liveness",
        ];
        args(&[&unset[..], &defaults[..]].concat()).apply(&mut schedule).unwrap();
        let policies = schedule.policies.take().unwrap();
        let expected = pb::Policies {
            overlap_policy: 1,
            misfire_policy: 1,
            unknown_outcome_policy: 1,
            retry: Some(pb::Retry { max_attempts: 1, ..Default::default() }),
            ..Default::default()
        };
        assert_eq!(policies, expected);
        let expected = pb::Schedule {
            policies: None,
            completion_action: 1,
            history: Some(pb::History::default()),
            liveness: Some(pb::Liveness::default()),
            ..before
        };
        assert_eq!(schedule, expected);
    }

    #[test]
    fn the_options_of_a_container_stay_until_a_flag_changes_them() {
        let flags = ["--every", "1h", "--image", "a", "--volume", "/a:/a", "--memory", "1GiB", "--pull"];
        let mut schedule = args(&flags).new_schedule().unwrap();
        let mut options = |flags: &[&str]| {
            args(flags).apply(&mut schedule).unwrap();
            belfry_schedule::words::target::circumstances(schedule.target.as_ref()).join(", ")
        };
        let all = "volume /a:/a, network shop, memory 1GiB, pulled for each attempt";
        assert_eq!(options(&["--image", "b", "--command", "date", "--network", "shop"]), all);
        assert_eq!(options(&["--volume", "none", "--memory", "", "--no-pull"]), "network shop");
        assert!(args(&["--every", "1h", "--command", "date", "--cpus", "1"]).new_schedule().is_err());
    }

    #[test]
    fn an_image_puts_the_command_into_a_container_and_none_takes_it_out() {
        let mut schedule = nightly();
        let command = command_of(&schedule);
        let changed = |schedule: &mut pb::Schedule, words: &[&str]| {
            args(words).apply(schedule).unwrap();
            schedule.target.clone().unwrap().target.unwrap()
        };
        let container = |image: &str, command: &pb::CommandTarget| {
            let (image, command) = (image.to_owned(), Some(command.clone()));
            pb::target::Target::Container(pb::ContainerTarget { image, command, ..Default::default() })
        };
        assert_eq!(changed(&mut schedule, &["--image", "backup:3"]), container("backup:3", &command));
        let full = pb::CommandTarget { shell: "backup --full".to_owned(), ..command.clone() };
        assert_eq!(changed(&mut schedule, &["--command", "backup --full"]), container("backup:3", &full));
        assert_eq!(changed(&mut schedule, &["--image", "none"]), pb::target::Target::Command(full));
        let image_alone = args(&["--every", "1h", "--image", "backup:3"]).new_schedule().unwrap();
        assert!(matches!(image_alone.target.unwrap().target, Some(pb::target::Target::Container(_))));
        assert!(try_args(&["--every", "1h", "--image", "backup:3", "--url", "http://a"]).is_err());
    }

    #[test]
    fn a_signed_request_stays_signed_until_a_flag_says_otherwise() {
        let plain =
            args(&["--every", "1h", "--url", "http://b.example", "--body", "x"]).new_schedule().unwrap();
        let mut schedule = nightly();
        args(&["--url", "http://a.example", "--sign", "jobs"]).apply(&mut schedule).unwrap();
        args(&["--body", "x"]).apply(&mut schedule).unwrap();
        args(&["--url", "http://b.example"]).apply(&mut schedule).unwrap();
        let mut signed_later = plain.clone();
        args(&["--sign", "jobs"]).apply(&mut signed_later).unwrap();
        assert_eq!(schedule.target, signed_later.target);
        assert_ne!(schedule.target, plain.target);
        for refused in [
            ["--http-method", "GET"],
            ["--success-code", "202"],
            ["--header", "webhook-id:1"],
            ["--sign", ""],
        ] {
            assert!(args(&refused).apply(&mut schedule.clone()).is_err(), "{refused:?}");
        }
        assert!(args(&["--sign", "jobs"]).apply(&mut nightly()).is_err());
        args(&["--sign", "none"]).apply(&mut schedule).unwrap();
        assert_eq!(schedule.target, plain.target);
    }

    #[test]
    fn another_kind_of_target_starts_from_nothing() {
        let mut schedule = nightly();
        args(&["--handler", "h", "--payload", "p"]).apply(&mut schedule).unwrap();
        match schedule.target.unwrap().target.unwrap() {
            pb::target::Target::Handler(handler) => assert_eq!(&handler.payload[..], b"p"),
            other => panic!("not a handler: {other:?}"),
        }
    }
}
