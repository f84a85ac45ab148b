//! Evaluates the timings of the schedules that a cluster has.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use belfry_sdk::{Client, pb};
use belfry_timing::{Calendar, Timing, spread_offset_millis};

use super::{calendar, namespace};
use crate::exit::Failure;
use crate::text;

/// Compiles timings. Schedules with equal timings share one result.
pub(crate) struct Timings {
    /// Calendars by resource name.
    calendars: BTreeMap<String, Arc<Calendar>>,
    /// The spreads of namespaces that have one, in milliseconds, by resource name.
    spreads: BTreeMap<String, i64>,
    compiled: HashMap<String, Timing>,
}

impl Timings {
    /// Reads the calendars of a namespace, `namespaces/-` for all.
    pub(crate) async fn read(client: &Client, parent: &str) -> Result<Self, Failure> {
        let mut calendars = BTreeMap::new();
        calendar::each_page(client, parent, |page| {
            for calendar in page {
                calendars.insert(calendar.name.clone(), Arc::new(calendar::compile(&calendar)?));
            }
            Ok(())
        })
        .await?;
        Ok(Self::with(calendars, BTreeMap::new()))
    }

    /// Reads the calendars, and the spreads of namespaces, which [`Timings::spread_of`] needs.
    pub(crate) async fn read_with_spreads(client: &Client, parent: &str) -> Result<Self, Failure> {
        let mut timings = Self::read(client, parent).await?;
        namespace::each_page(client, |page| {
            let spread =
                |one: &pb::Namespace| Some((one.name.clone(), text::duration_millis(one.spread.as_ref()?)));
            timings.spreads.extend(page.iter().filter_map(spread));
            Ok(())
        })
        .await?;
        Ok(timings)
    }

    pub(crate) fn with(calendars: BTreeMap<String, Arc<Calendar>>, spreads: BTreeMap<String, i64>) -> Self {
        Self { calendars, spreads, compiled: HashMap::new() }
    }

    /// The window that the runs of a schedule are spread over, in milliseconds; 0 for none.
    pub(crate) fn spread_of(&self, schedule: &pb::Schedule) -> i64 {
        let own = schedule.timing.as_ref().and_then(|timing| timing.spread.as_ref());
        let namespace = format!("namespaces/{}", text::namespace_of(&schedule.name));
        own.map(text::duration_millis).or_else(|| self.spreads.get(&namespace).copied()).unwrap_or(0)
    }

    /// Compiles the timing of a schedule. A fixed delay cannot be compiled: see [`lacks_instants`].
    pub(crate) fn compile(&mut self, schedule: &pb::Schedule) -> Result<Timing, Failure> {
        let unset = pb::Timing::default();
        let declared = schedule.timing.as_ref().unwrap_or(&unset);
        let namespace = text::namespace_of(&schedule.name);
        // Names of calendars are valid only within their namespace.
        let scope = if declared.calendars.is_empty() { "" } else { namespace };
        let key = format!("{scope} {declared:?}");
        if let Some(known) = self.compiled.get(&key) {
            return Ok(known.clone());
        }
        let calendars = declared.calendars.iter().map(|used| self.calendar(namespace, &used.calendar));
        let calendars = calendars.collect::<Result<Vec<_>, _>>();
        let timing = calendars.and_then(|calendars| Ok(belfry_schedule::compile(declared, &calendars)?));
        let timing = timing.map_err(|failure| failure.about(&schedule.name))?;
        self.compiled.insert(key, timing.clone());
        Ok(timing)
    }

    fn calendar(&self, namespace: &str, name: &str) -> Result<Arc<Calendar>, Failure> {
        let calendar = self.calendars.get(&format!("namespaces/{namespace}/calendars/{name}"));
        calendar.cloned().ok_or_else(|| {
            Failure::usage(format!("calendar {name} is not in namespace {namespace} any more: try again"))
        })
    }
}

/// The scheduled time of an instant's run, if runs are spread over `window` milliseconds.
pub(crate) fn scheduled(uid: &str, timing: &Timing, window: i64, nominal: i64) -> i64 {
    if window == 0 {
        return nominal;
    }
    let gap = timing.next(nominal).map(|next| next - nominal);
    nominal + spread_offset_millis(uid, window, gap)
}

/// Returns true if the schedule has no instants of its own: it runs at a fixed delay after its last run, or follows
/// another one.
pub(crate) fn lacks_instants(schedule: &pb::Schedule) -> bool {
    let rules = schedule.timing.iter().flat_map(|timing| &timing.include);
    rules.into_iter().any(|rule| matches!(rule.rule, Some(pb::rule::Rule::FixedDelay(_))))
        || belfry_schedule::after::timing_upstream(schedule).is_some()
}
