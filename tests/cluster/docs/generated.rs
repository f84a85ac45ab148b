//! The parts of the manual that are written from the code. `BLESS=1` writes them.
//!
//! Upholds DOCS-6. Each part stands between `<!-- generated: NAME -->` and `<!-- end -->`.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::fs;

use belfry_server::config::Config;
use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::{Dev, family, metrics_in, root, scrape};

/// Beginnings of the sentence that gives a field's default.
const DEFAULTS: [&str; 3] = ["Unset", "Empty", "0:"];

fn check(page: &str, name: &str, expected: &str) {
    let path = root().join("docs").join(page);
    let (text, begin) = (fs::read_to_string(&path).unwrap(), format!("<!-- generated: {name} -->\n"));
    let (head, rest) = text.split_once(&begin).unwrap();
    let (found, tail) = rest.split_once("<!-- end -->").unwrap();
    if std::env::var_os("BLESS").is_some() {
        fs::write(&path, format!("{head}{begin}{expected}<!-- end -->{tail}")).unwrap();
    } else {
        assert_eq!(found, expected, "{page}: DOCS-6: run this test with BLESS=1");
    }
}

fn sentences(text: &str) -> Vec<String> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    text.split_inclusive(". ").map(|sentence| sentence.trim_end().to_owned()).collect()
}

/// The comments of the API's contract.
struct Comments(HashMap<(String, Vec<i32>), String>);

impl Comments {
    fn of(&self, file: &FileDescriptor, path: &[i32]) -> Vec<String> {
        let comment = self.0.get(&(file.name().to_owned(), path.to_vec()));
        comment.map(|text| sentences(text)).unwrap_or_default()
    }

    /// A list of the values of an enum, each with the first sentence of its comment.
    fn values(&self, name: &str) -> String {
        let values = belfry_proto::descriptors().get_enum_by_name(name).unwrap();
        let mut list = String::new();
        for value in values.values().filter(|value| value.number() != 0) {
            let comment = self.of(&values.parent_file(), value.path());
            let meaning = comment.first().map(|sentence| format!(": {sentence}")).unwrap_or_default();
            _ = writeln!(list, "- `{}`{meaning}", value.name());
        }
        list
    }

    /// An outline of the fields that a user sets. A message that is among `shown` is not spelled out again.
    fn outline(&self, message: &MessageDescriptor, depth: usize, shown: &mut Vec<String>) -> String {
        let mut text = String::new();
        for field in message.fields().filter(is_input) {
            let comment = self.of(&message.parent_file(), field.path());
            let is_default = |sentence: &&String| DEFAULTS.iter().any(|begin| sentence.starts_with(begin));
            let mut said: Vec<_> =
                comment.iter().take(1).chain(comment.iter().skip(1).filter(is_default)).cloned().collect();
            said.retain(|sentence| !sentence.contains("feature level"));
            let mut below = String::new();
            match field.kind() {
                Kind::Enum(values) => {
                    let names: Vec<_> =
                        values.values().skip(1).map(|value| value.name().to_owned()).collect();
                    said.push(names.join(", "));
                }
                Kind::Message(inner) if !field.is_map() && inner.package_name() == "belfry.v1" => {
                    if !shown.iter().any(|name| name == inner.name()) {
                        shown.push(inner.name().to_owned());
                        below = self.outline(&inner, depth + 1, shown);
                    }
                }
                _plain => {}
            }
            let (indent, list) = ("  ".repeat(depth), if field.is_list() { "[]" } else { "" });
            let line = format!(
                "{indent}{:width$} {}",
                format!("{}{list}", field.name()),
                said.join(" "),
                width = 26 - indent.len()
            );
            _ = write!(text, "{}\n{below}", line.trim_end());
        }
        text
    }
}

fn is_input(field: &FieldDescriptor) -> bool {
    let option = belfry_proto::descriptors().get_extension_by_name("belfry.v1.field").unwrap();
    let options = field.options();
    let marks = options.get_extension(&option);
    let is_marked = |mark| marks.as_message().unwrap().get_field_by_name(mark).unwrap().as_bool().unwrap();
    !is_marked("output_only") && field.name() != "etag"
}

/// The metrics that the alerts and the dashboard use, and those of single schedules, each with the first sentence of its help.
fn metrics() -> String {
    let read = |file| fs::read_to_string(root().join("deploy/observability").join(file)).unwrap();
    let alerts = read("alerts.yaml");
    let used: Vec<_> = metrics_in(&alerts).map(family).collect();
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    let text = scrape(&dev.admin);
    dev.stop();
    let helps = text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
    let helps =
        helps.filter(|(name, _)| used.contains(&family(name)) || name.starts_with("belfry_schedule_"));
    let mut lines: Vec<_> =
        helps.map(|(name, help)| format!("- `{name}`: {}\n", sentences(help)[0])).collect();
    lines.sort();
    lines.concat()
}

#[test]
fn the_keys_of_the_configuration_are_current() {
    check("configuration.md", "keys", &format!("```toml\n{}```\n", Config::reference()));
}

#[test]
fn the_fields_of_a_schedule_are_current() {
    let schedule = belfry_proto::descriptors().get_message_by_name("belfry.v1.Schedule").unwrap();
    let outline = Comments(belfry_proto::comments()).outline(&schedule, 0, &mut Vec::new());
    check("fields.md", "fields", &format!("```text\n{outline}```\n"));
}

#[test]
fn the_states_and_metrics_are_current() {
    let comments = Comments(belfry_proto::comments());
    for (part, name) in [("states", "Run.State"), ("reasons", "Run.Reason"), ("problems", "Concern.Cause")] {
        check("states.md", part, &comments.values(&format!("belfry.v1.{name}")));
    }
    check("states.md", "metrics", &metrics());
}
