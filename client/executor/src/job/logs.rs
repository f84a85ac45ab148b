//! Copies the logs of a Job's containers to the output of its run while they are written.
//!
//! Each line of a log has its time in front. So a read that broke off goes on behind the last line, and repeats none.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_kube::api::{Api, ApiError};
use belfry_kube::objects::{Job, Pod};
use belfry_kube::tries::Tries;
use belfry_sdk::executor::OutputTail;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::verdict::SeenJob;

/// Most logs of a run that are followed. Each takes a connection. The log of a failed container is read in any case.
const LOGS_MAX: usize = 16;
/// Most bytes of one read. The next read skips to the latest lines, so a flood does not pass through the API server.
const READ_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Shortest pause between two reads of a running container.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// Time for a read to end after its container has. A node looks at the container once a second.
const ENDS_WITHIN: Duration = Duration::from_secs(3);
/// Longest time in front of a line: RFC 3339 with nanoseconds and an offset.
const STAMP_BYTES_MAX: usize = 35;

/// The logs of one attempt. Dropping it ends all reads.
pub(super) struct Logs {
    api: Api,
    sink: Arc<Mutex<Sink>>,
    /// The state of each container whose log is read, by its title.
    followed: BTreeMap<String, watch::Sender<Life>>,
    reads: JoinSet<()>,
}

/// The state of a container.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Life {
    is_running: bool,
    restarts: u32,
    /// False while Kubernetes may start the container again.
    is_final: bool,
}

/// The output, into which several logs are written in turns.
struct Sink {
    output: OutputTail,
    /// True if the Job has several containers or pods. A title then stands before each part of a log.
    has_titles: bool,
    latest: Option<String>,
    /// The number of parts of each log.
    parts: BTreeMap<String, usize>,
    is_within_line: bool,
}

/// Reads the log of one container.
struct Reader {
    api: Api,
    pod: Arc<Pod>,
    container: String,
    title: String,
    sink: Arc<Mutex<Sink>>,
    /// The time of the last line that was copied.
    reached: String,
    /// True once the log could be opened.
    was_open: bool,
}

impl Logs {
    pub(super) fn new(api: &Api, job: &Job, output: &OutputTail) -> Self {
        let has_titles = job.spec.completions.max(job.spec.parallelism) > Some(1);
        let sink = Sink {
            output: output.clone(),
            has_titles,
            latest: None,
            parts: BTreeMap::new(),
            is_within_line: false,
        };
        Self {
            api: api.clone(),
            sink: Arc::new(Mutex::new(sink)),
            followed: BTreeMap::new(),
            reads: JoinSet::new(),
        }
    }

    /// Begins to follow the containers that have started, and notes those that have ended.
    pub(super) fn note(&mut self, seen: &SeenJob) {
        for pod in &seen.pods {
            for container in pod.containers().filter(|container| container.has_begun()) {
                let is_running = container.state.running.is_some() && pod.is_active();
                let life = Life { is_running, restarts: container.restart_count, is_final: !pod.is_active() };
                let reader = self.reader(pod, &container.name);
                if let Some(known) = self.followed.get(&reader.title) {
                    known.send_if_modified(|known| std::mem::replace(known, life) != life);
                } else if self.followed.len() < LOGS_MAX {
                    lock(&self.sink).has_titles |= pod.containers().count() > 1 || seen.pods.len() > 1;
                    let (sender, receiver) = watch::channel(life);
                    self.followed.insert(reader.title.clone(), sender);
                    self.reads.spawn(reader.follow(receiver));
                }
            }
        }
    }

    /// Reads the rest of the logs of ended pods, within a limit. The log of the container that failed comes last and in
    /// one piece, so that the others do not push it out of the output.
    pub(super) async fn finish(&mut self, seen: &SeenJob, limit: Duration) {
        self.note(seen);
        let failed = seen.culprit().map(|(pod, container)| self.reader(pod, &container.name));
        let rest = async { while self.reads.join_next().await.is_some() {} };
        let mut is_whole = timeout(if failed.is_some() { limit / 2 } else { limit }, rest).await.is_ok();
        self.reads.shutdown().await;
        if let Some(mut failed) =
            failed.filter(|failed| !is_whole || !lock(&self.sink).ends_with_all_of(&failed.title))
        {
            failed.title.push_str(" (failed)");
            lock(&self.sink).has_titles = true;
            is_whole = timeout(limit / 2, failed.read(Until::Now)).await.is_ok();
        }
        if !is_whole {
            lock(&self.sink).remark("the logs could not be read in time");
        }
    }

    fn reader(&self, pod: &Arc<Pod>, container: &str) -> Reader {
        Reader {
            api: self.api.clone(),
            pod: Arc::clone(pod),
            container: container.to_owned(),
            title: format!("{} {container}", pod.metadata.name),
            sink: Arc::clone(&self.sink),
            reached: String::new(),
            was_open: false,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Until {
    Now,
    ItsEnd,
}

impl Reader {
    async fn follow(mut self, mut life: watch::Receiver<Life>) {
        let mut tries = Tries::new();
        loop {
            let known = *life.borrow_and_update();
            if known.is_running {
                let mut ended = life.clone();
                let has_ended = async {
                    ended.changed().await.ok();
                    sleep(ENDS_WITHIN).await;
                };
                // An error needs no words: another read follows.
                tokio::select! {
                    _ = self.read(Until::ItsEnd) => {}
                    () = has_ended => {}
                }
                tokio::select! {
                    _ = life.changed() => {}
                    () = tries.pause(PAUSE_MIN) => {}
                }
                continue;
            }
            match self.read(Until::Now).await {
                // A pod that is deleted takes its log with it, and the read before has had all of it.
                Err(error) if !(self.was_open && error.is_not_found()) => {
                    lock(&self.sink)
                        .remark(&format!("the log of {} cannot be read: {error}", self.container));
                }
                Ok(()) | Err(_) => {}
            }
            let has_run_again = |now: &Life| now.is_running || now.restarts != known.restarts;
            if !life
                .wait_for(|now| has_run_again(now) || now.is_final)
                .await
                .is_ok_and(|now| has_run_again(&now))
            {
                return;
            }
        }
    }

    async fn read(&mut self, until: Until) -> Result<(), ApiError> {
        let mut log = self.api.log(&self.pod, &self.container, &self.reached, until == Until::ItsEnd).await?;
        self.was_open = true;
        let (mut lines, mut bytes) = (Lines::default(), 0);
        while let Some(chunk) = log.chunk().await? {
            let text = lines.take(chunk.as_ref(), &mut self.reached);
            let mut sink = lock(&self.sink);
            sink.write(&self.title, &text);
            bytes += text.len();
            if bytes > READ_BYTES_MAX {
                sink.remark("the log is too long to copy in full: lines may be missing here");
                break;
            }
        }
        Ok(())
    }
}

impl Sink {
    fn write(&mut self, title: &str, text: &[u8]) {
        let Some(last) = text.last() else { return };
        if self.latest.as_deref() != Some(title) {
            if self.has_titles {
                self.line(&format!("--- {title}"));
            }
            *self.parts.entry(title.to_owned()).or_default() += 1;
            self.latest = Some(title.to_owned());
        }
        self.output.write(text);
        self.is_within_line = *last != b'\n';
    }

    fn remark(&mut self, words: &str) {
        self.line(&format!("({words})"));
    }

    fn line(&mut self, line: &str) {
        if std::mem::take(&mut self.is_within_line) {
            self.output.write(b"\n");
        }
        self.output.line(line);
    }

    fn ends_with_all_of(&self, title: &str) -> bool {
        self.latest.as_deref() == Some(title) && self.parts.get(title) == Some(&1)
    }
}

fn lock(sink: &Mutex<Sink>) -> MutexGuard<'_, Sink> {
    // A sink is valid after every operation, so a panic elsewhere does not spoil it.
    sink.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes the times off the lines of one read, and drops the lines that an earlier read has had.
#[derive(Default)]
struct Lines {
    stamp: Vec<u8>,
    /// True if the present line is kept. `None` while its time is being read.
    is_kept: Option<bool>,
    /// True after the first new line. The times of stdout and stderr are not in order with each other.
    has_caught_up: bool,
}

impl Lines {
    /// Returns the new text of a chunk, and moves `reached` to the time of its last line.
    fn take(&mut self, chunk: &[u8], reached: &mut String) -> Vec<u8> {
        let mut text = Vec::new();
        for &byte in chunk {
            match self.is_kept {
                None if byte != b' ' && self.stamp.len() < STAMP_BYTES_MAX => self.stamp.push(byte),
                None => {
                    let stamp = String::from_utf8_lossy(&self.stamp);
                    // A node says without a time that it has no log.
                    let is_time = byte == b' ' && self.stamp.get(10) == Some(&b'T');
                    let is_later = is_time && *stamp > **reached;
                    if is_later {
                        *reached = stamp.into_owned();
                    }
                    self.has_caught_up |= is_later;
                    self.is_kept = Some(is_time && self.has_caught_up);
                }
                Some(true) => text.push(byte),
                Some(false) => {}
            }
            if byte == b'\n' {
                self.stamp.clear();
                self.is_kept = None;
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_read_repeats_no_line_however_it_is_cut() {
        let line = |second: u32, text: &str| format!("2026-01-01T00:00:0{second}.000000000Z {text}");
        let first = [line(1, "one\n"), line(2, "two words\n")].concat();
        let second =
            [&first, &line(4, "\n"), &line(3, "stderr\n"), "unable to retrieve logs\n", &line(5, "end")]
                .concat();
        for size in [1, 7, 1000] {
            let mut reached = String::new();
            let mut read = |log: &str| {
                let mut lines = Lines::default();
                let text =
                    log.as_bytes().chunks(size).flat_map(|chunk| lines.take(chunk, &mut reached)).collect();
                String::from_utf8(text).unwrap()
            };
            assert_eq!(read(&first), "one\ntwo words\n");
            assert_eq!(read(&second), "\nstderr\nend");
        }
    }
}
