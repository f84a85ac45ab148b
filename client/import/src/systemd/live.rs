//! A timer that this host's systemd runs, as the source of a hand-over.
//!
//! systemd starts a service late by `AccuracySec=` and `RandomizedDelaySec=`. So its last trigger divides the instants, and
//! not the time of the stop. The mark is a drop-in that keeps the timer from starting. Unlike `systemctl disable`, it also
//! holds for a timer that a package or a playbook starts, and it leaves no link to restore.
//!
//! If the command is killed between the stop and the mark, and the host then boots, systemd has the timer again. It treats
//! the time in between as an outage of its own.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use belfry_schedule::text::quoted;
use belfry_sdk::pb;
use belfry_timing::{Timing, format_time};
use nix::unistd::Uid;

use super::units::Units;
use super::{ORIGIN, Reader, SystemdArgs};
use crate::apply::hash;
use crate::hand_over::host::{self, Host};
use crate::hand_over::{Entry, LATE_MAX, NotMoved, Side, Source, Sources, Taken, Wait, is_clear, now};
use crate::{Found, ImportArgs, ImportError, zone};

/// The milliseconds after and before an instant in which no timer is started.
const MARGINS: (i64, i64) = (1000, 2000);
const STAMPS: &str = "/var/lib/systemd/timers";

/// Reads the timers of this host that the options name.
pub fn sources(namespace: &str, args: &SystemdArgs) -> Result<Sources, ImportError> {
    if args.user.is_some() || !args.instance.is_empty() || !Uid::effective().is_root() {
        return Err(ImportError::usage(
            "a hand-over needs root, and names timers of the system, as in backup.timer or dump@main.timer. For the timers of a user, use --apply and `schedule resume --missed-since`",
        ));
    }
    let mut host = Host::this()?;
    let machine_zone = zone(Some(&args.tz.clone().map_or_else(host::zone, Ok)?))?;
    let import =
        ImportArgs { prefix: format!("{}{}", host.prefix(), args.import.prefix), ..args.import.clone() };
    let reader = Reader {
        import: &import,
        owner: None,
        namespace,
        zone: machine_zone.as_ref().map(belfry_timing::TimeZone::name),
    };
    let (mut found, mut all) = (Found::default(), Vec::<Box<dyn Source>>::new());
    let (mut command, mut stray_marks) = ("belfry import systemd".to_owned(), Vec::new());
    for given in &args.paths {
        let mut timer =
            LiveTimer::read(given, &mut host).map_err(|why| ImportError::usage(format!("{given}: {why}")))?;
        if timer.is_stray {
            stray_marks.extend([timer.drop_in(), timer.bridge()].into_iter().filter(|file| file.exists()));
        }
        let units = if timer.absence.is_some() { Ok(Units::default()) } else { timer.units() };
        let units = units.map_err(ImportError::usage)?;
        let mut own = reader.read(units);
        for policies in own.drafts.iter_mut().filter_map(|draft| draft.schedule.policies.as_mut()) {
            // The misfire policy does not cover a host that is off.
            if policies.misfire_policy() == pb::MisfirePolicy::Skip {
                policies.start_deadline = Some(belfry_schedule::duration(LATE_MAX));
            }
        }
        let calendar = own.drafts.first().filter(|draft| draft.when.source.is_some());
        timer.timing = calendar.and_then(|draft| draft.when.timing(&draft.name, now()).ok());
        if timer.entry[0].side == Side::Runs {
            found.drafts.append(&mut own.drafts);
            found.rejected.append(&mut own.rejected);
        }
        command = format!("{command} {}", quoted(&timer.name));
        all.push(Box::new(timer));
    }
    Ok(Sources {
        origin: &ORIGIN,
        owner: "systemd",
        command,
        host,
        namespace: namespace.to_owned(),
        args: import,
        found,
        all,
        stray_marks,
    })
}

pub(super) fn systemctl(arguments: &[&str]) -> Result<String, String> {
    Ok(String::from_utf8_lossy(&host::run("systemctl", arguments)?).into_owned())
}

/// The properties of a unit.
pub(super) struct Shown(BTreeMap<String, String>);

impl Shown {
    pub(super) fn of(unit: &str) -> Result<Self, String> {
        let lines = systemctl(&["show", "--", unit])?;
        let mut all = BTreeMap::<String, String>::new();
        for (name, value) in lines.lines().filter_map(|line| line.split_once('=')) {
            all.entry(name.into())
                .and_modify(|former| *former += &format!("\n{value}"))
                .or_insert_with(|| value.into());
        }
        Ok(Self(all))
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// A time, which is written as `Wed 2026-12-30 08:20:01 UTC`.
    pub(super) fn time(&self, name: &str) -> Option<i64> {
        let civil = self.text(name).split_once(' ')?.1.strip_suffix(" UTC")?;
        Some(format!("{civil}Z").parse::<jiff::Timestamp>().ok()?.as_millisecond())
    }

    /// A word for the times, the command and the variables of a timer. It grows when the timer is enabled, which stops no run.
    pub(super) fn digest(&self) -> Result<String, String> {
        let service = Self::of(self.text("Unit"))?;
        let lines = [self.text("TimersCalendar"), self.text("TimersMonotonic"), service.text("ExecStart")];
        // The rest of such a line tells of the last or the next start.
        let settings = lines.into_iter().flat_map(str::lines).flat_map(|line| {
            line.split(" ; ")
                .take_while(|part| !part.starts_with("next_elapse=") && !part.starts_with("ignore_errors="))
        });
        let settings: Vec<_> = settings.chain([service.text("Environment")]).collect();
        let state = if self.text("UnitFileState") == "enabled" { "-enabled" } else { "" };
        Ok(hash(settings.join("\0").as_bytes()) + state)
    }

    /// The time up to which a timer has had its instants.
    fn done_until(&self) -> Option<i64> {
        self.time("LastTriggerUSec").or_else(|| self.time("ActiveEnterTimestamp"))
    }
}

struct LiveTimer {
    name: String,
    service: String,
    entry: [Entry; 1],
    absence: Option<String>,
    /// True if only its mark is left.
    is_stray: bool,
    /// The file that keeps the last trigger, which systemd may forget when the timer stops.
    memory: PathBuf,
    /// Its instants, if it follows the calendar.
    timing: Option<Timing>,
}

impl LiveTimer {
    fn read(given: &str, host: &mut Host) -> Result<Self, String> {
        let name = given.rsplit('/').next().filter(|name| name.ends_with(".timer"));
        let shown = Shown::of(name.ok_or("name a timer, as in backup.timer")?)?;
        let state = shown.text("LoadState");
        let absence = match state {
            "loaded" => None,
            "not-found" => {
                Some("it is not-found in systemd: `systemctl list-timers` has the names".to_owned())
            }
            "masked" => Some("it is masked: `systemctl unmask` undoes that".to_owned()),
            _other => Some("systemd cannot load it: `systemctl status` says why".to_owned()),
        };
        if shown.text("Transient") == "yes" {
            return Err("it is transient, so a stop would delete it: write its schedule by hand".to_owned());
        }
        let name = shown.text("Id").to_owned();
        host.lock(&name).map_err(|error| error.to_string())?;
        let digest = if absence.is_some() { String::new() } else { shown.digest()? };
        let entry = Entry { place: name.clone(), digest, key: hash(name.as_bytes()), side: Side::Stopped };
        let memory = format!("{}.last", host::file_of(&name)).into();
        let mut this = Self {
            is_stray: state == "not-found" && drop_in_of(&name).exists(),
            name,
            service: shown.text("Unit").to_owned(),
            entry: [entry],
            absence,
            memory,
            timing: None,
        };
        if this.absence.is_some() {
            return Ok(this);
        }
        if shown.text("ActiveState") == "active" {
            this.entry[0].side = Side::Runs;
            this.tidy();
            // A give-back was killed before its last step.
            if shown.text("DropInPaths").contains("/belfry") && !this.drop_in().exists() {
                systemctl(&["daemon-reload"])?;
            }
        } else if let Some((schedule, _)) = this.mark() {
            this.entry[0].side = Side::Marked(schedule);
        }
        Ok(this)
    }

    fn drop_in(&self) -> PathBuf {
        drop_in_of(&self.name)
    }

    /// The files of the timer and its service, without those of a hand-over. `systemctl cat` would fail for a mark that
    /// was just removed.
    fn units(&self) -> Result<Units, String> {
        let mut units = Units::default();
        for unit in [&self.name, &self.service] {
            let shown = Shown::of(unit)?;
            let paths = [shown.text("FragmentPath")].into_iter().chain(shown.text("DropInPaths").split(' '));
            for path in paths.filter(|path| !path.is_empty()).map(Path::new) {
                if path != self.drop_in() && path != self.bridge() {
                    units.add_file(path, super::units::read(path).map_err(|error| error.to_string()));
                }
            }
        }
        units.timers = [self.name.clone()].into();
        Ok(units)
    }

    fn bridge(&self) -> PathBuf {
        bridge_of(&self.name)
    }

    /// Removes what a give-back leaves beside a timer that has started. A folder with other drop-ins stays.
    fn tidy(&self) {
        let _ = fs::remove_file(self.bridge());
        let _ = [self.bridge(), self.drop_in()].map(|file| fs::remove_dir(file.with_file_name("")));
    }

    /// The schedule, and the time from which it has the instants.
    fn mark(&self) -> Option<(String, i64)> {
        let text = fs::read_to_string(self.drop_in()).ok()?;
        let value = |name| text.lines().find_map(|line| line.strip_prefix(name));
        let since = value("X-Belfry-Since=")?.parse::<jiff::Timestamp>().ok()?.as_millisecond();
        Some((value("X-Belfry-Schedule=")?.to_owned(), since))
    }

    /// Stops the timer. Gives the time up to which it has had its instants, as far as that is known.
    fn stop(&self) -> Result<Option<i64>, NotMoved> {
        if self.entry[0].side == Side::Runs {
            let done = Shown::of(&self.name).map_err(NotMoved::Untouched)?.done_until().unwrap_or_default();
            host::write(&self.memory, done.to_string().as_bytes(), 0o600).map_err(NotMoved::Untouched)?;
            systemctl(&["stop", "--", &self.name]).map_err(NotMoved::Halfway)?;
        }
        let shown = Shown::of(&self.name).map_err(NotMoved::Halfway)?;
        let kept = fs::read_to_string(&self.memory).ok().and_then(|text| text.parse().ok());
        Ok(if self.timing.is_some() { shown.done_until().max(kept) } else { Some(now() - 1000) })
    }

    fn next(&self, after: i64) -> Option<i64> {
        self.timing.as_ref()?.next(after)
    }
}

impl Source for LiveTimer {
    fn place(&self) -> &str {
        &self.name
    }

    fn entries(&self) -> &[Entry] {
        if self.absence.is_some() { &[] } else { &self.entry }
    }

    fn absence(&self) -> Option<&str> {
        if self.is_stray { None } else { self.absence.as_deref() }
    }

    fn keeps_hold(&self, created_at: i64) -> Result<Option<Wait>, String> {
        // systemd never runs a service beside itself, so the first run of Belfry must not either.
        if !matches!(Shown::of(&self.service)?.text("SubState"), "dead" | "failed" | "exited") {
            return Ok(Some(Wait { why: format!("{} is running", self.service), until: now() }));
        }
        let timer = Shown::of(&self.name)?;
        // systemd forgets a stopped timer that is not enabled, with a trigger of its last moment.
        let until = if timer.text("UnitFileState") == "enabled" {
            created_at
        } else {
            created_at.max(now() + MARGINS.1)
        };
        let owed = timer.done_until().and_then(|done| self.next(done)).filter(|instant| *instant <= until);
        Ok(owed.map(|instant| {
            let until = timer.time("NextElapseUSecRealtime").unwrap_or(instant);
            Wait {
                why: format!(
                    "systemd will start the run of {} at about {}",
                    format_time(instant),
                    format_time(until)
                ),
                until,
            }
        }))
    }

    fn let_go(&mut self, taken: &[Taken], say: fn(&str)) -> Result<Vec<i64>, NotMoved> {
        let Some(Taken { schedule, created_at, .. }) = taken.first() else { return Ok(Vec::new()) };
        let since = match self.mark() {
            Some((_, since)) if self.entry[0].side != Side::Runs => since,
            _ => {
                // systemd shows whole seconds, as its instants are.
                let since = self.stop()?.map_or(*created_at, |done| done.max(*created_at)) + 1;
                let path = self.drop_in();
                let text = drop_in(&self.name, schedule, since, &path);
                fs::create_dir_all(path.with_file_name(""))
                    .map_err(|error| NotMoved::Halfway(error.to_string()))?;
                host::write(&path, text.as_bytes(), 0o644).map_err(NotMoved::Halfway)?;
                say(&format!(
                    "{}: systemd has let go of the instants from {} on",
                    self.name,
                    format_time(since)
                ));
                since
            }
        };
        systemctl(&["daemon-reload"]).map_err(NotMoved::Halfway)?;
        Ok(vec![since])
    }

    fn cannot_begin(&self, held: (i64, i64), is_running: bool) -> Option<String> {
        if is_running {
            return Some("a run is under way, and systemd would start the next one beside it".to_owned());
        }
        (!is_clear(|after| self.next(after), MARGINS, held, now())).then(|| "an instant is near".to_owned())
    }

    fn take_back(&mut self, until: i64, say: fn(&str)) -> Result<(), NotMoved> {
        // The timer is persistent until the reload, so it goes on after the time of its stamp. It ignores a stamp of the future.
        write_stamp(&self.name, until.min(now())).map_err(NotMoved::Untouched)?;
        // A reload by another program between the removal of the mark and the start must leave the timer persistent.
        write_bridge(&self.name).map_err(NotMoved::Untouched)?;
        let path = self.drop_in();
        fs::remove_file(&path)
            .map_err(|error| NotMoved::Untouched(format!("cannot remove {}: {error}", path.display())))?;
        host::sync_folder_of(&path).map_err(NotMoved::Halfway)?;
        systemctl(&["start", "--", &self.name]).map_err(NotMoved::Halfway)?;
        self.tidy();
        systemctl(&["daemon-reload"]).map_err(NotMoved::Halfway)?;
        let shown = Shown::of(&self.name).map_err(NotMoved::Halfway)?;
        if shown.text("ActiveState") != "active" {
            return Err(NotMoved::Halfway(format!(
                "it does not start: see `systemctl status {}`",
                self.name
            )));
        }
        if shown.text("Persistent") == "no" {
            let _ = fs::remove_file(stamp_of(&self.name));
        }
        say(&format!("{}: systemd has the instants after {}", self.name, format_time(until)));
        Ok(())
    }
}

/// The file whose time is the last trigger of a persistent timer.
fn stamp_of(timer: &str) -> PathBuf {
    Path::new(STAMPS).join(format!("stamp-{timer}"))
}

pub(super) fn write_stamp(timer: &str, at: i64) -> Result<(), String> {
    let (stamp, time) = (stamp_of(timer), UNIX_EPOCH + Duration::from_millis(at.unsigned_abs()));
    let stamped = fs::create_dir_all(STAMPS).and_then(|()| File::create(&stamp));
    let stamped = stamped.and_then(|file| file.set_modified(time).and_then(|()| file.sync_all()));
    stamped.map_err(|error| format!("cannot write {}: {error}", stamp.display()))
}

/// The drop-in that keeps a timer persistent without its mark, so that it goes on from its stamp. A boot removes it.
fn bridge_of(timer: &str) -> PathBuf {
    format!("/run/systemd/system/{timer}.d/belfry-stamp.conf").into()
}

pub(super) fn write_bridge(timer: &str) -> Result<(), String> {
    let bridge = bridge_of(timer);
    let bridged = fs::create_dir_all(bridge.with_file_name(""))
        .and_then(|()| fs::write(&bridge, "[Timer]\nPersistent=true\n"));
    bridged.map_err(|error| format!("cannot write {}: {error}", bridge.display()))
}

/// The file of a mark.
pub(crate) fn drop_in_of(timer: &str) -> PathBuf {
    format!("/etc/systemd/system/{timer}.d/belfry.conf").into()
}

/// The text of a mark.
fn drop_in(timer: &str, schedule: &str, since: i64, path: &Path) -> String {
    let (since, path) = (format_time(since), path.display());
    format!(
        "# Belfry runs this timer. To undo that: belfry import systemd {timer} --give-back\n\
         [Unit]\nConditionPathExists=!{path}\nX-Belfry-Schedule={schedule}\nX-Belfry-Since={since}\n\n\
         [Timer]\nPersistent=true\n"
    )
}
