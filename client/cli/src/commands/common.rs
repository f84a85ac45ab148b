//! The flags, pages and questions that commands share.

use std::io::{self, IsTerminal as _, Write as _};

/// The API's own grammar, so that both accept the same selectors.
pub(crate) use belfry_schedule::selector::Selector;
use belfry_sdk::{Client, SchedulePages, pb};
use clap::Args;

use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::prose;
use crate::text;

/// Schedules that one call deletes.
pub(crate) const DELETED_TOGETHER: usize = 500;

/// The flag that only checks a change.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct CheckArgs {
    /// Only check it; nothing is changed.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

impl CheckArgs {
    /// Tells the user after a dry run that nothing was done.
    pub(crate) fn remark(self, done: &str) {
        if self.dry_run {
            prose(&format!("dry run: nothing was {done}"));
        }
    }
}

/// The flag that protects a change from being made twice.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RequestArgs {
    /// Id of this request: repeating it with the same id within an hour returns the outcome without writing again.
    #[arg(long, value_name = "ID")]
    request_id: Option<String>,
}

impl RequestArgs {
    pub(crate) fn id(&self) -> String {
        self.request_id.clone().unwrap_or_default()
    }
}

/// Reads a reason. Advice has `…` in its place, which a person must replace. Without a terminal, any text passes.
pub(crate) fn reason(text: &str) -> Result<String, &'static str> {
    match text == "…" && io::stdin().is_terminal() {
        true => Err("replace … with your reason, such as --reason 'the disk was full'"),
        false => Ok(text.to_owned()),
    }
}

/// Asks for the reason of a command. `None` if no person has typed the command, or gives a reason.
pub(crate) fn reason_from_person() -> Option<String> {
    if !super::consequences::Consent::new(false, false).may_ask() {
        return None;
    }
    ask("Reason, for the audit:").ok().filter(|reason| !reason.is_empty())
}

#[derive(Debug, Args)]
pub(crate) struct ActorArgs {
    /// Name to record as the author of the change. Default: the local user.
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
}

impl ActorArgs {
    pub(crate) fn name(&self) -> String {
        self.actor.clone().unwrap_or_else(local_user)
    }
}

/// The name of the user who runs this command.
pub(crate) fn local_user() -> String {
    let of = |variable| std::env::var(variable).ok().filter(|name: &String| !name.is_empty());
    of("USER").or_else(|| of("LOGNAME")).unwrap_or_else(account)
}

/// The user's name from the system. In containers, systemd units and commands over ssh no variable names the
/// user.
fn account() -> String {
    let id = nix::unistd::Uid::effective();
    let user = nix::unistd::User::from_uid(id).ok().flatten();
    user.map_or_else(|| format!("uid {id}"), |user| user.name)
}

/// Schedules per message by default.
const PAGE_SIZE: i32 = 500;

/// The schedules of a namespace, page by page.
pub(crate) fn schedules(client: &Client, parent: &str) -> Pages {
    let parent = parent.to_owned();
    pages_of(client, pb::ListSchedulesRequest { parent, page_size: PAGE_SIZE, ..Default::default() })
}

/// The pages of a list of schedules.
pub(crate) fn pages_of(client: &Client, request: pb::ListSchedulesRequest) -> Pages {
    Pages { pages: client.stream_schedules(request), revision: 0 }
}

/// Pages of schedules.
pub(crate) struct Pages {
    pages: SchedulePages,
    /// The revision of the first page.
    pub(crate) revision: u64,
}

impl Pages {
    /// The next page, or `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<pb::Schedule>>, Failure> {
        let Some(page) = self.pages.next().await.transpose()? else { return Ok(None) };
        if self.revision == 0 {
            self.revision = page.revision;
        }
        Ok(Some(page.schedules))
    }
}

/// The items in a namespace whose names have a part, such as `vacuum@`.
pub(crate) async fn items(client: &Client, parent: &str, part: &str) -> Result<Vec<pb::Schedule>, Failure> {
    let request = pb::ListSchedulesRequest {
        parent: parent.to_owned(),
        filter: part.to_owned(),
        page_size: 1000,
        ..Default::default()
    };
    let (mut pages, mut items) = (pages_of(client, request), Vec::new());
    while let Some(page) = pages.next().await? {
        items.extend(page);
    }
    Ok(items)
}

/// Refuses a selector that matches every schedule, for commands that change all matches.
pub(crate) fn check_narrow(selector: &Selector) -> Result<(), Failure> {
    match selector.is_empty() {
        true => Err(Failure::usage(
            "an empty selector matches every schedule: give a label, such as team=billing",
        )),
        false => Ok(()),
    }
}

/// Lists the schedules to be changed and returns the question about them. Fails without a terminal.
pub(crate) fn question_about(verb: &str, names: &[String]) -> Result<String, Failure> {
    names.iter().for_each(|name| prose(&format!("  {}", names::shown(name))));
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(format!(
            "would {verb} {} schedule(s), but cannot ask for confirmation: add --yes",
            names.len()
        )));
    }
    Ok(format!("{verb} these {} schedule(s)?", names.len()))
}

/// Asks at the terminal, and returns the answer. It is empty if the input has ended.
pub(crate) fn ask(question: &str) -> io::Result<String> {
    write!(io::stderr(), "{} ", crate::output::for_stderr(&text::printable(question)))?;
    let mut answer = String::new();
    if io::stdin().read_line(&mut answer)? == 0 {
        writeln!(io::stderr())?;
    }
    Ok(answer.trim().to_owned())
}

/// Asks for confirmation at the terminal. Any answer but yes is a failure.
pub(crate) fn confirm(question: &str) -> Result<(), Failure> {
    match ask(&format!("{question} [y/N]"))?.to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _no => Err(Failure::new(Exit::Failed, "nothing was changed")),
    }
}

/// Failures of several schedules, joined into one.
#[derive(Default)]
pub(crate) struct Failures(Option<Failure>);

impl Failures {
    pub(crate) fn add(&mut self, failure: Failure) {
        match &mut self.0 {
            None => self.0 = Some(failure),
            Some(first) => first.also(failure),
        }
    }

    pub(crate) fn end(self) -> Result<(), Failure> {
        self.0.map_or(Ok(()), Err)
    }
}

/// Names the runs or backfills that a command has made downstream, and the schedules that it has left out.
pub(crate) fn tell_downstream(made: &[String], left_out: &[String]) {
    made.iter().for_each(|name| prose(&format!("downstream: {}", names::shown(name))));
    left_out.iter().for_each(|sentence| prose(&crate::text::printable(sentence)));
}
