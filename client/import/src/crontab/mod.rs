//! `belfry import crontab`: reads lines of crontabs as drafts.

mod before_run;
mod edits;
mod files;
mod installed;
mod live;
mod marks;
mod pam;
mod pam_env;
mod semantics;

use belfry_sdk::pb;
use belfry_timing::crontab::{self, CrontabEntry};
use clap::{Args, ValueEnum};

pub(crate) use self::before_run::{objection, path_of, variables};
pub(crate) use self::edits::edit_since;
use self::files::CrontabFile;
pub use self::live::sources;
use super::identity::{self, Identity};
use super::mailto::{self, Mailtos};
use super::plan::{Draft, Rejected, Remarks, Rule, When};
use super::{Found, HandOverArgs, ImportArgs, Origin, shell, unlimited, zone};
use crate::ImportError;

/// The origin of imported crontabs.
pub const ORIGIN: Origin = Origin {
    name: "crontab",
    nothing: "the input has no crontab entries",
    has_names: false,
    is_of_a_host: true,
    paths: &["timing", "target", "description", "policies.attempt_timeout"],
};

/// The options of [`read`].
#[derive(Debug, Args)]
pub struct CrontabArgs {
    /// The crontab, as `crontab -l` prints it; `-` for stdin; a file or the folder of /etc/cron.d or of
    /// /var/spool/cron. A hand-over of a user's crontab takes --user instead.
    #[arg(required_unless_present = "hand_over")]
    file: Option<String>,
    /// Zone of lines without CRON_TZ: that of the machine the crontab is from.
    #[arg(long, visible_alias = "assume-tz", value_name = "ZONE")]
    tz: Option<String>,
    /// The cron that runs the file. They interpret some lines differently.
    #[arg(long, value_name = "CRON")]
    cron: Option<Cron>,
    /// Each line has a user before the command, as in /etc/crontab. Assumed for that file and for /etc/cron.d.
    #[arg(long)]
    system: bool,
    /// The file's name is the user whose crontab it is, as in /var/spool/cron/crontabs. Assumed for that
    /// folder.
    #[arg(long, conflicts_with = "system")]
    per_user: bool,
    /// Owner of the crontab, if neither its path nor its lines name one.
    #[arg(long, value_name = "USER", conflicts_with_all = ["system", "per_user"])]
    user: Option<String>,
    /// The options of every import.
    #[command(flatten)]
    pub import: ImportArgs,
    /// The options of a hand-over.
    #[command(flatten)]
    pub hand_over: HandOverArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Cron {
    /// The cron of Debian and Ubuntu.
    Debian,
    /// The cron of Red Hat, Fedora, SUSE and Arch.
    Cronie,
}

impl From<Cron> for crontab::Cron {
    fn from(cron: Cron) -> Self {
        match cron {
            Cron::Debian => Self::Debian,
            Cron::Cronie => Self::Cronie,
        }
    }
}

/// Reads the crontabs that the options name.
pub fn read(namespace: &str, args: &CrontabArgs) -> Result<Found, ImportError> {
    let assumed = zone(args.tz.as_deref())?;
    let reader = Reader {
        import: &args.import,
        owner: args.user.as_deref(),
        namespace,
        cron: args.cron.map(Into::into),
        zone: assumed.as_ref().map(belfry_timing::TimeZone::name),
        is_hand_over: false,
    };
    let mut found = Found::default();
    let files = files::read(args, reader.cron, &mut found)?;
    reader.read(&files, &mut found);
    Ok(found)
}

struct Reader<'a> {
    import: &'a ImportArgs,
    /// The user of lines that name none, if it was given.
    owner: Option<&'a str>,
    namespace: &'a str,
    /// The program that ran the crontabs, if it was given.
    cron: Option<crontab::Cron>,
    /// The machine's zone, if it was given.
    zone: Option<&'a str>,
    /// True if the lines stay on their host, where an executor checks them.
    is_hand_over: bool,
}

impl Reader<'_> {
    fn read(&self, files: &[CrontabFile], found: &mut Found) {
        let mut entries: Vec<(&CrontabFile, CrontabEntry)> = Vec::new();
        // The change that holds for all lines of a file, for each entry.
        let mut of_files = Vec::new();
        for file in files {
            if file.marked > 0 && !self.is_hand_over {
                found.remarks.push(format!(
                    "{} line(s) are left out, because Belfry has taken them over",
                    file.marked
                ));
            }
            let crontab = crontab::read(&file.text, file.form, self.cron);
            let of_file = file.change(&crontab, self.cron, self.owner.is_some());
            of_files.extend(std::iter::repeat_n(of_file, crontab.entries.len()));
            let unsupported = crontab.unsupported.into_iter();
            found.rejected.extend(unsupported.map(|line| Rejected {
                place: file.place(line.line),
                text: line.text,
                reason: line.reason,
            }));
            let owned = crontab.entries.into_iter().map(|mut entry| {
                entry.user =
                    entry.user.or_else(|| file.user.clone()).or_else(|| self.owner.map(str::to_owned));
                (file, entry)
            });
            entries.extend(owned);
        }
        if entries.iter().any(|(_, entry)| entry.user.is_none()) {
            found.remarks.push("all: cron ran the commands as the owner of the crontab, in that user's home; here they run as the executor's user, in its home; --user names the owner".to_owned());
        }
        let names = crontab::names(&entries.iter().map(|(_, entry)| entry).collect::<Vec<_>>());
        let mut locks = std::collections::BTreeMap::new();
        for lock in entries.iter().filter_map(|(_, entry)| crontab::lock_file(&entry.command)) {
            *locks.entry(lock).or_insert(0_usize) += 1;
        }
        for (((file, entry), name), of_file) in entries.iter().zip(names).zip(of_files) {
            match self.draft(file, entry, &name, &mut found.mailtos) {
                Ok(mut draft) => {
                    draft.remarks.changes.extend(of_file);
                    if let Some(lock) = crontab::lock_file(&entry.command)
                        .filter(|lock| locks[lock] > 1 && !self.is_hand_over)
                    {
                        let meaning = format!(
                            "{lock} keeps several lines apart, but only on one machine: give their schedules a pool with one slot (`belfry pool set NAME --slots 1`), or one executor"
                        );
                        draft.remarks.change("flock", meaning);
                    }
                    found.drafts.push(draft);
                }
                Err(reason) => {
                    let (place, text) = (file.place(entry.line), entry.command.clone());
                    found.rejected.push(Rejected { place, text, reason });
                }
            }
        }
        if !found.drafts.is_empty() {
            let limit = belfry_timing::format_duration(self.import.attempt_timeout);
            found.remarks.push(match self.is_hand_over {
                true => format!("all: {}", unlimited(self.import.attempt_timeout)),
                false => format!(
                    "all: cron sets no time limit and lets runs overlap; here an attempt is killed after {limit} (--attempt-timeout) and one run waits for the other"
                ),
            });
        }
    }

    fn draft(
        &self,
        file: &CrontabFile,
        entry: &CrontabEntry,
        name: &str,
        mailtos: &mut Mailtos,
    ) -> Result<Draft, String> {
        let named = |name: &str| self.import.name(self.namespace, name);
        let name = named(name)?;
        let mut remarks = Remarks { notes: entry.notes.clone(), ..Remarks::default() };
        let source = semantics::source(entry, self.cron, self.zone, &mut remarks);
        file.remark_on_its_end(entry, self.cron, &mut remarks);
        if self.is_hand_over {
            live::remark(entry, &mut remarks)?;
        } else if let Some(user) = &entry.user {
            remarks.note(format!("runs as {user}: the executor must be allowed to become that user"));
        }
        shell::remark_on_templates(
            std::iter::once(&entry.command).chain(entry.environment.values()),
            &mut remarks,
        );
        semantics::remark_on_the_command(entry, self.cron, &mut remarks);
        let mut schedule = self.schedule(entry);
        let identity = Identity::of(&schedule, &self.import.prefix, named(&entry.own_name())?);
        schedule.labels.insert(identity::LABEL.to_owned(), identity.key.clone());
        let channel = mailto::plan(entry, self.namespace, mailtos, &mut remarks);
        schedule.labels.extend(channel.map(|channel| (mailto::LABEL.to_owned(), channel)));
        Ok(Draft {
            place: file.place(entry.line),
            name,
            identity: Some(identity),
            expression: entry.written.clone(),
            what: entry.command.clone(),
            schedule: Box::new(schedule),
            when: When {
                rule: Rule::Cron(entry.expression.clone()),
                time_zone: entry.time_zone.as_deref().or(self.zone).unwrap_or("UTC").to_owned(),
                source,
                start: None,
                end: None,
                spread: entry.spread,
            },
            remarks,
            pause: None,
        })
    }

    fn schedule(&self, entry: &CrontabEntry) -> pb::Schedule {
        let timeout = belfry_schedule::duration(self.import.attempt_timeout);
        pb::Schedule {
            description: entry.comment.clone().unwrap_or_default(),
            target: Some(pb::Target { target: Some(pb::target::Target::Command(command(entry, self.cron))) }),
            pool: self.import.pool.clone(),
            policies: Some(pb::Policies { attempt_timeout: Some(timeout), ..Default::default() }),
            ..Default::default()
        }
    }
}

/// The command of a line. SHELL and HOME have the effect that they have in cron, and all settings reach the
/// command.
fn command(entry: &CrontabEntry, cron: Option<crontab::Cron>) -> pb::CommandTarget {
    let home = entry.environment.get("HOME").filter(|home| !home.is_empty());
    let mut command = pb::CommandTarget {
        environment: entry.environment.clone(),
        // cron enters the home of the user first, and so does the executor.
        working_directory: home.map_or("~", String::as_str).to_owned(),
        user: entry.user.clone().unwrap_or_default(),
        stdin: entry.stdin.clone().unwrap_or_default().into_bytes().into(),
        ..Default::default()
    };
    match entry.environment.get("SHELL").map(String::as_str) {
        _ if cron == Some(crontab::Cron::Cronie) && semantics::needs_bash(entry).is_some() => {
            command.argv = ["/bin/bash", "--posix", "-c", &entry.command].map(str::to_owned).into();
        }
        None | Some("/bin/sh") => command.shell.clone_from(&entry.command),
        Some(shell) => command.argv = vec![shell.to_owned(), "-c".to_owned(), entry.command.clone()],
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command_of(text: &str) -> pb::CommandTarget {
        command(&crontab::parse(text).entries[0], None)
    }

    #[test]
    fn a_line_becomes_what_cron_would_run() {
        let command = command_of("HOME=/srv\n0 3 * * * mail -s hi me%Hello\n");
        assert_eq!(command.shell, "mail -s hi me");
        assert_eq!(&command.stdin[..], b"Hello\n");
        assert_eq!(
            (command.working_directory.as_str(), command.environment["HOME"].as_str()),
            ("/srv", "/srv")
        );
    }

    #[test]
    fn commands_start_at_home() {
        assert_eq!(command_of("0 3 * * * ./bin/backup > log\n").working_directory, "~");
        assert_eq!(command_of("HOME=\n0 3 * * * ./bin/backup > log\n").working_directory, "~");
    }

    #[test]
    fn another_shell_is_named() {
        let command = command_of("SHELL=/bin/bash\n0 3 * * * [[ -e x ]] && y\n");
        assert_eq!(command.argv, ["/bin/bash", "-c", "[[ -e x ]] && y"]);
        assert_eq!(command.shell, "");
    }
}
