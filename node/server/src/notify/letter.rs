//! A message in the form of each receiver. Pure functions.
//!
//! - LETTER-1: the text of users and of runs stays text. It mentions nobody, hides no link and adds no header.
//! - LETTER-2: the command of a message can be pasted into a shell.

use std::time::{Duration, UNIX_EPOCH};

use belfry_core::UnixMillis;
use belfry_internal::Notice;
use belfry_internal::notice::Kind;
use belfry_timing::{format_duration, format_time};
use serde_json::{Value, json};

use crate::names::short;
use crate::outbound::mail::Mail;

/// The limit of Discord. Slack and Mattermost take more.
const CHAT_CHARS_MAX: usize = 2000;

/// The limit of PagerDuty for a summary is 1024.
const TITLE_CHARS_MAX: usize = 400;

/// The end of an output that a phone shows without scrolling.
const OUTPUT_LINES_MAX: usize = 10;
const OUTPUT_CHARS_MAX: usize = 500;

/// Time after which Alertmanager resolves an alert that is not sent again. Its own 5 minutes would make an all-clear of
/// an outage of the cluster.
pub(super) const ALERT_FOR: Duration = Duration::from_secs(3600);

/// Time for which Alertmanager shows a test.
const TEST_ALERT_FOR: Duration = Duration::from_secs(300);

/// A space without width.
const NO_WIDTH: &str = "\u{200b}";

/// A message with everything that it shows.
#[derive(Clone, Debug)]
pub(super) struct Letter<'a> {
    pub(super) notice: &'a Notice,
    /// The name of the cluster.
    pub(super) cluster: &'a str,
    /// The resource name of the channel.
    pub(super) channel: &'a str,
    /// The output of its run, as far as the ledger has it.
    pub(super) output: String,
    pub(super) link: Option<String>,
}

impl Letter<'_> {
    /// The body for an incoming webhook of Slack.
    pub(super) fn slack(&self) -> Value {
        // Slack needs entities in a code block, and Mattermost would show them. Similar brackets need none.
        let output = self.last_lines().replace('<', "‹").replace('>', "›");
        let output = without_mentions(&output, NO_WIDTH).replace('`', "`\u{200b}");
        let output =
            if output.is_empty() { output } else { format!("```\n{}\n```", end(&output, OUTPUT_CHARS_MAX)) };
        let title = chat_text(&self.title()).replace("``", "`\u{200b}`");
        let head = lines([title, chat_text(&self.facts())]);
        let tail = lines([output, self.chat_step()]);
        let link = self.link.clone().unwrap_or_default();
        let room = CHAT_CHARS_MAX.saturating_sub(link.len() + 1);
        let head_room = room.saturating_sub(tail.chars().count() + 1).max(TITLE_CHARS_MAX);
        let text = lines([format!("{head:.head_room$}"), tail]);
        json!({ "text": lines([format!("{text:.room$}"), link]), "unfurl_links": false, "unfurl_media": false })
    }

    /// The body for a Workflows webhook of Microsoft Teams: an Adaptive Card. A workflow can still fail after accepting it.
    pub(super) fn teams(&self) -> Value {
        let (advice, command) = self.advice_and_command();
        let parts = [
            (self.title(), "bolder", "default"),
            (self.facts(), "default", "default"),
            (self.last_lines(), "default", "monospace"),
            (advice, "default", "default"),
            (command, "default", "monospace"),
        ];
        let mut body = Vec::new();
        for (text, weight, font) in parts {
            for (index, line) in text.lines().filter(|line| !line.is_empty()).enumerate() {
                // Upholds LETTER-1: a TextRun has no Markdown, and a mention needs an entity in the card.
                let run = json!({ "type": "TextRun", "text": line, "weight": weight, "fontType": font });
                let spacing = if index == 0 { "default" } else { "none" };
                body.push(json!({ "type": "RichTextBlock", "spacing": spacing, "inlines": [run] }));
            }
        }
        let mut card = json!({
            "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
            "type": "AdaptiveCard",
            "version": "1.2",
            "body": body,
        });
        if let Some(link) = &self.link {
            card["actions"] = json!([{ "type": "Action.OpenUrl", "title": "Open in Belfry", "url": link }]);
        }
        let attachment = json!({ "contentType": "application/vnd.microsoft.card.adaptive", "content": card });
        json!({ "type": "message", "attachments": [attachment] })
    }

    /// The body for the Events API v2 of PagerDuty.
    pub(super) fn pagerduty(&self, routing_key: &str) -> Value {
        let notice = self.notice;
        let mut event =
            json!({ "routing_key": routing_key, "dedup_key": notice.thread, "event_action": "resolve" });
        if notice.kind() != Kind::Resolved {
            event["event_action"] = "trigger".into();
            event["client"] = "Belfry".into();
            event["links"] =
                self.link.iter().map(|link| json!({ "href": link, "text": "Open in Belfry" })).collect();
            event["payload"] = json!({
                "summary": self.sentence(),
                "source": self.cluster,
                "severity": self.severity(),
                "timestamp": format_time(notice.since_unix_ms),
                "group": self.namespace(),
                "class": notice.cause,
                "custom_details": self.details(),
            });
        }
        event
    }

    /// One alert for the API v2 of Alertmanager. Its labels are the same in all messages of an incident.
    pub(super) fn alert(&self, now: UnixMillis) -> Value {
        let notice = self.notice;
        let starts_at = UnixMillis(notice.since_unix_ms).min(now);
        let ends_at = match notice.kind() {
            Kind::Opened | Kind::Updated | Kind::Reminder => now.plus(ALERT_FOR),
            Kind::Resolved => UnixMillis(notice.unix_ms).max(starts_at),
            Kind::Run
            | Kind::Dropped
            | Kind::Late
            | Kind::Outage
            | Kind::Switch
            | Kind::Paused
            | Kind::Summary => UnixMillis(notice.unix_ms).plus(ALERT_FOR),
            Kind::Test => now.plus(TEST_ALERT_FOR),
        };
        let mut alert = json!({
            "labels": {
                "alertname": "Belfry",
                "cluster": self.cluster,
                "schedule_namespace": self.namespace(),
                "channel": short(self.channel),
                "cause": notice.first_cause,
                "severity": self.severity(),
                "incident": notice.thread,
            },
            "annotations": self.details(),
            "startsAt": format_time(starts_at.0),
            "endsAt": format_time(ends_at.0),
        });
        alert["annotations"]["summary"] = self.sentence().into();
        if let Some(link) = &self.link {
            alert["generatorURL"] = link.as_str().into();
        }
        alert
    }

    /// The kind of event and the body for a webhook. `time` is that of the message, and `since` the start of its cause.
    /// `schedules` has the first five of `schedule_count`. `url` is null without `web.public_url`.
    pub(super) fn webhook(&self) -> (&'static str, Value) {
        let notice = self.notice;
        let event = match notice.kind() {
            Kind::Opened => "incident.opened",
            Kind::Updated => "incident.updated",
            Kind::Reminder => "incident.reminder",
            Kind::Resolved => "incident.resolved",
            Kind::Run => "run.ended",
            Kind::Dropped => "channel.dropped",
            Kind::Test => "channel.test",
            Kind::Summary => "channel.summary",
            Kind::Late => "deadline.missed",
            Kind::Outage => "cluster.outage",
            Kind::Switch => "owner.switched",
            Kind::Paused => "schedule.paused",
        };
        let body = json!({
            "id": notice.id,
            "event": event,
            "incident": notice.thread,
            "time": format_time(notice.unix_ms),
            "since": format_time(notice.since_unix_ms),
            "cluster": self.cluster,
            "channel": self.channel,
            "cause": notice.cause,
            "urgent": notice.urgent,
            "text": if notice.kind() == Kind::Resolved { self.whole_title() } else { notice.text.clone() },
            "schedule_count": notice.schedule_count,
            "schedules": notice.schedules,
            "run": notice.run,
            "output": self.whole_output(),
            "pause": notice.pause.as_ref().map(|pause| json!({
                "reason": pause.reason,
                "actor": pause.actor,
                "until": pause.until_unix_ms.map(format_time),
            })),
            "next_step": notice.next_step,
            "url": self.link,
        });
        (event, body)
    }

    /// The mail.
    pub(super) fn mail(&self, to: &[String]) -> Mail {
        let (advice, command) = self.advice_and_command();
        let head =
            lines([self.whole_title(), self.facts(), advice, command, self.link.clone().unwrap_or_default()]);
        Mail {
            to: to.to_vec(),
            subject: format!("[{}] {}", plain(self.cluster).replace('\n', " "), self.title()),
            body: format!("{head}\n\n{}", self.whole_output()),
            id: self.notice.id.clone(),
            thread: self.notice.thread.clone(),
            date: UNIX_EPOCH + UnixMillis(self.notice.unix_ms).since(UnixMillis(0)),
        }
    }

    /// The sentence as one line.
    fn whole_sentence(&self) -> String {
        plain(&self.notice.text).replace('\n', " ")
    }

    /// A long sentence loses its middle, because news is at its end.
    fn sentence(&self) -> String {
        let whole = self.whole_sentence();
        if whole.chars().count() <= TITLE_CHARS_MAX {
            return whole;
        }
        // A backfill can repeat work, so it must not stand without the condition before it.
        if let Some((before, _)) = whole.split_once("`belfry backfill ") {
            return format!("{before:.*}…", TITLE_CHARS_MAX - 1);
        }
        let half = TITLE_CHARS_MAX / 2;
        format!("{whole:.half$}…{}", end(&whole, half - 1))
    }

    fn title(&self) -> String {
        self.with_prefix(&self.sentence())
    }

    fn whole_title(&self) -> String {
        self.with_prefix(&self.whole_sentence())
    }

    fn with_prefix(&self, sentence: &str) -> String {
        let prefix = match self.notice.kind() {
            Kind::Updated => "Update: ",
            Kind::Reminder => "Still open: ",
            Kind::Resolved => "Resolved: ",
            Kind::Opened
            | Kind::Run
            | Kind::Dropped
            | Kind::Late
            | Kind::Outage
            | Kind::Switch
            | Kind::Paused
            | Kind::Summary
            | Kind::Test => "",
        };
        format!("{prefix}{sentence}")
    }

    /// The schedules, unless the sentence names the only one, and the age of an incident.
    fn facts(&self) -> String {
        let Notice { schedule_count, unix_ms, since_unix_ms, .. } = *self.notice;
        let until = UnixMillis(self.notice.ended_unix_ms.unwrap_or(unix_ms));
        let lasted = until.since(UnixMillis(since_unix_ms)).as_secs();
        let lasted = format_duration(Duration::from_secs(lasted));
        let age = match self.notice.kind() {
            Kind::Updated | Kind::Reminder => format!("It has lasted {lasted}."),
            Kind::Resolved => format!("It lasted {lasted}."),
            Kind::Opened
            | Kind::Run
            | Kind::Dropped
            | Kind::Late
            | Kind::Outage
            | Kind::Switch
            | Kind::Paused
            | Kind::Summary
            | Kind::Test => String::new(),
        };
        let is_named = schedule_count <= 1 && self.notice.text.contains(&self.schedules());
        lines([if is_named { String::new() } else { format!("Schedules: {}", self.schedules()) }, age])
    }

    fn schedules(&self) -> String {
        let names: Vec<_> = self.notice.schedules.iter().map(|name| short(name)).collect();
        match self.notice.schedule_count.saturating_sub(names.len() as u64) {
            0 => names.join(", "),
            more => format!("{} and {more} more", names.join(", ")),
        }
    }

    fn next_step(&self) -> String {
        let step = Some(&self.notice.next_step)
            .filter(|step| !step.is_empty() && self.notice.kind() != Kind::Resolved);
        step.map(|step| format!("Next: {}", plain(step))).unwrap_or_default()
    }

    /// The next step, and apart from it the command at its end. A shell would run the output of a command in backticks.
    fn advice_and_command(&self) -> (String, String) {
        let step = self.next_step();
        match step.strip_suffix('`').and_then(|rest| rest.rsplit_once(": `")) {
            Some((advice, command)) if !command.contains('`') => (format!("{advice}:"), command.to_owned()),
            Some(_) | None => (step, String::new()),
        }
    }

    /// Upholds LETTER-2: a shell drops the empty quotes in `invoices@''here`, and a chat sees no mention.
    fn chat_step(&self) -> String {
        let (advice, command) = self.advice_and_command();
        if command.is_empty() {
            return chat_text(&advice);
        }
        let command = without_mentions(&command, "''").replace('&', "&amp;").replace('<', "&lt;");
        format!("{} `{command}`", chat_text(&advice))
    }

    /// The parts beside the sentence, for receivers that show fields.
    fn details(&self) -> Value {
        let parts = [
            ("schedules", self.schedules()),
            ("output", self.last_lines()),
            ("next_step", plain(&self.notice.next_step)),
        ];
        parts.into_iter().filter(|(_, text)| !text.is_empty()).collect()
    }

    fn last_lines(&self) -> String {
        let output = plain(&self.output);
        let output = output.trim_end();
        let from = output.rmatch_indices('\n').nth(OUTPUT_LINES_MAX - 1).map_or(0, |(at, _)| at + 1);
        end(&output[from..], OUTPUT_CHARS_MAX).to_owned()
    }

    /// All of the output for a message about a run, as cron mails it.
    fn whole_output(&self) -> String {
        if self.notice.kind() == Kind::Run { plain(&self.output) } else { self.last_lines() }
    }

    fn severity(&self) -> &'static str {
        match self.notice.kind() {
            _ if self.notice.urgent => "critical",
            Kind::Run | Kind::Paused | Kind::Test => "info",
            Kind::Opened
            | Kind::Updated
            | Kind::Reminder
            | Kind::Resolved
            | Kind::Dropped
            | Kind::Late
            | Kind::Outage
            | Kind::Switch
            | Kind::Summary => "warning",
        }
    }

    fn namespace(&self) -> &str {
        self.channel.split('/').nth(1).unwrap_or_default()
    }
}

fn lines(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

/// The last characters of a text.
fn end(text: &str, chars_max: usize) -> &str {
    &text[text.char_indices().rev().nth(chars_max - 1).map_or(0, |(at, _)| at)..]
}

/// A text without control characters, except for line breaks and tabs.
fn plain(text: &str) -> String {
    text.replace(|each: char| each.is_control() && !matches!(each, '\n' | '\t'), "")
}

/// Upholds LETTER-1: Slack reads `<…>`.
fn chat_text(text: &str) -> String {
    without_mentions(text, NO_WIDTH).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Upholds LETTER-1: Mattermost and Discord read `@name` and `[text](address)`, which `gap` breaks. An `@` inside a word, as in
/// the name of an item, mentions no person. Discord finds `@here` and `@everyone` even there.
fn without_mentions(text: &str, gap: &str) -> String {
    let mut parts = text.split('@');
    let mut safe = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_in_word = safe.ends_with(|it: char| it.is_ascii_alphanumeric());
        safe.push('@');
        if !is_in_word || part.starts_with("here") || part.starts_with("everyone") {
            safe.push_str(gap);
        }
        safe.push_str(part);
    }
    safe.replace("](", &format!("]{gap}("))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn letter<'a>(notice: &'a Notice, output: &str) -> Letter<'a> {
        let (channel, link) =
            ("namespaces/ops/channels/team", Some("https://belfry.example.com/#/".to_owned()));
        Letter { notice, cluster: "prod", channel, output: output.to_owned(), link }
    }

    fn failing(text: &str) -> Notice {
        Notice {
            id: "7-1".into(),
            thread: "7-1".into(),
            text: text.into(),
            schedule_count: 7,
            schedules: ["a", "b"].map(|name| format!("namespaces/ops/schedules/{name}")).into(),
            next_step: "Run it again: `belfry run repeat ops/a/1`".into(),
            ..Notice::default()
        }
    }

    #[test]
    fn a_chat_gets_sentence_names_last_lines_step_and_link() {
        let (notice, output) = (failing("7 schedules fail"), (1..=12).map(|line| format!("{line}\n")));
        assert_eq!(
            letter(&notice, &output.collect::<String>()).slack()["text"],
            "7 schedules fail\nSchedules: ops/a, ops/b and 5 more\n```\n3\n4\n5\n6\n7\n8\n9\n10\n11\n12\n```\n\
             Next: Run it again: `belfry run repeat ops/a/1`\nhttps://belfry.example.com/#/"
        );
        let resolved =
            Notice { kind: Kind::Resolved.into(), unix_ms: 900_000, ended_unix_ms: Some(90_500), ..notice };
        assert_eq!(
            letter(&resolved, "").slack()["text"],
            "Resolved: 7 schedules fail\nSchedules: ops/a, ops/b and 5 more\nIt lasted 1m30s.\nhttps://belfry.example.com/#/"
        );
        assert_eq!(letter(&resolved, "").webhook().1["text"], "Resolved: 7 schedules fail");
    }

    #[test]
    fn letter_1_text_stays_text_and_within_the_limits() {
        let text =
            "<!channel> <http://example.org|x> @everyone [x](http://example.org)\r\nBcc: a@example.org\n";
        let notice = failing(&format!("```{}", text.repeat(50)));
        let letter = letter(&notice, &format!("{}```{text}", "é&".repeat(9999)));
        let chat = letter.slack()["text"].as_str().unwrap().to_owned();
        for active in ["<", ">", "@everyone", "](", "\r"] {
            assert!(!chat.contains(active), "{active}: {chat}");
        }
        assert_eq!(chat.matches("```").count(), 2, "{chat}");
        assert!(chat.chars().count() <= CHAT_CHARS_MAX && chat.ends_with("\nhttps://belfry.example.com/#/"));
        assert!(!letter.mail(&[]).subject.contains(['\r', '\n']));
        assert!(letter.pagerduty("key")["payload"]["summary"].as_str().unwrap().chars().count() <= 1024);
    }

    #[test]
    fn a_long_sentence_keeps_its_news() {
        let notice = failing(&format!("{}; ops/b is late", "é".repeat(500)));
        let mail = letter(&notice, "").mail(&[]);
        assert!(mail.body.starts_with(&notice.text));
        assert!(mail.subject.contains('…') && mail.subject.ends_with("; ops/b is late"));
    }

    #[test]
    fn a_long_sentence_shows_no_backfill_without_its_condition() {
        let (reason, range) = ("é".repeat(250), "x".repeat(160));
        let notice =
            failing(&format!("{reason}. Unless it is done, give this: `belfry backfill create {range}`"));
        assert_eq!(letter(&notice, "").title(), format!("{reason}. Unless it is done, give this: …"));
    }

    #[test]
    fn letter_2_a_command_can_be_pasted() {
        for (command, in_chat) in [
            ("belfry repair ops/invoices@globex", "belfry repair ops/invoices@globex"),
            ("belfry repair ops/invoices@everyone", "belfry repair ops/invoices@''everyone"),
            ("belfry executor --label 'a=x @ann'", "belfry executor --label 'a=x @''ann'"),
            ("belfry schedule get a > a.yaml", "belfry schedule get a > a.yaml"),
        ] {
            let notice = Notice { next_step: format!("Do it: `{command}`"), ..failing(&"&".repeat(400)) };
            let letter = letter(&notice, "in <module> a && b x@here -@ann");
            let chat = letter.slack()["text"].as_str().unwrap().to_owned();
            assert!(chat.contains(&format!("\nNext: Do it: `{in_chat}`\n")), "{chat}");
            assert!(chat.contains("\nin ‹module› a && b x@\u{200b}here -@\u{200b}ann\n"), "{chat}");
            assert!(letter.mail(&[]).body.lines().any(|line| line == command));
        }
    }

    #[test]
    fn the_alert_of_a_run_lasts_an_hour_however_often_it_is_sent() {
        let run = Notice { kind: Kind::Run.into(), ..failing("failed") };
        for now in [0, 600_000] {
            assert_eq!(letter(&run, "").alert(UnixMillis(now))["endsAt"], "1970-01-01T01:00:00Z");
        }
    }

    #[test]
    fn an_alert_keeps_its_labels_when_its_cause_changes() {
        let opened = Notice { cause: "SLOW".into(), first_cause: "SLOW".into(), ..failing("slow") };
        let resolved =
            Notice { kind: Kind::Resolved.into(), cause: "FAILING".into(), unix_ms: 9000, ..opened.clone() };
        let [first, last] = [&opened, &resolved].map(|notice| letter(notice, "").alert(UnixMillis(60_000)));
        assert_eq!(first["labels"], last["labels"]);
        assert_eq!([&first["endsAt"], &last["endsAt"]], ["1970-01-01T01:01:00Z", "1970-01-01T00:00:09Z"]);
    }
}
