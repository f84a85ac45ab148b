//! `belfry channel`: the receivers that are told when something needs attention.

use std::mem::discriminant;
use std::path::Path;

use belfry_sdk::pb::channel::{self as receivers, EveryRun, Receiver};
use belfry_sdk::{Client, pb};
use clap::{Args, Subcommand};
use serde_json::json;

use super::common::Selector;
use super::documents::{self, ChangeArgs, DeleteArgs, PAGE_SIZE};
use super::entries::{self, Change};
use super::values::Limit;
use super::{Context, converse, scope};
use crate::exit::{Exit, Failure};
use crate::names::Noun;
use crate::output::view::{ChannelView, enum_name};
use crate::output::{prose, warning};
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum ChannelCommand {
    /// List the channels of the namespace.
    List,
    /// Show a channel with its last delivery, its last error and its open incidents. Secrets are shown as ***.
    Get(NameArgs),
    /// Create a channel, or change only the given fields.
    Set(Box<SetArgs>),
    /// Send one message now, and print the answer of the receiver. Exits with 1 if it was not accepted.
    Test(NameArgs),
    /// Delete channels.
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The channel, as NAME or NAMESPACE/NAME.
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The channel, as NAME or NAMESPACE/NAME.
    name: String,
    /// Post to this incoming webhook of Slack or Mattermost. @FILE reads it from a file, and @- from stdin.
    #[arg(long, value_name = "URL|@FILE", group = "receiver")]
    slack: Option<String>,
    /// Post Adaptive Cards to this Workflows webhook of Microsoft Teams.
    #[arg(long, value_name = "URL|@FILE", group = "receiver")]
    teams: Option<String>,
    /// Send events to PagerDuty with this routing key.
    #[arg(long, value_name = "KEY|@FILE", group = "receiver")]
    pagerduty: Option<String>,
    /// Send mail to these addresses; repeatable or comma-separated.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', group = "receiver")]
    mail: Vec<Change<String>>,
    /// Send alerts to this Alertmanager: http://alertmanager:9093.
    #[arg(long, value_name = "URL|@FILE", group = "receiver")]
    alertmanager: Option<String>,
    /// Post JSON to this address.
    #[arg(long, value_name = "URL|@FILE", group = "receiver")]
    webhook: Option<String>,
    /// Address of PagerDuty's Events API, such as https://events.eu.pagerduty.com/v2/enqueue, or none for the
    /// default.
    #[arg(long, value_name = "URL|@FILE")]
    pagerduty_url: Option<String>,
    /// Other members of the Alertmanager's cluster, which get every alert too, or none; repeatable or comma-separated.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    alertmanager_peer: Vec<Change<String>>,
    /// Sign the requests of a webhook with this secret, or none.
    #[arg(long, value_name = "SECRET|@FILE")]
    signing_secret: Option<String>,
    /// Only schedules with these labels: `team=billing,tier!=test`, or '' for all.
    #[arg(short = 'l', long, value_parser = Selector::parse)]
    selector: Option<Selector>,
    /// Leave out problems that can wait until the morning; --urgent-only=false includes them again.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    urgent_only: Option<bool>,
    /// Report a failing schedule only after this many failures in a row; 0 reports the first again. UNKNOWN runs, deadlines
    /// and schedules that owe each period are always reported.
    #[arg(long, value_name = "N")]
    after_failures: Option<u32>,
    /// Send an open incident again after this time, or none.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    remind: Option<Limit>,
    /// Also send a message for each run that has `failed` or timed out, is `unknown`, has `expired`, was `slow`, has `succeeded`,
    /// or has `output`, as with MAILTO in a crontab; repeatable or comma-separated.
    #[arg(long, value_name = "RUNS", value_delimiter = ',', value_parser = runs)]
    every_run: Vec<Change<i32>>,
    /// Also send a message when a schedule is paused; --every-pause=false turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    every_pause: Option<bool>,
    /// Also report cluster problems, such as a node that is down. For administrators; --cluster=false turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cluster: Option<bool>,
    /// Report the problems of all namespaces and of the cluster. For administrators, and only for a new channel.
    #[arg(long)]
    all_namespaces: bool,
    /// Free-text description.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

fn runs(typed: &str) -> Result<Change<i32>, String> {
    Change::parse(typed, |name| match EveryRun::from_str_name(&name.to_uppercase()) {
        Some(EveryRun::Unspecified) | None => {
            Err("write failed, unknown, expired, slow, succeeded, output or none".to_owned())
        }
        Some(runs) => Ok(runs.into()),
    })
}

pub(crate) fn run(context: &Context, command: ChannelCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            ChannelCommand::List => list(context).await,
            ChannelCommand::Get(args) => {
                let name = context.named(Noun::Channel, &args.name)?;
                show(context, context.client()?.get_channel(pb::GetChannelRequest { name }).await?)
            }
            ChannelCommand::Set(args) => set(context, *args).await,
            ChannelCommand::Test(args) => test(context, &args).await,
            ChannelCommand::Delete(args) => delete(context, &args).await,
        }
    })
}

async fn list(context: &Context) -> Result<(), Failure> {
    let mut listing = context.printer.listing::<ChannelView>("channels", text::now_millis());
    let views = |page: Vec<pb::Channel>| page.into_iter().map(ChannelView::from).collect::<Vec<_>>();
    each_page(&context.client()?, &context.parent(), |page| listing.page(&views(page))).await?;
    if listing.end()? == 0 {
        prose(&format!("no channels in {}", context.parent()));
    }
    Ok(())
}

/// Reads the channels of a namespace, `namespaces/-` for all.
pub(crate) async fn each_page(
    client: &Client,
    parent: &str,
    take: impl FnMut(Vec<pb::Channel>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let fetch = async |page_token| {
        let request = pb::ListChannelsRequest { parent: parent.to_owned(), page_size: PAGE_SIZE, page_token };
        client.list_channels(request).await.map(|page| (page.channels, page.next_page_token))
    };
    documents::pages(fetch, take).await
}

async fn set(context: &Context, mut args: SetArgs) -> Result<(), Failure> {
    args.read_files()?;
    let (name, client, change) = (context.named(Noun::Channel, &args.name)?, context.client()?, &args.change);
    let read = async || {
        let read = client.get_channel(pb::GetChannelRequest { name: name.clone() }).await;
        documents::or_new(read, || pb::Channel { name: name.clone(), ..Default::default() })
    };
    let write = async |channel: pb::Channel| {
        let channel = Some(pb::Channel { etag: change.etag(&channel.etag), status: None, ..channel });
        let (request_id, validate_only) = (change.request.id(), change.check.dry_run);
        client.put_channel(pb::PutChannelRequest { channel, request_id, validate_only }).await
    };
    let edit = |channel: &mut pb::Channel| args.apply(channel);
    let channel = documents::change(change, read, edit, write).await?;
    let namespace = if channel.all_namespaces { "-" } else { text::namespace_of(&name) };
    if args.selector.is_some()
        && !channel.selector.is_empty()
        && !scope::has_schedule(&client, namespace, &channel.selector).await.unwrap_or(true)
    {
        warning(&format!("no schedule that this channel covers has the labels {} yet", channel.selector));
    }
    show(context, channel)
}

impl SetArgs {
    /// Replaces each `@FILE` by its content, and `none` by an empty text.
    fn read_files(&mut self) -> Result<(), Failure> {
        let required = [
            &mut self.slack,
            &mut self.teams,
            &mut self.pagerduty,
            &mut self.alertmanager,
            &mut self.webhook,
        ];
        let optional = [&mut self.pagerduty_url, &mut self.signing_secret];
        for (value, is_optional) in
            required.map(|it| (it, false)).into_iter().chain(optional.map(|it| (it, true)))
        {
            let Some(value) = value else { continue };
            *value = match value.strip_prefix('@') {
                Some(file) => secret_in(Path::new(file)),
                None if is_optional && value == "none" => Ok(String::new()),
                None => trimmed(value, "a flag for an address or a secret"),
            }
            .map_err(Failure::usage)?;
        }
        Ok(())
    }

    fn apply(&self, channel: &mut pb::Channel) -> Result<(), Failure> {
        channel.receiver = Some(self.receiver(channel.receiver.take())?);
        let name = |runs: &i32| enum_name(*runs, EveryRun::as_str_name).to_lowercase();
        entries::edit("--every-run", &mut channel.every_run, &self.every_run, name)?;
        self.selector.iter().for_each(|selector| channel.selector = selector.to_string());
        self.description.iter().for_each(|description| channel.description.clone_from(description));
        channel.remind = self.remind.map_or(channel.remind, Limit::proto);
        channel.after_failures = self.after_failures.unwrap_or(channel.after_failures);
        channel.urgent_only = self.urgent_only.unwrap_or(channel.urgent_only);
        channel.every_pause = self.every_pause.unwrap_or(channel.every_pause);
        channel.cluster = self.cluster.unwrap_or(channel.cluster);
        channel.all_namespaces |= self.all_namespaces;
        Ok(())
    }

    /// The receiver after the change. The node keeps the secrets that stay `***` or are left out.
    fn receiver(&self, stored: Option<Receiver>) -> Result<Receiver, Failure> {
        let stored_url =
            if let Some(Receiver::Pagerduty(it)) = &stored { it.url.clone() } else { String::new() };
        let peers =
            if let Some(Receiver::Alertmanager(it)) = &stored { it.peers.clone() } else { Vec::new() };
        if self.alertmanager.is_some() && !peers.is_empty() && self.alertmanager_peer.is_empty() {
            return Err(Failure::usage(format!(
                "the peers would get the credentials of the new --alertmanager: add --alertmanager-peer {}, or --alertmanager-peer none",
                peers.join(",")
            )));
        }
        let mut to = if let Some(Receiver::Mail(it)) = &stored { it.to.clone() } else { Vec::new() };
        entries::edit("--mail", &mut to, &self.mail, String::clone)?;
        let named = [
            self.teams.clone().map(|url| Receiver::Teams(receivers::Teams { url })),
            self.slack.clone().map(|url| Receiver::Slack(receivers::Slack { url })),
            self.pagerduty.clone().map(|routing_key| {
                Receiver::Pagerduty(receivers::PagerDuty { routing_key, url: stored_url })
            }),
            (!self.mail.is_empty()).then_some(Receiver::Mail(receivers::Mail { to })),
            self.alertmanager
                .clone()
                .map(|url| Receiver::Alertmanager(receivers::Alertmanager { url, peers })),
            self.webhook
                .clone()
                .map(|url| Receiver::Webhook(receivers::Webhook { url, signing_secret: None })),
        ];
        let named = named.into_iter().flatten().next();
        if named
            .as_ref()
            .zip(stored.as_ref())
            .is_some_and(|(new, old)| discriminant(new) != discriminant(old))
        {
            return Err(Failure::usage(format!(
                "a channel has one receiver, and {0} has another kind: choose a second name, or first run `belfry channel delete {0}`",
                self.name
            )));
        }
        let mut receiver = named.or(stored).ok_or_else(|| {
            Failure::usage(
                "a new channel needs one of --slack, --teams, --pagerduty, --mail, --alertmanager and --webhook",
            )
        })?;
        match (&mut receiver, &self.pagerduty_url, &self.signing_secret) {
            (_, None, None) => {}
            (Receiver::Pagerduty(it), Some(url), None) => it.url.clone_from(url),
            (Receiver::Webhook(it), None, secret) => it.signing_secret.clone_from(secret),
            _misplaced => {
                return Err(Failure::usage(
                    "--pagerduty-url is only for PagerDuty, and --signing-secret only for webhooks",
                ));
            }
        }
        if !self.alertmanager_peer.is_empty() {
            let Receiver::Alertmanager(alertmanager) = &mut receiver else {
                return Err(Failure::usage("--alertmanager-peer is only for Alertmanager"));
            };
            entries::edit(
                "--alertmanager-peer",
                &mut alertmanager.peers,
                &self.alertmanager_peer,
                String::clone,
            )?;
        }
        Ok(receiver)
    }
}

/// Reads the secret in a file.
pub(super) fn secret_in(file: &Path) -> Result<String, String> {
    trimmed(&belfry_files::read(file).map_err(|error| error.to_string())?, &belfry_files::title(file))
}

/// Refuses an empty secret: a node would keep or remove the stored one, and hide the mistake.
pub(super) fn trimmed(secret: &str, place: &str) -> Result<String, String> {
    Some(secret.trim().to_owned())
        .filter(|secret| !secret.is_empty())
        .ok_or_else(|| format!("{place} is empty"))
}

async fn test(context: &Context, args: &NameArgs) -> Result<(), Failure> {
    let name = context.named(Noun::Channel, &args.name)?;
    let request = pb::TestChannelRequest { name: name.clone() };
    let pb::TestChannelResponse { delivered, answer } = context.client()?.test_channel(request).await?;
    let line =
        format!("{}: {}\n", if delivered { "delivered" } else { "not delivered" }, text::printable(&answer));
    context.printer.one(&json!({"name": name, "delivered": delivered, "answer": answer}), &name, |_| line)?;
    if delivered { Ok(()) } else { Err(Failure::silent(Exit::Failed)) }
}

async fn delete(context: &Context, args: &DeleteArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let call = async |documents::Deletion { name, etag, allow_missing, validate_only, request_id }| {
        client
            .delete_channel(pb::DeleteChannelRequest { name, etag, allow_missing, request_id, validate_only })
            .await
    };
    documents::delete(args, |name| context.named(Noun::Channel, name), call).await
}

fn show(context: &Context, channel: pb::Channel) -> Result<(), Failure> {
    let view = ChannelView::from(channel);
    context.printer.one(&view, &view.name, |printer| view.screen(printer, text::now_millis()))
}
