//! Channels for people.

use belfry_sdk::pb;
use belfry_sdk::pb::channel::{EveryRun, Receiver};

use super::{ChannelView, Instant, Shown, described, enum_name};
use crate::output::{Cell, Printer, Row, Tone};
use crate::{names, text};

impl Shown for pb::Channel {}

impl ChannelView {
    /// All about it.
    pub(crate) fn screen(&self, printer: &Printer, now: i64) -> String {
        let status = self.status.clone().unwrap_or_default();
        let when = |time| Instant::of(time).map(|time| format!("{time} ({})", text::relative(time.0, now)));
        let (kind, address) = self.receiver_in_short();
        let mut facts = vec![
            ("Channel", self.name.as_str().into()),
            ("Receiver", format!("{kind} {address}").into()),
            ("Sends", self.subjects().into()),
            ("Delivered", when(status.last_delivery_time.as_ref()).unwrap_or("never".to_owned()).into()),
        ];
        if !status.last_error.is_empty() {
            let time = when(status.last_error_time.as_ref()).map(|time| time + ": ").unwrap_or_default();
            facts.push(("Last error", Cell::new(time + &status.last_error, Tone::Bad)));
        }
        if status.pending_count > 0 {
            facts.push(("Waiting", format!("{} message(s)", status.pending_count).into()));
        }
        facts.extend(status.incidents.iter().map(|incident| {
            let since = when(incident.open_time.as_ref()).unwrap_or_default();
            ("Open", Cell::new(format!("since {since}: {}", incident.text), Tone::Open))
        }));
        facts.extend(described(&self.description, self.update_time.as_ref(), now));
        printer.facts(facts)
    }

    fn receiver_in_short(&self) -> (&'static str, String) {
        match &self.receiver {
            Some(Receiver::Slack(it)) => ("slack", it.url.clone()),
            Some(Receiver::Teams(it)) => ("teams", it.url.clone()),
            Some(Receiver::Pagerduty(it)) => {
                ("pagerduty", if it.url.is_empty() { &it.routing_key } else { &it.url }.clone())
            }
            Some(Receiver::Mail(it)) => ("mail", it.to.join(",")),
            Some(Receiver::Alertmanager(it)) if !it.peers.is_empty() => {
                ("alertmanager", format!("{} and {}", it.url, it.peers.join(",")))
            }
            Some(Receiver::Alertmanager(it)) => ("alertmanager", it.url.clone()),
            Some(Receiver::Webhook(it)) if it.signing_secret.is_some() => {
                ("webhook", format!("{} (signed)", it.url))
            }
            Some(Receiver::Webhook(it)) => ("webhook", it.url.clone()),
            None => ("unknown", String::new()),
        }
    }

    /// The problems and runs that it is told of.
    fn subjects(&self) -> String {
        let problems = if self.urgent_only { "urgent problems" } else { "all problems" };
        let runs = self.every_run.iter().map(|runs| enum_name(*runs, EveryRun::as_str_name).to_lowercase());
        let parts = [
            Some(problems.to_owned()),
            (self.after_failures > 1).then(|| format!("after {} failures in a row", self.after_failures)),
            (!self.every_run.is_empty())
                .then(|| format!("every run: {}", runs.collect::<Vec<_>>().join(","))),
            self.every_pause.then(|| "every pause".to_owned()),
            (!self.selector.is_empty()).then(|| format!("only {}", self.selector)),
            self.all_namespaces.then(|| "all namespaces".to_owned()),
            (self.cluster || self.all_namespaces).then(|| "cluster problems".to_owned()),
            self.remind.as_ref().map(|remind| format!("reminders after {}", text::duration(remind))),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}

impl Row for ChannelView {
    const OPTIONAL: &'static [&'static str] = &["SENDS"];

    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["CHANNEL", "KIND", "RECEIVER", "OPEN", "LAST DELIVERY", "SENDS"]
    }

    fn cells(&self, _is_wide: bool, now: i64) -> Vec<Cell> {
        let status = self.status.clone().unwrap_or_default();
        let [delivered, failed] =
            [status.last_delivery_time, status.last_error_time].map(|it| Instant::of(it.as_ref()));
        // An error without a time is one that lasts, such as secrets that cannot be opened.
        let delivery = match delivered {
            _ if !status.last_error.is_empty() && (failed.is_none() || failed > delivered) => {
                Cell::new("FAILED", Tone::Bad)
            }
            Some(time) => text::relative(time.0, now).into(),
            None => "-".into(),
        };
        let (kind, address) = self.receiver_in_short();
        vec![
            names::shown(&self.name).into(),
            kind.into(),
            text::shortened(&address, 50).into(),
            status.incidents.len().to_string().into(),
            delivery,
            self.subjects().into(),
        ]
    }

    fn name(&self) -> &str {
        &self.name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_channel_says_which_problems_it_sends() {
        for (urgent_only, expected) in [(false, "all problems"), (true, "urgent problems")] {
            let channel = ChannelView::from(pb::Channel { urgent_only, ..Default::default() });
            assert_eq!(channel.subjects(), expected);
        }
    }
}
