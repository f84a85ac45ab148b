//! `belfry import systemd`: reads timers with their services as drafts.

mod before_run;
mod listing;
mod live;
mod service;
#[cfg(test)]
mod tests;
mod timer;
mod units;

use std::time::Duration;

use belfry_schedule::defaults;
use belfry_sdk::pb;
use belfry_timing::TimeZone;
use clap::Args;

pub(crate) use self::before_run::{is_timer, note_run, objection, variables};
pub(crate) use self::live::drop_in_of;
pub use self::live::sources;
use self::service::Unit;
use self::units::{Manager, Settings, Units};
use super::plan::{Draft, Rejected, Remarks};
use super::{Found, HandOverArgs, ImportArgs, Origin, apply, shell, unlimited, zone};
use crate::ImportError;

/// The origin of imported timers.
pub const ORIGIN: Origin = Origin {
    name: "systemd",
    nothing: "the input has no timer: give files NAME.timer, their folder, or what `systemctl cat NAME.timer NAME.service` prints",
    has_names: true,
    is_of_a_host: true,
    paths: &[
        "timing",
        "target",
        "description",
        "policies.attempt_timeout",
        "policies.misfire_policy",
        "policies.misfire_window",
    ],
};

/// The longest attempt that a node accepts.
const LONGEST: Duration = Duration::from_secs(30 * 86_400);

/// The options of [`read`].
#[derive(Debug, Args)]
pub struct SystemdArgs {
    /// Timers, folders of units, or the output of `systemctl cat`; `-` for stdin. The units and drop-ins beside a timer are
    /// read, too. A hand-over takes the names of timers.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    /// Zone of the machine that the timers are from.
    #[arg(long, visible_alias = "assume-tz", value_name = "ZONE")]
    tz: Option<String>,
    /// An instance of a template, as in pg_dump@15-main; repeatable.
    #[arg(long, value_name = "NAME@INSTANCE")]
    instance: Vec<String>,
    /// The units are this user's own, as with `systemctl --user`.
    #[arg(long, value_name = "USER")]
    user: Option<String>,
    /// The options of every import.
    #[command(flatten)]
    pub import: ImportArgs,
    /// The options of a hand-over.
    #[command(flatten)]
    pub hand_over: HandOverArgs,
}

/// Reads the timers that the options name.
pub fn read(namespace: &str, args: &SystemdArgs) -> Result<Found, ImportError> {
    let mut units = Units::default();
    args.paths.iter().try_for_each(|path| units.add(path))?;
    read_units(namespace, args, units)
}

/// Reads the timers in the output of `systemctl cat`, in place of the paths of the options.
pub fn read_listing(namespace: &str, args: &SystemdArgs, listing: &str) -> Result<Found, ImportError> {
    let mut units = Units::default();
    units.add_listing(listing);
    read_units(namespace, args, units)
}

fn read_units(namespace: &str, args: &SystemdArgs, mut units: Units) -> Result<Found, ImportError> {
    let assumed = zone(args.tz.as_deref())?;
    let reader = Reader {
        import: &args.import,
        owner: args.user.as_deref(),
        namespace,
        zone: assumed.as_ref().map(TimeZone::name),
    };
    units
        .timers
        .extend(args.instance.iter().map(|name| format!("{}.timer", name.trim_end_matches(".timer"))));
    let mut found = reader.read(units);
    if !found.drafts.is_empty() {
        found.remarks.push("all: a unit does not say whether it is enabled: `systemctl list-timers` does. Run `systemctl disable --now NAME.timer` before you resume its schedule".to_owned());
    }
    Ok(found)
}

struct Reader<'a> {
    import: &'a ImportArgs,
    /// The user whose units they are, if it was given.
    owner: Option<&'a str>,
    namespace: &'a str,
    /// The machine's zone, if it was given.
    zone: Option<&'a str>,
}

impl Reader<'_> {
    fn read(&self, units: Units) -> Found {
        let mut found = Found::default();
        for timer in &units.timers {
            let stem = timer.trim_end_matches(".timer");
            if stem.ends_with('@')
                && units.timers.iter().any(|other| other != timer && other.starts_with(stem))
            {
                continue;
            }
            let short = stem.replace(r"\x2d", "-").replace(['@', ':', '\\'], "-");
            match self.draft(&units, timer, &short) {
                Ok(Some(draft)) => found.drafts.push(draft),
                Ok(None) => {
                    found.remarks.push(format!("{timer}: ignored: it or its service is masked or empty"))
                }
                Err(reason) => {
                    let text = format!("{}{}", self.import.prefix, short.trim_end_matches('-'));
                    found.rejected.push(Rejected { place: timer.clone(), text, reason });
                }
            }
        }
        found
    }

    /// Returns `None` if the timer or its service is masked.
    fn draft(&self, units: &Units, place: &str, short: &str) -> Result<Option<Draft>, String> {
        let (stem, owner) = (place.trim_end_matches(".timer"), self.owner);
        let Some(mut timer) = units.settings(place)? else { return Ok(None) };
        if stem.ends_with('@') {
            return Err(format!("is a template: name its instances with --instance {stem}NAME"));
        }
        let name = self.import.name(self.namespace, short)?;
        let mut remarks = Remarks::default();
        let seed = u64::from_str_radix(&apply::hash(name.as_bytes()), 16).unwrap_or_default();
        let (when, expression) = timer::when(&mut timer, self.zone, seed, &mut remarks)?;
        let of_timer = Unit { name: place, owner };
        let called =
            timer.one("Timer.Unit").map_or(Ok(format!("{stem}.service")), |unit| of_timer.expand(&unit))?;
        if !called.ends_with(".service") {
            return Err(format!("Unit: {called} is not a service, and only a service has a command"));
        }
        let Some(mut service) = units.settings(&called)? else { return Ok(None) };
        check_owner(&timer, &service, owner, &mut remarks)?;
        shell::remark_on_templates(service.all.iter().map(|(_, value)| value), &mut remarks);
        let unit = Unit { name: &called, owner };
        let kind = service.one("Service.Type").unwrap_or_default();
        if !["", "oneshot", "simple", "exec", "idle"].contains(&kind.as_str()) {
            remarks.change("Type", format!("is {kind} there; here a run ends when its command exits"));
        }
        let (command, what, programs) = unit.command(&mut service, kind == "oneshot", &mut remarks)?;
        // Persistent= has no effect on intervals, which begin anew after an outage.
        let catches_up = timer.flag("Timer.Persistent")? || when.source.is_none();
        if !catches_up {
            remarks.note(
                "without Persistent=true an instant that passes during an outage is skipped, here as there",
            );
        }
        let misfire = if catches_up { pb::MisfirePolicy::Coalesce } else { pb::MisfirePolicy::Skip };
        let policies = pb::Policies {
            attempt_timeout: Some(belfry_schedule::duration(self.timeout(
                &mut service,
                &kind,
                programs,
                &mut remarks,
            )?)),
            misfire_policy: misfire.into(),
            misfire_window: defaults::misfire_window(misfire).map(belfry_schedule::duration),
            ..Default::default()
        };
        let description =
            service.one("Unit.Description").or(timer.one("Unit.Description")).unwrap_or_default();
        for (name, _) in
            timer.all.iter().chain(&service.all).filter(|(name, value)| matters(name, value, &called))
        {
            let key = name.split_once('.').map_or(name.as_str(), |(_, key)| key).to_owned();
            if !remarks.not_carried.contains(&key) {
                remarks.not_carried.push(key);
            }
        }
        let schedule = Box::new(pb::Schedule {
            description: unit.expand(&description).unwrap_or(description),
            target: Some(pb::Target { target: Some(pb::target::Target::Command(command)) }),
            pool: self.import.pool.clone(),
            policies: Some(policies),
            ..Default::default()
        });
        let (place, identity, pause) = (place.to_owned(), None, None);
        Ok(Some(Draft { place, name, identity, expression, what, schedule, when, remarks, pause }))
    }

    /// The limit of an attempt. The start of a oneshot service lasts until its end.
    fn timeout(
        &self,
        service: &mut Settings,
        kind: &str,
        programs: usize,
        remarks: &mut Remarks,
    ) -> Result<Duration, String> {
        // Both keys set the same limit, and the last one wins.
        for (name, _) in service.all.iter_mut().filter(|(name, _)| name == "Service.TimeoutSec") {
            "Service.TimeoutStartSec".clone_into(name);
        }
        let start = service.spans("Service.TimeoutStartSec")?;
        let run = service.spans("Service.RuntimeMaxSec")?;
        let Some(limit) = if kind == "oneshot" { start } else { run }.pop().flatten() else {
            remarks.note(unlimited(self.import.attempt_timeout));
            return Ok(self.import.attempt_timeout);
        };
        if limit > LONGEST {
            remarks.change("timeout", "is longer than the 30 days possible here");
        } else if programs > 1 {
            remarks.change("timeout", "limits a single command there; here all commands share it");
        }
        Ok(limit.min(LONGEST))
    }
}

/// Refuses units of a user unless `owner` names that user: they would run as root.
fn check_owner(
    timer: &Settings,
    service: &Settings,
    owner: Option<&str>,
    remarks: &mut Remarks,
) -> Result<(), String> {
    let lies_with = |manager| [timer.manager, service.manager].contains(&Some(manager));
    let names_its_user = service.all.iter().any(|(name, user)| name == "Service.User" && user != "%u");
    match (owner, service.sign_of_a_user().or(timer.sign_of_a_user())) {
        (None, _) if lies_with(Manager::User) => {
            Err("belongs to a user: name that user with --user".to_owned())
        }
        (None, Some(sign)) if !lies_with(Manager::System) && !names_its_user => Err(format!(
            "has `{sign}`, so it probably belongs to a user: name that user with --user, or add User=root to its service"
        )),
        (Some(owner), _) if lies_with(Manager::System) && !names_its_user && owner != "root" => {
            remarks.change(
                "User",
                format!("is a unit of the system, but runs as {owner} here: import it without --user"),
            );
            Ok(())
        }
        (Some(_), _) if lies_with(Manager::System) && depends_on_owner(service) => {
            let meaning = "is a unit of the system, and --user changes its working directory, `%h` or `%u`: import it without --user";
            remarks.change("User", meaning);
            Ok(())
        }
        _other => Ok(()),
    }
}

/// Returns true if the service takes its working directory or a specifier from the owner of its manager.
fn depends_on_owner(service: &Settings) -> bool {
    let mut values = service.all.iter().map(|(_, value)| value.replace("%%", ""));
    service.all.iter().all(|(name, _)| name != "Service.WorkingDirectory")
        || values.any(|value| value.contains("%h") || value.contains("%u"))
}

/// Returns true if a setting that is not carried has an effect on the runs of this service.
fn matters(name: &str, value: &str, service: &str) -> bool {
    // A machine with a running executor has reached these.
    const BOOT: [&str; 9] = [
        "basic",
        "local-fs",
        "multi-user",
        "network",
        "network-online",
        "nss-lookup",
        "syslog",
        "time-set",
        "time-sync",
    ];
    let is_given =
        |unit: &str| unit == service || unit.strip_suffix(".target").is_some_and(|it| BOOT.contains(&it));
    match name {
        "Unit.After" | "Unit.Wants" | "Unit.Requires" => !value.split_whitespace().all(is_given),
        "Unit.Description"
        | "Unit.Documentation"
        | "Unit.DefaultDependencies"
        | "Service.SyslogIdentifier" => false,
        "Unit.RefuseManualStart" | "Unit.RefuseManualStop" | "Timer.RemainAfterElapse" => false,
        "Service.StandardOutput" | "Service.StandardError" => value.contains(':'),
        "Service.Restart" | "Service.RemainAfterExit" | "Timer.WakeSystem" => {
            !["no", "false"].contains(&value)
        }
        other => !other.starts_with("Install.") && !other.starts_with("X-") && !other.contains(".X-"),
    }
}
