//! Writes the table of all figures, as a pure function of the measurements.

use std::fmt::Write as _;

use crate::machine::Machine;

/// The target for a figure.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Asked {
    /// The figure may be at most this.
    AtMost(f64),
    /// The figure must be at least this.
    AtLeast(f64),
    /// There is no target: the figure explains others.
    Nothing,
}

/// One line: a scenario and one of its figures.
#[derive(Clone, PartialEq, Debug)]
pub struct Row {
    /// The scenario, with its size.
    pub scenario: String,
    /// The name of the figure.
    pub figure: &'static str,
    /// The unit of the figure.
    pub unit: &'static str,
    /// The target for the figure.
    pub asked: Asked,
    /// The measured value, or `None` if it could not be measured (FIGURES-3).
    pub seen: Option<f64>,
    /// The reason why the scenario failed, if it did (FIGURES-1).
    pub problem: Option<String>,
}

/// The content of the page.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The machine that was used.
    pub machine: Machine,
    /// The date, in UTC.
    pub date: String,
    /// The sizes: `full` or `quick`.
    pub sizes: String,
    /// The baseline, or the reason why there is none.
    pub baseline: String,
    /// The figures, in order.
    pub rows: Vec<Row>,
}

/// The median: the middle value, or the mean of the two in the middle. `None` for an empty list.
pub fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let upper = *sorted.get(sorted.len() / 2)?;
    let lower = sorted[(sorted.len() - 1) / 2];
    Some(f64::midpoint(lower, upper))
}

/// The machine, and a line for each figure.
pub fn figures(report: &Report) -> String {
    let Report { machine, date, sizes, baseline, rows } = report;
    let mut text = String::new();
    let facts = [
        ("measured", date.clone()),
        ("sizes", sizes.clone()),
        ("machine", format!("{}; {}", machine.cpu, machine.memory)),
        ("kernel", format!("{}; data on {}", machine.kernel, machine.disk)),
        ("load before", machine.load.clone()),
        ("Belfry", machine.belfry.clone()),
        ("baseline", baseline.clone()),
    ];
    text.push_str("| | |\n|---|---|\n");
    for (name, value) in facts {
        _ = writeln!(text, "| {name} | {value} |");
    }
    text.push_str("\n| scenario | figure | asked | seen | ratio | |\n|---|---|---|---|---|---|\n");
    for row in rows {
        text.push_str(&line(row));
    }
    let failed = |row: &Row| Some(format!("- {}: {}\n", row.scenario, row.problem.as_ref()?));
    let mut problems: Vec<_> = rows.iter().filter_map(failed).collect();
    // Rows of one scenario follow one another and have the same problem.
    problems.dedup();
    if !problems.is_empty() {
        _ = write!(text, "\nFailed:\n\n{}", problems.concat());
    }
    text
}

fn line(row: &Row) -> String {
    let Row { scenario, figure, unit, asked, seen, problem } = row;
    let limit = match asked {
        Asked::AtMost(limit) => format!("≤ {} {unit}", number(*limit)),
        Asked::AtLeast(limit) => format!("≥ {} {unit}", number(*limit)),
        Asked::Nothing => String::new(),
    };
    let shown = seen.map_or("not measured".to_owned(), |seen| format!("{} {unit}", number(seen)));
    let ratio = match (asked, seen) {
        (Asked::AtMost(limit) | Asked::AtLeast(limit), Some(seen)) => format!("{:.2}", seen / limit),
        (Asked::Nothing, _) | (_, None) => String::new(),
    };
    let verdict = match (problem, asked, seen) {
        (Some(_), _, _) => "**failed**",
        (None, Asked::AtMost(limit), Some(seen)) if seen > limit => "missed",
        (None, Asked::AtLeast(limit), Some(seen)) if seen < limit => "missed",
        (None, Asked::Nothing, _) | (None, _, None) => "",
        (None, Asked::AtMost(_) | Asked::AtLeast(_), Some(_)) => "met",
    };
    format!("| {scenario} | {figure} | {limit} | {shown} | {ratio} | {verdict} |\n")
}

/// Formats a number with three digits, or as a whole one with blanks between thousands.
pub(crate) fn number(value: f64) -> String {
    if value.abs() < 100.0 {
        let digits = if value.abs() < 10.0 { 2 } else { 1 };
        let text = format!("{value:.digits$}");
        return text.trim_end_matches('0').trim_end_matches('.').to_owned();
    }
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(' ');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(asked: Asked, seen: Option<f64>) -> Row {
        let scenario = "storm".to_owned();
        Row { scenario, figure: "last begin", unit: "ms", asked, seen, problem: None }
    }

    #[test]
    fn a_line_says_what_was_asked_and_what_was_seen() {
        for (asked, seen, expected) in [
            (
                Asked::AtMost(1200.0),
                Some(600.0),
                "| storm | last begin | ≤ 1 200 ms | 600 ms | 0.50 | met |\n",
            ),
            (
                Asked::AtMost(50.0),
                Some(75.25),
                "| storm | last begin | ≤ 50 ms | 75.2 ms | 1.50 | missed |\n",
            ),
            (Asked::AtLeast(2.0), Some(1.0), "| storm | last begin | ≥ 2 ms | 1 ms | 0.50 | missed |\n"),
            (Asked::AtLeast(2.0), None, "| storm | last begin | ≥ 2 ms | not measured |  |  |\n"),
            (Asked::Nothing, Some(1_234_567.0), "| storm | last begin |  | 1 234 567 ms |  |  |\n"),
        ] {
            assert_eq!(line(&row(asked, seen)), expected);
        }
    }

    #[test]
    fn the_median_of_two_is_between_them() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[3.0, 1.0]), Some(2.0));
    }

    #[test]
    fn a_missed_run_fails_however_fast_it_was_and_is_told_once() {
        let failed = Row { problem: Some("1 was missed".to_owned()), ..row(Asked::AtMost(5.0), Some(1.0)) };
        assert!(line(&failed).ends_with("| **failed** |\n"));
        let report = Report { rows: vec![failed.clone(), failed], ..Report::default() };
        let figures = figures(&report);
        assert_eq!(figures.matches("- storm: 1 was missed\n").count(), 1, "{figures}");
    }
}
