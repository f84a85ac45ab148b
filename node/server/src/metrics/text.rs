//! The formats of a scrape. Samples have the same names, labels and values in both. Only OpenMetrics has exemplars.
//! Prometheus keeps exemplars only with `--enable-feature=exemplar-storage`.

use std::fmt::Write as _;

/// A format of the text of a scrape.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// The text format of Prometheus, which every tool reads.
    Classic,
    /// OpenMetrics.
    OpenMetrics,
}

impl Format {
    /// The format for a request with this header `Accept`: OpenMetrics only if the header names it.
    pub fn of(accept: &str) -> Self {
        if accept.to_ascii_lowercase().contains("application/openmetrics-text") {
            Self::OpenMetrics
        } else {
            Self::Classic
        }
    }

    /// The header `Content-Type`.
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Classic => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Writes the text of the encoder, which is OpenMetrics, in this format.
    pub(super) fn write(self, open_metrics: String) -> String {
        match self {
            Self::Classic => classic(&open_metrics),
            Self::OpenMetrics => open_metrics,
        }
    }
}

/// Names each family as its samples are named. OpenMetrics leaves out the ending of counters and infos there.
fn classic(open_metrics: &str) -> String {
    let mut text = String::with_capacity(open_metrics.len());
    let mut help = "";
    for line in open_metrics.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            help = rest.split_once(' ').map_or("", |(_, help)| help);
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').unwrap_or((rest, "unknown"));
            let (ending, kind) = match kind {
                "counter" => ("_total", "counter"),
                "info" => ("_info", "gauge"),
                "unknown" => ("", "untyped"),
                kind => ("", kind),
            };
            _ = writeln!(text, "# HELP {name}{ending} {help}\n# TYPE {name}{ending} {kind}");
        } else if !line.starts_with('#') {
            text.push_str(without_exemplar(line));
            text.push('\n');
        }
    }
    text
}

/// Removes the exemplar behind the value of a sample. A value of a label may look like one.
fn without_exemplar(line: &str) -> &str {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let begins = |(_, byte): &(usize, u8)| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ => {}
        }
        *byte == b'#' && !is_quoted
    };
    let found = line.bytes().enumerate().find(begins);
    found.map_or(line, |(at, _)| line[..at].trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_metrics_is_for_those_who_ask_for_it() {
        let prometheus = "application/openmetrics-text;version=1.0.0;q=0.6,text/plain;version=0.0.4;q=0.5";
        assert_eq!(Format::of(prometheus), Format::OpenMetrics);
        for accept in ["", "*/*", "text/plain;version=0.0.4"] {
            assert_eq!(Format::of(accept), Format::Classic, "{accept}");
        }
    }

    #[test]
    fn families_are_named_as_their_samples() {
        let open = "\
# HELP runs Runs.
# TYPE runs counter
runs_total{state=\"A # b\"} 1
runs_total{state=\"\\\"# b\"} 1 # {trace_id=\"1\"} 1.0 1700000000.5
# HELP build Release.
# TYPE build info
build_info{version=\"1\"} 1
# HELP taken_seconds Time.
# TYPE taken_seconds histogram
# UNIT taken_seconds seconds
taken_seconds_sum 0.5
# EOF
";
        let expected = "\
# HELP runs_total Runs.
# TYPE runs_total counter
runs_total{state=\"A # b\"} 1
runs_total{state=\"\\\"# b\"} 1
# HELP build_info Release.
# TYPE build_info gauge
build_info{version=\"1\"} 1
# HELP taken_seconds Time.
# TYPE taken_seconds histogram
taken_seconds_sum 0.5
";
        assert_eq!(Format::Classic.write(open.to_owned()), expected);
        assert_eq!(Format::OpenMetrics.write(open.to_owned()), open);
    }
}
