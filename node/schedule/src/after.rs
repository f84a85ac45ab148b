//! The schedules that a schedule runs after.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;
use pb::after::When;

use crate::timing::FIELD;
use crate::{Reader, Violations, compile, names};

/// Number of schedules that one schedule may name.
pub const AFTER_MAX: usize = 16;

/// Reads `NAME`, `NAME:succeeded`, `NAME:ended` or `NAME:failed`.
///
/// # Errors
/// Names the words that may follow the colon.
pub fn parse(text: &str) -> Result<pb::After, String> {
    let (schedule, when) = match text.split_once(':') {
        None => (text, When::Unspecified),
        Some((schedule, "succeeded")) => (schedule, When::Succeeded),
        Some((schedule, "ended")) => (schedule, When::Ended),
        Some((schedule, "failed")) => (schedule, When::Failed),
        Some((_, other)) => {
            return Err(format!("unknown result `{other:.80}`: write NAME, NAME:ended or NAME:failed"));
        }
    };
    Ok(pb::After { schedule: schedule.to_owned(), when: when.into() })
}

/// The text that [`parse`] reads.
pub fn text(after: &pb::After) -> String {
    match When::try_from(after.when) {
        Ok(When::Unspecified | When::Succeeded) => after.schedule.clone(),
        Ok(When::Ended) => format!("{}:ended", after.schedule),
        Ok(When::Failed) => format!("{}:failed", after.schedule),
        Err(newer) => format!("{}:{}", after.schedule, newer.0),
    }
}

/// The zone in which the times of a stored schedule are read and shown.
pub fn zone(schedule: &pb::Schedule) -> &str {
    let of_upstream = schedule.status.as_ref().map(|status| status.leader_time_zone.as_str());
    let own = schedule.timing.as_ref().map(|timing| timing.time_zone.as_str());
    [of_upstream, own].into_iter().flatten().find(|zone| !zone.is_empty()).unwrap_or("UTC")
}

/// The schedule whose instants this one has, if it has no rules of its own.
pub fn timing_upstream(schedule: &pb::Schedule) -> Option<&str> {
    let has_rules = schedule.timing.as_ref().is_some_and(|timing| !timing.include.is_empty());
    if has_rules { None } else { schedule.after.first().map(|first| first.schedule.as_str()) }
}

/// The resource names of the schedules that a schedule names.
pub fn named(schedule: &pb::Schedule) -> impl Iterator<Item = String> {
    let namespace = names::namespace_of(&schedule.name);
    schedule.after.iter().map(move |after| format!("namespaces/{namespace}/schedules/{}", after.schedule))
}

/// Splits items into rounds. Each schedule is in a later round than those of the others that it names, so the schedules
/// of one round can be written side by side. Those on or behind a circle come last, and a cluster refuses them.
pub fn in_rounds<T>(items: Vec<T>, schedule: impl Fn(&T) -> Option<&pb::Schedule>) -> Vec<Vec<T>> {
    if items.iter().filter_map(&schedule).all(|it| it.after.is_empty()) {
        return if items.is_empty() { Vec::new() } else { vec![items] };
    }
    let rounds = places_in_rounds(&items.iter().map(&schedule).collect::<Vec<_>>());
    let mut items: Vec<_> = items.into_iter().map(Some).collect();
    rounds.iter().map(|round| round.iter().filter_map(|place| items[*place].take()).collect()).collect()
}

/// Kahn's algorithm, which follows each link once. A name may have several places.
fn places_in_rounds(all: &[Option<&pb::Schedule>]) -> Vec<Vec<usize>> {
    let schedules = || all.iter().enumerate().filter_map(|(place, it)| Some((place, (*it)?)));
    let mut places = BTreeMap::<&str, Vec<usize>>::new();
    for (place, schedule) in schedules() {
        places.entry(&schedule.name).or_default().push(place);
    }
    let mut downstream = vec![Vec::new(); all.len()];
    let mut waits = vec![0_usize; all.len()];
    for (place, schedule) in schedules() {
        for upstream in named(schedule).filter_map(|name| places.get(name.as_str())).flatten() {
            downstream[*upstream].push(place);
            waits[place] += 1;
        }
    }
    let mut rounds = Vec::new();
    let mut free: Vec<_> = (0..all.len()).filter(|place| waits[*place] == 0).collect();
    while !free.is_empty() {
        let round = std::mem::take(&mut free);
        for &place in round.iter().flat_map(|done| &downstream[*done]) {
            waits[place] -= 1;
            if waits[place] == 0 {
                free.push(place);
            }
        }
        free.sort_unstable();
        rounds.push(round);
    }
    let stuck: Vec<_> = (0..all.len()).filter(|place| waits[*place] > 0).collect();
    rounds.extend((!stuck.is_empty()).then_some(stuck));
    rounds
}

/// A circle among some schedules, as the resource names on its path. The first name is the last one, too.
pub fn circle<'a>(schedules: impl Iterator<Item = &'a pb::Schedule>) -> Option<Vec<&'a str>> {
    let chained: Vec<_> = schedules.filter(|it| !it.after.is_empty()).collect();
    let last = in_rounds(chained, |it| Some(*it)).pop()?;
    let stuck: BTreeMap<_, _> = last.into_iter().map(|it| (it.name.as_str(), it)).collect();
    let mut path = vec![*stuck.keys().next()?];
    loop {
        let next = named(stuck[path.last()?]).find_map(|name| stuck.get_key_value(&*name))?.0;
        let start = path.iter().position(|name| name == next);
        path.push(next);
        if let Some(start) = start {
            return Some(path.split_off(start));
        }
    }
}

impl Reader<'_> {
    /// Brings the names into their normal form.
    pub(crate) fn after(&self, all: &mut [pb::After], found: &mut Violations) {
        found.limit("schedule.after", all.len(), AFTER_MAX, "schedules");
        for index in 0..all.len().min(AFTER_MAX) {
            let (field, name) = (format!("schedule.after[{index}]"), &all[index].schedule);
            let why = match names::check_segment("schedule", name, self.limits.name_bytes_max) {
                _ if name.contains('/') => {
                    Some("must be a name without a namespace: a chain stays in its own".to_owned())
                }
                Err(error) => Some(error.to_string()),
                Ok(_) => (all[..index].iter().any(|other| other.schedule == *name))
                    .then(|| format!("`{name}` is named twice: name it once")),
            };
            why.into_iter().for_each(|why| found.add(format_args!("{field}.schedule"), why));
            match When::try_from(all[index].when) {
                Ok(When::Unspecified) => all[index].set_when(When::Succeeded),
                Ok(When::Succeeded | When::Ended | When::Failed) => {}
                Err(_) => found.add(format_args!("{field}.when"), "must be SUCCEEDED, ENDED or FAILED"),
            }
        }
    }
}

/// Reads the timing of a schedule that takes its instants from upstream. It has only a zone, for reading and showing times.
pub(crate) fn timing_from_upstream(given: Option<pb::Timing>, found: &mut Violations) -> pb::Timing {
    let given = given.unwrap_or_default();
    let time_zone = compile::zone(&given, found).map_or_else(String::new, |zone| zone.name().to_owned());
    if given != (pb::Timing { time_zone: given.time_zone.clone(), ..Default::default() }) {
        let why = "has exclusions, calendars, a start, an end or a spread, but no rule: a follower has the instants of the \
                   first schedule of `after`, so set them there, or give it a rule of its own";
        found.add(FIELD, why);
    }
    pb::Timing { time_zone, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedules(all: &[(&str, &str)]) -> Vec<pb::Schedule> {
        let schedule = |(name, after): &(&str, &str)| pb::Schedule {
            name: format!("namespaces/n/schedules/{name}"),
            after: after.split_whitespace().map(|text| parse(text).unwrap()).collect(),
            ..Default::default()
        };
        all.iter().map(schedule).collect()
    }

    #[test]
    fn a_schedule_is_written_after_those_that_it_names() {
        let all = schedules(&[
            ("join", "load rates"),
            ("load", "extract:ended"),
            ("extract", "stored"),
            ("rates", ""),
        ]);
        assert_eq!(circle(all.iter()), None);
        let short = |round: &Vec<pb::Schedule>| {
            round.iter().map(|it| names::last(&it.name)).collect::<Vec<_>>().join(" ")
        };
        let rounds: Vec<_> = in_rounds(all, |it| Some(it)).iter().map(short).collect();
        assert_eq!(rounds, ["extract rates", "load", "join"]);
    }

    #[test]
    fn a_long_chain_is_not_read_again_for_each_round() {
        let names: Vec<_> = (0..=100).map(|number| format!("s{number}")).collect();
        let links: Vec<_> = names.windows(2).map(|pair| (&*pair[0], &*pair[1])).collect();
        let reads = std::cell::Cell::new(0);
        let rounds = in_rounds(schedules(&links), |it| {
            reads.set(reads.get() + 1);
            Some(it)
        });
        assert!(rounds.iter().map(|round| names::last(&round[0].name)).eq(links.iter().rev().map(|it| it.0)));
        assert!(reads.get() <= 2 * links.len(), "{reads:?}");
    }

    #[test]
    fn a_circle_has_its_path() {
        let all = schedules(&[("a", "b"), ("b", "free c"), ("c", "b"), ("free", "stored")]);
        let path: Vec<_> = circle(all.iter()).unwrap().into_iter().map(names::last).collect();
        assert_eq!(path, ["b", "c", "b"]);
    }

    #[test]
    fn a_downstream_schedule_without_rules_has_a_zone_and_nothing_else_of_a_timing() {
        let stored = pb::Schedule::default();
        let seed = belfry_timing::HashSeed::new("n", "s");
        let reader = Reader { limits: crate::Limits::DEFAULT, seed, now: None, stored: &stored };
        let refused = |after: &str, timing: Option<pb::Timing>| {
            let mut found = Violations::default();
            reader.schedule(pb::Schedule { timing, ..schedules(&[("s", after)]).remove(0) }, &mut found);
            let fields = found.all().iter().map(|one| one.field.clone());
            fields.filter(|field| field != "schedule.target").collect::<Vec<_>>()
        };
        assert!(refused("a b:failed", None).is_empty());
        assert_eq!(
            refused("a a:ended x/y", None),
            ["schedule.after[1].schedule", "schedule.after[2].schedule"]
        );
        let spread = Some(prost_types::Duration { seconds: 5, nanos: 0 });
        assert_eq!(refused("a", Some(pb::Timing { spread, ..Default::default() })), ["schedule.timing"]);
        assert!(parse("a:done").unwrap_err().contains("NAME:ended"));
    }
}
