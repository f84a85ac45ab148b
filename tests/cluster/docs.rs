//! The README and the pages of `docs/`, held against the program: their commands work, and everything that they name exists.
//!
//! Each page has a cluster and a folder of its own, and its blocks run in one shell, as they would for a reader who follows the page. A comment
//! above a block says how:
//!
//! | comment | the block |
//! |---|---|
//! | `<!-- run -->` | is run and succeeds |
//! | `<!-- run: exit 2 -->` | is run and ends with this exit code |
//! | `<!-- run: goes on -->` | is one command that prints something and goes on until it is ended |
//! | `<!-- run on Kubernetes -->` | is run by tests/hosts/kubernetes/test_manual.py, and not here |
//! | `<!-- not run: … -->` | is not run, for this reason |
//! | `<!-- output -->` | is the exact output of the block before it |
//! | `<!-- like -->` | is that output but for its numbers and blanks, and `…` stands for any text |
//!
//! Two comments stand alone and are invisible to readers. `<!-- until: COMMAND -->` waits until the command prints something.
//! `<!-- by hand: COMMAND -->` does something that the text asks of the reader, such as an edit of a file.
//!
//! - DOCS-1: every block of shell commands is run, or says above itself why not.
//! - DOCS-2: every block of Rust or TypeScript stands in the file named above it, which is compiled (`<!-- from client/… -->`).
//! - DOCS-3: every `belfry …` in the text is a command that exists, with flags that exist. That holds for the
//!   dashboard and for the messages of the program, too.
//! - DOCS-4: every metric named is one that a node or an executor exports. That holds for the alerts and the dashboard, too.
//! - DOCS-5: every link to a file of the repository leads to a file and, with `#…`, to a heading in it.
//! - DOCS-6: the keys of the configuration, the fields of a schedule, its states and the metrics are [`generated`].
//! - DOCS-7: every alert has a chapter of its name in the runbooks, and names it.
//! - DOCS-8: the table of contents lists every page once. The site has only the pages that it lists.
//! - DOCS-9: each page on the way from the README to a repaired job links to the next.
//! - DOCS-10: each page keeps to its budget in `docs/budgets.txt`, and all budgets together to 40 000 words.
//! - DOCS-11: the pages and headings that released programs name stay.
//!
//! Needs curl, openssl and python3. `BELFRY_PAGES=cron.md,each.md` checks only these pages.

#![allow(clippy::unwrap_used, reason = "this is a test")]

mod generated;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use belfry_tests::binary;
use belfry_tests::port::Port;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The beginning of each page's script: the first failure ends it, and no process stays behind.
const PROLOGUE: &str = "set -euo pipefail\ntrap 'kill -KILL $(jobs -p) 2> /dev/null || true' EXIT\n";

/// Addresses in the pages that stand for those of the page's cluster.
const API: &str = "127.0.0.1:7400";
const ADMIN: &str = "127.0.0.1:7402";
const WEB: &str = "127.0.0.1:7403";
/// Addresses in the pages on which the reader's own nodes listen.
const OWN: [&str; 12] = [
    "127.0.0.1:7410",
    "127.0.0.1:7411",
    "127.0.0.1:7412",
    "127.0.0.1:7420",
    "127.0.0.1:7421",
    "127.0.0.1:7422",
    "127.0.0.1:7430",
    "127.0.0.1:7431",
    "127.0.0.1:7432",
    "127.0.0.1:7500",
    "127.0.0.1:7501",
    "127.0.0.1:7502",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

struct Page {
    path: PathBuf,
    /// The text outside of blocks.
    prose: String,
    /// Blocks, and the commands that stand in comments.
    blocks: Vec<Block>,
}

struct Block {
    line: usize,
    language: String,
    /// The comment right above.
    mark: String,
    text: String,
}

impl Page {
    fn read(path: PathBuf) -> Self {
        let mut page = Self {
            prose: String::new(),
            blocks: Vec::new(),
            path: path.strip_prefix(root()).unwrap().into(),
        };
        let mut mark = String::new();
        let text = fs::read_to_string(path).unwrap();
        let mut lines = text.lines().enumerate();
        while let Some((number, line)) = lines.next() {
            if let Some(language) = line.strip_prefix("```") {
                let body = lines.by_ref().map(|(_, line)| line).take_while(|line| *line != "```");
                let text = body.map(|line| format!("{line}\n")).collect();
                let mark = std::mem::take(&mut mark);
                page.blocks.push(Block { line: number + 1, language: language.to_owned(), mark, text });
            } else {
                let comment = line.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
                mark = comment.unwrap_or_default().to_owned();
                let until = mark.strip_prefix("until: ");
                let until = until.map(|command| format!("until {command} | grep -q .; do sleep 0.2; done\n"));
                let by_hand = mark.strip_prefix("by hand: ").map(|command| format!("{command}\n"));
                if let Some(text) = until.or(by_hand) {
                    let (language, mark) = ("sh".to_owned(), "run".to_owned());
                    page.blocks.push(Block { line: number + 1, language, mark, text });
                }
                page.prose.push_str(line);
                page.prose.push('\n');
            }
        }
        page
    }

    fn at(&self, block: &Block) -> String {
        format!("{}:{}", self.path.display(), block.line)
    }

    /// The texts between back-quotes.
    fn code(&self) -> impl Iterator<Item = &str> {
        self.prose.lines().flat_map(|line| line.split('`').skip(1).step_by(2))
    }

    /// The names by which links reach the headings: in small letters, without punctuation, with hyphens for blanks.
    fn anchors(&self) -> BTreeSet<String> {
        let headings = self.prose.lines().filter(|line| line.starts_with('#'));
        let stays = |c: &char| c.is_alphanumeric() || [' ', '-', '_'].contains(c);
        let anchor = |heading: &str| heading.to_lowercase().chars().filter(stays).collect::<String>();
        headings.map(|line| anchor(line.trim_start_matches('#').trim_start()).replace(' ', "-")).collect()
    }
}

/// The README, and the pages of docs/ in order of name.
fn manual() -> Vec<Page> {
    let items = fs::read_dir(root().join("docs")).unwrap().map(|item| item.unwrap().path());
    let pages: BTreeSet<_> = items.filter(|path| path.extension().is_some_and(|end| end == "md")).collect();
    let pages = std::iter::once(root().join("README.md")).chain(pages).filter(|path| is_chosen(path));
    let pages: Vec<_> = pages.map(Page::read).collect();
    assert!(!pages.is_empty(), "BELFRY_PAGES names no page");
    pages
}

fn is_chosen(path: &Path) -> bool {
    std::env::var("BELFRY_PAGES").map_or(true, |names| names.split(',').any(|name| path.ends_with(name)))
}

fn are_all_chosen() -> bool {
    std::env::var_os("BELFRY_PAGES").is_none()
}

/// The manual, and the pages for people who change Belfry.
fn all_pages() -> Vec<Page> {
    let others =
        ["ARCHITECTURE.md", "CONTRIBUTING.md", "deploy/README.md", "proto/executors.md", "tests/README.md"];
    let others = others.map(|path| root().join(path)).into_iter().filter(|path| is_chosen(path));
    manual().into_iter().chain(others.map(Page::read)).collect()
}

/// `belfry dev` with one node and its executor, ended when dropped.
struct Dev {
    child: Child,
    out: BufReader<ChildStdout>,
    api: String,
    admin: String,
    web: String,
}

impl Dev {
    fn start(folder: &Path) -> Self {
        let log = fs::File::create(folder.join("dev.log")).unwrap();
        let data = folder.join("dev");
        let mut child = Command::new(binary::belfry().unwrap())
            .args(["dev", "--nodes", "1", "--no-demo", "--api", "127.0.0.1:0", "--data"])
            .arg(data)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        let mut dev = Self { child, out, api: String::new(), admin: String::new(), web: String::new() };
        while dev.admin.is_empty() {
            let mut line = String::new();
            let read = dev.out.read_line(&mut line).unwrap();
            assert!(read > 0, "it ended: {}", fs::read_to_string(folder.join("dev.log")).unwrap());
            assert!(!line.starts_with("In another terminal"), "it did not say where it listens");
            let after = |mark: &str, end: &str| {
                line.split_once(mark).and_then(|(_, rest)| rest.split(end).next()).map(str::to_owned)
            };
            if let Some(api) = after("belfry on http://", ": ") {
                dev.api = api;
            }
            if let Some(web) = after("dashboard  http://", "\n") {
                dev.web = web;
            }
            if let Some(admin) = after("metrics    http://", "/") {
                dev.admin = admin;
            }
        }
        dev
    }

    /// The names of the metrics that an executor exports.
    fn metrics_of_an_executor(&self, folder: &Path) -> BTreeSet<String> {
        let mut executor = Command::new(binary::belfry().unwrap())
            .args(["executor", "--metrics", "127.0.0.1:0", "--log-format", "json", "--endpoint", &self.api])
            .arg("--log-dir")
            .arg(folder.join("outputs"))
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = BufReader::new(executor.stderr.take().unwrap()).lines();
        let lines = log.map(|line| serde_json::from_str::<serde_json::Value>(&line.unwrap()).unwrap());
        let address =
            lines.filter_map(|line| line["fields"]["address"].as_str().map(str::to_owned)).next().unwrap();
        let metrics = metrics_at(&address);
        executor.kill().unwrap();
        executor.wait().unwrap();
        metrics
    }

    /// Ends the process as a user would, and checks that it succeeds.
    fn stop(mut self) {
        kill(Pid::from_raw(self.child.id() as i32), Signal::SIGTERM).unwrap();
        let mut rest = String::new();
        self.out.read_to_string(&mut rest).unwrap();
        assert!(self.child.wait().unwrap().success(), "{rest}");
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // After `stop` there is no process left to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn scrape(address: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET /metrics HTTP/1.0\r\nHost: {address}\r\n\r\n").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

/// The names of the metrics that a process exports.
fn metrics_at(address: &str) -> BTreeSet<String> {
    let text = scrape(address);
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    types.filter_map(|line| line.split(' ').next()).map(|name| family(name).to_owned()).collect()
}

/// The way to run a block.
enum Run {
    /// To its end, with this exit code.
    Ends { code: i32 },
    /// Until it has printed something.
    GoesOn,
}

impl Run {
    /// As the mark above the block says; none: not at all.
    fn of(page: &Page, block: &Block) -> Option<Self> {
        match block.mark.split_once(' ').unwrap_or((block.mark.as_str(), "")) {
            ("run", "") => Some(Self::Ends { code: 0 }),
            ("run:", "goes on") => Some(Self::GoesOn),
            ("run:", rest) => Some(Self::Ends { code: rest.strip_prefix("exit ").unwrap().parse().unwrap() }),
            ("run", place) if place.starts_with("on Kubernetes") => None,
            ("not", why) if why.len() > "run: ".len() => None,
            _ => panic!("{}: DOCS-1: mark the block as `run`, or as `not run: why`", page.at(block)),
        }
    }

    /// The part of the page's script that runs these commands and writes their output to a file.
    fn script(&self, commands: &str, printed: &str) -> String {
        match self {
            // In the shell of the page itself: later blocks see its variables and its background jobs.
            Self::Ends { code: 0 } => format!("{{\n{commands}}} > {printed} 2>&1\n"),
            Self::Ends { code } => format!(
                "set +e\n(set -e\n{commands}) > {printed} 2>&1\ncode=$?\nset -e\n\
                 [ $code -eq {code} ] || {{ echo \"exit code $code\" >> {printed}; exit 1; }}\n"
            ),
            Self::GoesOn => format!(
                "(exec {commands}) > {printed} 2>&1 &\nuntil [ -s {printed} ]; do sleep 0.1; done\n\
                 kill $!\nwait $! || true\n"
            ),
        }
    }
}

/// The names of metrics in a text.
fn metrics_in(text: &str) -> impl Iterator<Item = &str> {
    // An attribute of Python, as in `record.belfry_run`, and a path of Rust are not metrics.
    let code = text.split_whitespace().filter(|code| !code.starts_with("record.") && !code.contains("::"));
    let words = code.flat_map(|code| code.split(|c: char| !(c.is_ascii_lowercase() || c == '_')));
    words.filter(|word| word.starts_with("belfry_") || word.starts_with("process_"))
}

/// The name that all samples of a metric begin with.
fn family(name: &str) -> &str {
    let ends = ["_total", "_bucket", "_sum", "_count", "_info"];
    ends.into_iter().find_map(|end| name.strip_suffix(end)).unwrap_or(name)
}

/// Runs the blocks of a page below the folder, and gives back how many.
fn follow(page: &Page, folder: &Path, dev: &Dev, own: &BTreeMap<&str, String>) -> usize {
    let readers = folder.join("reader");
    fs::create_dir(&readers).unwrap();
    let current = folder.join("block");
    let printed = |number: usize| folder.join(format!("printed-{number}"));
    let mut script = PROLOGUE.to_owned();
    let mut runs = Vec::new();
    for (number, block) in page.blocks.iter().enumerate().filter(|(_, block)| block.language == "sh") {
        let Some(run) = Run::of(page, block) else { continue };
        _ = writeln!(script, "echo {number} > {}", current.display());
        script.push_str(&run.script(&block.text, &printed(number).to_string_lossy()));
        runs.push(number);
    }
    for (address, real) in [(API, &dev.api), (ADMIN, &dev.admin), (WEB, &dev.web)]
        .into_iter()
        .chain(own.iter().map(|(a, b)| (*a, b)))
    {
        script = script.replace(address, real);
    }

    let binary = binary::belfry().unwrap();
    let path = format!("{}:{}", binary.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("bash");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"BELFRY_")) {
        command.env_remove(name);
    }
    let status = command
        .args(["-c", &script])
        .env("PATH", path)
        .env("HOME", folder)
        .env("no_proxy", "*")
        .env("BELFRY_ENDPOINT", &dev.api)
        .current_dir(readers)
        .stdin(Stdio::null())
        .status()
        .unwrap();
    let read = |number: usize| fs::read_to_string(printed(number)).unwrap_or_default();
    if !status.success() {
        let number: usize = fs::read_to_string(current).unwrap().trim().parse().unwrap();
        let block = &page.blocks[number];
        panic!("{}: {status}: {}\n--- printed\n{}", page.at(block), block.text, read(number));
    }
    for (number, block) in
        page.blocks.iter().enumerate().filter(|(_, block)| ["output", "like"].contains(&&*block.mark))
    {
        let before = runs.iter().copied().rfind(|run| *run < number);
        let before = before.unwrap_or_else(|| panic!("{}: output of which block?", page.at(block)));
        let printed = read(before);
        let fits = if block.mark == "like" { is_like(&block.text, &printed) } else { block.text == printed };
        assert!(fits, "{}: the page has\n{}--- printed\n{printed}", page.at(block), block.text);
    }
    runs.len()
}

/// Compares an example with real output, as the mark `like` does.
fn is_like(example: &str, printed: &str) -> bool {
    let plain = |text: &str| {
        let chars = text.chars().filter(|c| !c.is_whitespace());
        let mut chars: Vec<_> = chars.map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
        chars.dedup_by(|a, b| (*a, *b) == ('0', '0'));
        String::from_iter(chars)
    };
    let (example, printed) = (plain(example), plain(printed));
    let mut parts = example.split('…');
    let rest = printed.strip_prefix(parts.next().unwrap_or_default());
    let Some(last) = parts.next_back() else { return rest == Some("") };
    let rest = rest.and_then(|rest| rest.strip_suffix(last));
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

#[test]
fn the_commands_of_the_pages_work() {
    let ports = OWN.map(|_| Port::reserve_on(Ipv4Addr::LOCALHOST).unwrap());
    let addresses = ports.iter().map(|port| port.address().to_string());
    let own: BTreeMap<_, _> = OWN.into_iter().zip(addresses).collect();

    let (mut count, mut exported) = (0, BTreeSet::new());
    for page in manual().iter().filter(|page| page.blocks.iter().any(|block| block.language == "sh")) {
        let folder = tempfile::tempdir().unwrap();
        let dev = Dev::start(folder.path());
        count += follow(page, folder.path(), &dev, &own);
        exported.extend(metrics_at(&dev.admin));
        if exported.iter().all(|name| !name.starts_with("belfry_executor_run")) {
            exported.extend(dev.metrics_of_an_executor(folder.path()));
        }
        dev.stop();
    }
    assert!(count >= 100 || !are_all_chosen(), "only {count} blocks were run");

    let mut named = 0;
    for page in manual() {
        let blocks = page.blocks.iter().filter(|block| block.language == "promql");
        let texts = page.code().chain(blocks.map(|block| block.text.as_str()));
        for word in texts.flat_map(metrics_in) {
            assert!(exported.contains(family(word)), "{}: DOCS-4: {word}", page.path.display());
            named += 1;
        }
    }
    // Some metrics appear only after the runs of other pages.
    if !are_all_chosen() {
        return;
    }
    assert!(named >= 8, "only {named} metrics are named");
    for (file, least) in [("alerts.yaml", 20), ("grafana.json", 20), ("schedules.yaml", 5)] {
        let text = fs::read_to_string(root().join("deploy/observability").join(file)).unwrap();
        let unknown: BTreeSet<_> =
            metrics_in(&text).filter(|word| !exported.contains(family(word))).collect();
        assert!(unknown.is_empty() && metrics_in(&text).count() > least, "{file}: DOCS-4: {unknown:?}");
    }
}

#[test]
fn commands_in_the_text_exist() {
    let belfry = binary::belfry().unwrap();
    let mut helps: BTreeMap<Vec<String>, String> = BTreeMap::new();
    let pages =
        all_pages().into_iter().map(|page| (page.path.clone(), page.code().map(str::to_owned).collect()));
    for (path, codes) in
        pages.chain(["node", "client"].into_iter().flat_map(|part| advice(&root().join(part))))
    {
        for code in codes {
            let Some(line) = code.strip_prefix("belfry ") else { continue };
            // A message may fill something in right behind a word.
            let line = line.replace('{', " {");
            let is_word = |word: &&str| word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
            let words = line.split_whitespace().take_while(|word| is_word(word) && !word.starts_with('-'));
            let words: Vec<_> = words.map(str::to_owned).collect();
            let help = helps.entry(words.clone()).or_insert_with(|| {
                let help = |before: &[&str], words: &[String], after: &[&str]| {
                    let output = Command::new(&belfry).args(before).args(words).args(after).output().unwrap();
                    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
                };
                let words = words.strip_prefix(&["help".to_owned()]).unwrap_or(&words);
                assert!(help(&[], words, &["--help"]).is_some(), "{}: DOCS-3: `{code}`", path.display());
                // The last words may be arguments, which `belfry help` does not take.
                let own = (0..=words.len()).rev().find_map(|count| help(&["help"], &words[..count], &[]));
                own.unwrap() + &help(&["help"], &[], &[]).unwrap() + "--help"
            });
            // Flags after a lone `--` belong to another program.
            let own = line.split(" -- ").next().unwrap();
            for flag in own.split([' ', '=', '|', '[', ']']).filter(|word| word.starts_with("--")) {
                assert!(help.contains(flag), "{}: DOCS-3: {flag} in `{code}`", path.display());
            }
        }
    }
    assert!(helps.len() > 10, "{:?}", helps.keys());
}

/// The commands that the sources below a folder show to users, by file. Comments and tests are left out.
fn advice(path: &Path) -> Vec<(PathBuf, Vec<String>)> {
    if ["tests", "tests.rs", "target", "node_modules"].iter().any(|name| path.ends_with(name)) {
        return Vec::new();
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|item| advice(&item.unwrap().path())).collect();
    }
    if !path.extension().is_some_and(|end| end == "rs" || end == "js" || end == "html") {
        return Vec::new();
    }
    let text = fs::read_to_string(path).unwrap();
    let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
    let lines = lines.filter(|line| !line.trim_start().starts_with("//"));
    let quoted = lines.flat_map(|line| line.split(['`', '"', '<', '>']).skip(1));
    // `belfry dev` greets with its address.
    let quoted = quoted.filter(|text| !text.starts_with("belfry on {}"));
    // A long string goes on in the next line, behind a backslash.
    let commands = quoted.filter(|text| text.starts_with("belfry ")).map(|text| text.trim_end_matches('\\'));
    vec![(path.to_owned(), commands.map(|text| text.trim_end().to_owned()).collect())]
}

#[test]
fn code_in_the_pages_is_code_that_is_compiled() {
    for page in manual() {
        for block in page.blocks.iter().filter(|block| ["rust", "ts"].contains(&block.language.as_str())) {
            let file = block.mark.strip_prefix("from ");
            let file = file.unwrap_or_else(|| panic!("{}: DOCS-2: name its file", page.at(block)));
            let text = fs::read_to_string(root().join(file)).unwrap();
            assert!(text.contains(&block.text), "{}: DOCS-2: not in {file}", page.at(block));
        }
    }
}

#[test]
fn every_alert_has_a_chapter_in_the_runbooks() {
    let alerts = fs::read_to_string(root().join("deploy/observability/alerts.yaml")).unwrap();
    let alerts: serde_json::Value = serde_yaml_ng::from_str(&alerts).unwrap();
    let groups = alerts["groups"].as_array().unwrap().iter();
    let rules = groups.flat_map(|group| group["rules"].as_array().unwrap());
    let name = |rule: &serde_json::Value| {
        let name = rule["alert"].as_str().unwrap().to_owned();
        let runbook = format!("docs/runbooks.md#{}", name.to_lowercase());
        assert_eq!(rule["annotations"]["runbook"], runbook, "DOCS-7");
        name
    };
    let named: BTreeSet<_> = rules.map(name).collect();
    let runbooks = Page::read(root().join("docs/runbooks.md"));
    let chapters = runbooks.prose.lines().filter_map(|line| line.strip_prefix("### "));
    assert_eq!(named, chapters.map(str::to_owned).collect(), "DOCS-7");
}

#[test]
fn links_lead_somewhere() {
    let mut broken = Vec::new();
    for page in all_pages() {
        for rest in page.prose.split("](").skip(1) {
            let target = rest.split(')').next().unwrap();
            if target.contains("://") {
                continue;
            }
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let path = match file {
                "" => root().join(&page.path),
                _ => root().join(page.path.parent().unwrap()).join(file),
            };
            let leads = path.exists() && (heading.is_empty() || Page::read(path).anchors().contains(heading));
            if !leads {
                broken.push(format!("{}: {target}", page.path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "DOCS-5: {broken:#?}");
}

#[test]
fn the_table_of_contents_lists_every_page() {
    let contents = fs::read_to_string(root().join("docs/SUMMARY.md")).unwrap();
    let pages = manual();
    let names = pages.iter().filter_map(|page| page.path.strip_prefix("docs").ok()?.to_str());
    let is_listed_once = |name: &str| contents.matches(&format!("]({name})")).count() == 1;
    let wrong: Vec<_> = names.filter(|name| *name != "SUMMARY.md" && !is_listed_once(name)).collect();
    assert!(wrong.is_empty(), "DOCS-8: list these once in docs/SUMMARY.md: {wrong:?}");
}

#[test]
fn the_first_pages_lead_to_a_repaired_job() {
    let mut text = fs::read_to_string(root().join("README.md")).unwrap();
    for next in ["tutorial.md", "concepts.md", "install.md", "channels.md", "repair.md"] {
        assert!(text.contains(&format!("{next})")), "DOCS-9: the page before {next} does not link to it");
        text = fs::read_to_string(root().join("docs").join(next)).unwrap();
    }
}

#[test]
fn each_page_keeps_to_its_budget() {
    let text = fs::read_to_string(root().join("tests/cluster/docs/budgets.txt")).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    let budgets: BTreeMap<_, usize> =
        lines.map(|(page, words)| (Path::new(page), words.parse().unwrap())).collect();
    assert!(budgets.values().sum::<usize>() <= 40_000, "DOCS-10: take the words from another page");
    let excess = |page: Page| {
        let words = fs::read_to_string(root().join(&page.path)).unwrap().split_whitespace().count();
        let budget = budgets.get(page.path.as_path()).copied().unwrap_or(0);
        (words > budget)
            .then(|| format!("{} has {words} words, and a budget of {budget}", page.path.display()))
    };
    let too_long: Vec<_> = manual().into_iter().filter_map(excess).collect();
    assert!(too_long.is_empty(), "DOCS-10: {too_long:#?}");
}

#[test]
fn the_pages_that_released_programs_name_stay() {
    let named = "channels configuration history http kubernetes logins monitoring protocol rest security sharing sizing spring \
                 operations#a-lost-or-damaged-disk disaster-recovery#a-lost-majority runbooks#a-command-crashes-all-nodes";
    for link in named.split(' ') {
        let (page, heading) = link.split_once('#').unwrap_or((link, ""));
        let anchors = Page::read(root().join(format!("docs/{page}.md"))).anchors();
        assert!(heading.is_empty() || anchors.contains(heading), "DOCS-11: {link}");
    }
}

#[test]
fn output_is_like_its_example_but_for_numbers_blanks_and_gaps() {
    assert!(is_like("run  at 04:00 took 5ms\n…\ndone\n", "run at 17:31 took 120ms\none\ntwo\ndone\n"));
    assert!(is_like("…failed…", "it failed again") && is_like("done", "done\n"));
    assert!(!is_like("done", "done twice") && !is_like("done", "not done") && !is_like("a … b", "a c"));
}
