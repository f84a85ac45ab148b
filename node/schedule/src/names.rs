//! Segments of resource names, and all other names that users give.

use thiserror::Error;

/// Stands for all in lists, so that nothing can have it as its name.
pub const WILDCARD: &str = "-";

/// The reason why a text is no name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SegmentError {
    /// It is too long.
    #[error("the {part} has {bytes} bytes: at most {max} are accepted")]
    TooLong {
        /// The part of a name.
        part: &'static str,
        /// Its length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// It has other characters.
    #[error(
        "the {part} `{text}` may have letters, digits, `-`, `_` and `.` only, and neither be `-` nor begin with `.`{}",
        suggestion(text)
    )]
    Characters {
        /// The part of a name.
        part: &'static str,
        /// As given, cut if it is long.
        text: String,
    },
}

/// Checks a name, or one segment of it, of at most `max` bytes.
///
/// # Errors
/// Says which part is wrong, and which characters are accepted.
pub fn check_segment(part: &'static str, text: &str, max: usize) -> Result<(), SegmentError> {
    if text.len() > max {
        return Err(SegmentError::TooLong { part, bytes: text.len(), max });
    }
    if !is_name(text) {
        return Err(SegmentError::Characters { part, text: text.chars().take(80).collect() });
    }
    Ok(())
}

/// The end of a refusal, with the nearest valid name. Empty if replacing characters does not give one.
fn suggestion(text: &str) -> String {
    let name = text.replace(|letter| !fits(letter), "-");
    match name != text && is_name(&name) {
        true => format!(": replace the other characters, as in `{name}`"),
        false => String::new(),
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text != WILDCARD && !text.starts_with('.') && text.chars().all(fits)
}

fn fits(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.')
}

/// The resource name of a calendar.
pub fn calendar_name(namespace: &str, id: &str) -> String {
    format!("namespaces/{namespace}/calendars/{id}")
}

/// The last segment of a resource name.
pub fn last(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// The namespace in a resource name; empty when there is none.
pub fn namespace_of(name: &str) -> &str {
    name.strip_prefix("namespaces/").and_then(|rest| rest.split('/').next()).unwrap_or("")
}

/// Kinds of objects that have names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the variants say all")]
pub enum Noun {
    Namespace,
    Pool,
    Account,
    Calendar,
    Channel,
    Owner,
    Schedule,
    Run,
    Backfill,
    Repair,
}

impl Noun {
    /// The collections in its resource name, the outermost first.
    fn collections(self) -> &'static [&'static str] {
        match self {
            Self::Namespace => &["namespaces"],
            Self::Pool => &["pools"],
            Self::Account => &["accounts"],
            Self::Calendar => &["namespaces", "calendars"],
            Self::Channel => &["namespaces", "channels"],
            Self::Owner => &["namespaces", "owners"],
            Self::Schedule => &["namespaces", "schedules"],
            Self::Run => &["namespaces", "schedules", "runs"],
            Self::Backfill => &["namespaces", "schedules", "backfills"],
            Self::Repair => &["namespaces", "repairs"],
        }
    }

    /// The forms of a name that are accepted, for error messages.
    fn forms(self) -> &'static str {
        match self {
            Self::Namespace => "a namespace: write NAME or namespaces/NAME",
            Self::Pool => "a pool: write NAME or pools/NAME",
            Self::Account => "an account: write NAME or accounts/NAME",
            Self::Calendar => "a calendar: write NAME, NAMESPACE/NAME or namespaces/NAMESPACE/calendars/NAME",
            Self::Channel => "a channel: write NAME, NAMESPACE/NAME or namespaces/NAMESPACE/channels/NAME",
            Self::Owner => "an owner: write NAME, NAMESPACE/NAME or namespaces/NAMESPACE/owners/NAME",
            Self::Schedule => "a schedule: write NAME, NAMESPACE/NAME or namespaces/NAMESPACE/schedules/NAME",
            Self::Run => {
                "a run: write SCHEDULE/RUN or NAMESPACE/SCHEDULE/RUN as `belfry run list` shows it, or its resource name"
            }
            Self::Repair => {
                "a repair: write ID or NAMESPACE/ID as `belfry repairs list` shows it, or its resource name"
            }
            Self::Backfill => {
                "a backfill: write SCHEDULE/NUMBER or NAMESPACE/SCHEDULE/NUMBER as `belfry backfill list` shows it, or its resource name"
            }
        }
    }

    /// The resource name for a typed name. `namespace` applies to names without one.
    pub fn resource_name(self, namespace: &str, typed: &str) -> Result<String, String> {
        let collections = self.collections();
        let parts: Vec<&str> = typed.split('/').collect();
        if parts.len() == 2 * collections.len() && parts.iter().step_by(2).eq(collections) {
            return Ok(typed.to_owned());
        }
        let usual = (parts.len() + 1 == collections.len()).then_some(namespace);
        let ids: Vec<&str> = usual.into_iter().chain(parts).collect();
        let last = ids[ids.len() - 1];
        let is_other = match self {
            // SCHEDULE/RUN looks like NAMESPACE/SCHEDULE.
            Self::Schedule => usual.is_none() && is_run_id(last),
            Self::Backfill => last.parse::<u64>().is_err(),
            Self::Repair => !is_run_id(last),
            Self::Account
            | Self::Calendar
            | Self::Channel
            | Self::Namespace
            | Self::Owner
            | Self::Pool
            | Self::Run => false,
        };
        if ids.len() != collections.len() || ids.contains(&"") || is_other {
            return Err(format!("{typed:?} is not the name of {}", self.forms()));
        }
        let pairs: Vec<String> =
            collections.iter().zip(ids).map(|(word, id)| format!("{word}/{id}")).collect();
        Ok(pairs.join("/"))
    }
}

/// Ids of runs begin with an instant: `20261123T020000Z`, `20261123T020000.5Z-manual`.
fn is_run_id(text: &str) -> bool {
    let form = b"00000000T000000";
    let has_form =
        |(byte, form): (&u8, &u8)| if *form == b'0' { byte.is_ascii_digit() } else { byte == form };
    let Some((second, rest)) = text.split_at_checked(form.len()) else { return false };
    let fraction = |letter: char| letter == '.' || letter.is_ascii_digit();
    second.as_bytes().iter().zip(form).all(has_form) && rest.trim_start_matches(fraction).starts_with('Z')
}
