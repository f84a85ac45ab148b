//! Finds units and their drop-ins in files, folders and the output of `systemctl cat`, and reads their settings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::listing;
use crate::ImportError;
use crate::dialect::systemd::span;
use crate::input;

/// The units of an input.
#[derive(Default)]
pub(super) struct Units {
    /// The files in force, by `UNIT` or `UNIT.d/NAME.conf`, each with its text or the reason why it cannot be read.
    files: BTreeMap<String, (PathBuf, Result<String, String>)>,
    /// The timers to import.
    pub(super) timers: BTreeSet<String>,
}

impl Units {
    /// Adds a folder, a timer with the units beside it, or the output of `systemctl cat`.
    pub(super) fn add(&mut self, given: &str) -> Result<(), ImportError> {
        let path = Path::new(given);
        if path.is_dir() {
            let names = self.add_folder(&resolved(path))?;
            self.timers.extend(names.into_iter().filter(|name| name.ends_with(".timer")));
        } else if is_unit(given) {
            let folder = resolved(&Path::new(".").join(path).with_file_name(""));
            self.add_file(&folder.join(path.file_name().unwrap_or_default()), Ok(read(path)?));
            self.add_folder(&folder)?;
            self.timers.extend(key(path).filter(|name| name.ends_with(".timer")));
        } else {
            self.add_listing(&read(path)?);
        }
        Ok(())
    }

    /// Returns the names of the units in a folder, and of the instances that its links enable.
    fn add_folder(&mut self, folder: &Path) -> Result<Vec<String>, ImportError> {
        let mut names = Vec::new();
        for path in input::entries_of(folder)? {
            let files = match path.extension().and_then(|end| end.to_str()) {
                Some("d") if path.is_dir() => input::entries_of(&path)?,
                Some("wants" | "requires") if path.is_dir() => {
                    let links = input::entries_of(&path)?;
                    names.extend(links.iter().filter_map(|link| key(link)).filter(|name| name.contains('@')));
                    continue;
                }
                _other => vec![path],
            };
            for (name, file) in files.iter().filter_map(|file| Some((key(file)?, file))) {
                // A link to /dev/null masks a unit, as an empty file does.
                let is_masked = file.read_link().is_ok_and(|to| to == Path::new("/dev/null"));
                let text = if is_masked { Ok(String::new()) } else { read(file) };
                self.add_file(file, text.map_err(|error| error.to_string()));
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Adds the output of `systemctl cat`.
    pub(super) fn add_listing(&mut self, listing: &str) {
        for (path, text) in listing::files(listing, key) {
            self.timers.extend(key(path).filter(|name| name.ends_with(".timer")));
            self.add_file(path, text);
        }
    }

    /// Keeps the file that systemd would read: the administrator's before that of a package, or else the first.
    pub(super) fn add_file(&mut self, path: &Path, text: Result<String, String>) {
        let rank = |path: &Path| {
            let places = [".config/systemd/", "etc/systemd/", "run/systemd/", "local/lib/systemd/", ""];
            places.iter().position(|place| path.to_string_lossy().contains(place))
        };
        if let Some(key) = key(path)
            && self.files.get(&key).is_none_or(|(former, _)| rank(path) < rank(former))
        {
            self.files.insert(key, (path.to_owned(), text));
        }
    }

    /// The settings of a unit with its drop-ins, or `None` if it is masked.
    pub(super) fn settings(&self, unit: &str) -> Result<Option<Settings>, String> {
        let (stem, kind) = unit.rsplit_once('.').unwrap_or((unit, ""));
        let prefix = stem.split('@').next().unwrap_or(stem);
        let template = stem.contains('@').then(|| format!("{prefix}@.{kind}"));
        let names = || [unit.to_owned()].into_iter().chain(template.clone());
        let (path, text) = names().find_map(|name| self.files.get(&name)).ok_or_else(|| {
            format!("{unit} is not in the input: add its file or folder, or name it to `systemctl cat`, too")
        })?;
        if text.as_ref()?.trim().is_empty() {
            return Ok(None);
        }
        // Drop-ins apply in the order of their names. Of equal names the one for the fewest units counts.
        let groups = prefix.rmatch_indices('-').map(|(at, _)| format!("{}-.{kind}", &prefix[..at]));
        let mut drop_ins = BTreeMap::new();
        for folder in names().chain(groups).chain([kind.to_owned()]) {
            for (_, (path, text)) in self.files.range(format!("{folder}.d/")..format!("{folder}.d0")) {
                drop_ins.entry(path.file_name()).or_insert(text);
            }
        }
        let mut settings = Settings { manager: Manager::of(path), all: Vec::new() };
        for text in [text].into_iter().chain(drop_ins.into_values()) {
            settings.read(text.as_ref()?);
        }
        Ok(Some(settings))
    }
}

/// The text of a unit, a drop-in or a listing. Only its comments may be undecodable (TEXT-2).
pub(super) fn read(file: &Path) -> Result<String, belfry_files::TextError> {
    belfry_files::read_for(file, |text| Some(without_comments(text).collect::<String>()))
}

fn without_comments(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with(['#', ';']))
}

/// The full path of a folder. A folder of systemd keeps its name, even if it is a link to another place.
fn resolved(folder: &Path) -> PathBuf {
    match std::path::absolute(folder) {
        Ok(full) if Manager::of(&full).is_some() && full.iter().all(|part| part != "..") => full,
        _other => folder.canonicalize().unwrap_or_else(|_| folder.to_owned()),
    }
}

fn is_unit(name: &str) -> bool {
    name.ends_with(".timer") || name.ends_with(".service")
}

/// The key of a unit or a drop-in in [`Units::files`].
fn key(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str().filter(|name| !name.starts_with('.'))?;
    match path.parent()?.file_name().and_then(|folder| folder.to_str()?.strip_suffix(".d")) {
        Some(unit) if name.ends_with(".conf") => {
            is_unit(&format!(".{unit}")).then(|| format!("{unit}.d/{name}"))
        }
        _other => is_unit(name).then(|| name.to_owned()),
    }
}

/// The instance of systemd that runs a unit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Manager {
    System,
    User,
}

impl Manager {
    fn of(path: &Path) -> Option<Self> {
        let lies_in = |folder: &str| path.ancestors().any(|above| above.with_extension("").ends_with(folder));
        if lies_in("systemd/user") || path.starts_with("/run/user") {
            return Some(Self::User);
        }
        lies_in("systemd/system").then_some(Self::System)
    }
}

/// The settings of a unit. A reader takes out those that it carries.
pub(super) struct Settings {
    /// The manager that reads the unit's folder. `None` for a copy in another folder.
    pub(super) manager: Option<Manager>,
    /// `Section.Key` and value, in their order. A line that is no setting stands as a key.
    pub(super) all: Vec<(String, String)>,
}

impl Settings {
    fn read(&mut self, text: &str) {
        let (mut section, mut joined) = (String::new(), String::new());
        for line in without_comments(text).chain([""]) {
            joined.push_str(line);
            if (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
                joined.replace_range(joined.len() - 1.., " ");
                continue;
            }
            let line = std::mem::take(&mut joined);
            let (key, value) =
                line.split_once('=').map_or((line.trim(), "?"), |(key, value)| (key.trim(), value.trim()));
            let name = format!("{section}.{key}");
            match key.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                Some(header) => header.clone_into(&mut section),
                None if key.is_empty() => {}
                // An empty value empties its list, and all times of a timer are one list.
                None if value.is_empty() => {
                    let is_time = |name: &str| name.starts_with("Timer.On") && !name.ends_with("Change");
                    self.all.retain(|(other, _)| *other != name && !(is_time(other) && is_time(&name)));
                }
                None => self.all.push((name, value.to_owned())),
            }
        }
    }

    /// The first part of a setting that is common in the units of users, and rare in those of the system.
    pub(super) fn sign_of_a_user(&self) -> Option<&'static str> {
        self.all.iter().find_map(|(_, value)| {
            let is_named = |target: &&str| value.split_whitespace().any(|word| word == *target);
            let home = value.replace("%%", "").contains("%h").then_some("%h");
            home.or(["default.target", "graphical-session.target"].into_iter().find(is_named))
        })
    }

    pub(super) fn list(&mut self, name: &str) -> Vec<String> {
        self.all.extract_if(.., |(other, _)| other == name).map(|(_, value)| value).collect()
    }

    pub(super) fn one(&mut self, name: &str) -> Option<String> {
        self.list(name).pop()
    }

    pub(super) fn flag(&mut self, name: &str) -> Result<bool, String> {
        match self.one(name).unwrap_or_default().to_ascii_lowercase().as_str() {
            "1" | "yes" | "y" | "true" | "t" | "on" => Ok(true),
            "" | "0" | "no" | "n" | "false" | "f" | "off" => Ok(false),
            other => Err(format!("{name}: `{other}` must be true or false")),
        }
    }

    /// The values of a time span. `0` and `infinity` turn a setting off, and are `None`.
    pub(super) fn spans(&mut self, name: &str) -> Result<Vec<Option<Duration>>, String> {
        let read = |text: String| match span(&text) {
            None if text != "infinity" => {
                Err(format!("{name}: `{text}` is not a time span, such as 1h 30min"))
            }
            span => Ok(span.filter(|span| !span.is_zero())),
        };
        self.list(name).into_iter().map(read).collect()
    }
}
