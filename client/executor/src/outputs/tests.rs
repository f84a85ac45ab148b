use std::os::unix::fs::PermissionsExt as _;
use std::sync::mpsc::channel;

use belfry_sdk::executor::{OutputCopy as _, RunName};
use belfry_sdk::pb;

use super::*;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn run(name: &str) -> RunContext {
    let name = format!("namespaces/shop/schedules/bill/runs/{name}");
    RunContext::for_trial(RunName::parse(name).unwrap(), Vec::new())
}

fn open(folder: &Path, bytes_max: u64) -> OutputFolder {
    OutputFolder::open(folder, OutputLimits { bytes_max, age_max: DAY }).unwrap()
}

/// Carries out an attempt that writes these pieces. Returns where its output is.
async fn keep(outputs: &OutputFolder, name: &str, pieces: &[&[u8]]) -> Option<pb::OutputFile> {
    let file = OutputFile::new(FileName::of(&run(name).run, 1).unwrap(), outputs);
    for piece in pieces {
        file.write(piece);
        file.room().await;
    }
    file.end();
    file.closed().await;
    file.file()
}

const FIRST: &str = "20261123T020000Z";
const SECOND: &str = "20261123T030000Z";

#[belfry_limit::test]
async fn an_output_is_kept_as_a_whole_and_for_one_user() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().join("a/b");
    let outputs = open(&folder, 1 << 30);
    let piece = [b'x'; 10_000];
    let kept = keep(&outputs, FIRST, &[&piece[..]; 200]).await.unwrap();
    assert_eq!((kept.missing_bytes, outputs.missing_bytes()), (0, 0));
    assert_eq!(kept.host, nix::unistd::gethostname().unwrap().to_str().unwrap());
    assert_eq!(
        Path::new(&kept.path),
        folder.canonicalize().unwrap().join("shop/bill").join(format!("{FIRST}.1.log"))
    );
    assert_eq!(fs::read(&kept.path).unwrap(), [b'x'; 2_000_000]);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(Path::new(&kept.path)), 0o600);
    for made in [&folder, &folder.join("shop"), &folder.join("shop/bill")] {
        assert_eq!(mode(made), 0o700, "{}", made.display());
    }
    assert_eq!(keep(&outputs, SECOND, &[]).await, None, "without output there is no file");
    let again = keep(&open(&folder, 1 << 30), FIRST, &[b"again"]).await.unwrap();
    assert!(again.path.ends_with(".1-1.log"), "a taken name stays as it is: {}", again.path);
}

#[belfry_limit::test]
async fn logfile_1_a_file_that_takes_no_more_says_what_is_missing() {
    let folder = tempfile::tempdir().unwrap();
    let outputs = open(folder.path(), 4 << 20);
    let kept = keep(&outputs, FIRST, &[&[b'x'; 10_000][..]; 300]).await.unwrap();
    let text = fs::read_to_string(&kept.path).unwrap();
    assert!(text.len() <= 2 << 20, "one file takes half of the room");
    assert_eq!(text.matches('x').count() as u64 + kept.missing_bytes, 3_000_000);
    assert_eq!(outputs.missing_bytes(), kept.missing_bytes);
    assert!(text.contains(" bytes are missing here]\n"));
}

#[belfry_limit::test]
async fn logfile_1_a_folder_that_breaks_fails_no_run() {
    let folder = tempfile::tempdir().unwrap();
    let outputs = open(folder.path(), 1 << 30);
    // A file where the folder of the namespace would be. Rights would not hold up root.
    fs::write(folder.path().join("shop"), "").unwrap();
    assert_eq!(keep(&outputs, FIRST, &[b"one\n"]).await, None);
    assert_eq!(outputs.missing_bytes(), 4);
    fs::remove_file(folder.path().join("shop")).unwrap();
    let kept = keep(&outputs, SECOND, &[b"two\n"]).await.unwrap();
    assert_eq!(fs::read_to_string(kept.path).unwrap(), "two\n");
}

#[belfry_limit::test(paused)]
async fn logfile_1_a_disk_that_stands_still_holds_up_one_run_for_a_moment() {
    let folder = tempfile::tempdir().unwrap();
    let outputs = open(folder.path(), 1 << 30);
    // The writer cannot go on while another thread holds its lock.
    let common = Arc::clone(&outputs.common);
    let ((is_held, held), (let_go, end)) = (channel(), channel::<()>());
    let holder = thread::spawn(move || {
        let _room = common.lock_room();
        is_held.send(()).unwrap();
        // It ends when the test drops the other side.
        let _ = end.recv();
    });
    held.recv().unwrap();
    // The paused clock must not run before the writer's thread has begun to write.
    OutputFile::new(FileName::of(&run(FIRST).run, 2).unwrap(), &outputs).write(b"x");
    while outputs.common.writing_since.lock().unwrap().is_none() {
        thread::yield_now();
    }
    let kept = keep(&outputs, FIRST, &[&[b'x'; 100_000][..]; 10]).await;
    assert_eq!(kept, None);
    assert!(outputs.common.stands_still());
    let next = OutputFile::new(FileName::of(&run(SECOND).run, 1).unwrap(), &outputs);
    next.write(&[b'x'; 100_000]);
    assert_eq!(next.waiting_bytes(), 0, "nothing waits in memory");
    drop(let_go);
    holder.join().unwrap();
}

#[belfry_limit::test]
async fn logfile_1_a_file_without_a_place_in_the_queue_is_given_up() {
    let folder = tempfile::tempdir().unwrap();
    let mut outputs = open(folder.path(), 1 << 30);
    // No writer takes anything out of this queue.
    let (to_write, _queue) = sync_channel(1);
    outputs.to_write = to_write;
    let file = |name| OutputFile::new(FileName::of(&run(name).run, 1).unwrap(), &outputs);
    let (queued, late) = (file(FIRST), file(SECOND));
    queued.write(b"one\n");
    late.write(b"two\n");
    assert_eq!((queued.waiting_bytes(), late.waiting_bytes()), (4, 0));
    late.end();
    late.closed().await;
    assert_eq!(outputs.missing_bytes(), 4);
}

#[belfry_limit::test]
async fn logfile_2_links_lead_to_no_other_folder() {
    let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let outputs = open(folder.path(), 1 << 30);
    std::os::unix::fs::symlink(other.path(), folder.path().join("shop")).unwrap();
    assert_eq!(keep(&outputs, FIRST, &[b"one\n"]).await, None);
    assert_eq!(fs::read_dir(other.path()).unwrap().count(), 0);
}

#[belfry_limit::test]
async fn logfile_3_old_files_go_unless_a_run_writes_to_them() {
    let folder = tempfile::tempdir().unwrap();
    let (ours, theirs) = (open(folder.path(), 1 << 30), open(folder.path(), 1 << 30));
    let ended = keep(&ours, FIRST, &[b"one\n"]).await.unwrap();
    let running = OutputFile::new(FileName::of(&run(SECOND).run, 1).unwrap(), &theirs);
    running.write(b"two\n");
    let path = loop {
        match running.file() {
            Some(file) => break file.path,
            None => tokio::task::yield_now().await,
        }
    };
    fs::write(folder.path().join("shop/bill/notes.txt"), "of a person").unwrap();
    ours.common.tidy(SystemTime::now() + 2 * DAY);
    assert!(!fs::exists(ended.path).unwrap());
    assert!(fs::exists(&path).unwrap() && fs::exists(folder.path().join("shop/bill/notes.txt")).unwrap());
    running.end();
    running.closed().await;
    fs::remove_file(folder.path().join("shop/bill/notes.txt")).unwrap();
    ours.common.tidy(SystemTime::now() + 2 * DAY);
    assert!(!fs::exists(folder.path().join("shop")).unwrap(), "empty folders go, too");
    assert_eq!(ours.bytes(), 0);
}

/// Runs `work` on a thread whose log panics at each line. The receiver hears of each.
fn with_a_log_that_panics(work: impl FnOnce() + Send + 'static) -> (Thread, Receiver<()>) {
    let (tell, told) = channel();
    let panics = move || -> io::Sink {
        tell.send(()).unwrap();
        panic!("the log is broken")
    };
    let thread = thread::spawn(move || {
        // With a single subscriber, `tracing` lets the first thread at a line decide for all whether it is logged.
        let _second = tracing::Dispatch::new(tracing_subscriber::registry());
        tracing::subscriber::with_default(tracing_subscriber::fmt().with_writer(panics).finish(), work);
    });
    (thread.thread().clone(), told)
}

#[belfry_limit::test]
async fn logfile_4_the_writer_goes_on_after_a_panic() {
    let folder = tempfile::tempdir().unwrap();
    let mut outputs = open(folder.path(), 1 << 30);
    let (to_write, writes) = sync_channel(FILES_MAX);
    outputs.to_write = to_write;
    let (_, panics) = with_a_log_that_panics(move || write_all(&writes));
    fs::write(folder.path().join("shop"), "").unwrap();
    assert_eq!(keep(&outputs, FIRST, &[b"one\n"]).await, None);
    panics.recv().unwrap();
    assert_eq!(outputs.missing_bytes(), 4);
    fs::remove_file(folder.path().join("shop")).unwrap();
    let kept = keep(&outputs, SECOND, &[b"two\n"]).await.unwrap();
    assert_eq!(fs::read_to_string(kept.path).unwrap(), "two\n");
}

#[belfry_limit::test]
fn logfile_4_the_upkeep_goes_on_after_a_panic() {
    let root = tempfile::tempdir().unwrap();
    let folder = root.path().join("outputs");
    let outputs = open(&folder, 1 << 30);
    // Each look at a file in place of the folder fails, and is logged.
    fs::remove_dir(&folder).unwrap();
    fs::write(&folder, "").unwrap();
    let common = Arc::downgrade(&outputs.common);
    let (upkeep, panics) = with_a_log_that_panics(|| upkeep::run(common));
    panics.recv().unwrap();
    upkeep.unpark();
    panics.recv().expect("it looks again");
}

#[belfry_limit::test]
fn a_folder_that_cannot_be_used_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "").unwrap();
    let limits = OutputLimits { bytes_max: 1 << 30, age_max: DAY };
    assert!(OutputFolder::open(&file, limits).is_err());
    assert!(OutputFolder::open(&file.join("below"), limits).is_err());
}
