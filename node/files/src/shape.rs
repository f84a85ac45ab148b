//! Limits on the shape of a text. Without them a small file can take minutes or gigabytes to read.
//!
//! - NESTING-1: the check builds no values, and stops at the first excess.
//! - NESTING-2: serde_yaml_ng gets only documents that were checked to their end. It scans a whole document before it
//!   looks at the depth, in a time that grows with the square of the depth.

use std::collections::BTreeMap;
use std::io::BufReader;

use libyaml_safer::{Encoding, EventData, Parser};
use serde::de::{DeserializeOwned, Error as _};
use serde_yaml_ng::Deserializer;

/// Levels of lists and mappings. Manifests of Kubernetes have some 15, and the parsers give up at 128.
const DEPTH_MAX: usize = 100;
/// Values of one file. An export as large as a file may be has fewer.
const VALUES_MAX: u64 = 10_000_000;
/// Bytes that aliases and variables may add to all files of a command: a kilobyte for each of 100 000 schedules.
const COPIED_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// Bytes of a value in memory, besides its text.
const VALUE_BYTES: u64 = 64;
/// `%TAG` directives of one file. The parser compares each with all others.
const DIRECTIVES_MAX: usize = 1000;

/// A limit that a text exceeds. The message follows the name of the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {limit}")]
pub struct Excess {
    line: usize,
    limit: Limit,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Limit {
    #[error("is nested more than {DEPTH_MAX} levels deep: look for brackets that are not closed")]
    Depth,
    #[error("brings the file to more than {VALUES_MAX} values: split it")]
    Values,
    #[error("brings the copies made by {0} to more than {1} bytes: use fewer or smaller ones")]
    Copies(&'static str, u64),
    #[error("has an alias of `{0}` inside that anchor, which never ends: take it out")]
    Cycle(String),
    #[error("has an anchor after `{0}` was defined twice: give each anchor a name of its own")]
    Redefined(String),
    #[error("brings the file to more than {DIRECTIVES_MAX} `%TAG` directives: take them out")]
    Directives,
}

/// Checks the texts of one command, which share the limit on copies.
#[derive(Debug, Default)]
pub struct Shape {
    copies: Copies,
}

impl Shape {
    /// A check with a limit of its own on the bytes of copies.
    pub fn with_copies_max(bytes_max: u64) -> Self {
        Self { copies: Copies { bytes: 0, bytes_max } }
    }

    /// The documents of a YAML text. A syntax error is the last item.
    pub fn yaml<'t>(
        &mut self,
        text: &'t str,
    ) -> Result<impl Iterator<Item = Result<Deserializer<'t>, serde_yaml_ng::Error>> + use<'t>, Excess> {
        if let Some((at, _)) = text.match_indices("%TAG").nth(DIRECTIVES_MAX) {
            return Err(Excess { line: line_at(text, at), limit: Limit::Directives });
        }
        let (prepared, mut parser) = (prepared(text), Parser::new());
        parser.set_encoding(Encoding::Utf8);
        // The parser decodes all that a reader hands it at once, into four bytes for each character.
        parser.set_input(BufReader::new(prepared.as_bytes()));
        let mut walk = Walk { copies: self.copies, ..Walk::default() };
        let mut error = None;
        for event in parser {
            match event {
                Ok(event) => {
                    let line = usize::try_from(event.start_mark.line + 1).unwrap_or(usize::MAX);
                    walk.step(event.data).map_err(|limit| Excess { line, limit })?;
                }
                Err(cause) => {
                    let words = cause.to_string();
                    let words = words.split_once(" error: ").map_or(&*words, |(_kind, rest)| rest);
                    error = Some(serde_yaml_ng::Error::custom(words));
                    break;
                }
            }
        }
        self.copies = walk.copies;
        // NESTING-2
        let checked = if error.is_some() { walk.documents } else { usize::MAX };
        Ok(Deserializer::from_str(text).take(checked).map(Ok).chain(error.map(Err)))
    }

    /// Reads a YAML text that has one document.
    pub fn one_yaml<T: DeserializeOwned>(text: &str) -> Result<T, serde_yaml_ng::Error> {
        let mut documents = Self::default().yaml(text).map_err(serde_yaml_ng::Error::custom)?;
        documents.try_for_each(|document| document.map(drop))?;
        serde_yaml_ng::from_str(text)
    }

    /// Checks a JSON text. Its syntax is left to the parser.
    pub fn json(text: &str) -> Result<(), Excess> {
        let (mut depth, mut values, mut is_quoted) = (0_usize, 0, false);
        let mut bytes = text.bytes().enumerate();
        while let Some((at, byte)) = bytes.next() {
            match (is_quoted, byte) {
                (_, b'"') => is_quoted = !is_quoted,
                (true, b'\\') => _ = bytes.next(),
                (false, b'[' | b'{') => (depth, values) = (depth + 1, values + 1),
                (false, b']' | b'}') => depth = depth.saturating_sub(1),
                (false, b',' | b':') => values += 1,
                _other => {}
            }
            fits(depth, values).map_err(|limit| Excess { line: line_at(text, at), limit })?;
        }
        Ok(())
    }

    /// Checks a crontab, in which each entry gets a copy of the variables above it.
    pub fn crontab(&mut self, text: &str) -> Result<(), Excess> {
        let (mut variables, mut bytes, mut copies) = (BTreeMap::new(), 0, self.copies);
        let lines = text.lines().map(str::trim).zip(1..);
        for (text, line) in lines.filter(|(text, _)| !text.is_empty() && !text.starts_with('#')) {
            let name = text.split_once('=').map(|(name, _)| name.trim_end());
            match name.filter(|name| name.starts_with(['"', '\'']) || !name.contains([' ', '\t'])) {
                Some(name) => {
                    let size = VALUE_BYTES + text.len() as u64;
                    bytes = bytes + size - variables.insert(name, size).unwrap_or(0);
                }
                None => copies.add(bytes, "variables").map_err(|limit| Excess { line, limit })?,
            }
        }
        self.copies = copies;
        Ok(())
    }
}

/// The counts on the way through the events of a YAML text.
#[derive(Default)]
struct Walk {
    /// Number of documents that have ended.
    documents: usize,
    values: u64,
    /// Bytes of all values so far, with their copies.
    bytes: u64,
    copies: Copies,
    /// Lists and mappings that have not ended: the anchor of each, and `bytes` at its start.
    open: Vec<(Option<String>, u64)>,
    /// Anchors of this document, each with the bytes of its value once that has ended.
    anchors: BTreeMap<String, Option<u64>>,
    redefined: Option<String>,
}

impl Walk {
    fn step(&mut self, event: EventData) -> Result<(), Limit> {
        match event {
            EventData::Scalar { anchor, tag, value, .. } => {
                self.begin(anchor, tag)?;
                self.bytes += value.len() as u64;
                self.end();
            }
            EventData::SequenceStart { anchor, tag, .. } | EventData::MappingStart { anchor, tag, .. } => {
                self.begin(anchor, tag)?;
            }
            EventData::SequenceEnd | EventData::MappingEnd => self.end(),
            EventData::Alias { anchor } => {
                // serde_yaml_ng reports an unknown anchor.
                let bytes = self.anchors.get(&anchor).copied().unwrap_or(Some(VALUE_BYTES));
                let bytes = bytes.ok_or(Limit::Cycle(anchor))?;
                self.bytes += bytes;
                self.copies.add(bytes, "aliases")?;
            }
            EventData::DocumentEnd { .. } => {
                self.documents += 1;
                (self.anchors, self.redefined) = Default::default();
            }
            EventData::StreamStart { .. } | EventData::StreamEnd | EventData::DocumentStart { .. } => {}
        }
        fits(self.open.len(), self.values)
    }

    fn begin(&mut self, anchor: Option<String>, tag: Option<String>) -> Result<(), Limit> {
        if let Some(anchor) = &anchor {
            // serde_yaml_ng would take this value for the aliases of the anchor that was defined again.
            if let Some(redefined) = self.redefined.take() {
                return Err(Limit::Redefined(redefined));
            }
            self.redefined = self.anchors.insert(anchor.clone(), None).map(|_| anchor.clone());
        }
        self.open.push((anchor, self.bytes));
        let tag_bytes = tag.map_or(0, |tag| tag.len() as u64);
        self.values += 1;
        self.bytes += VALUE_BYTES + tag_bytes;
        // A tag has a copy of the prefix that its directive names.
        self.copies.add(tag_bytes, "tags")
    }

    fn end(&mut self) {
        if let Some((Some(anchor), start)) = self.open.pop() {
            self.anchors.insert(anchor, Some(self.bytes - start));
        }
    }
}

fn fits(depth: usize, values: u64) -> Result<(), Limit> {
    match (depth > DEPTH_MAX, values > VALUES_MAX) {
        (true, _) => Err(Limit::Depth),
        (_, true) => Err(Limit::Values),
        (false, false) => Ok(()),
    }
}

/// The bytes that were copied so far, and their limit.
#[derive(Clone, Copy, Debug)]
struct Copies {
    bytes: u64,
    bytes_max: u64,
}

impl Default for Copies {
    fn default() -> Self {
        Self { bytes: 0, bytes_max: COPIED_BYTES_MAX }
    }
}

impl Copies {
    fn add(&mut self, more: u64, by: &'static str) -> Result<(), Limit> {
        self.bytes += more;
        if self.bytes > self.bytes_max { Err(Limit::Copies(by, self.bytes_max)) } else { Ok(()) }
    }
}

fn line_at(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1
}

/// A text of the same shape that libyaml-safer reads without a panic. It panics at a comma right after a tag, and in some
/// values that end with the input.
fn prepared(text: &str) -> String {
    let mut prepared = String::with_capacity(text.len() + 1);
    let (mut may_be_tag, mut is_verbatim) = (false, false);
    for character in text.chars() {
        match character {
            '!' => (may_be_tag, is_verbatim) = (true, false),
            // A comma in `!<tag:yaml.org,2002:str>` belongs to the tag.
            '<' => is_verbatim = prepared.ends_with('!'),
            '>' => is_verbatim = false,
            ',' if may_be_tag && !is_verbatim => {
                // A blank right after a colon would begin a value.
                prepared.push_str(if prepared.ends_with(':') { "x " } else { " " });
                may_be_tag = false;
            }
            blank if blank.is_whitespace() => may_be_tag = false,
            _other => {}
        }
        prepared.push(character);
    }
    if !prepared.ends_with('\n') {
        prepared.push('\n');
    }
    prepared
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;
    use serde_yaml_ng::Value;

    use super::*;

    fn excess(text: &str) -> Option<(usize, Limit)> {
        Shape::default().yaml(text).err().map(|excess| (excess.line, excess.limit))
    }

    fn read(text: &str) -> Vec<Result<Value, String>> {
        let documents = Shape::default().yaml(text).unwrap();
        documents.map(|it| it.and_then(Value::deserialize).map_err(|error| error.to_string())).collect()
    }

    /// A text with one value of a mebibyte, and aliases of it.
    fn aliases(count: usize) -> String {
        format!("- &a {}\n{}", "x".repeat(1 << 20), "- *a\n".repeat(count))
    }

    #[test]
    fn nesting_has_a_limit_in_every_style() {
        let nested = |depth: usize| format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
        assert!(read(&nested(DEPTH_MAX))[0].is_ok() && Shape::json(&nested(DEPTH_MAX)).is_ok());
        assert_eq!(Shape::json(&nested(DEPTH_MAX + 1)), Err(Excess { line: 1, limit: Limit::Depth }));
        for level in ["[", "{a: ", "- ", "? ", "[\"]\", ", "[ # ]\n"] {
            let found = excess(&format!("a: 1\n---\n{}", level.repeat(50_000)));
            assert_eq!(found.map(|(_, limit)| limit), Some(Limit::Depth), "{level}");
        }
        let brackets = "[".repeat(500);
        assert_eq!(excess(&format!("a: '{brackets}' # {brackets}\nb: |\n  {brackets}\n")), None);
        assert_eq!(Shape::json(&format!("[\"\\\"{brackets}\"]")), Ok(()));
    }

    #[test]
    fn the_number_of_values_has_a_limit() {
        let mut walk = Walk { values: VALUES_MAX, ..Walk::default() };
        let list = libyaml_safer::Event::sequence_start(None, None, true, libyaml_safer::SequenceStyle::Any);
        assert_eq!(walk.step(list.data), Err(Limit::Values));
    }

    #[test]
    fn copies_have_a_limit_over_all_files() {
        let copies = Limit::Copies("aliases", COPIED_BYTES_MAX);
        assert_eq!(excess(&aliases(20_000)), Some((129, copies.clone())));
        let level = |n: usize| format!("- &a{n} [{}]\n", format!("*a{},", n - 1).repeat(10));
        let laughs = format!("- &a0 []\n{}", (1..30).map(level).collect::<String>());
        assert_eq!(excess(&laughs), Some((8, copies)));
        let mut shape = Shape::default();
        assert_eq!([100, 100, 20].map(|count| shape.yaml(&aliases(count)).is_ok()), [true, false, true]);

        let tags = format!("%TAG !t! tag:{}\n---\n{}", "x".repeat(100_000), "- !t!a 1\n".repeat(2000));
        assert_eq!(excess(&tags).unwrap().1, Limit::Copies("tags", COPIED_BYTES_MAX));
        assert_eq!(excess(&"%TAG !t! t\n".repeat(2000)), Some((1001, Limit::Directives)));
    }

    #[test]
    fn variables_of_a_crontab_count_for_each_entry() {
        let (large, entries) = (format!("A = {}\n", "x".repeat(1 << 20)), "* * * * * B=1 run\n".repeat(200));
        let refusal = Shape::default().crontab(&format!("{large}{entries}")).unwrap_err();
        assert_eq!(refusal, Excess { line: 129, limit: Limit::Copies("variables", COPIED_BYTES_MAX) });
        assert_eq!(Shape::default().crontab(&format!("{large}A=short\n{entries}")), Ok(()));
    }

    #[test]
    fn anchors_that_would_be_misread_are_refused() {
        assert_eq!(excess("a: &a [1, *a]"), Some((1, Limit::Cycle("a".into()))));
        assert_eq!(excess("- &a 1\n- &a 2\n- *a\n- &b 3\n"), Some((4, Limit::Redefined("a".into()))));
    }

    #[test]
    fn texts_within_the_limits_read_as_without_them() {
        for text in [
            "",
            "# nothing",
            "base: &base {pool: a}\none: {<<: *base}\ntwo: *base\n",
            "- &a 1\n- *a\n- &a 2\n- *a\n---\n- &a 3\n- &b 4\n",
            "a: |\n  no line break at the end",
            "[!a, b, !<tag:yaml.org,2002:str> c, 'oh!, no', !<d>, !, e]",
            "\u{f8ff}: 1",
            "shell: echo !a:,b",
        ] {
            let plain: Vec<_> =
                Deserializer::from_str(text).map(|it| Ok(Value::deserialize(it).unwrap())).collect();
            assert_eq!(read(text), plain, "{text}");
        }
    }

    #[test]
    fn a_syntax_error_ends_the_documents() {
        let found = read(&format!("a: 1\n---\nb: ]\n---\n{}", "[".repeat(50_000)));
        assert!(matches!(&found[..], [Ok(_), Err(why)] if why.starts_with("line 3 column 4: ")), "{found:?}");
        assert!(Shape::one_yaml::<Value>("\"open\\").is_err());
        assert!(Shape::one_yaml::<Value>(&aliases(200)).unwrap_err().to_string().contains("aliases"));
    }
}
