//! Draws rates as horizontal bars in SVG, as a pure function of the measurements.
//!
//! The picture has its own background, so it is readable even on a page whose theme differs from that of the system.

use std::fmt::Write as _;

use crate::page::{median, number};

/// Measures in pixels. The room to the right of the longest bar is for its number.
const WIDTH: usize = 720;
const BARS_LEFT: usize = 200;
const BARS_TOP: usize = 72;
const BAR_LENGTH_MAX: f64 = 430.0;
const ROW_HEIGHT: usize = 40;

const STYLE: &str = "
svg { font: 14px system-ui, sans-serif }
text { fill: #1f2328 } line { stroke: #1f2328 } rect { fill: #afb8c1 } .first { fill: #54aeff } .paper { fill: #fff }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } line { stroke: #e6edf3 } rect { fill: #57606a } .first { fill: #1f6feb } .paper { fill: #0d1117 }
}
";

/// A bar for the median of each list of rounds, from zero, and a line over their range. The first bar is highlighted.
/// Texts must be valid in XML. `None` if a bar was not measured (FIGURES-3).
pub fn bars(title: &str, bars: &[(&str, &[f64])]) -> Option<String> {
    let highest = bars.iter().flat_map(|(_, rounds)| rounds.iter().copied()).reduce(f64::max)?;
    let length = |value: f64| (value / highest * BAR_LENGTH_MAX).round();
    let height = BARS_TOP + bars.len() * ROW_HEIGHT + 4;
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">
<title>{title}</title>
<style>{STYLE}</style>
<rect class="paper" width="100%" height="100%" rx="6"/>
<text x="16" y="28" font-size="16" font-weight="600">{title}</text>
<text x="16" y="50" font-size="13">Longer is better. Bars show the median, and lines the range of all rounds.</text>
"#
    );
    for (row, (name, rounds)) in bars.iter().enumerate() {
        let middle = median(rounds)?;
        let from = length(rounds.iter().copied().reduce(f64::min)?);
        let to = length(rounds.iter().copied().reduce(f64::max)?);
        _ = writeln!(
            svg,
            r#"<g transform="translate({BARS_LEFT} {top})">
  <text x="-12" y="19" text-anchor="end">{name}</text>
  <rect class="{class}" width="{width}" height="28"/>
  <line x1="{from}" x2="{to}" y1="14" y2="14"/>
  <text x="{to}" dx="8" y="19">{value}</text>
</g>"#,
            top = BARS_TOP + row * ROW_HEIGHT,
            class = if row == 0 { "first" } else { "other" },
            width = length(middle),
            value = number(middle),
        );
    }
    svg.push_str("</svg>\n");
    Some(svg)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_show_medians_on_one_scale() {
        let svg = bars("Runs", &[("ours", &[4300.0, 1000.0, 2000.0]), ("theirs", &[500.0])]).unwrap();
        for part in [r#""first" width="200""#, r#"x1="100" x2="430""#, ">2 000<", r#""other" width="50""#] {
            assert!(svg.contains(part), "{part} is not in {svg}");
        }
    }

    #[test]
    fn figures_3_there_is_no_chart_with_a_missing_bar() {
        assert_eq!(bars("Runs", &[("ours", &[1.0]), ("theirs", &[])]), None);
    }
}
