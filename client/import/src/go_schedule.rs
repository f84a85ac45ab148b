//! Reads schedules in the syntax of robfig/cron, which Kubernetes and Dkron share: an optional zone, then
//! fields or a word that begins with `@`.

use std::time::Duration;

use belfry_timing::foreign::robfig::{Schedule, Seconds};

use super::dialect::{self, Source};
use super::plan::{Remarks, Rule, When};

/// The text of a schedule, with everything else that decides its fires.
pub(super) struct GoSchedule<'a> {
    /// The path of its field.
    pub(super) field: &'a str,
    pub(super) text: &'a str,
    pub(super) seconds: Seconds,
    /// An instant at which `@every` fires at the source.
    pub(super) anchor: Option<i64>,
}

/// The origin of a schedule's zone.
pub(super) enum Zone<'a> {
    /// The source or a flag names the zone.
    Known(&'a str),
    /// The zone is that of the machine that runs the other scheduler.
    Machine,
}

impl GoSchedule<'_> {
    /// The fires at the source and in Belfry. `unknown` is the remark on a zone that the source does not
    /// name.
    pub(super) fn when(&self, zone: &Zone<'_>, unknown: &str, remarks: &mut Remarks) -> Result<When, String> {
        let refuse = |why: String| format!("{}: {why}", self.field);
        let (expression, rule) = match Schedule::parse(self.text, self.seconds).map_err(refuse)? {
            Schedule::Every(every) => return self.every(every, remarks),
            Schedule::Cron(expression, rule) => (expression, rule),
        };
        let zone = match zone {
            Zone::Known(zone) => *zone,
            Zone::Machine => {
                remarks.change("zone", unknown);
                "UTC"
            }
        };
        let tz = belfry_timing::TimeZone::parse(zone).map_err(|error| refuse(error.to_string()))?;
        let written = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        if rule != written && rule.replace('*', "?") != written.replace('*', "?") {
            remarks.note(format!("`{written}` is written `{rule}`, which has the same fires here"));
        }
        let source = dialect::zone(tz.name()).map(|zone| Source::Robfig(expression, zone));
        Ok(When {
            rule: Rule::Cron(rule),
            time_zone: tz.name().to_owned(),
            source,
            start: None,
            end: None,
            spread: None,
        })
    }

    /// Translates `@every`: whole seconds from an anchor, which becomes the phase.
    fn every(&self, every: Duration, remarks: &mut Remarks) -> Result<When, String> {
        let every_millis =
            i64::try_from(every.as_millis()).map_err(|_too_long| format!("{}: too long", self.field))?;
        let anchor = self.anchor.map(|anchor| anchor.div_euclid(1000) * 1000);
        if anchor.is_none() {
            let meaning =
                "there it counts from when the schedule was created or its scheduler started; here from 1970";
            remarks.change(self.field, meaning);
        }
        let phase = anchor.unwrap_or(0).rem_euclid(every_millis);
        Ok(When {
            rule: Rule::Every { every, phase: Duration::from_millis(phase.unsigned_abs()) },
            time_zone: "UTC".to_owned(),
            source: anchor.map(|anchor| Source::Every { every_millis, anchor }),
            start: None,
            end: None,
            spread: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_keep_their_phase() {
        let text = "@every 1h30m";
        let schedule =
            GoSchedule { field: "f", text, seconds: Seconds::None, anchor: Some(5_400_000 * 7 + 61_500) };
        let mut remarks = Remarks::default();
        let when = schedule.when(&Zone::Machine, "", &mut remarks).unwrap();
        match when.rule {
            Rule::Every { every, phase } => assert_eq!((every.as_secs(), phase.as_secs()), (5400, 61)),
            Rule::Cron(_) | Rule::At(_) | Rule::Declared(_) => panic!("not an interval"),
        }
        assert_eq!(remarks, Remarks::default());
    }
}
