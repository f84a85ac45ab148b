//! The library behind `belfry import`: it turns the entries of other schedulers into schedules. It reports differences,
//! never guesses, and prints nothing. Each reader declares its options as flags.
//!
//! ```text
//! input ── crontab | systemd | … ─────────► drafts ── plan ──► compare ──► plans ── apply ──► report
//!             the content of an entry, with     │ fires there      a cluster, with
//!             remarks on lost or changed fields │ and here         --apply only
//!                                               └ identity: the schedules of entries without names
//! ```
//!
//! On the host of a crontab or a timer, a [hand-over](hand_over) takes the place of `apply`.
//!
//! - IMPORT-1: without `--apply` or a hand-over nothing is changed and no cluster is needed.
//! - IMPORT-2: an imported schedule starts paused, so that nothing runs twice while the other scheduler still
//!   works. Only a hand-over resumes a schedule.
//! - IMPORT-3: importing the same input again changes nothing. A changed source changes its schedule only
//!   with `--update`. A schedule that a user has changed is changed only with `--overwrite`.
//! - IMPORT-4: every entry of the input becomes a plan or is rejected with a reason. Each of its fields is
//!   carried, reported as changed in meaning, or reported as not carried.
//! - IMPORT-5: an entry with another meaning in Belfry is created only with `--accept-changes`.

mod apply;
mod compare;
pub mod crontab;
mod dialect;
pub mod dkron;
mod document;
mod error;
mod go_schedule;
mod hand_over;
pub mod ics;
mod identity;
mod input;
pub mod kubernetes;
mod mailto;
mod plan;
mod shell;
pub mod systemd;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_schedule::names;
use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::{TimeZone, parse_duration, parse_time};
use clap::Args;

pub use self::apply::Outcome;
pub use self::compare::Difference;
pub use self::error::ImportError;
pub use self::hand_over::{GiveBack, HandOverArgs, Sources, TakeOver, machine_label, prepare_run};
pub use self::kubernetes::adopted::translate as translate_adopted;
pub use self::mailto::{Fate, Mailto};
pub use self::plan::{Change, Instant, Plan, Rejected, Remarks};
use self::plan::{Draft, Outlooks};

/// Flags of every import.
#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    /// Create the schedules, paused.
    #[arg(long)]
    pub apply: bool,
    /// Also create schedules that behave differently in Belfry.
    #[arg(long)]
    pub accept_changes: bool,
    /// Also change schedules whose source has changed since they were imported.
    #[arg(long, requires = "apply")]
    update: bool,
    /// Also change schedules that were changed in Belfry since.
    #[arg(long, requires = "apply")]
    overwrite: bool,
    /// Only the schedule of this name; repeatable.
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Prefix for every name.
    #[arg(long, default_value = "")]
    prefix: String,
    /// Pool whose executors run them.
    #[arg(long, default_value = "")]
    pool: String,
    /// A label that their executor must have, which binds them to a host; repeatable.
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    executor_label: Vec<(String, String)>,
    /// Time limit for an attempt if the source sets no limit.
    #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = parse_duration)]
    attempt_timeout: Duration,
    /// Compare fires after this instant instead of now: 2026-11-23T02:00:00Z.
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

impl ImportArgs {
    /// The instant that fires are compared from.
    pub fn now(&self) -> Result<i64, ImportError> {
        let Some(from) = &self.from else { return Ok(jiff::Timestamp::now().as_millisecond()) };
        parse_time(from, &TimeZone::utc()).map_err(|error| ImportError::usage(error.to_string()))
    }

    /// The resource name of an entry, or the reason why it cannot have one.
    fn name(&self, namespace: &str, name: &str) -> Result<String, String> {
        let name = format!("{}{name}", self.prefix);
        for (part, text) in [("namespace", namespace), ("name", name.as_str())] {
            let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
            let is_name = !text.is_empty() && text != "-" && !text.starts_with('.') && text.bytes().all(fits);
            if !is_name || text.len() > NAME_BYTES_MAX {
                return Err(format!(
                    "`{text}` cannot be a {part} here: letters, digits, `-`, `_` and `.`, at most {NAME_BYTES_MAX} bytes"
                ));
            }
        }
        Ok(format!("namespaces/{namespace}/schedules/{name}"))
    }
}

/// The highest value that a node accepts for `limits.name_bytes_max`.
const NAME_BYTES_MAX: usize = 128;

/// The source of schedules, and the fields that it decides.
pub struct Origin {
    name: &'static str,
    /// The message about an input without a single entry.
    pub nothing: &'static str,
    /// True if its entries have names. Reports then use the names, and otherwise the places in the input.
    pub has_names: bool,
    /// True if its commands ran on one machine.
    pub is_of_a_host: bool,
    /// Paths of the update mask. Users decide all other fields: an import neither compares nor changes them.
    paths: &'static [&'static str],
}

/// The entries that a reader found in its input.
#[derive(Default)]
pub struct Found {
    drafts: Vec<Draft>,
    rejected: Vec<Rejected>,
    /// Remarks on the input as a whole.
    pub remarks: Vec<String>,
    mailtos: mailto::Mailtos,
}

/// The remark on an entry without a time limit.
fn unlimited(limit: Duration) -> String {
    let limit = belfry_timing::format_duration(limit);
    format!("no time limit there; here an attempt is killed after {limit} (--attempt-timeout)")
}

/// A zone given by a flag.
fn zone(flag: Option<&str>) -> Result<Option<TimeZone>, ImportError> {
    flag.map(TimeZone::parse).transpose().map_err(|error| ImportError::usage(error.to_string()))
}

/// The findings and the results of an import.
pub struct Import {
    /// The kind of its source.
    pub origin: &'static Origin,
    /// The entries that can become schedules.
    pub plans: Vec<Plan>,
    /// The channels that they use.
    pub channels: Vec<Mailto>,
    /// The other entries.
    pub rejected: Vec<Rejected>,
    /// Remarks on the input as a whole.
    pub remarks: Vec<String>,
}

impl Found {
    /// Returns true if the input has no entry at all.
    pub fn is_empty(&self) -> bool {
        self.drafts.is_empty() && self.rejected.is_empty()
    }

    /// Gives entries without names those of the schedules in `parent` that belong to them already.
    pub async fn identify(
        &mut self,
        client: &Client,
        parent: &str,
        origin: &Origin,
        args: &ImportArgs,
    ) -> Result<(), ClientError> {
        identity::settle(client, parent, origin, args, &mut self.drafts).await
    }

    /// Plans the chosen entries, and compares their fires after `now`.
    pub fn plan(self, origin: &'static Origin, args: &ImportArgs, now: i64) -> Result<Import, ImportError> {
        let Self { drafts, mut rejected, remarks, mailtos } = self;
        let mut plans: Vec<Plan> = Vec::with_capacity(drafts.len());
        let mut taken: BTreeMap<String, String> = BTreeMap::new();
        let mut outlooks = Outlooks::default();
        let drafts = chosen(&args.only, drafts, |draft| &draft.name);
        rejected = chosen(&args.only, rejected, |rejected| &rejected.text);
        let names: Vec<&str> = drafts.iter().map(|draft| draft.name.as_str()).collect();
        let others = rejected.iter().map(|rejected| rejected.text.as_str());
        let names: Vec<&str> = names.into_iter().chain(others).collect();
        if let Some(unknown) = args.only.iter().find(|only| !names.iter().any(|name| is_called(only, name))) {
            return Err(ImportError::usage(format!(
                "--only {unknown}: nothing in the input has this name here"
            )));
        }
        for mut draft in drafts {
            draft.schedule.executor_labels.extend(args.executor_label.iter().cloned());
            if let Some(first) = taken.get(&draft.name) {
                let reason = format!("{first} has the same name here: import it with another --prefix");
                rejected.push(Rejected { place: draft.place, text: draft.name, reason });
                continue;
            }
            taken.insert(draft.name.clone(), draft.place.clone());
            match Plan::of(draft, origin.name, now, &mut outlooks) {
                Ok(plan) => plans.push(plan),
                Err(refused) => rejected.push(refused),
            }
        }
        let channels = mailto::used(mailtos, &plans);
        Ok(Import { origin, plans, channels, rejected, remarks })
    }
}

impl Import {
    /// The warning about written commands that executors of several hosts would take.
    pub fn spread_over(&self, executors: &[pb::ExecutorStatus]) -> Option<String> {
        if !self.origin.is_of_a_host {
            return None;
        }
        let is_free = |plan: &&Plan| {
            matches!(plan.result, Some(Outcome::Created | Outcome::Updated))
                && plan.definition.executor_labels.is_empty()
        };
        let schedule = &self.plans.iter().find(is_free)?.definition;
        let pool = if schedule.pool.is_empty() { "default" } else { &schedule.pool };
        let namespace = names::namespace_of(&schedule.name);
        let takers = executors.iter().filter(|it| {
            it.pool == pool
                && it.handlers.iter().any(|handler| handler == belfry_schedule::COMMAND)
                && (it.namespaces.is_empty() || it.namespaces.iter().any(|taken| taken == namespace))
        });
        // Without a fixed name, an executor is called HOST/PROCESS.
        let hosts: BTreeSet<_> = takers.filter_map(|it| it.display_name.split('/').next()).collect();
        let named: Vec<_> = hosts.iter().take(3).copied().collect();
        (hosts.len() > 1).then(|| format!(
            "each run goes to any of {} hosts in the pool {pool}, such as {}. If the commands need their host, import them there with --take-over, or bind them with --executor-label KEY=VALUE --overwrite",
            hosts.len(),
            named.join(", ")
        ))
    }

    /// Writes the schedules and then their channels, and notes each outcome. `say` gets lines of progress.
    pub async fn apply(
        &mut self,
        client: &Client,
        args: &ImportArgs,
        actor: &str,
        say: fn(&str),
    ) -> Result<(), ImportError> {
        apply::run(client, self.origin, args, actor, &mut self.plans, say).await?;
        mailto::apply(client, &mut self.channels, &self.plans).await
    }
}

/// The items that `--only` names, or all.
fn chosen<T>(only: &[String], all: Vec<T>, name: impl Fn(&T) -> &str) -> Vec<T> {
    let is_chosen = |item: &T| only.is_empty() || only.iter().any(|only| is_called(only, name(item)));
    all.into_iter().filter(is_chosen).collect()
}

/// Returns true if `only` is the whole name, NAMESPACE/NAME, or the last part of it.
fn is_called(only: &str, name: &str) -> bool {
    let ids: Vec<&str> = name.split('/').skip(1).step_by(2).collect();
    only == name || only == names::last(name) || (!ids.is_empty() && only == ids.join("/"))
}
