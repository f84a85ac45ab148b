//! Selects the schedules for a verb, by name or by label.
//!
//! - MATCH-1: schedules that a selector matches are listed first. They change only after a confirmation, at
//!   the terminal or by `--yes`.

use std::io::{self, IsTerminal as _};

use belfry_sdk::{Client, pb};
use clap::Args;

use crate::commands::Context;
use crate::commands::common::{RequestArgs, Selector, check_narrow, question_about, schedules};
use crate::commands::consequences::Consent;
use crate::commands::range::Selection;
use crate::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct MatchArgs {
    /// The schedules, as NAME or NAMESPACE/NAME.
    #[arg(value_name = "NAME", required_unless_present = "selector")]
    names: Vec<String>,
    /// All schedules with these labels, after listing them: `team=billing,tier!=test`.
    #[arg(short = 'l', long, value_parser = Selector::parse, conflicts_with = "names")]
    selector: Option<Selector>,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
}

/// The cases in which a verb asks for confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asks {
    /// Only for schedules that a selector matches.
    AboutSelections,
    /// Also for named schedules, if there is a terminal.
    Always,
}

/// The schedules that a verb is for.
pub(super) struct Matched {
    /// Resource names.
    pub(super) names: Vec<String>,
    pub(super) is_selection: bool,
    /// The verb obtains it before it changes anything.
    pub(super) consent: Consent,
}

impl Matched {
    /// Schedules that the person has not named, with the confirmation that `verb` needs (MATCH-1).
    pub(super) fn selection(
        names: Vec<String>,
        verb: &str,
        yes: bool,
        dry_run: bool,
    ) -> Result<Self, Failure> {
        let mut consent = Consent::new(yes, dry_run);
        if !names.is_empty() && !yes && !dry_run {
            consent = consent.asking(question_about(verb, &names)?);
        }
        Ok(Self { names, is_selection: true, consent })
    }

    /// Returns true for a single schedule given by name. Its result is shown by itself and not as a list.
    pub(super) fn is_one(&self) -> bool {
        !self.is_selection && self.names.len() == 1
    }
}

impl MatchArgs {
    pub(super) fn selection(&self, context: &Context) -> Selection<'_> {
        Selection::of(context, &self.names, self.selector.as_ref())
    }

    /// Refuses `--etag` and `--request-id` with several schedules: each protects a single change.
    pub(super) fn check(&self, etag: &str, request: &RequestArgs) -> Result<(), Failure> {
        let is_one = self.selector.is_none() && self.names.len() == 1;
        if !is_one && (!etag.is_empty() || !request.id().is_empty()) {
            return Err(Failure::usage("--etag and --request-id work with only one schedule"));
        }
        Ok(())
    }

    /// Returns the schedules, with the confirmation that `verb` needs (MATCH-1).
    pub(super) async fn resolve(
        &self,
        context: &Context,
        client: &Client,
        verb: &str,
        asks: Asks,
        dry_run: bool,
    ) -> Result<Matched, Failure> {
        let Some(selector) = &self.selector else {
            let mut consent = Consent::new(self.yes, dry_run);
            let mut names = Vec::with_capacity(self.names.len());
            for name in &self.names {
                let name = context.schedule(name)?;
                // Keep a repeated name once.
                if !names.contains(&name) {
                    names.push(name);
                }
            }
            let is_asked = asks == Asks::Always && io::stdin().is_terminal();
            if is_asked && !self.yes && !dry_run {
                consent = consent.asking(format!("{verb} {}?", self.names.join(", ")));
            }
            return Ok(Matched { names, is_selection: false, consent });
        };
        check_narrow(selector)?;
        let names = selected(client, &context.parent(), selector).await?;
        if names.is_empty() {
            return Err(crate::commands::scope::no_match(context, selector));
        }
        Matched::selection(names, verb, self.yes, dry_run)
    }
}

pub(super) async fn selected(
    client: &Client,
    parent: &str,
    selector: &Selector,
) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    let mut pages = schedules(client, parent);
    while let Some(page) = pages.next().await? {
        let fitting = page.into_iter().filter(|schedule: &pb::Schedule| selector.fits(&schedule.labels));
        names.extend(fitting.map(|schedule| schedule.name));
    }
    Ok(names)
}
