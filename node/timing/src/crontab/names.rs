//! Names for entries: the program that runs, without its wrappers.
//!
//! `/usr/bin/nice -n 10 /usr/bin/certbot -q renew` is `certbot-renew`.
//!
//! - NAMING-1: a name follows from the contents of an entry and its neighbours, and not from their order.
//!   Entries that would share a name get their arguments too (`sync-srv-a`), or else a hash of their
//!   contents.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use super::CrontabEntry;

/// Greatest length of a program in a name. It leaves room for a prefix and a hash.
const PROGRAM_BYTES_MAX: usize = 40;
/// Greatest length of the arguments in a name.
const ARGUMENTS_BYTES_MAX: usize = 60;
/// Number of rounds that make clashing names longer. Each entry has three names, and few clash with the
/// second name of another.
const ROUNDS: usize = 6;

/// The names of entries that are imported together, in their order. All names differ (NAMING-1).
pub fn names(entries: &[&CrontabEntry]) -> Vec<String> {
    let mut lengths = vec![Length::Program; entries.len()];
    let mut names: Vec<String> = entries.iter().map(|entry| program_name(&entry.command)).collect();
    for _ in 0..ROUNDS {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for name in &names {
            *counts.entry(name).or_default() += 1;
        }
        let clashes: Vec<usize> = (0..names.len())
            .filter(|index| counts[names[*index].as_str()] > 1 && lengths[*index] != Length::Whole)
            .collect();
        if clashes.is_empty() {
            break;
        }
        for index in clashes {
            (lengths[index], names[index]) = match lengths[index] {
                Length::Program => (Length::Arguments, entries[index].name_with_arguments()),
                Length::Arguments | Length::Whole => (Length::Whole, entries[index].own_name()),
            };
        }
    }
    numbered(names)
}

/// The parts of an entry that its name has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Length {
    Program,
    Arguments,
    /// The whole entry, as a hash.
    Whole,
}

/// Adds numbers to names that still clash. Their entries are equal.
fn numbered(names: Vec<String>) -> Vec<String> {
    let mut taken = BTreeSet::new();
    let mut next: BTreeMap<String, usize> = BTreeMap::new();
    let free = |name: String| {
        if taken.insert(name.clone()) {
            return name;
        }
        let number = next.entry(name.clone()).or_insert(1);
        loop {
            *number += 1;
            let numbered = format!("{name}-{number}");
            if taken.insert(numbered.clone()) {
                return numbered;
            }
        }
    };
    names.into_iter().map(free).collect()
}

/// The program of a command. Every name of its entry begins with it.
pub fn program_name(command: &str) -> String {
    let name = slug(&Described::of(command).program, PROGRAM_BYTES_MAX);
    if name.is_empty() { "command".to_owned() } else { name }
}

/// The file that a command locks with `flock`.
pub fn lock_file(command: &str) -> Option<&str> {
    let words = words(command);
    let at = words.iter().position(|word| basename(word) == "flock")?;
    let file = without_options(&words[at + 1..], &["-w", "-E", "--wait", "--timeout"]).first().copied();
    // A number is a descriptor.
    file.filter(|file| !file.starts_with(|first: char| first.is_ascii_digit()))
}

impl CrontabEntry {
    /// A name that follows from this entry alone, and that no other entry has.
    pub fn own_name(&self) -> String {
        let zone = self.time_zone.as_deref().unwrap_or_default();
        let parts = [
            self.written.as_str(),
            zone,
            self.user.as_deref().unwrap_or_default(),
            &self.command,
            self.stdin.as_deref().unwrap_or_default(),
        ];
        let hash = xxh3_64(parts.join("\n").as_bytes()) & 0xff_ffff;
        format!("{}-{hash:06x}", program_name(&self.command))
    }

    fn name_with_arguments(&self) -> String {
        let program = program_name(&self.command);
        let arguments = slug(&Described::of(&self.command).arguments, ARGUMENTS_BYTES_MAX);
        if arguments.is_empty() { program } else { format!("{program}-{arguments}") }
    }
}

/// Programs that run another program, their options with a value, and the number of words before the other
/// program.
const WRAPPERS: &[(&str, &[&str], usize)] = &[
    ("chronic", &[], 0),
    ("env", &["-u"], 0),
    ("exec", &[], 0),
    ("flock", &["-w", "-E"], 1),
    ("ionice", &["-c", "-n"], 0),
    ("nice", &["-n"], 0),
    ("nohup", &[], 0),
    ("setsid", &[], 0),
    ("stdbuf", &["-i", "-o", "-e"], 0),
    ("sudo", &["-u", "-g"], 0),
    ("systemd-cat", &["-t", "-p"], 0),
    ("time", &[], 0),
    ("timeout", &["-k", "-s"], 1),
];

/// Programs that run a script.
const INTERPRETERS: &[&str] =
    &["bash", "dash", "node", "perl", "php", "python", "python3", "ruby", "sh", "zsh"];

/// Programs that only prepare the main one.
const PREPARATIONS: &[&str] =
    &["", "[", "[[", ".", ":", "cd", "echo", "export", "set", "sleep", "source", "test", "true", "umask"];

const EXTENSIONS: &[&str] = &[".bash", ".js", ".phar", ".php", ".pl", ".py", ".rb", ".sh"];

/// Reports whether a word is a program that commands begin with, and so no user.
pub(super) fn is_known_program(word: &str) -> bool {
    let is_wrapper = WRAPPERS.iter().any(|(name, ..)| *name == word);
    is_wrapper || INTERPRETERS.contains(&word) || PREPARATIONS.contains(&word)
}

/// The program that a command runs.
struct Described {
    /// The program, or the script that it runs, and its first plain argument.
    program: String,
    /// The other arguments, up to the first redirection.
    arguments: String,
}

impl Described {
    fn of(command: &str) -> Self {
        let command = &without_leading_substitutions(command);
        let programs = || command.split([';', '|', '&']).map(|part| unwrapped(&words(part)).to_vec());
        let is_sourced = |words: &Vec<&str>| matches!(program(words), "." | "source");
        let main = programs().find(|words| !is_preparation(words)).or_else(|| programs().rfind(is_sourced));
        let words = main.unwrap_or_else(|| words(command));
        let is_interpreter = INTERPRETERS.contains(&program(&words)) || is_sourced(&words);
        let script =
            words.iter().skip(1).position(|word| !word.starts_with('-')).map(|index| &words[index + 1..]);
        let words = if is_interpreter { script.unwrap_or(&words) } else { &words[..] };
        let program = program(words);
        let program = EXTENSIONS.iter().find_map(|end| program.strip_suffix(end)).unwrap_or(program);
        let arguments = words.get(1..).unwrap_or_default();
        let first =
            arguments.iter().position(|word| !word.starts_with('-')).filter(|at| is_plain(arguments[*at]));
        let is_redirection = |word: &str| word.contains(['<', '>']);
        let others = arguments.iter().enumerate().filter(|(at, _)| Some(*at) != first).map(|(_, word)| *word);
        let others: Vec<&str> = others.take_while(|word| !is_redirection(word)).collect();
        let first = first.map_or("", |at| arguments[at]);
        Self { program: [program, first].join(" "), arguments: others.join(" ") }
    }
}

/// Removes `$(…)` and `` `…` `` where they give values to variables: their programs are not the main one.
fn without_leading_substitutions(command: &str) -> String {
    let mut command = command.to_owned();
    for (lead, open, close) in [("=", "$(", ')'), ("=", "`", '`'), ("env ", "$(", ')'), ("env ", "`", '`')] {
        let mut parts = command.split(&[lead, open].concat()).map(str::to_owned).collect::<Vec<_>>();
        for part in &mut parts[1..] {
            part.drain(..part.find(close).map_or(0, |at| at + 1));
        }
        command = parts.join(lead);
    }
    command
}

/// The words of a command without quotes and brackets around them. A name needs no more of a shell than that.
fn words(part: &str) -> Vec<&str> {
    let words = part.split_whitespace().map(|word| word.trim_matches(['"', '\'', '(', ')', '{', '}']));
    words.filter(|word| !word.is_empty()).collect()
}

/// Reports whether another part of the line does the work. Packages use `perl -e 'sleep …'` to spread their
/// begin.
fn is_preparation(words: &[&str]) -> bool {
    let program = program(words);
    // A program such as /srv/export only has the name of one.
    let is_own = words.first().is_some_and(|word| {
        word.contains('/') && !word.starts_with("/bin/") && !word.starts_with("/usr/bin/")
    });
    (PREPARATIONS.contains(&program) && !is_own) || (program == "perl" && words.contains(&"-e"))
}

fn program<'a>(words: &[&'a str]) -> &'a str {
    words.first().map_or("", |word| basename(word))
}

fn basename(path: &str) -> &str {
    path.rsplit('/').find(|part| !part.is_empty()).unwrap_or("")
}

/// The words from the main program on.
fn unwrapped<'w, 'a>(words: &'w [&'a str]) -> &'w [&'a str] {
    let mut rest = words;
    loop {
        let assignments = rest.iter().take_while(|word| is_assignment(word)).count();
        rest = &rest[assignments..];
        let Some((_, valued, positional)) = WRAPPERS.iter().find(|(name, ..)| *name == program(rest)) else {
            return rest;
        };
        rest = without_options(&rest[1..], valued);
        rest = rest.get(*positional..).unwrap_or(&[]);
        // Skip the option behind the file in `flock /file -c 'command'`.
        rest = without_options(rest, &[]);
    }
}

fn without_options<'w, 'a>(words: &'w [&'a str], valued: &[&str]) -> &'w [&'a str] {
    let mut rest = words;
    while let Some(option) = rest.first().filter(|word| word.starts_with('-')) {
        let taken = if valued.contains(option) { 2 } else { 1 };
        rest = rest.get(taken..).unwrap_or(&[]);
    }
    rest
}

fn is_assignment(word: &str) -> bool {
    let name = word.split_once('=').map_or("", |(name, _)| name);
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Reports whether a word is a subcommand like `renew` or `schedule:run`, and not a path, a number or a
/// redirection.
fn is_plain(word: &str) -> bool {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b':');
    word.len() <= 24 && word.starts_with(|c: char| c.is_ascii_alphabetic()) && word.bytes().all(is_name)
}

/// The text as lower-case letters and digits, with single dashes between words.
fn slug(text: &str, bytes_max: usize) -> String {
    let mut name = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() {
            name.push(char::from(byte.to_ascii_lowercase()));
        } else if !name.is_empty() && !name.ends_with('-') {
            name.push('-');
        }
        if name.len() == bytes_max {
            break;
        }
    }
    name.trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(command: &str) -> CrontabEntry {
        let mut crontab = super::super::parse(&format!("0 3 * * * {command}"));
        crontab.entries.pop().unwrap_or_else(|| panic!("{command}: {:?}", crontab.unsupported))
    }

    #[test]
    fn names_say_what_runs() {
        for (command, expected) in [
            ("/usr/local/bin/backup.sh", "backup"),
            ("/usr/bin/certbot -q renew", "certbot-renew"),
            (
                "test -x /usr/bin/certbot -a \\! -d /run/systemd/system && perl -e 'sleep int(rand(43200))' && certbot -q renew",
                "certbot-renew",
            ),
            ("nice -n 10 ionice -c 3 rsync -a /srv/ backup:/srv/", "rsync"),
            ("flock -n /run/lock/sync.lock /opt/sync/run.py --all", "run"),
            ("cd /var/www/app && php artisan schedule:run >> /dev/null 2>&1", "artisan-schedule-run"),
            ("FOO=bar timeout 300 sudo -u postgres vacuumdb --all", "vacuumdb"),
            ("/usr/bin/python3 -u /opt/reports/Weekly_Report.py", "weekly-report"),
            ("[ -x /usr/sbin/logrotate ] && /usr/sbin/logrotate /etc/logrotate.conf", "logrotate"),
            ("(cd / && run-parts --report /etc/cron.hourly)", "run-parts"),
            (". /etc/profile; . /srv/backup.sh", "backup"),
            ("T=`mktemp -d` && /srv/export", "export"),
            ("env $(cat /srv/.env | xargs) /srv/feed", "feed"),
            ("echo", "echo"),
            ("&& ;", "command"),
            ("ünïcode", "n-code"),
        ] {
            assert_eq!(program_name(command), expected, "{command}");
        }
    }

    fn named(commands: &[&str]) -> Vec<String> {
        let entries: Vec<CrontabEntry> = commands.iter().map(|command| entry(command)).collect();
        names(&entries.iter().collect::<Vec<_>>())
    }

    /// NAMING-1
    #[test]
    fn names_are_told_apart_by_what_differs() {
        let sync = ["/opt/sync.sh /srv/a", "/opt/sync.sh /srv/b", "/opt/sync.sh /srv/c > /log"];
        assert_eq!(named(&sync), ["sync-srv-a", "sync-srv-b", "sync-srv-c"]);
        assert_eq!(
            named(&["/opt/sync.sh /srv/b", "true", "/opt/sync.sh /srv/a"]),
            ["sync-srv-b", "true", "sync-srv-a"]
        );
        assert_eq!(named(&["/opt/sync.sh /srv/b"]), ["sync"]);
        assert_eq!(
            named(&["certbot renew", "certbot renew -q", "certbot"]),
            ["certbot-renew", "certbot-renew-q", "certbot"]
        );
        // One has the name by itself, the other by its arguments.
        let names = named(&["sync a b", "sync a c", "sync-a-b"]);
        assert!(names[0].starts_with("sync-a-") && names[1..] == ["sync-a-c", "sync-a-b"], "{names:?}");
    }

    #[test]
    fn names_are_unique_and_short() {
        let long = "long/".repeat(100);
        let names = named(&["/a/df", "/b/df", "/b/df", &format!("x {long}a"), &format!("x {long}b")]);
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len(), "{names:?}");
        assert!(
            names.iter().all(|name| name.len() <= PROGRAM_BYTES_MAX + ARGUMENTS_BYTES_MAX + 1),
            "{names:?}"
        );
        // Only the same entry twice needs a number.
        assert_eq!(names[2], format!("{}-2", names[1]));
    }
}
