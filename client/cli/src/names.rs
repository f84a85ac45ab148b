//! Names of objects, as users type them and as tables show them.
//!
//! ```text
//!   backup   billing/backup   namespaces/billing/schedules/backup      the same schedule in namespace billing
//! ```
//! - ARGUMENT-1: every command accepts each name as tables show it.

use std::sync::LazyLock;

pub(crate) use belfry_schedule::names::Noun;
use belfry_sdk::pb;

use crate::login::Login;

/// The resource name of a schedule or a run. The form of a run's id tells SCHEDULE/RUN from
/// NAMESPACE/SCHEDULE.
pub(crate) fn schedule_or_run(namespace: &str, typed: &str) -> Result<String, String> {
    let schedule = Noun::Schedule.resource_name(namespace, typed);
    schedule.or_else(|_| Noun::Run.resource_name(namespace, typed))
}

/// The namespace of commands that are given none.
static USUAL_NAMESPACE: LazyLock<String> = LazyLock::new(|| {
    // Unit tests must not depend on the shell or the login of the person who runs them.
    let chosen = if cfg!(test) { None } else { chosen_namespace() };
    chosen.unwrap_or_else(|| "default".to_owned())
});

fn chosen_namespace() -> Option<String> {
    let set = std::env::var("BELFRY_NAMESPACE").ok().filter(|namespace| !namespace.is_empty());
    set.or_else(|| Login::current().ok()??.namespace.clone())
}

/// A resource name for people: `SCHEDULE/RUN`, or `NAMESPACE/SCHEDULE/RUN` if the next command would look in
/// another namespace (ARGUMENT-1).
pub(crate) fn shown(name: &str) -> String {
    shown_from(&USUAL_NAMESPACE, name)
}

/// A step of the judge as one line.
pub(crate) fn step(step: &pb::Step) -> String {
    belfry_diagnosis::words::step(&pb::Step { command: command(step), ..step.clone() })
}

/// The command of a step. It leaves out the namespace that commands look in anyway (ARGUMENT-1).
pub(crate) fn command(step: &pb::Step) -> String {
    step.command.replacen(&format!(" {}/", *USUAL_NAMESPACE), " ", 1)
}

/// A resource name as pages and reports write it, always with its namespace.
pub(crate) fn with_namespace(name: &str) -> String {
    shown_from("", name)
}

fn shown_from(usual: &str, name: &str) -> String {
    let ids: Vec<&str> = name.split('/').skip(1).step_by(2).collect();
    match ids.as_slice() {
        [] => name.to_owned(),
        [namespace, rest @ ..] if *namespace == usual && !rest.is_empty() => rest.join("/"),
        all => all.join("/"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_name_is_taken() {
        for (noun, whole, short, with_namespace) in [
            (Noun::Schedule, "namespaces/a/schedules/b", "b", "a/b"),
            (Noun::Calendar, "namespaces/a/calendars/b", "b", "a/b"),
            (
                Noun::Run,
                "namespaces/a/schedules/b/runs/20261123T020000Z",
                "b/20261123T020000Z",
                "a/b/20261123T020000Z",
            ),
            (Noun::Backfill, "namespaces/a/schedules/b/backfills/7", "b/7", "a/b/7"),
        ] {
            for typed in [whole, with_namespace] {
                assert_eq!(noun.resource_name("x", typed).as_deref(), Ok(whole));
            }
            assert_eq!(noun.resource_name("a", short).as_deref(), Ok(whole));
            // ARGUMENT-1
            assert_eq!(
                (shown_from("a", whole), shown_from("x", whole)),
                (short.into(), with_namespace.into())
            );
        }
        assert_eq!(Noun::Pool.resource_name("x", "p").as_deref(), Ok("pools/p"));
        assert_eq!(Noun::Namespace.resource_name("x", "namespaces/p").as_deref(), Ok("namespaces/p"));
        assert_eq!((shown_from("p", "namespaces/p"), shown_from("p", "pools/p")), ("p".into(), "p".into()));
    }

    #[test]
    fn other_names_are_refused_with_the_forms() {
        for (noun, typed) in [
            (Noun::Schedule, ""),
            (Noun::Schedule, "a/"),
            (Noun::Schedule, "a/b/c"),
            (Noun::Schedule, "namespaces/a/calendars/b"),
            (Noun::Schedule, "b/20261123T020000Z"),
            (Noun::Run, "b"),
            (Noun::Run, "namespaces/a/schedules/b"),
            (Noun::Backfill, "a/b"),
            (Noun::Pool, "a/b"),
        ] {
            let refusal = noun.resource_name("x", typed).unwrap_err();
            assert!(refusal.contains("is not the name of") && refusal.contains("write "), "{refusal}");
        }
    }

    #[test]
    fn a_run_is_told_from_a_schedule_with_its_namespace() {
        let read = |typed| schedule_or_run("x", typed).unwrap();
        assert_eq!(read("b"), "namespaces/x/schedules/b");
        assert_eq!(read("a/b"), "namespaces/a/schedules/b");
        assert_eq!(
            read("b/20261123T020000.5Z-manual"),
            "namespaces/x/schedules/b/runs/20261123T020000.5Z-manual"
        );
        assert_eq!(read("a/b/20261123T020000Z"), "namespaces/a/schedules/b/runs/20261123T020000Z");
        assert!(schedule_or_run("x", "a/b/c/d").is_err());
        // The name of a schedule may begin with a time.
        assert_eq!(read("20261224T180000-migration"), "namespaces/x/schedules/20261224T180000-migration");
        assert_eq!(read("a/20261224T180000-migration"), "namespaces/a/schedules/20261224T180000-migration");
        assert_eq!(read("20261224T180000Z"), "namespaces/x/schedules/20261224T180000Z");
        let calendar = Noun::Calendar.resource_name("x", "a/20261224T180000Z");
        assert_eq!(calendar.as_deref(), Ok("namespaces/a/calendars/20261224T180000Z"));
    }
}
