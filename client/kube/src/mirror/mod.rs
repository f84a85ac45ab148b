//! A copy of the objects of one kind in one namespace, which many readers share.
//!
//! ```text
//!  list in pages ──► watch ──its time is up──► watch from the last version
//!       ▲              ├── cut short: replay what was missed ──┐
//!       │              ├── 410: that version is too old ───────┤
//!       │              └── no right to watch: a pause ─────────┤
//!       └──────────────────────────────────────────────────────┘
//! ```
//!
//! - MIRROR-1: an object is deleted only by an event, or by a complete list that lacks it. No error deletes one.
//! - MIRROR-2: a mirror is always a little behind. A decision that needs the present state uses [`Api::get`].
//! - MIRROR-3: a watch that fails or is cut short is followed by a list, because etcd may have been restored meanwhile.
//!   No event tells what a restore has undone, and a watch from a version that lies in the future is only silent.

mod store;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

pub use store::{Change, Changes};

use crate::api::{Api, ApiError, WHOLE_WATCH, Watch, Watched};
use crate::metadata::Object;
use crate::tries::Tries;
use store::{Store, lock};

/// Most objects in a mirror. A slim Job or pod takes 1 to 2 KiB.
const OBJECTS_MAX: usize = 25_000;
/// Time for which a watch must last to count as working. By then it has replayed the changes that were missed.
const CAUGHT_UP_AFTER: Duration = Duration::from_secs(1);
/// Number of such times for which a replay goes on while changes still arrive.
const REPLAYS_MAX: usize = 5;
/// Pause between two lists without the right to watch, and between two tries without the right to list.
const LIST_EVERY: Duration = Duration::from_secs(10);
const ASK_AGAIN_EVERY: Duration = Duration::from_secs(30);
/// Shortest pause after a failure when a reader waits.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// A handle of a mirror. Clones share the mirror, which ends with the last of them.
pub struct Mirror<T> {
    shared: Arc<Shared<T>>,
    task: Arc<Task>,
}

/// The state of a mirror's connection.
#[derive(Clone, Debug, Default)]
pub struct Health {
    /// The start of the last complete list.
    listed_at: Option<Instant>,
    /// True while a watch delivers changes as they happen.
    pub is_watching: bool,
    /// True if the namespace has more objects than a mirror holds. An absent object may then exist.
    pub is_partial: bool,
    /// The reason why the mirror may be out of date.
    pub error: Option<ApiError>,
}

struct Shared<T> {
    api: Api,
    namespace: String,
    store: Mutex<Store<T>>,
    health: watch::Sender<Health>,
    /// Ends a pause early, because a reader waits.
    awaited: Notify,
}

struct Task(JoinHandle<()>);

/// The next call of a mirror, with the version from which it goes on.
enum Step {
    List,
    Watch(String),
    Replay(String),
}

impl Health {
    /// Returns true once a list was complete.
    pub fn has_listed(&self) -> bool {
        self.listed_at.is_some()
    }

    /// Returns true if the right to list or to watch is missing. The mirror goes on asking.
    pub fn lacks_right(&self) -> bool {
        matches!(self.error, Some(ApiError::NoRight { .. }))
    }
}

impl<T: Object> Mirror<T> {
    /// Starts to mirror. It needs a runtime.
    pub fn start(api: &Api, namespace: &str) -> Self {
        let shared = Arc::new(Shared {
            api: api.clone(),
            namespace: namespace.to_owned(),
            store: Mutex::new(Store::new(OBJECTS_MAX)),
            health: watch::Sender::default(),
            awaited: Notify::new(),
        });
        let task = Task(tokio::spawn(Arc::clone(&shared).keep_up()));
        Self { shared, task: Arc::new(task) }
    }

    pub fn get(&self, name: &str) -> Option<Arc<T>> {
        lock(&self.shared.store).objects().get(name).cloned()
    }

    /// The objects that pass the test, by name. The test must not call the mirror.
    pub fn select(&self, wants: impl Fn(&T) -> bool) -> Vec<Arc<T>> {
        lock(&self.shared.store).objects().values().filter(|object| wants(object)).cloned().collect()
    }

    /// The changes of the objects that pass the test. The present objects are the first changes. The test must not call
    /// the mirror.
    pub fn changes(&self, wants: impl Fn(&T) -> bool + Send + Sync + 'static) -> Changes<T> {
        lock(&self.shared.store).changes(Box::new(wants))
    }

    pub fn health(&self) -> Health {
        self.shared.health.borrow().clone()
    }

    /// Completes when a watch works, or when a list that began after this call is complete. That may never happen.
    pub async fn current(&self) {
        let asked_at = Instant::now();
        let is_current = |health: &Health| health.is_watching || health.listed_at >= Some(asked_at);
        let mut health = self.shared.health.subscribe();
        while !is_current(&health.borrow_and_update()) {
            self.shared.awaited.notify_one();
            health.changed().await.expect("the sender lives as long as this handle");
        }
    }
}

impl<T: Object> Shared<T> {
    async fn keep_up(self: Arc<Self>) {
        let (mut tries, mut step) = (Tries::new(), Step::List);
        loop {
            let began = Instant::now();
            let ended = match &mut step {
                Step::List => match self.list().await {
                    Ok(version) => {
                        step = Step::Watch(version);
                        continue;
                    }
                    Err(error) => Err(error),
                },
                Step::Watch(version) => {
                    let ended = self.watch(version).await;
                    if ended.is_err() || began.elapsed() < WHOLE_WATCH {
                        // MIRROR-3
                        step = Step::Replay(std::mem::take(version));
                    }
                    ended
                }
                Step::Replay(version) => match self.replay(version).await {
                    Ok(()) => {
                        step = Step::List;
                        continue;
                    }
                    Err(error) => Err(error),
                },
            };
            let has_worked = self.health.borrow().is_watching && began.elapsed() >= CAUGHT_UP_AFTER;
            self.health.send_modify(|health| health.is_watching = false);
            if has_worked {
                tries = Tries::new();
            }
            let Err(error) = ended else {
                if !has_worked {
                    tries.pause(Duration::ZERO).await;
                }
                continue;
            };
            let lacks_right = matches!(error, ApiError::NoRight { .. });
            let pause = match &step {
                _ if !lacks_right => Duration::ZERO,
                Step::Watch(_) | Step::Replay(_) => LIST_EVERY,
                Step::List => ASK_AGAIN_EVERY,
            };
            if lacks_right || error.is_expired() {
                step = Step::List;
            }
            let retry_after = error.retry_after();
            self.fail(error);
            let awaited = async { tokio::join!(self.awaited.notified(), sleep(PAUSE_MIN.max(retry_after))) };
            tokio::select! {
                () = tries.pause(pause.max(retry_after)) => {}
                _ = awaited => {}
            }
        }
    }

    /// Reads all objects, and returns the version from which to watch.
    async fn list(&self) -> Result<String, ApiError> {
        let (began, mut listed) = (Instant::now(), BTreeSet::new());
        lock(&self.store).is_partial = false;
        let put = |object: T| {
            let (name, mut store) = (object.metadata().name.clone(), lock(&self.store));
            store.put(object);
            if store.objects().contains_key(&name) {
                listed.insert(name);
            }
        };
        let version = self.api.list_each(&self.namespace, "", put).await?;
        lock(&self.store).retain(&listed);
        self.note_size();
        self.health.send_modify(|health| health.listed_at = Some(began));
        Ok(version)
    }

    /// Applies changes until the watch ends, and keeps `version` at the last of them.
    async fn watch(&self, version: &mut String) -> Result<(), ApiError> {
        let watch = self.api.watch(&self.namespace, version).await?;
        let mut apply = std::pin::pin!(self.apply(watch, version));
        let has_missed_nothing =
            self.health.borrow().listed_at.is_some_and(|at| at.elapsed() < CAUGHT_UP_AFTER);
        if !has_missed_nothing && let Ok(ended) = timeout(CAUGHT_UP_AFTER, &mut apply).await {
            return ended;
        }
        self.health.send_modify(|health| (health.is_watching, health.error) = (true, None));
        apply.await
    }

    /// Applies the changes that were missed. A list lacks the last state of a deleted object, such as a pod's eviction.
    async fn replay(&self, version: &mut String) -> Result<(), ApiError> {
        for _ in 0..REPLAYS_MAX {
            let (from, watch) = (version.clone(), self.api.watch(&self.namespace, version).await?);
            timeout(CAUGHT_UP_AFTER, self.apply(watch, version)).await.unwrap_or(Ok(()))?;
            if *version == from {
                break;
            }
        }
        Ok(())
    }

    async fn apply(&self, mut watch: Watch<T>, version: &mut String) -> Result<(), ApiError> {
        while let Some(event) = watch.next().await? {
            match event {
                Watched::Bookmark(reached) => *version = reached,
                Watched::Changed(object) => {
                    version.clone_from(&object.metadata().resource_version);
                    lock(&self.store).put(object);
                    self.note_size();
                }
                Watched::Deleted(object) => {
                    version.clone_from(&object.metadata().resource_version);
                    lock(&self.store).delete(object);
                }
            }
        }
        Ok(())
    }

    fn note_size(&self) {
        let is_partial = lock(&self.store).is_partial;
        let is_news = self
            .health
            .send_if_modified(|health| std::mem::replace(&mut health.is_partial, is_partial) != is_partial);
        if is_news && is_partial {
            let (namespace, kind) = (&self.namespace, T::PLURAL);
            tracing::warn!(
                namespace,
                kind,
                limit = OBJECTS_MAX,
                "too many objects to track: delete finished ones"
            );
        }
    }

    /// Records an error, and logs the first one of its kind.
    fn fail(&self, error: ApiError) {
        let (namespace, kind) = (&self.namespace, T::PLURAL);
        let former = self.health.borrow().error.as_ref().map(std::mem::discriminant);
        if error.is_expired() {
            tracing::debug!(namespace, kind, %error, "listing again");
        } else if former != Some(std::mem::discriminant(&error)) {
            tracing::warn!(namespace, kind, %error, "cannot watch these objects: trying again");
        }
        self.health.send_modify(|health| health.error = Some(error));
    }
}

impl<T> Clone for Mirror<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), task: Arc::clone(&self.task) }
    }
}

impl<T: Object> fmt::Debug for Mirror<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Mirror({} in {})", T::PLURAL, self.shared.namespace)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}
