//! The `MAILTO` of crontabs as channels: one for each list of addresses, with a label on the schedules below it.
//! The sender is `mail.from` of the nodes, and not `MAILFROM`.
//!
//! - MAILTO-1: the name of a channel follows from its addresses, so files and machines with the same ones share it.
//! - MAILTO-2: an import never changes a channel that exists. A channel that the cluster refuses is reported, and stops
//!   no schedule: the next import creates it.

use std::collections::{BTreeMap, BTreeSet};

use belfry_schedule::{MAIL_ADDRESSES_MAX, is_mail_address, names};
use belfry_sdk::pb::channel::{EveryRun, Mail, Receiver};
use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::crontab::CrontabEntry;
use serde::Serialize;

use super::apply::{Outcome, hash};
use super::plan::{Plan, Remarks};
use crate::ImportError;

/// The label by which a channel selects its schedules. Its value is the name of the channel.
pub(super) const LABEL: &str = "imported-mailto";

/// A planned channel.
#[derive(Clone, Debug, Serialize)]
pub struct Mailto {
    /// The resource name.
    pub name: String,
    /// The addresses.
    pub to: Vec<String>,
    /// The result of `--apply`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<Fate>,
    /// The reason why the cluster refuses it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    #[serde(skip)]
    runs: EveryRun,
}

/// The result for a planned channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// It is new.
    Created,
    /// It was left as it is.
    Exists,
    /// The cluster does not take it.
    Refused,
    /// None of its schedules was imported.
    LeftOut,
}

/// Planned channels, by the value of [`LABEL`].
pub(super) type Mailtos = BTreeMap<String, Mailto>;

/// Plans the channel of a line, and returns the value of its label. `None` if nobody gets mail.
pub(super) fn plan(
    entry: &CrontabEntry,
    namespace: &str,
    all: &mut Mailtos,
    remarks: &mut Remarks,
) -> Option<String> {
    let (to, others) = recipients(entry.environment.get("MAILTO")?);
    if !others.is_empty() {
        remarks.note(format!(
            "MAILTO: no mail is sent to {}: a channel takes up to {MAIL_ADDRESSES_MAX} addresses such as ops@example.org, and no users of cron's machine",
            others.join(", ")
        ));
    }
    let user: String = to.first()?.chars().take_while(char::is_ascii_alphanumeric).take(20).collect();
    let (runs, which) = match entry.mails_failures_only {
        true => (EveryRun::Failed, "that fails"),
        false => (EveryRun::Output, "that has output"),
    };
    let id = format!("mailto-{user}-{:.8}", hash(format!("{} {}", runs as i32, to.join(",")).as_bytes()));
    remarks.note(format!(
        "MAILTO: channel {id} is for each run {which}, and for causes such as a run that is overdue"
    ));
    let (name, to) =
        (format!("namespaces/{namespace}/channels/{id}"), to.into_iter().map(str::to_owned).collect());
    all.entry(id.clone()).or_insert(Mailto { name, to, result: None, reason: String::new(), runs });
    Some(id)
}

/// The recipients of a MAILTO that a channel takes, and the others.
pub(super) fn recipients(mailto: &str) -> (Vec<&str>, Vec<&str>) {
    let named: BTreeSet<&str> = mailto.split([',', ' ', '\t']).filter(|to| !to.is_empty()).collect();
    let (mut to, mut others): (Vec<&str>, Vec<&str>) =
        named.into_iter().partition(|to| is_mail_address(to) && !to.ends_with("@localhost"));
    others.extend(to.split_off(to.len().min(MAIL_ADDRESSES_MAX)));
    (to, others)
}

/// Reports whether each plan has a channel that the cluster takes.
pub(super) fn reach_all(plans: &[Plan]) -> bool {
    let is_refused = |plan: &Plan| plan.remarks.changes.iter().any(|change| change.field == "MAILTO");
    plans.iter().all(|plan| plan.definition.labels.contains_key(LABEL) && !is_refused(plan))
}

/// The channels that stored schedules lack, and that the cluster takes by now (MAILTO-2). Adds a sentence for each that is missing.
pub(super) async fn missing(
    client: &Client,
    all: &Mailtos,
    stored: impl Iterator<Item = &pb::Schedule>,
    sentences: &mut Vec<String>,
) -> Result<Vec<Mailto>, ImportError> {
    let in_use = |schedule: &pb::Schedule| {
        let (id, mailto) = all.get_key_value(schedule.labels.get(LABEL)?)?;
        (names::namespace_of(&mailto.name) == names::namespace_of(&schedule.name)).then_some((id, mailto))
    };
    let mut missing = Vec::new();
    for (id, mailto) in stored.filter_map(in_use).collect::<BTreeMap<_, _>>() {
        let to = mailto.to.join(", ");
        match mailto.try_to_create(client, true).await? {
            (Fate::Created, _) => {
                sentences.push(format!("The channel {id} is created, so that {to} gets mail."));
                missing.push(mailto.clone());
            }
            (Fate::Refused, why) => sentences.push(format!("No mail is sent to {to}: {why}.")),
            (Fate::Exists | Fate::LeftOut, _) => {}
        }
    }
    Ok(missing)
}

/// The channels that these plans use.
pub(super) fn used(mut all: Mailtos, plans: &[Plan]) -> Vec<Mailto> {
    plans.iter().filter_map(|plan| all.remove(plan.definition.labels.get(LABEL)?)).collect()
}

/// Creates the channels of the schedules that are imported, and notes the results (MAILTO-2).
pub(super) async fn apply(
    client: &Client,
    mailtos: &mut [Mailto],
    plans: &[Plan],
) -> Result<(), ImportError> {
    let imported = plans.iter().filter(|it| {
        matches!(
            it.result,
            Some(Outcome::Created | Outcome::TakenOver | Outcome::Updated | Outcome::Unchanged)
        )
    });
    let needed: BTreeSet<&str> =
        imported.filter_map(|plan| Some(plan.definition.labels.get(LABEL)?.as_str())).collect();
    for mailto in mailtos {
        let is_needed = needed.contains(names::last(&mailto.name));
        let (fate, reason) = if is_needed {
            mailto.try_to_create(client, false).await?
        } else {
            (Fate::LeftOut, String::new())
        };
        (mailto.result, mailto.reason) = (Some(fate), reason);
    }
    Ok(())
}

/// Counts it as a change of their plans if the cluster would refuse channels.
pub(super) async fn check(
    client: &Client,
    mailtos: &[Mailto],
    plans: &mut [Plan],
) -> Result<(), ImportError> {
    for mailto in mailtos {
        let (Fate::Refused, why) = mailto.try_to_create(client, true).await? else { continue };
        let uses_it = |plan: &&mut Plan| {
            plan.definition.labels.get(LABEL).is_some_and(|id| id == names::last(&mailto.name))
        };
        for plan in plans.iter_mut().filter(uses_it) {
            plan.remarks.change("MAILTO", format!("no mail would be sent: {why}"));
        }
    }
    Ok(())
}

impl Mailto {
    /// The fate of the channel, with the reason for a refusal.
    async fn try_to_create(&self, client: &Client, is_check: bool) -> Result<(Fate, String), ImportError> {
        let reason = match self.create(client, is_check).await {
            Ok(fate) => return Ok((fate, String::new())),
            Err(
                ClientError::InvalidArgument(why)
                | ClientError::FailedPrecondition(why)
                | ClientError::PermissionDenied(why),
            ) => why.to_string(),
            Err(error) => return Err(ImportError::Call(self.name.clone(), error.into())),
        };
        Ok((Fate::Refused, reason))
    }

    /// Creates the channel. One that exists is only checked, because the nodes may have lost their mail server.
    pub(super) async fn create(&self, client: &Client, is_check: bool) -> Result<Fate, ClientError> {
        let (channel, fate) =
            match client.get_channel(pb::GetChannelRequest { name: self.name.clone() }).await {
                Err(ClientError::NotFound(_)) => (self.channel(), Fate::Created),
                stored => (stored?, Fate::Exists),
            };
        let request = pb::PutChannelRequest {
            channel: Some(channel),
            validate_only: is_check || fate == Fate::Exists,
            ..Default::default()
        };
        client.put_channel(request).await.map(|_| fate)
    }

    fn channel(&self) -> pb::Channel {
        pb::Channel {
            name: self.name.clone(),
            description: "imported from the MAILTO of a crontab".to_owned(),
            receiver: Some(Receiver::Mail(Mail { to: self.to.clone() })),
            selector: format!("{LABEL}={}", names::last(&self.name)),
            every_run: vec![self.runs.into()],
            ..Default::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_list_of_addresses_is_one_channel() {
        let text = "0 1 * * * none\nMAILTO=b@example.org, a@example.org\n0 2 * * * two\nMAILTO=\"\"\n0 3 * * * empty\n\
                    MAILTO=root\n0 4 * * * bare\nMAILTO=a@example.org,b@example.org,root@localhost\n0 5 * * * again\n\
                    0 6 * * * -n failures\nMAILTO=a@example.org\n0 7 * * * one\n";
        let (mut all, mut remarks) = (Mailtos::new(), Remarks::default());
        let entries = belfry_timing::crontab::parse(text).entries;
        let ids: Vec<_> = entries.iter().map(|entry| plan(entry, "ops", &mut all, &mut remarks)).collect();
        let [None, Some(two), None, None, Some(again), Some(failures), Some(one)] = &ids[..] else {
            panic!("{ids:?}")
        };
        assert_eq!((two, all.len()), (again, 3));
        assert_eq!(
            (&all[two].to[..], all[two].runs),
            (&["a@example.org", "b@example.org"].map(String::from)[..], EveryRun::Output)
        );
        assert_eq!((all[failures].runs, all[one].to.len()), (EveryRun::Failed, 1));
        assert_eq!(all[one].channel().selector, format!("imported-mailto={one}"));
        let unsent: Vec<_> = remarks
            .notes
            .iter()
            .filter_map(|it| it.strip_prefix("MAILTO: no mail is sent to ")?.split(':').next())
            .collect();
        assert_eq!(unsent, ["root", "root@localhost", "root@localhost"]);
    }
}
