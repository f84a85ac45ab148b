//! Causes for which a person is needed now: the first part of `belfry report`.

use belfry_sdk::pb;
use pb::concern::Cause;

use crate::names;
use crate::output::Printer;
use crate::output::view::{ConcernView, Instant};
use crate::text;

/// Concerns on the screen: more than somebody can act on at once. Documents have all of them.
const SHOWN_MAX: usize = 20;

/// The concerns as a list; empty if there are none.
pub(super) fn screen(printer: &Printer, concerns: &[ConcernView], now: i64) -> String {
    if concerns.is_empty() {
        return String::new();
    }
    let items: Vec<_> = concerns.iter().take(SHOWN_MAX).map(|concern| item(concern, now)).collect();
    let more = match concerns.len().saturating_sub(SHOWN_MAX) {
        0 => String::new(),
        more => format!("  - and {more} more\n"),
    };
    format!("Needs attention\n{}{more}\n", printer.items(&items))
}

/// A concern with its age, its schedules and its remedy.
pub(super) fn item(concern: &ConcernView, now: i64) -> String {
    // These texts name a date, and the age of the warning would read as the age of that date.
    let has_date = matches!(concern.cause(), Cause::CalendarEnding | Cause::TokenExpiring);
    let since = if has_date { None } else { Instant::of(concern.since.as_ref()) };
    let since = since.map(|since| text::relative(since.0, now));
    // The text names one schedule, and not several.
    let is_told = |name: &String| concern.text.starts_with(&format!("{} ", names::with_namespace(name)));
    let names = concern.schedules.iter().filter(|name| !is_told(name));
    let names: Vec<_> = names.map(|name| names::shown(name)).collect();
    let unnamed = concern.schedule_count.saturating_sub(concern.schedules.len() as u64);
    let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
    let names = (!names.is_empty()).then(|| format!("{}{more}", names.join(", ")));
    let details: Vec<_> = since.into_iter().chain(names).collect();
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join(": ")) };
    format!("{}{details}. {}", concern.text, concern.remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn the_end_of_a_calendar_is_shown_without_the_age_of_its_warning() {
        let concern = ConcernView::from(pb::Concern {
            cause: Cause::CalendarEnding.into(),
            text: "It ends on 1970-01-30".into(),
            remedy: "Add days".into(),
            since: Some(text::timestamp(0)),
            ..Default::default()
        });
        assert_eq!(item(&concern, 60_000), "It ends on 1970-01-30. Add days");
    }

    #[test]
    fn a_cause_is_one_item_with_its_schedules_and_its_remedy() {
        let of =
            |names: &[&str]| names.iter().map(|name| format!("namespaces/ops/schedules/{name}")).collect();
        let pool = pb::Concern {
            text: "7 schedules wait for an executor: none takes runs of pool mainframe".into(),
            remedy: "Start one with `belfry executor --pool mainframe`".into(),
            subject: "mainframe".into(),
            since: Some(text::timestamp(0)),
            schedule_count: 7,
            schedules: of(&["a", "b", "c", "d", "e"]),
            ..Default::default()
        };
        let schedule = pb::Concern {
            text: "ops/x FAILED: exit code 1".into(),
            remedy: "`belfry run get ops/x/r` shows its output".into(),
            subject: "namespaces/ops/schedules/x".into(),
            schedule_count: 1,
            schedules: of(&["x"]),
            ..Default::default()
        };
        let node = pb::Concern {
            text: "Node 3 does not answer".into(),
            remedy: "Start it".into(),
            can_wait: true,
            ..Default::default()
        };
        let printer = Printer::new(Format::Table, true);
        let concerns = [pool, schedule, node].map(ConcernView::from);
        let expected = "\
Needs attention
  - 7 schedules wait for an executor: none takes runs of pool mainframe (23m ago: ops/a, ops/b, ops/c, ops/d, ops/e and 2 more). Start one with `belfry executor --pool mainframe`
  - ops/x FAILED: exit code 1. `belfry run get ops/x/r` shows its output
  - Node 3 does not answer. Start it

";
        assert_eq!(screen(&printer, &concerns, 23 * 60_000), expected);
        assert_eq!(screen(&printer, &[], 0), "");
    }
}
