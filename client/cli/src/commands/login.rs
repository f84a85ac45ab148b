//! `belfry login`, `logout` and `whoami`: the account that commands act for.

use std::io::{self, IsTerminal as _, Read as _, Write as _};

use belfry_sdk::{Client, ClientError, ClientOptions, Credentials, pb};
use belfry_trust::Token;
use clap::Args;

use super::{Context, converse};
use crate::exit::{Exit, Failure};
use crate::login::{Login, plain};
use crate::output::view::AccountView;
use crate::output::{Cell, prose, warning};
use crate::text;

/// Limit on the text that is read for a token.
const TOKEN_BYTES_MAX: u64 = 64 * 1024;

#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// Nodes of the cluster, as host:port; separate several with commas. Default: those of --endpoint.
    #[arg(value_name = "NODES", value_delimiter = ',')]
    nodes: Vec<String>,
}

/// Asks for a token, tries it, and keeps it for later commands.
pub(crate) fn login(context: &Context, args: &LoginArgs) -> Result<(), Failure> {
    let endpoints = if args.nodes.is_empty() { &context.global.endpoint } else { &args.nodes };
    let endpoints: Vec<_> = endpoints.iter().map(|endpoint| plain(endpoint)).collect();
    let token = read_token()?;
    let client = client_of(context, &endpoints, &token)?;
    converse(async {
        let who = client.who_am_i(pb::WhoAmIRequest {}).await?;
        let namespace = context.global.names_namespace.then(|| context.global.namespace.clone());
        let status = client.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
        let nodes = status.nodes.into_iter().map(|node| node.api_address).collect();
        let path = Login { endpoints, nodes, namespace, token }.save()?;
        prose(&format!("logged in as {}; the token is in {}", name_of(&who), path.display()));
        for variable in ["BELFRY_KEY_FILE", "BELFRY_TOKEN_FILE", "BELFRY_TOKEN"] {
            if std::env::var_os(variable).is_some_and(|value| !value.is_empty()) {
                warning(&format!("{variable} is set, and commands use it instead of this login"));
            }
        }
        Ok(())
    })
}

/// A client that shows this token, whatever the flags say.
fn client_of(context: &Context, endpoints: &[String], token: &str) -> Result<Client, Failure> {
    let credentials = Credentials::token(token).map_err(|error| Failure::usage(error.to_string()))?;
    let options = ClientOptions { timeout: context.global.timeout, ..ClientOptions::new(endpoints) };
    Ok(Client::connect(options.credentials(credentials))?)
}

/// The person of a login, or else the account.
fn name_of(who: &pb::WhoAmIResponse) -> String {
    let account = who.account.as_ref().map_or("", |account| text::short_name(&account.name));
    if who.person.is_empty() { account } else { &who.person }.to_owned()
}

fn read_token() -> Result<String, Failure> {
    let mut token = String::new();
    let stdin = io::stdin();
    if stdin.is_terminal() {
        let mut stderr = io::stderr().lock();
        write!(stderr, "token (from the dashboard, or from `belfry account token`): ")?;
        stderr.flush()?;
        read_hidden(&mut token)?;
        writeln!(stderr)?;
    } else {
        let mut bytes = Vec::new();
        stdin.take(TOKEN_BYTES_MAX).read_to_end(&mut bytes)?;
        token = belfry_files::Text::decode(&bytes)
            .whole()
            .map_err(|error| Failure::usage(format!("stdin: {error}")))?;
    }
    match token.trim() {
        "" => Err(Failure::usage(
            "no token was given: an administrator can create one with `belfry account token`",
        )),
        token => Ok(token.to_owned()),
    }
}

/// Reads a line that the terminal does not show.
fn read_hidden(line: &mut String) -> io::Result<()> {
    use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};
    let stdin = io::stdin();
    let before = tcgetattr(&stdin)?;
    let mut hidden = before.clone();
    hidden.local_flags.remove(LocalFlags::ECHO);
    tcsetattr(&stdin, SetArg::TCSAFLUSH, &hidden)?;
    let read = stdin.read_line(line);
    tcsetattr(&stdin, SetArg::TCSAFLUSH, &before)?;
    read.map(drop)
}

/// Forgets the token. Ends it first if it is that of a session.
pub(crate) fn logout(context: &Context) -> Result<(), Failure> {
    let login = Login::current().ok().flatten();
    let has_ended = login.is_some_and(|login| converse(end_session(context, login)).is_ok());
    prose(match (Login::forget()?, has_ended) {
        (true, true) => "logged out; the token is no longer valid",
        (true, false) => "logged out; the token still works until it expires or is revoked",
        (false, _) => "not logged in",
    });
    Ok(())
}

/// Ends the session of a login. It fails for the token of an account, and if no node answers.
async fn end_session(context: &Context, login: &Login) -> Result<(), Failure> {
    let token: Token = login.token.parse().map_err(|_| Failure::silent(Exit::NotFound))?;
    let request = pb::EndSessionRequest { session_id: token.hash().id() };
    match client_of(context, &login.endpoints, &login.token)?.end_session(request).await {
        Ok(()) | Err(ClientError::Unauthenticated(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Shows the account, its rights and its token.
pub(crate) fn who_am_i(context: &Context) -> Result<(), Failure> {
    converse(async {
        let who = context.client()?.who_am_i(pb::WhoAmIRequest {}).await?;
        let kind = who.kind();
        let view = AccountView::from(who.account.clone().unwrap_or_default());
        let name = match kind {
            pb::who_am_i_response::Kind::Account => name_of(&who),
            pb::who_am_i_response::Kind::KeyHolder => "the holder of the cluster key".to_owned(),
            pb::who_am_i_response::Kind::Anybody | pb::who_am_i_response::Kind::Unspecified => {
                "anonymous: this cluster does not require authentication".to_owned()
            }
        };
        let rights = match kind {
            pb::who_am_i_response::Kind::Account => view.rights(),
            _all => "everything".to_owned(),
        };
        let token = who.token.as_ref().map(|token| text::token(token, text::now_millis()));
        let mut document = serde_json::json!({ "name": name, "rights": rights, "token": token });
        let mut login = Vec::new();
        if !who.subject.is_empty() {
            // Scripts read `name` as the name of an account.
            document["name"] = text::short_name(&view.name).into();
            document["accounts"] = who.accounts.clone().into();
            document["subject"] = who.subject.as_str().into();
            document["person"] = who.person.as_str().into();
            login = vec![("Subject", Cell::from(who.subject)), ("Accounts", who.accounts.join(", ").into())];
        }
        context.printer.one(&document, &name, |printer| {
            let facts = [("You are", Cell::from(name.clone())), ("You may", rights.into())];
            let token = token.map(|token| ("Token", Cell::from(token)));
            printer.facts(facts.into_iter().chain(login).chain(token).collect())
        })
    })
}
