//! `belfry import systemd` against the real `systemd-analyze calendar`, for seeded expressions. Both refuse the same ones.
//! The others fire at the same instants, except for the differences that the import reports. The variable
//! `BELFRY_TEST_SEED` draws other expressions.
//!
//! Needs systemd and tzdata.

use std::collections::BTreeSet;
use std::process::Command;

use belfry_tests::binary;
use serde_json::Value;

/// Zones, each with an instant shortly before an odd day. None lies in a repeated hour, where a timer that starts anew
/// fires a second time.
const PLACES: [(&str, &str); 6] = [
    ("UTC", "2028-02-27T22:10:00Z"),
    ("Europe/Berlin", "2027-03-27T23:40:00Z"),
    ("Europe/Berlin", "2027-10-30T23:40:00Z"),
    ("America/New_York", "2027-03-13T12:00:00Z"),
    ("Africa/Cairo", "2027-04-29T19:00:00Z"),
    ("Asia/Kolkata", "2027-12-30T10:00:00Z"),
];
const EXPRESSIONS_EACH: usize = 80;

/// Expressions that people write, and mistakes that they make.
const WRITTEN: &str = "minutely|hourly|daily|weekly|monthly|quarterly|semiannually|yearly|Daily UTC|*:0/15|6,18:00|2:30|\
    Mon-Fri 9:00|monday|Sat,|37-03-05|Fri *-*~07/1|*-02-29|3:00 Asia/Tokyo|@1900000000|*:*:0/20|Fri *-*-13 *:*|\
    *:*/5|Fri..Mon|17..9:00|24:00|daily 03:00|3:00 +01:00|5min|0 3 * * *|*-*~29|*:50/20";

struct Dice(u64);

impl Dice {
    fn roll(&mut self, first: u64, last: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        first + (self.0 >> 33) % (last - first + 1)
    }

    /// `*` in `stars` of ten cases, or else a list.
    fn field(&mut self, stars: u64, first: u64, last: u64) -> String {
        if self.roll(0, 9) < stars {
            return "*".to_owned();
        }
        let items = (0..self.roll(1, 2)).map(|_| {
            let start = self.roll(first, last);
            let (end, step) = (self.roll(start, last), self.roll(1, (last - first) / 3 + 1));
            match self.roll(0, 6) {
                0 => format!("{start}..{end}"),
                1 => format!("{start}..{end}/{step}"),
                2 => format!("{start}/{step}"),
                _ => format!("{start:02}"),
            }
        });
        items.collect::<Vec<_>>().join(",")
    }

    fn expression(&mut self) -> String {
        let weekdays = ["Mon ", "Sat,Sun ", "tue..THURSDAY ", "Mon..Wed,Sun ", "", "", "", "", ""]
            [self.roll(0, 8) as usize];
        let date = match self.roll(0, 5) {
            0 => format!("{}-{}-{} ", self.field(3, 2029, 2040), self.field(5, 1, 12), self.field(3, 1, 28)),
            // A fault of systemd 252: behind `~`, each item of a list lowers the greatest day by 3.
            1 => format!("{}~{} ", self.field(5, 1, 12), self.field(0, 1, 25)),
            2 => format!("*-{}-{} ", self.field(5, 1, 12), self.field(2, 1, 29)),
            _ => String::new(),
        };
        let hours = if self.roll(0, 1) == 0 { self.field(2, 0, 3) } else { self.field(2, 0, 23) };
        let seconds = if self.roll(0, 4) == 0 { format!(":{}", self.roll(0, 59)) } else { String::new() };
        format!("{weekdays}{date}{hours}:{}{seconds}", self.field(1, 0, 59))
    }
}

/// The first fires by systemd, none if it refuses the expression. `None` stands for two faults of systemd 252: with `~` it
/// may change to the second pass of a repeated hour, and some steps of hours send its search round a missing midnight.
fn oracle(expression: &str, zone: &str, from: &str) -> Option<Vec<String>> {
    if expression.contains('~') && from.starts_with("2027-10-30") {
        return None;
    }
    let base = format!("--base-time={}", from.replace('T', " ").replace('Z', " UTC"));
    let mut command = Command::new("systemd-analyze");
    let output =
        command.env("TZ", zone).args(["calendar", "--iterations=5", &base, expression]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let fires =
        text.lines().filter(|line| !line.contains("form:")).filter_map(|line| line.strip_suffix(" UTC"));
    let fires = fires.map(|line| line[line.len() - 19..].replace(' ', "T") + "Z");
    (!String::from_utf8_lossy(&output.stderr).contains("Infinite loop")).then(|| fires.collect())
}

#[test]
fn timers_fire_as_systemd_says_or_the_import_reports_the_difference() {
    Command::new("systemd-analyze")
        .arg("--version")
        .output()
        .expect("it needs systemd-analyze: apt-get install systemd");
    let mut dice = Dice(std::env::var("BELFRY_TEST_SEED").map_or(1, |seed| seed.parse().unwrap()));
    let (mut wrong, mut agreed, mut reported) = (Vec::new(), 0, 0);
    for (zone, from) in PLACES {
        let drawn = (0..EXPRESSIONS_EACH).map(|_| dice.expression());
        let expressions: Vec<String> = WRITTEN.split('|').map(str::to_owned).chain(drawn).collect();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("work.service"), "[Service]\nExecStart=true\n").unwrap();
        for (index, expression) in expressions.iter().enumerate() {
            let timer = format!("[Timer]\nOnCalendar={expression}\nUnit=work.service\n");
            std::fs::write(folder.path().join(format!("{index}.timer")), timer).unwrap();
        }
        let mut import = Command::new(binary::belfry().unwrap());
        import.args(["import", "systemd", "--tz", zone, "--from", from, "-o", "json"]).arg(folder.path());
        let report: Value = serde_json::from_slice(&import.output().unwrap().stdout).unwrap();
        for (index, expression) in expressions.iter().enumerate() {
            let mut plans = report["schedules"].as_array().unwrap().iter();
            let plan = plans.find(|plan| plan["place"] == format!("{index}.timer"));
            let Some(fires) = oracle(expression, zone, from) else { continue };
            let there = Some(fires).filter(|fires| !fires.is_empty());
            let (Some(plan), Some(there)) = (plan, &there) else {
                if plan.is_some() || there.is_some() {
                    wrong.push(format!("{expression} in {zone}: {there:?} there, {plan:?} here"));
                }
                continue;
            };
            let list = |key: &str| plan[key].as_array().unwrap().iter();
            let next: Vec<&str> = list("next").map(|at| at.as_str().unwrap()).collect();
            let only = |side| list("differences").filter_map(move |difference| difference[side].as_str());
            let here = next.iter().copied().filter(|at| !only("here").any(|extra| extra == *at));
            let until = next.get(4).copied().unwrap_or("9");
            let expected = BTreeSet::from_iter(there.iter().map(String::as_str).filter(|at| *at <= until));
            if BTreeSet::from_iter(here) != expected || only("there").next().is_some() {
                wrong.push(format!("{expression} in {zone} from {from}: {there:?} there, {next:?} here"));
            }
            *if next == *there { &mut agreed } else { &mut reported } += 1;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(agreed > 400 && reported > 5, "{agreed} agreed, {reported} differed as reported");
}
