//! The settings of an executor, and their check.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use belfry_schedule::names::check_segment;

use super::checks::{Checker, Checks};
use super::claim::Claim;
use super::declaration::Declaration;
use super::error::ExecutorError;
use super::handler::{AnyHandler, Handler};
use super::input::IntoHandler;
use super::observer::Observer;
use super::probe::Probe;
use super::{Config, Executor, Handlers, attempt};
use crate::address::{Directory, from_env, parse_all};
use crate::credentials::{Credentials, CredentialsError};
use crate::random;
use crate::schedule::Schedule;
use crate::transport::Dialer;

/// Default of [`ExecutorBuilder::grace`]: long enough for most runs that have begun.
const GRACE: Duration = Duration::from_secs(30);
/// Limit of connecting and being welcomed. Dialling another node costs less than waiting for one that hangs.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Most slots of one executor. One Hello must have room for all its leases.
const SLOTS_MAX: u32 = 65_536;
/// Limits of the labels of one executor: those of the contract.
const LABELS_MAX: usize = 64;
const LABEL_BYTES_MAX: usize = 128;
/// The highest `limits.name_bytes_max` of a node.
const NAME_BYTES_MAX: usize = 128;

/// Handlers that return an [`Outcome`](super::Outcome) and nothing else: see [`Executor::builder`].
///
/// Closures such as `|_| std::future::pending()` say nothing of their result. They compile only where there is one choice.
#[derive(Debug, Default)]
pub struct OutcomeOnly;

/// Handlers of all kinds: see [`IntoHandler`].
#[derive(Debug, Default)]
pub struct AnyResult;

/// Builds an [`Executor`]. The defaults: pool `default`, one slot, 30 s of grace.
pub struct ExecutorBuilder<Results = OutcomeOnly> {
    endpoints: Vec<String>,
    display_name: Option<String>,
    pool: Option<String>,
    slots: Option<u32>,
    handlers: Vec<(String, Arc<dyn AnyHandler>)>,
    handler_slots: Vec<(String, u32)>,
    labels: Vec<(String, String)>,
    namespaces: BTreeSet<String>,
    takes_all_namespaces: bool,
    declaration: Declaration,
    grace: Option<Duration>,
    abort_after: Option<Duration>,
    connect_timeout: Option<Duration>,
    dialer: Dialer,
    /// The reason why the credentials in the environment cannot be used.
    credentials_error: Option<CredentialsError>,
    claims: Vec<Claim>,
    observer: Option<Arc<dyn Observer>>,
    checker: Option<Checker>,
    results: PhantomData<Results>,
}

impl Executor {
    /// A builder whose handlers return an [`Outcome`](super::Outcome) and nothing else. With [`Executor::from_env`] and [`Executor::at`] they
    /// may also return a `Result` and take an input.
    #[must_use]
    pub fn builder() -> ExecutorBuilder {
        ExecutorBuilder::default()
    }

    /// A builder for an executor that dials these nodes: see [`ExecutorBuilder::endpoints`].
    pub fn at<T: Into<String>>(endpoints: impl IntoIterator<Item = T>) -> ExecutorBuilder<AnyResult> {
        ExecutorBuilder::empty().endpoints(endpoints)
    }

    /// A builder with the settings of the environment, as the command line reads them: nodes in `BELFRY_ENDPOINT`
    /// (separated by commas), and a token in `BELFRY_TOKEN_FILE` or `BELFRY_TOKEN`. Without them it dials a node on this
    /// machine.
    #[must_use]
    pub fn from_env() -> ExecutorBuilder<AnyResult> {
        let builder = ExecutorBuilder::empty().endpoints_from_env();
        match Credentials::from_env() {
            Ok(Some(credentials)) => builder.credentials(credentials),
            Ok(None) => builder,
            Err(error) => ExecutorBuilder { credentials_error: Some(error), ..builder },
        }
    }
}

/// For one kind of builder alone. Otherwise `ExecutorBuilder::default()` would not say which kind it is.
impl Default for ExecutorBuilder {
    fn default() -> Self {
        Self::empty()
    }
}

impl ExecutorBuilder {
    /// Adds a handler under this name. It receives the runs of schedules whose target names it.
    #[must_use]
    pub fn handler(self, name: impl Into<String>, handler: impl Handler) -> Self {
        self.add(name.into(), Arc::new(handler))
    }

    /// Adds a handler that takes at most `slots` runs at once, out of all slots of the executor.
    #[must_use]
    pub fn handler_with_slots(self, name: impl Into<String>, slots: u32, handler: impl Handler) -> Self {
        let name = name.into();
        self.handler_slots(name.clone(), slots).handler(name, handler)
    }
}

impl ExecutorBuilder<AnyResult> {
    /// Adds a handler under this name. It receives the runs of schedules whose target names it.
    ///
    /// ```
    /// # use belfry_sdk::{Executor, RunContext};
    /// #[derive(serde::Deserialize)]
    /// struct Order {
    ///     customer: u64,
    /// }
    ///
    /// async fn invoice(run: RunContext, order: Order) -> anyhow::Result<()> {
    ///     run.output.line(&format!("customer {}", order.customer));
    ///     Ok(())
    /// }
    ///
    /// let executor = Executor::from_env().handler("invoice", invoice).build()?;
    /// # Ok::<(), belfry_sdk::executor::ExecutorError>(())
    /// ```
    #[must_use]
    pub fn handler<Kind>(self, name: impl Into<String>, handler: impl IntoHandler<Kind>) -> Self {
        self.add(name.into(), Arc::new(handler.into_handler()))
    }

    /// Adds a handler that takes at most `slots` runs at once, out of all slots of the executor.
    ///
    /// ```
    /// # use belfry_sdk::executor::{Executor, Outcome, RunContext};
    /// # async fn invoice(_: RunContext) -> Outcome { Outcome::Succeeded }
    /// # async fn import(_: RunContext) -> Outcome { Outcome::Succeeded }
    /// let executor = Executor::at(["belfry-0:7400"])
    ///     .slots(16)
    ///     .handler("invoice", invoice)
    ///     // An import needs much memory.
    ///     .handler_with_slots("import", 2, import)
    ///     .label("zone", "eu-1")
    ///     .build()?;
    /// # Ok::<(), belfry_sdk::executor::ExecutorError>(())
    /// ```
    #[must_use]
    pub fn handler_with_slots<Kind>(
        self,
        name: impl Into<String>,
        slots: u32,
        handler: impl IntoHandler<Kind>,
    ) -> Self {
        let name = name.into();
        self.handler_slots(name.clone(), slots).handler(name, handler)
    }
}

impl<Results> ExecutorBuilder<Results> {
    fn empty() -> Self {
        Self {
            endpoints: Vec::new(),
            display_name: None,
            pool: None,
            slots: None,
            handlers: Vec::new(),
            handler_slots: Vec::new(),
            labels: Vec::new(),
            namespaces: BTreeSet::new(),
            takes_all_namespaces: false,
            declaration: Declaration::default(),
            grace: None,
            abort_after: None,
            connect_timeout: None,
            dialer: Dialer::default(),
            credentials_error: None,
            claims: Vec::new(),
            observer: None,
            checker: None,
            results: PhantomData,
        }
    }

    fn add(mut self, name: String, handler: Arc<dyn AnyHandler>) -> Self {
        self.handlers.push((name, handler));
        self
    }

    /// Adds nodes as `host:port` or `http://host:port`. Any node takes the stream and passes it to the
    /// leader. One text may hold several nodes, separated by commas.
    #[must_use]
    pub fn endpoints<T: Into<String>>(mut self, endpoints: impl IntoIterator<Item = T>) -> Self {
        self.endpoints.extend(endpoints.into_iter().map(Into::into));
        self
    }

    /// Adds the nodes in `BELFRY_ENDPOINT`, separated by commas. Without that variable it adds a node on this
    /// machine, `http://127.0.0.1:7400`.
    #[must_use]
    pub fn endpoints_from_env(self) -> Self {
        self.endpoints([from_env()])
    }

    /// Makes these the schedules of an owner, usually the service, for as long as this code runs.
    ///
    /// A new set comes into force when its first executor connects. After a roll-back the former set returns by itself, a
    /// minute after the last executor of the new one. [`Executor::run`] fails if the cluster refuses the set at the start.
    /// Reminders that this process sets after [`Self::build`] go only to the executors of this owner.
    ///
    /// ```
    /// # use belfry_sdk::{Executor, RunContext, Schedule};
    /// # async fn pay(_: RunContext) -> anyhow::Result<()> { Ok(()) }
    /// let payments = Schedule::cron("0 9 1 * *").handler("payments", &());
    /// let executor = Executor::from_env().handler("payments", pay).declare("billing", [payments]).build()?;
    /// # Ok::<(), belfry_sdk::executor::ExecutorError>(())
    /// ```
    #[must_use]
    pub fn declare(
        mut self,
        owner: impl Into<String>,
        schedules: impl IntoIterator<Item = Schedule>,
    ) -> Self {
        self.declaration.sets.push((owner.into(), schedules.into_iter().collect()));
        self
    }

    /// Confirms that the declared set lacks a schedule on purpose. It is needed if the set is empty, or if a new schedule has the
    /// target of one that goes.
    #[must_use]
    pub fn removed(mut self, schedule: impl Into<String>) -> Self {
        self.declaration.removed.push(schedule.into());
        self
    }

    /// The pool whose runs the executor takes. Default: `default`.
    #[must_use]
    pub fn pool(mut self, pool: impl Into<String>) -> Self {
        self.pool = Some(pool.into());
        self
    }

    /// Takes the runs of this namespace, and of those that further calls add. Default: the namespace in `BELFRY_NAMESPACE`, or
    /// else `default`, as for [`Client::from_env`](crate::Client::from_env).
    #[must_use]
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespaces.insert(namespace.into());
        self
    }

    /// Serves the whole pool, as `belfry executor` does, unless it names a [namespace](Self::namespace) or declares schedules.
    /// This is for handlers whose payload says all that they do: a staging copy of a service would take production's runs.
    #[must_use]
    pub fn all_namespaces(mut self) -> Self {
        self.takes_all_namespaces = true;
        self
    }

    /// The number of runs that the executor takes at once, from 1 to 65 536. Default: 1.
    #[must_use]
    pub fn slots(mut self, slots: u32) -> Self {
        self.slots = Some(slots);
        self
    }

    /// A name for people. Default: the host name and the process id. An executor with a name of its own joins the rosters
    /// of [`Schedule::each_executor`](crate::Schedule::each_executor), so the name must be the same after a restart.
    #[must_use]
    pub fn display_name(mut self, name: impl Into<String>) -> Self {
        self.display_name = Some(name.into());
        self
    }

    /// Limits the runs that a handler takes at once: from 1 to all slots, which is the default. Use it for
    /// handlers that other code adds.
    #[must_use]
    pub fn handler_slots(mut self, name: impl Into<String>, slots: u32) -> Self {
        self.handler_slots.push((name.into(), slots));
        self
    }

    /// Adds a label, by which schedules choose their executors. An executor has at most 64; keys have 1 to
    /// 128 bytes, and values at most 128.
    #[must_use]
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push((key.into(), value.into()));
        self
    }

    /// The grace period of a shutdown: the time that running runs have before they
    /// are cancelled. Default: 30 s.
    ///
    /// Stopping and reporting them takes up to [`ExecutorBuilder::abort_after`] and 6 s more. The process
    /// must live for the sum, or the runs become UNKNOWN. Kubernetes kills it after 30 s by default.
    #[must_use]
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = Some(grace);
        self
    }

    /// The time that a handler has after its attempt timeout, or after the grace period, before its future is
    /// dropped. Default: 10 s, which leaves the stock command handler room for SIGTERM and SIGKILL.
    #[must_use]
    pub fn abort_after(mut self, abort_after: Duration) -> Self {
        self.abort_after = Some(abort_after);
        self
    }

    /// Limit of connecting to a node and being welcomed. Default: 5 s. At most 2 s of it are for the
    /// connection itself; then the next node is asked.
    #[must_use]
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = Some(timeout);
        self
    }

    /// The way to dial nodes. Default: TCP.
    #[must_use]
    pub fn dialer(mut self, dialer: Dialer) -> Self {
        self.dialer = dialer;
        self
    }

    /// Shows these credentials to nodes. Connections are secured by TLS. The account needs the right to execute the
    /// runs of the pool.
    #[must_use]
    pub fn credentials(mut self, credentials: Credentials) -> Self {
        self.dialer = self.dialer.credentials(credentials);
        self.credentials_error = None;
        self
    }

    /// Tells the events of the executor, for metrics and probes.
    #[must_use]
    pub fn observer(mut self, observer: Arc<dyn Observer>) -> Self {
        self.observer = Some(observer);
        self
    }

    /// Answers `belfry schedule check` for commands. `check` must start nothing.
    /// It returns the things that it has checked, or the obstacle.
    #[must_use]
    pub fn checker<F>(mut self, check: impl Fn(crate::pb::Check) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, String>> + Send + 'static,
    {
        self.checker = Some(Arc::new(move |asked| Box::pin(check(asked))));
        self
    }

    /// Goes on with attempts of a former executor instead of taking new runs. The one handler is called for
    /// each of them, without a payload, and finds the work by itself. So leases that still hold are kept,
    /// cancels arrive, and the report settles runs that are UNKNOWN.
    ///
    /// The executor ends with the last attempt, or when it loses its connection, because the
    /// former executor may be back. Check whether that one is connected before you try again. All
    /// claims must be of one executor.
    #[must_use]
    pub fn take_up(mut self, claims: impl IntoIterator<Item = Claim>) -> Self {
        self.claims.extend(claims);
        self
    }

    /// Checks the settings and makes the executor.
    pub fn build(mut self) -> Result<Executor, ExecutorError> {
        if let Some(error) = self.credentials_error {
            return Err(error.into());
        }
        let nodes = parse_all(&self.endpoints, self.dialer.has_credentials())?;
        let directory = Directory::new(nodes).ok_or(ExecutorError::NoEndpoints)?;
        let claimed = u32::try_from(self.claims.len()).unwrap_or(u32::MAX);
        let slots = self.slots.unwrap_or(1).max(claimed);
        if !(1..=SLOTS_MAX).contains(&slots) {
            return Err(ExecutorError::Slots { slots });
        }
        let mut handlers = Handlers::new();
        for (name, handler) in self.handlers {
            if name.is_empty() {
                return Err(ExecutorError::UnnamedHandler);
            }
            if handlers.insert(name.clone(), handler).is_some() {
                return Err(ExecutorError::DuplicateHandler { name });
            }
        }
        if handlers.is_empty() {
            return Err(ExecutorError::NoHandlers);
        }
        let handler_slots = check_handler_slots(self.handler_slots, slots, &handlers)?;
        if self.namespaces.is_empty() && !(self.takes_all_namespaces && self.declaration.sets.is_empty()) {
            self.namespaces.insert(crate::client::namespace_from_env());
        }
        let declaration = self.declaration.encode(&self.namespaces)?;
        let named =
            self.namespaces.iter().try_for_each(|name| check_segment("namespace", name, NAME_BYTES_MAX));
        named.map_err(|error| ExecutorError::Namespace { cause: error.to_string() })?;
        let former = self.claims.first().map(|claim| claim.executor_id.clone());
        let is_of_another = |claim: &Claim| Some(&claim.executor_id) != former.as_ref();
        if former.is_some() && (handlers.len() != 1 || self.claims.iter().any(is_of_another)) {
            return Err(ExecutorError::Claims);
        }
        let config = Config {
            executor_id: former.unwrap_or_else(|| random::ulid().to_string()),
            has_fixed_name: self.display_name.is_some(),
            display_name: self.display_name.unwrap_or_else(host_and_process),
            pool: self.pool.unwrap_or_else(|| "default".to_owned()),
            slots,
            handlers,
            handler_slots,
            labels: check_labels(self.labels)?,
            namespaces: self.namespaces,
            declaration,
            grace: self.grace.unwrap_or(GRACE),
            abort_after: self.abort_after.unwrap_or(attempt::ABORT_AFTER),
            connect_timeout: self.connect_timeout.unwrap_or(CONNECT_TIMEOUT),
            dialer: self.dialer,
            claims: self.claims,
            observer: self.observer,
            checks: self.checker.map(Checks::new),
            probe: Probe::default(),
        };
        Ok(Executor { config, directory })
    }
}

fn check_handler_slots(
    given: Vec<(String, u32)>,
    all: u32,
    handlers: &Handlers,
) -> Result<BTreeMap<String, u32>, ExecutorError> {
    let mut checked = BTreeMap::new();
    for (name, slots) in given {
        if !handlers.contains_key(&name) {
            return Err(ExecutorError::SlotsOfNoHandler { name });
        }
        if !(1..=all).contains(&slots) {
            return Err(ExecutorError::HandlerSlots { name, slots, all });
        }
        // A repeated limit replaces the former one, as with all other settings.
        checked.insert(name, slots);
    }
    Ok(checked)
}

fn check_labels(given: Vec<(String, String)>) -> Result<BTreeMap<String, String>, ExecutorError> {
    let mut checked = BTreeMap::new();
    for (key, value) in given {
        if !(1..=LABEL_BYTES_MAX).contains(&key.len()) || value.len() > LABEL_BYTES_MAX {
            return Err(ExecutorError::Label { key, value });
        }
        if checked.len() == LABELS_MAX && !checked.contains_key(&key) {
            return Err(ExecutorError::TooManyLabels { key });
        }
        if checked.insert(key.clone(), value).is_some() {
            return Err(ExecutorError::DuplicateLabel { key });
        }
    }
    Ok(checked)
}

impl<Results> fmt::Debug for ExecutorBuilder<Results> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExecutorBuilder")
            .field("endpoints", &self.endpoints)
            .field("pool", &self.pool)
            .field("slots", &self.slots)
            .finish_non_exhaustive()
    }
}

/// The host name, if it is known, and the process id: `host/4711`.
fn host_and_process() -> String {
    let host = std::env::var("HOSTNAME").ok();
    #[cfg(unix)]
    let host = host.or_else(|| nix::unistd::gethostname().ok()?.into_string().ok());
    let host = host.unwrap_or_default();
    let host = host.trim();
    format!("{}/{}", if host.is_empty() { "unknown" } else { host }, std::process::id())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::{Outcome, RunContext};

    fn complete() -> ExecutorBuilder {
        Executor::builder().endpoints(["a:1"]).handler("h", |_: RunContext| async { Outcome::Succeeded })
    }

    #[test]
    fn two_executors_have_two_ids() {
        assert_ne!(complete().build().unwrap().id(), complete().build().unwrap().id());
    }

    #[test]
    fn it_takes_its_own_namespace_until_it_names_others() {
        let taken = |builder: ExecutorBuilder| Vec::from_iter(builder.build().unwrap().config.namespaces);
        assert_eq!(taken(complete()), [crate::client::namespace_from_env()]);
        assert_eq!(taken(complete().namespace("a").namespace("b")), ["a", "b"]);
        assert_eq!(taken(complete().all_namespaces().namespace("a")), ["a"]);
        assert!(taken(complete().all_namespaces()).is_empty());
    }

    #[test]
    fn says_what_is_missing() {
        let message = |builder: ExecutorBuilder| builder.build().unwrap_err().to_string();
        assert!(message(Executor::builder()).starts_with("no endpoint given"));
        assert!(message(Executor::builder().endpoints(["a:1"])).starts_with("no handler given"));
        assert!(message(complete().endpoints(["nowhere"])).contains("it has no port"));
        assert!(message(complete().namespace("a,b")).starts_with("the namespace `a,b` may have letters"));
        assert!(message(complete().slots(0)).starts_with("0 slots"));
        let twice = complete().handler("h", |_: RunContext| async { Outcome::Succeeded });
        assert!(message(twice).starts_with("two handlers are named \"h\""));
    }

    #[test]
    fn slots_of_a_handler_are_a_part_of_all() {
        let message = |name: &str, slots| {
            complete()
                .slots(4)
                .handler_slots(name, slots)
                .build()
                .map(|_| ())
                .map_err(|error| error.to_string())
        };
        assert_eq!(message("h", 4), Ok(()));
        for slots in [0, 5] {
            let words = format!("{slots} slots of the handler \"h\" are out of range: choose from 1 to 4");
            assert!(message("h", slots).unwrap_err().starts_with(&words));
        }
        let words = "there are slots for the handler \"other\", and no handler of that name";
        assert_eq!(message("other", 1).unwrap_err(), words);
    }

    #[test]
    fn a_label_beyond_the_limits_is_named() {
        let message =
            |builder: ExecutorBuilder| builder.build().map(|_| ()).map_err(|error| error.to_string());
        let limit = "x".repeat(128);
        assert_eq!(message(complete().label(limit.clone(), limit.clone())), Ok(()));
        for (key, value) in [("", "v"), ((limit.clone() + "x").as_str(), "v"), ("k", (limit + "x").as_str())]
        {
            let words = message(complete().label(key, value)).unwrap_err();
            assert!(words.starts_with(&format!("the label {key:?}={value:?} cannot be used")), "{words}");
        }
        let twice = message(complete().label("k", "1").label("k", "1")).unwrap_err();
        assert!(twice.starts_with("two labels have the key \"k\""), "{twice}");
        let many = (0..65).fold(complete(), |builder, number| builder.label(format!("key-{number}"), ""));
        assert!(message(many).unwrap_err().starts_with("the label \"key-64\" is one too many"));
    }
}
