//! Reads the options of a command as a schedule or an object.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::chain::{Chain, Link, When};
use belfry_core::channel::{Channel, Secrets};
use belfry_core::definition::{
    CompletionAction, Declaration, Definition, History, Liveness, MisfirePolicy, OverlapPolicy, Owes,
    Policies, Retry, Settings, Target, Timing, TimingRules, UnknownOutcomePolicy, WindowPolicy,
};
use belfry_core::each::Each;
use belfry_core::object::{Calendar, Declared, Namespace, Pool, Rate};
use belfry_core::params::Param;
use belfry_core::run::Verdict;

use super::words::{Words, instant, key, listed, pairs};

pub(super) fn declared(words: &Words<'_>) -> Declared {
    let number = |option: &str| words.options.get(option).map(|value| value.parse::<u32>().unwrap());
    let name = words.words[2];
    match words.words[1] {
        "channel" => Declared::Channel(Arc::new(Channel {
            key: key(name),
            declared: words.options.get("declared").unwrap_or(&"").to_string().into(),
            secrets: secrets(words).unwrap_or_default(),
            memory: Default::default(),
        })),
        "calendar" => Declared::Calendar(Calendar {
            complete_until: String::new(),
            working_days: vec![],
            sources: Default::default(),
            key: key(name),
            time_zone: None,
            days: words.options.get("days").iter().map(ToString::to_string).collect(),
            periods: vec![],
            description: String::new(),
        }),
        "pool" => Declared::Pool(Pool {
            name: name.into(),
            slots: number("slots"),
            rate: number("rate").map(|count| Rate { count, per: Duration::from_secs(1) }),
            paused: words.options.get("paused").map(|reason| Verdict {
                actor: "ops".into(),
                reason: (*reason).into(),
                at: UnixMillis::default(),
            }),
            description: String::new(),
        }),
        "namespace" => Declared::Namespace(Namespace {
            name: name.into(),
            running_max: number("running"),
            was_strict: false,
            schedules_max: number("schedules").map(u64::from),
            weight: 1,
            spread: None,
            pools: Default::default(),
            description: String::new(),
        }),
        other => panic!("{other} is no kind of object"),
    }
}

pub(super) fn definition(words: &Words<'_>) -> Definition {
    let rules = TimingRules {
        end_at: instant(words.options.get("end")),
        calendars: words.options.get("freeze").iter().map(ToString::to_string).collect(),
        is_one_off: words.options.contains_key("one-off"),
        allows_never: words.options.contains_key("by-hand"),
        moves: words.options.contains_key("moves"),
        can_freeze: words.options.contains_key("freeze"),
        fixed_delay: words.seconds("delay"),
        ..TimingRules::default()
    };
    let every = words.options.get("every").copied().unwrap_or("10");
    let timing = Timing { declared: every.to_owned().into(), rules: rules.into() };
    let payload = words.options.get("payload").copied().unwrap_or_default();
    let handler = words.options.get("handler").copied().unwrap_or("command");
    let target = Target { handler: handler.into(), payload: payload.as_bytes().to_vec().into() };
    let description = words.options.get("description").copied().unwrap_or_default();
    let declaration = Declaration { bytes: description.to_owned().into(), former: None };
    // after=a,b:ended follows a, unless it has a timing by every=.
    let link = |word: &str| match word.split_once(':') {
        Some((name, "ended")) => Link { schedule: name.into(), when: When::Ended },
        Some((name, _)) => Link { schedule: name.into(), when: When::Failed },
        None => Link { schedule: word.into(), when: When::Succeeded },
    };
    let follows = !words.options.contains_key("every");
    let settings = Settings {
        params: pairs(words, "params")
            .map(|(name, default)| Param { name, default, choices: vec![] })
            .collect(),
        chain: (words.options.get("after"))
            .map(|after| Box::new(Chain { links: after.split(',').map(link).collect(), follows })),
        policies: policies(words),
        pool: words.options.get("in-pool").copied().unwrap_or("default").to_owned(),
        liveness: Liveness {
            owes: match ["owes-each", "owes-latest"].map(|option| words.options.contains_key(option)) {
                [true, _] => Owes::Each,
                [false, true] => Owes::Latest,
                [false, false] => Owes::Unstated,
            },
            start_grace: words.seconds("start-grace"),
            success_within: words.seconds("success-within"),
            warn_after: words.seconds("warn-after"),
            done_within: words.seconds("done-within"),
            disabled: words.options.contains_key("no-alerts"),
        },
        history: History {
            keep_for: words.seconds("keep-for"),
            keep_count: words.options.get("keep").map(|count| count.parse().unwrap()),
        },
        max_runs: words.options.get("max-runs").map(|max| max.parse().unwrap()),
        completion: if words.options.contains_key("then-delete") {
            CompletionAction::Delete
        } else {
            CompletionAction::Keep
        },
        ..Settings::default()
    };
    Definition { declaration, timing, target, settings: settings.into() }
}

/// Adds `each=a,b`, `each=none`, `roster=yes` and `each-max=1`.
pub(super) fn with_items(definition: Definition, words: &Words<'_>) -> Definition {
    let items: Vec<_> = listed(words, "each").filter(|item| *item != "none").map(Into::into).collect();
    let is_roster = words.options.contains_key("roster");
    if !words.options.contains_key("each") && !is_roster {
        return definition;
    }
    let running_max = words.options.get("each-max").map(|max| max.parse().unwrap());
    super::group(definition, Each { items, is_roster, running_max, ..Each::default() })
}

fn policies(words: &Words<'_>) -> Policies {
    let option = |name: &str| words.options.get(name).copied();
    let number = |name: &str, default: u32| option(name).map_or(default, |value| value.parse().unwrap());
    let window = |seconds| words.seconds("window").unwrap_or(Duration::from_secs(seconds));
    Policies {
        start_deadline: words.seconds("deadline"),
        attempt_timeout: words.seconds("timeout").unwrap_or(Policies::default().attempt_timeout),
        overlap: match option("overlap").unwrap_or("hold-one") {
            "hold-one" => OverlapPolicy::HoldOne,
            "skip" => OverlapPolicy::Skip,
            "buffer-all" => OverlapPolicy::BufferAll { waiting_max: number("limit", 100) },
            "allow" => OverlapPolicy::Allow { running_max: number("limit", 10) },
            "cancel-running" => OverlapPolicy::CancelRunning,
            other => panic!("unknown overlap policy {other}"),
        },
        misfire: match option("misfire").unwrap_or("coalesce") {
            "coalesce" => MisfirePolicy::Coalesce,
            "skip" => MisfirePolicy::Skip { window: window(60) },
            "fire-all" => MisfirePolicy::FireAll { window: window(86_400), count_max: number("count", 100) },
            other => panic!("unknown misfire policy {other}"),
        },
        unknown_outcome: match option("unknown").unwrap_or("hold") {
            "hold" => UnknownOutcomePolicy::Hold,
            "retry" => UnknownOutcomePolicy::Retry,
            "pause" => UnknownOutcomePolicy::Pause,
            "fail" => UnknownOutcomePolicy::Fail,
            other => panic!("unknown policy {other}"),
        },
        retry: Retry {
            max_attempts: number("attempts", 1),
            initial_backoff: words.seconds("backoff").unwrap_or(Duration::from_secs(10)),
            non_retryable_codes: option("useless").iter().map(|code| code.parse().unwrap()).collect(),
            ..Retry::default()
        },
        window: match option("window-policy") {
            Some("since-success") => WindowPolicy::SinceSuccess,
            Some(other) => panic!("unknown window policy {other}"),
            None => WindowPolicy::SinceInstant,
        },
        pause_after_failures: option("pause-after").map(|count| count.parse().unwrap()),
        ..Policies::default()
    }
}

pub(super) fn secrets(words: &Words<'_>) -> Option<Secrets> {
    let version = words.options.get("version")?.parse().unwrap();
    Some(Secrets { version, sealed: words.options["sealed"].to_owned().into() })
}
