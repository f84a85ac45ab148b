//! The changes that callers made: by whom, when, and what they replaced.

use std::net::IpAddr;
use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::coverage::Window;
use crate::data::definition::{CompletionAction, Definition};
use crate::data::ids::{DrawnId, Generation, Revision, ScheduleId, UnixMillis};
use crate::data::object::Object;
use crate::data::repair::Mode;
use crate::data::run::{Resolution, Series};

/// The caller of a change, and the name of what it changed. The proposer writes it, and the state machine keeps it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Note {
    /// The name of the account. Empty if the cluster asks nobody who they are.
    pub caller: ArcStr,
    /// The id of its token. Empty for the holder of the cluster key.
    pub token: ArcStr,
    /// The subject of a login by an identity provider. Empty below feature level 7.
    pub subject: ArcStr,
    /// The name of that subject for people. Empty below feature level 7.
    pub person: ArcStr,
    /// The address of the caller.
    pub address: Option<IpAddr>,
    /// The API method.
    pub method: ArcStr,
    /// The resource name of the changed record.
    pub resource: ArcStr,
    /// The fields that the change dropped although its client may not know them, separated by `, `.
    pub dropped: ArcStr,
}

/// A change as it is kept.
#[derive(Clone, PartialEq, Debug)]
pub struct Change {
    /// Instant of the change.
    pub at: UnixMillis,
    /// The revision that the object got by it.
    pub revision: Revision,
    /// The request id.
    pub request: Option<DrawnId>,
    /// The caller.
    pub note: Note,
    /// The actor that the request named. Empty below feature level 7.
    pub actor: ArcStr,
    /// The reason that the request gave. Empty below feature level 7.
    pub reason: ArcStr,
    /// The definition that it replaced or deleted. Retention may drop it before the change.
    pub former: Option<Former>,
    /// The account, token or namespace that it replaced or deleted. Absent below feature level 7.
    pub before: Option<Box<Object>>,
    /// The account, token or namespace that it stored. Absent below feature level 7.
    pub after: Option<Box<Object>>,
    /// Its schedule was a [one-off](Definition::is_reminder) before and after it. False below feature level 9.
    pub is_of_one_off: bool,
    /// The work or the version that it is about. Absent below feature level 9.
    pub details: Option<Box<Details>>,
}

/// The part of a change that its method and its resource do not tell.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Details {
    /// The mode of a repair.
    pub mode: Option<Mode>,
    /// The work that it took up, in order of schedule.
    pub work: Vec<Work>,
    /// The declaration that made it.
    pub release: Option<Release>,
    /// The risks that its caller has taken. Feature level 10.
    pub choices: Choices,
}

/// The choices in a change that can double work or leave it out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Choices {
    /// A repair has also taken work in doubt.
    pub takes_doubtful: bool,
    /// A repair has also taken restored periods.
    pub takes_restored: bool,
    /// For a resume, the time at which another scheduler has let go. For a set-back, the date of the older copy. For a pause, its end.
    pub since: Option<UnixMillis>,
}

/// The periods and runs of one schedule or item that a change took up.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Work {
    /// The schedule.
    pub schedule: ScheduleId,
    /// Its name at that time, without the namespace.
    pub name: ArcStr,
    /// The time that was run, recorded as done, or dismissed. The windows are in order, and share no moment.
    pub periods: Vec<Window>,
    /// The runs that the change named or made.
    pub runs: Vec<NamedRun>,
}

/// A run whose row may be gone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NamedRun {
    /// Its window, which ends at its nominal time.
    pub window: Window,
    /// Its part of the ledger.
    pub series: Series,
    /// The result that the change has set.
    pub verdict: Option<Resolution>,
}

/// A version of an owner that was put in force.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Release {
    /// The name of the owner, without the namespace.
    pub owner: ArcStr,
    /// The version.
    pub version: u64,
    /// The former and the new name of each renamed schedule.
    pub renamed: Vec<(ArcStr, ArcStr)>,
    /// The names of the retired schedules.
    pub retired: Vec<ArcStr>,
}

impl NamedRun {
    /// Reports whether it stands for an instant.
    pub fn has(&self, at: UnixMillis) -> bool {
        self.window.end == at || self.window.has(at)
    }
}

impl Details {
    fn weight_bytes(&self) -> usize {
        let of_work = |work: &Work| {
            size_of::<Work>() + work.name.len() + size_of_val(&*work.periods) + size_of_val(&*work.runs)
        };
        let renamed = self.release.iter().flat_map(|it| &it.renamed).flat_map(|(former, new)| [former, new]);
        let names = renamed.chain(self.release.iter().flat_map(|it| &it.retired));
        size_of::<Self>()
            + self.work.iter().map(of_work).sum::<usize>()
            + names.map(|name| size_of::<ArcStr>() + name.len()).sum::<usize>()
    }
}

/// A definition of a schedule that is in force no more.
#[derive(Clone, PartialEq, Debug)]
pub struct Former {
    /// The schedule. Another one may have its name by now.
    pub schedule: ScheduleId,
    /// Its generation.
    pub generation: Generation,
    /// The definition.
    pub definition: Arc<Definition>,
}

/// Bytes of a change besides its resource and its definition: some short texts, and the places that point to it.
const CHANGE_BYTES: u64 = 300;

impl Change {
    /// Its size in memory, about.
    pub fn weight_bytes(&self) -> u64 {
        let objects: u64 = self.before.iter().chain(&self.after).map(|it| it.kind.weight_bytes()).sum();
        let texts =
            self.note.resource.len() + self.note.subject.len() + self.note.person.len() + self.reason.len();
        let details = self.details.as_deref().map_or(0, Details::weight_bytes);
        CHANGE_BYTES + (texts + self.note.dropped.len() + details) as u64 + self.former_bytes() + objects
    }

    /// The size of its former definition.
    pub fn former_bytes(&self) -> u64 {
        self.former.as_ref().map_or(0, |former| former.definition.declaration.bytes.len() as u64)
    }

    /// The work that it took up.
    pub fn work(&self) -> &[Work] {
        self.details.as_deref().map_or(&[], |details| &details.work)
    }

    /// The namespace of the changed schedule, run, backfill or calendar. `None` for changes of the cluster, which
    /// include the limits of a namespace.
    pub fn namespace(&self) -> Option<&str> {
        Some(self.note.resource.strip_prefix("namespaces/")?.split_once('/')?.0)
    }
}

impl Definition {
    /// Reports whether its schedule passes: it has one instant, or deletes itself at its end.
    pub fn is_reminder(&self) -> bool {
        self.timing.is_one_off || self.completion == CompletionAction::Delete
    }
}
