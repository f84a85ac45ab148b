//! `belfry session`: the logins of browsers, and the tokens that the dashboard gave out.

use belfry_sdk::pb;
use clap::{Args, Subcommand};

use super::documents::{self, PAGE_SIZE};
use super::{Context, converse};
use crate::exit::Failure;
use crate::output::prose;
use crate::output::view::SessionView;
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum SessionCommand {
    /// List the sessions that have not expired.
    List(ListArgs),
    /// End sessions, with the tokens that they issued.
    End(EndArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only sessions of this person, subject or account.
    #[arg(long, value_name = "NAME")]
    of: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct EndArgs {
    /// Ids of the sessions, as `belfry session list` shows them.
    #[arg(required = true, value_name = "SESSION")]
    sessions: Vec<String>,
}

pub(crate) fn run(context: &Context, command: SessionCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            SessionCommand::List(args) => list(context, args.of.as_ref()).await,
            SessionCommand::End(args) => end(context, &args.sessions).await,
        }
    })
}

async fn list(context: &Context, of: Option<&String>) -> Result<(), Failure> {
    let client = context.client()?;
    let is_wanted = |session: &pb::Session| {
        of.is_none_or(|of| session.person == *of || session.subject == *of || session.accounts.contains(of))
    };
    let fetch = async |page_token| {
        let page = client.list_sessions(pb::ListSessionsRequest { page_size: PAGE_SIZE, page_token }).await?;
        Ok((page.sessions, page.next_page_token))
    };
    let mut listing = context.printer.listing::<SessionView>("sessions", text::now_millis());
    documents::pages(fetch, |sessions: Vec<pb::Session>| {
        listing.page(&sessions.into_iter().filter(is_wanted).map(SessionView::from).collect::<Vec<_>>())
    })
    .await?;
    if listing.end()? == 0 {
        prose("there are no sessions");
    }
    Ok(())
}

/// Ends all sessions that it can. One of them may have ended with an earlier one, which is no failure.
async fn end(context: &Context, sessions: &[String]) -> Result<(), Failure> {
    let client = context.client()?;
    let (mut has_ended, mut missing) = (false, None);
    for id in sessions {
        match client.end_session(pb::EndSessionRequest { session_id: id.clone() }).await {
            Ok(()) => {
                has_ended = true;
                prose(&format!("ended {id}"));
            }
            Err(error @ belfry_sdk::ClientError::NotFound(_)) => {
                prose(&format!("{id} is unknown, or has ended already"));
                missing = Some(error);
            }
            Err(error) => return Err(error.into()),
        }
    }
    if has_ended { Ok(()) } else { missing.map_or(Ok(()), |error| Err(error.into())) }
}
