//! `belfry kubernetes account`: the account and the token of the chart's executors.
//!
//! The token in the Secret stays while the cluster knows it and it names the newest key. Otherwise a new one is drawn,
//! so a revoked token never becomes valid again.

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use belfry_sdk::{Client, pb};
use belfry_trust::Token;
use clap::Args;
use serde_json::json;

use super::{Namespace, Secret, cannot};
use crate::commands::account::{add_token, newest_key};
use crate::commands::{Context, documents};
use crate::exit::{Exit, Failure};
use crate::names::Noun;
use crate::output::prose;

/// The file of the Secret that has the token.
const FILE: &str = "token";
/// Time for which the step is tried. Nodes may have to get volumes and images first, or to restart with a key.
const PATIENCE: Duration = Duration::from_secs(3600);
/// Pause between two tries.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct AccountArgs {
    /// The account.
    name: String,
    /// Secret for the token. It is created if it is missing.
    #[arg(long, value_name = "NAME")]
    token_secret: String,
    /// Pool whose runs the account executes.
    #[arg(long, value_name = "POOL")]
    execute: String,
    /// Namespaces in which the account changes schedules.
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',')]
    edit: Vec<String>,
}

pub(super) async fn run(context: &Context, namespace: &Namespace, args: &AccountArgs) -> Result<(), Failure> {
    let wanted = pb::Account {
        name: context.named(Noun::Account, &args.name)?,
        description: "The executors of the Helm chart. An upgrade overwrites this account.".to_owned(),
        pools: vec![args.execute.clone()],
        namespaces: args.edit.iter().map(|name| (name.clone(), pb::account::Right::Edit.into())).collect(),
        ..Default::default()
    };
    let (begun, mut said) = (Instant::now(), None);
    loop {
        // A new connection may reach another node, while only some have the key.
        match provide(&context.client()?, namespace, &wanted, &args.token_secret).await {
            Err(failure) if failure.exit() != Exit::Usage && begun.elapsed() < PATIENCE => {
                if said.as_ref() != Some(&failure) {
                    prose(&format!("trying again: {failure}"));
                }
                said = Some(failure);
            }
            ended => return ended,
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

async fn provide(
    client: &Client,
    namespace: &Namespace,
    wanted: &pb::Account,
    secret: &str,
) -> Result<(), Failure> {
    let name = &wanted.name;
    let read = client.get_account(pb::GetAccountRequest { name: name.clone() }).await;
    let account = documents::or_new(read, pb::Account::default)?;
    if (pb::Account { etag: String::new(), update_time: None, tokens: Vec::new(), ..account.clone() })
        != *wanted
    {
        client
            .put_account(pb::PutAccountRequest { account: Some(wanted.clone()), ..Default::default() })
            .await?;
        prose(&format!("{name} has its rights"));
    }

    let held = held_token(namespace, secret).await?;
    let id = held.as_ref().map(|token| token.hash().id());
    // An account has room for few tokens. The one in the Secret stays valid until the executors have the next one.
    let (known, others): (Vec<_>, Vec<_>) =
        account.tokens.into_iter().partition(|token| Some(&token.id) == id.as_ref());
    for other in others {
        let request = pb::RevokeTokenRequest { name: name.clone(), token_id: other.id, ..Default::default() };
        client.revoke_token(request).await?;
    }
    let newest = newest_key(client).await?;
    if !known.is_empty() && held.is_some_and(|token| token.cluster().to_string() == newest) {
        prose(&format!("the token in the Secret {secret} is valid"));
        return Ok(());
    }

    let request = pb::AddTokenRequest { name: name.clone(), never_expires: true, ..Default::default() };
    let token = add_token(client, request).await?.0.reveal();
    if !namespace.create_secret(secret, FILE, &token).await? {
        let patch = json!({"stringData": {FILE: token}});
        let patched = namespace.api.patch::<Secret>(&namespace.name, secret, &patch).await;
        patched.map_err(|error| cannot(format_args!("change the Secret {secret}"), &error))?;
    }
    prose(&format!("the Secret {secret} has a new token"));
    Ok(())
}

/// The token in the Secret, if the Secret exists and has one.
async fn held_token(namespace: &Namespace, secret: &str) -> Result<Option<Token>, Failure> {
    let read = namespace.api.get::<Secret>(&namespace.name, secret).await;
    let read = read.map_err(|error| cannot(format_args!("read the Secret {secret}"), &error))?;
    let bytes = read.and_then(|read| BASE64_STANDARD.decode(read.data.get(FILE)?).ok());
    Ok(bytes.and_then(|bytes| String::from_utf8(bytes).ok()?.parse().ok()))
}
