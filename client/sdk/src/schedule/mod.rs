//! Schedules as programs declare them, and their translation into messages of the contract.
//!
//! - Upholds DECLARE-1: the update mask has the target, all rules of the timing, and of the other fields those that the program
//!   names. So a rule that is deleted from the program ends, and an update keeps a freeze that people added by hand.
//! - DECLARE-2: mistakes that need no cluster are found before a call, by the code and in the words of the cluster.

mod after;
mod changed;
mod declared;
mod each;
mod params;
mod policies;
mod rule;
mod target;
mod timing;
mod upkeep;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use belfry_schedule::{Limits, Mask, Reader, Violations, names};
use belfry_timing::HashSeed;
use pb::target::Target as TargetKind;
use serde::Serialize;

pub use policies::{Misfire, OnUnknown, Overlap, Owes, Window};
pub use rule::Rule;
pub use timing::OnHoliday;

use crate::error::ClientError;
use crate::names::resource_name;
use crate::pb;
use crate::stored::StoredSchedule;

/// A schedule as a program declares it: when, what, and the rules that differ from the defaults.
///
/// Methods have the names of the flags of `belfry schedule create`. [`Client::declare`](crate::Client::declare) stores it.
///
/// ```
/// use std::time::Duration;
///
/// use belfry_sdk::{Overlap, Schedule};
///
/// let schedule = Schedule::cron("0 9 * * 1-5")
///     .tz("Europe/Berlin")
///     .handler("invoice", &serde_json::json!({ "customer": 4711 }))
///     .overlap(Overlap::Skip)
///     .retries(3)
///     .attempt_timeout(Duration::from_secs(300));
/// # schedule.into_request("default").unwrap();
/// ```
#[derive(Clone, Debug)]
#[must_use = "a schedule does nothing until `Client::declare` or `Client::ensure` stores it"]
pub struct Schedule {
    message: pb::Schedule,
    namespace: Option<String>,
    id: Option<String>,
    formerly: Option<String>,
    /// The named fields, as paths of the update mask.
    paths: BTreeSet<String>,
    /// Mistakes that the message does not show.
    found: Violations,
    allow_past: bool,
    again: bool,
    details: target::Details,
}

impl Schedule {
    /// Runs at the instants of a rule. The other constructors are short for it.
    pub fn on(rule: impl Into<Rule>) -> Self {
        let empty = Self {
            message: pb::Schedule::default(),
            namespace: None,
            id: None,
            formerly: None,
            paths: BTreeSet::new(),
            found: Violations::default(),
            allow_past: false,
            again: false,
            details: target::Details::default(),
        };
        empty.and(rule)
    }

    /// Runs by a cron expression and the clocks of [`Schedule::tz`].
    pub fn cron(expression: impl Into<String>) -> Self {
        Self::on(Rule::cron(expression))
    }

    /// Runs by an expression in the dialect of Quartz: see [`Rule::quartz`].
    pub fn quartz(expression: impl Into<String>) -> Self {
        Self::on(Rule::quartz(expression))
    }

    /// Runs at a fixed interval: see [`Rule::every`].
    pub fn every(interval: Duration) -> Self {
        Self::on(Rule::every(interval))
    }

    /// Runs once: see [`Rule::at`].
    pub fn at(instant: impl Into<SystemTime>) -> Self {
        Self::on(Rule::at(instant))
    }

    /// Runs only when it is triggered.
    pub fn by_hand() -> Self {
        Self::on(Rule::never())
    }

    /// Runs a handler once, at once if the instant has passed, and deletes the schedule after a success.
    /// [`Client::remind`](crate::Client::remind) stores one of these, and
    /// [`Client::ensure_all`](crate::Client::ensure_all) thousands. Add rules as to any other schedule:
    /// `.retries(3)`.
    pub fn reminder(
        key: impl Into<String>,
        at: impl Into<SystemTime>,
        handler: impl Into<String>,
        input: &(impl Serialize + ?Sized),
    ) -> Self {
        Self::at(at).named(key).handler(handler, input).then_delete().allow_past()
    }

    /// Accepts a one-off whose instant has passed. It runs at once, within its [`Schedule::start_deadline`].
    pub fn allow_past(mut self) -> Self {
        self.allow_past = true;
        self
    }

    /// Runs a corrected reminder once more if its run failed, timed out or was missed. Nothing runs after a success, or
    /// beside a run that waits, is running or is UNKNOWN.
    pub fn again(mut self) -> Self {
        self.again = true;
        self
    }

    /// The name of the schedule. Default: that of its handler.
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.id = Some(name.into());
        self
    }

    /// The namespace of the schedule. Default: that of the client.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Changes the message of the contract. The fields that it changes count as named.
    ///
    /// ```
    /// # use belfry_sdk::{Schedule, pb};
    /// let schedule = Schedule::cron("@daily").handler("tidy", &()).with(|schedule| {
    ///     schedule.history = Some(pb::History { keep_count: 50, ..Default::default() });
    /// });
    /// # let mask = schedule.into_request("default").unwrap().update_mask.unwrap();
    /// # assert!(mask.paths.contains(&"history.keep_count".to_owned()));
    /// ```
    pub fn with(mut self, change: impl FnOnce(&mut pb::Schedule)) -> Self {
        let before = self.message.clone();
        change(&mut self.message);
        // No update changes the others, such as a pause. They count only if the schedule is new.
        self.paths
            .extend(changed::paths(&before, &self.message).into_iter().filter(|path| Mask::takes(path)));
        self
    }

    /// Takes a field back to its default, except for what the program sets of it. [`Client::ensure`](crate::Client::ensure)
    /// keeps fields that the program does not name, also those that a former version of it has set.
    ///
    /// ```
    /// # use belfry_sdk::Schedule;
    /// let schedule = Schedule::cron("@daily").handler("tidy", &()).reset("executor_labels").reset("policies").retries(3);
    /// # schedule.into_request("default").unwrap();
    /// ```
    pub fn reset(self, path: &str) -> Self {
        self.set(path, |_| ())
    }

    /// The request that stores this schedule. `namespace` applies unless the schedule names one.
    ///
    /// # Errors
    /// [`ClientError::InvalidArgument`] names all mistakes that can be found without a cluster.
    pub fn into_request(self, namespace: &str) -> Result<pb::UpdateScheduleRequest, ClientError> {
        let Self { mut message, namespace: own, id, formerly, paths, mut found, allow_past, again, details } =
            self;
        if formerly.is_some() {
            found.add("formerly", "only `Client::declare` renames a schedule");
        }
        details.add_to(&mut message.target, &mut found);
        let namespace = own.as_deref().unwrap_or(namespace);
        let id = id.or_else(|| handler_of(&message)).unwrap_or_else(|| {
            found.add(
                "schedule.name",
                "is missing: only a handler gives its name to its schedule; add `.named(\"…\")`",
            );
            // Any valid name: the checks go on.
            "unnamed".to_owned()
        });
        found.take("schedule.name", names::check_segment("namespace", namespace, usize::MAX));
        found.take("schedule.name", names::check_segment("schedule", &id, usize::MAX));
        let stored = pb::Schedule::default();
        let reader = Reader {
            limits: Limits::UNKNOWN,
            seed: HashSeed::new(namespace, &id),
            now: None,
            stored: &stored,
        };
        reader.schedule(message.clone(), &mut found);
        let mask = prost_types::FieldMask { paths: paths.into_iter().collect() };
        Mask::read(Some(&mask), &mut found);
        found.check().map_err(ClientError::invalid)?;
        message.name = resource_name(namespace, &id);
        Ok(pb::UpdateScheduleRequest {
            schedule: Some(message),
            update_mask: Some(mask),
            allow_missing: true,
            allow_past,
            again,
            caller_owner: crate::process_owner::owner_in(namespace),
            ..Default::default()
        })
    }

    /// Sets fields, and names them by their path.
    fn set(mut self, path: &str, set: impl FnOnce(&mut pb::Schedule)) -> Self {
        set(&mut self.message);
        self.paths.insert(path.to_owned());
        self
    }
}

/// Declares a schedule as it is stored, to change it or to copy it. The fields that it has set count as named. Its pause
/// and its namespace are left out.
impl From<StoredSchedule> for Schedule {
    fn from(stored: StoredSchedule) -> Self {
        let mut stored = pb::Schedule::from(stored);
        let paths = changed::paths(&pb::Schedule::default(), &stored);
        let mut schedule = Self::by_hand().named(names::last(&stored.name));
        schedule.paths.extend(paths.into_iter().filter(|path| Mask::takes(path)));
        if let Some(TargetKind::Container(container)) =
            stored.target.as_mut().and_then(|it| it.target.as_mut())
        {
            // Another command stays in the container with its options, and does not run on the host.
            let mut options = std::mem::take(container);
            container.command = options.command.take();
            schedule = schedule.image(std::mem::take(&mut options.image)).of_container(|own| *own = options);
        }
        // An etag would be a precondition of the update.
        schedule.message = pb::Schedule { etag: String::new(), pause: None, status: None, ..stored };
        schedule
    }
}

fn handler_of(schedule: &pb::Schedule) -> Option<String> {
    match schedule.target.as_ref()?.target.as_ref()? {
        TargetKind::Handler(target) => Some(target.handler.clone()),
        TargetKind::Command(_) | TargetKind::Http(_) | TargetKind::Container(_) => None,
    }
}
