//! `belfry account`: the people, programs and executors that use the cluster.

use std::time::Duration;

use belfry_sdk::{Client, ClientError, pb};
use belfry_trust::{Fingerprint, Token};
use clap::{Args, Subcommand};
use pb::account::Right;

use super::common::{CheckArgs, RequestArgs};
use super::documents::{self, ChangeArgs, DeleteArgs, PAGE_SIZE};
use super::entries::{self, Keyed};
use super::{Context, converse, scope};
use crate::exit::{Exit, Failure};
use crate::names::Noun;
use crate::output::view::AccountView;
use crate::output::{prose, warning};
use crate::text;

const DASHBOARD: &str = "By default, the dashboard answers only on a node's own host. Unless the node has logged another \
    port than 7403, open http://127.0.0.1:7403 after `ssh -L 7403:127.0.0.1:7403 NODE`";

#[derive(Debug, Subcommand)]
pub(crate) enum AccountCommand {
    /// List the accounts with their permissions.
    List(ListArgs),
    /// Show an account with its tokens.
    Get(NameArgs),
    /// Create an account, or change only the given permissions.
    Set(Box<SetArgs>),
    /// Delete accounts with their tokens.
    Delete(DeleteArgs),
    /// Create a token for an account, and print it. It cannot be shown again.
    Token(TokenArgs),
    /// Revoke tokens.
    Revoke(RevokeArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only accounts whose tokens are all for an old cluster key: they need new ones before the rotation ends.
    #[arg(long)]
    old_key: bool,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The account.
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The account.
    name: String,
    /// Let it only read a namespace: schedules, runs and their output. `*` stands for all namespaces.
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',')]
    view: Vec<String>,
    /// Let it also trigger, pause, cancel and settle there.
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',')]
    run: Vec<String>,
    /// Let it also change schedules there: that is, run whatever the executors of the namespace's pools allow.
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',')]
    edit: Vec<String>,
    /// Remove its access to a namespace.
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',')]
    no_access: Vec<String>,
    /// Let it execute the runs of a pool.
    #[arg(long, value_name = "POOL", value_delimiter = ',')]
    execute: Vec<String>,
    /// Stop it from executing the runs of a pool.
    #[arg(long, value_name = "POOL", value_delimiter = ',')]
    no_execute: Vec<String>,
    /// Authenticate it with JSON Web Tokens from this issuer, one of the nodes' `security.issuers`. `none` removes
    /// the login.
    #[arg(long, value_name = "ISSUER")]
    login: Option<String>,
    /// Claim that the JSON Web Token must have with this value; repeatable. A list must contain the value, and dots lead
    /// into nested claims.
    #[arg(long, value_name = "NAME=VALUE", value_parser = entries::pair, requires = "login")]
    claim: Vec<Keyed>,
    /// Give it full access. `--admin=false` removes that.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    admin: Option<bool>,
    /// Free-text description.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    /// The account.
    name: String,
    /// Lifetime of the token, or `never`. Default: 90 days; tokens of accounts that only execute runs do not
    /// expire.
    #[arg(long, value_name = "DURATION", value_parser = Lifetime::parse)]
    expires: Option<Lifetime>,
    #[command(flatten)]
    check: CheckArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    /// The account.
    name: String,
    /// Ids of the tokens, as `belfry account get` shows them.
    #[arg(required = true, value_name = "TOKEN")]
    tokens: Vec<String>,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lifetime {
    For(Duration),
    Never,
}

impl Lifetime {
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "never" => Ok(Self::Never),
            text => belfry_timing::parse_duration(text).map(Self::For).map_err(|error| error.to_string()),
        }
    }
}

impl SetArgs {
    /// Changes the given rights.
    fn apply(&self, account: &mut pb::Account) -> Result<(), Failure> {
        for (namespaces, right) in
            [(&self.view, Right::View), (&self.run, Right::Run), (&self.edit, Right::Edit)]
        {
            account.namespaces.extend(namespaces.iter().map(|name| (name.clone(), right.into())));
        }
        account.namespaces.retain(|name, _| !self.no_access.contains(name));
        account.pools.extend(self.execute.iter().cloned());
        account.pools.retain(|pool| !self.no_execute.contains(pool));
        account.pools.sort_unstable();
        account.pools.dedup();
        match self.login.as_deref() {
            Some("none") => account.login = None,
            Some(issuer) => {
                // Claims name a person only at their own issuer.
                account.login.take_if(|login| login.issuer != issuer);
                let login = account.login.get_or_insert_default();
                issuer.clone_into(&mut login.issuer);
                entries::edit_map("--claim", &mut login.claims, &self.claim, str::to_owned)?;
            }
            None => {}
        }
        if let Some(admin) = self.admin {
            account.admin = admin;
        }
        if let Some(description) = &self.description {
            account.description.clone_from(description);
        }
        Ok(())
    }
}

pub(crate) fn run(context: &Context, command: AccountCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            AccountCommand::List(args) => list(context, &args).await,
            AccountCommand::Get(args) => {
                let name = context.account(&args.name)?;
                show(context, context.client()?.get_account(pb::GetAccountRequest { name }).await?)
            }
            AccountCommand::Set(args) => set(context, &args).await,
            AccountCommand::Delete(args) => delete(context, &args).await,
            AccountCommand::Token(args) => token(context, &args).await,
            AccountCommand::Revoke(args) => revoke(context, &args).await,
        }
    })
}

impl Context {
    /// `accounts/{name}`, unless `name` is that already.
    fn account(&self, name: &str) -> Result<String, Failure> {
        self.named(Noun::Account, name)
    }
}

async fn list(context: &Context, args: &ListArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let newest = if args.old_key { Some(newest_key(&client).await?) } else { None };
    let is_wanted = |account: &pb::Account| {
        newest.as_ref().is_none_or(|newest| {
            !account.tokens.is_empty() && account.tokens.iter().all(|token| token.cluster_key != *newest)
        })
    };
    let mut listing = context.printer.listing::<AccountView>("accounts", text::now_millis());
    each_page(&client, |accounts| {
        let wanted = accounts.into_iter().filter(is_wanted);
        listing.page(&wanted.map(AccountView::from).collect::<Vec<_>>())
    })
    .await?;
    if listing.end()? == 0 {
        prose(if args.old_key {
            "every account with tokens has one for the newest key"
        } else {
            "there are no accounts"
        });
    }
    Ok(())
}

/// The fingerprint of the newest cluster key.
pub(crate) async fn newest_key(client: &Client) -> Result<String, Failure> {
    let status = client.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
    let key = status.security.and_then(|security| security.cluster_keys.into_iter().next());
    key.ok_or_else(|| Failure::new(Exit::Failed, "this cluster has no key"))
}

/// Reads all accounts.
pub(crate) async fn each_page(
    client: &Client,
    take: impl FnMut(Vec<pb::Account>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let fetch = async |page_token| {
        let request = pb::ListAccountsRequest { page_size: PAGE_SIZE, page_token };
        let page = client.list_accounts(request).await?;
        Ok((page.accounts, page.next_page_token))
    };
    documents::pages(fetch, take).await
}

async fn set(context: &Context, args: &SetArgs) -> Result<(), Failure> {
    let (name, client, change) = (context.account(&args.name)?, context.client()?, &args.change);
    let read = async || {
        let read = client.get_account(pb::GetAccountRequest { name: name.clone() }).await;
        documents::or_new(read, || pb::Account { name: name.clone(), ..Default::default() })
    };
    let edit = |account: &mut pb::Account| args.apply(account);
    let write = async |account: pb::Account| -> Result<pb::Account, ClientError> {
        let account = pb::Account { etag: change.etag(&account.etag), ..account };
        let request = pb::PutAccountRequest {
            account: Some(account),
            request_id: change.request.id(),
            validate_only: change.check.dry_run,
        };
        client.put_account(request).await
    };
    let account = documents::change(change, read, edit, write).await?;
    for namespace in [&args.view, &args.run, &args.edit].into_iter().flatten().filter(|it| *it != "*") {
        if scope::has_schedule(&client, namespace, "").await.is_ok_and(|has| !has) {
            prose(&format!("the namespace {namespace} has no schedule yet"));
        }
    }
    if let Some(issuer) = &args.login
        && account.login.is_some()
    {
        warn_of_unknown_issuer(&client, issuer).await;
    }
    let lacks_token = account.tokens.is_empty() && account.login.is_none();
    show(context, account)?;
    if lacks_token && context.printer.is_table() && !change.check.dry_run {
        tell_next_step(&client, &args.name).await;
    }
    Ok(())
}

/// Says how the owner of an account without a token gets in.
async fn tell_next_step(client: &Client, name: &str) {
    let Ok(status) = client.get_cluster_status(pb::GetClusterStatusRequest {}).await else { return };
    prose(&match status.security.is_some_and(|it| !it.cluster_keys.is_empty()) {
        true => format!("`belfry account token {name}` makes its token, for the CLI and the dashboard."),
        false => format!(
            "The cluster has no key, so nobody signs in, and these rights limit nobody. `belfry account token {name}` has the steps to a key. {DASHBOARD}"
        ),
    });
}

/// Warns of a login that cannot work yet. It is no error: the nodes may get the issuer later.
async fn warn_of_unknown_issuer(client: &Client, issuer: &String) {
    let Ok(status) = client.get_cluster_status(pb::GetClusterStatusRequest {}).await else { return };
    let issuers = status.security.unwrap_or_default().issuers;
    if !issuers.contains(issuer) {
        let known = if issuers.is_empty() { "none".to_owned() } else { issuers.join(", ") };
        warning(&format!(
            "node {} has no issuer {issuer:?} (it has {known}): add it to security.issuers of every node, or this login will match no one",
            status.node_id
        ));
    }
}

async fn delete(context: &Context, args: &DeleteArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let call = async |deletion: documents::Deletion| {
        let documents::Deletion { name, etag, allow_missing, validate_only, request_id } = deletion;
        let request = pb::DeleteAccountRequest { name, etag, allow_missing, request_id, validate_only };
        client.delete_account(request).await
    };
    documents::delete(args, |name| context.account(name), call).await
}

async fn token(context: &Context, args: &TokenArgs) -> Result<(), Failure> {
    let (name, client) = (context.account(&args.name)?, context.client()?);
    let expire_time = match args.expires {
        Some(Lifetime::For(lifetime)) => {
            let lifetime = i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX);
            Some(text::timestamp(text::now_millis().saturating_add(lifetime)))
        }
        Some(Lifetime::Never) | None => None,
    };
    let request = pb::AddTokenRequest {
        name,
        expire_time,
        never_expires: args.expires == Some(Lifetime::Never),
        validate_only: args.check.dry_run,
        ..Default::default()
    };
    let (token, added) = add_token(&client, request).await?;
    if args.check.dry_run {
        args.check.remark("made");
        return Ok(());
    }
    let expires = text::token(&added, text::now_millis());
    prose(&format!("token {expires} of {}: keep it, it cannot be shown again", args.name));
    if context.printer.is_table() {
        prose(&format!("It is for `belfry login` and for the dashboard. {DASHBOARD}"));
    }
    if is_output_open_to_all() {
        warning("the token goes to a file that every user of this host can read: chmod 600 it");
    }
    context.printer.text(&format!("{}\n", token.reveal()))
}

/// Adds a token that is drawn here, so that the cluster never sees it, and a lost answer can be asked for again.
pub(crate) async fn add_token(
    client: &Client,
    request: pb::AddTokenRequest,
) -> Result<(Token, pb::Token), Failure> {
    // The secret is drawn before the node says which key the token is to name.
    let drawn = Token::draw(Fingerprint::from_bytes([0; 16]));
    let added =
        client.add_token(pb::AddTokenRequest { hash: drawn.hash().0.to_vec().into(), ..request }).await?;
    let key = added.cluster_key.parse().map_err(|error| {
        Failure::new(Exit::Failed, format!("the node names the key {:?}, which {error}", added.cluster_key))
    })?;
    Ok((drawn.of_cluster(key), added))
}

/// Returns true if standard output is a file that all users may read.
fn is_output_open_to_all() -> bool {
    use std::os::fd::AsFd as _;
    use std::os::unix::fs::PermissionsExt as _;
    let about =
        std::io::stdout().as_fd().try_clone_to_owned().and_then(|own| std::fs::File::from(own).metadata());
    about.is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o004 != 0)
}

async fn revoke(context: &Context, args: &RevokeArgs) -> Result<(), Failure> {
    let (name, client) = (context.account(&args.name)?, context.client()?);
    if args.tokens.len() > 1 && !args.request.id().is_empty() {
        return Err(Failure::usage("--request-id works with only one token"));
    }
    for token_id in &args.tokens {
        let request = pb::RevokeTokenRequest {
            name: name.clone(),
            token_id: token_id.clone(),
            request_id: args.request.id(),
            validate_only: args.check.dry_run,
        };
        client.revoke_token(request).await?;
        prose(&format!("{} {token_id}", if args.check.dry_run { "would revoke" } else { "revoked" }));
    }
    args.check.remark("revoked");
    Ok(())
}

fn show(context: &Context, account: pb::Account) -> Result<(), Failure> {
    let view = AccountView::from(account);
    context.printer.one(&view, &view.name, |printer| view.screen(printer, text::now_millis()))
}
