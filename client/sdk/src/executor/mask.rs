//! Secrets in the texts of a run: the name of each takes its place.
//!
//! - MASK-1: a secret is found wherever the output was cut into pieces, and before the oldest output makes room.
//! - MASK-2: messages and notes pass the same mask, before they are cut to their limits.
//! - MASK-3: a secret is also found without its `Bearer`, and as shells, JSON and URLs quote it. Other encodings are not
//!   found.

use std::collections::BTreeSet;

use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};

/// Shorter texts occur by chance.
const BYTES_MIN: usize = 8;
/// Output without a line break is shown in pieces of this size.
const LINE_BYTES_MAX: usize = 64 * 1024;
/// Words before the secret part of the header `Authorization`.
const SCHEMES: [&str; 3] = ["Bearer", "Basic", "Token"];

/// Replaces secrets, line by line.
#[derive(Debug)]
pub(super) struct Mask {
    /// The forms of the lines of values, with the names of their secrets.
    secrets: Vec<(String, String)>,
    lines: AhoCorasick,
    names: Vec<String>,
    longest: usize,
    /// The last line, which has not ended.
    line: Vec<u8>,
}

impl Mask {
    /// Adds values with their names to a former mask. Each line of a value is a secret by itself. `None` if there is
    /// nothing to hide.
    pub(super) fn with<'a>(
        former: Option<Self>,
        secrets: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Option<Self> {
        let lines = secrets.into_iter().flat_map(|(name, value)| {
            let lines =
                value.lines().map(str::trim).flat_map(|line| [Some(line), behind_scheme(line)]).flatten();
            lines
                .filter(|line| line.len() >= BYTES_MIN)
                .flat_map(forms)
                .map(move |form| (name.to_owned(), form))
        });
        let (mut secrets, line) = former.map(|former| (former.secrets, former.line)).unwrap_or_default();
        secrets.extend(lines);
        let longest = secrets.iter().map(|(_, line)| line.len()).max()?;
        // A faster kind would take hundreds of times the size of a long secret.
        let lines = AhoCorasick::builder()
            .match_kind(MatchKind::LeftmostLongest)
            .kind(Some(AhoCorasickKind::ContiguousNFA))
            .build(secrets.iter().map(|(_, line)| line));
        let names = secrets.iter().map(|(name, _)| format!("[secret {name}]")).collect();
        Some(Self { secrets, lines: lines.expect("secrets are small"), names, longest, line })
    }

    /// Takes output, and returns the part that can be shown now.
    pub(super) fn take(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.line.extend_from_slice(bytes);
        let end = match self.line.iter().rposition(|byte| *byte == b'\n') {
            Some(last) => last + 1,
            None if self.line.len() > LINE_BYTES_MAX + self.longest => self.cut(),
            None => return Vec::new(),
        };
        let whole: Vec<u8> = self.line.drain(..end).collect();
        self.masked(&whole)
    }

    /// Takes output that was cut off, and returns all of it but an end that may be the start of a secret.
    pub(super) fn take_start(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.line.extend_from_slice(bytes);
        let mut shown = self.rest();
        self.line.clear();
        let begins_one =
            |at: &usize| self.secrets.iter().any(|(_, form)| form.as_bytes().starts_with(&shown[*at..]));
        let end = (shown.len().saturating_sub(self.longest)..shown.len()).find(begins_one);
        shown.truncate(end.unwrap_or(shown.len()));
        shown
    }

    /// A whole text without its secrets.
    pub(super) fn text(&self, text: &str) -> String {
        self.lines.replace_all(text, &self.names)
    }

    /// The last line as far as it has come.
    pub(super) fn rest(&self) -> Vec<u8> {
        self.masked(&self.line)
    }

    /// A place in a long line that no secret lies across, whatever follows.
    fn cut(&self) -> usize {
        let cut = self.line.len() - self.longest;
        let across = self.lines.find_iter(&self.line).find(|found| found.start() < cut && found.end() > cut);
        across.map_or(cut, |found| found.start())
    }

    fn masked(&self, bytes: &[u8]) -> Vec<u8> {
        self.lines.replace_all_bytes(bytes, &self.names)
    }
}

/// The part of a line behind its scheme, if it has one.
fn behind_scheme(line: &str) -> Option<&str> {
    let (word, rest) = line.split_once([' ', '\t'])?;
    SCHEMES.iter().any(|scheme| scheme.eq_ignore_ascii_case(word)).then(|| rest.trim_start())
}

/// A line as it is, and as programs quote it (MASK-3).
fn forms(line: &str) -> BTreeSet<String> {
    let with_escapes = |escape: fn(u8) -> Option<String>| {
        let bytes = line.bytes().flat_map(|byte| escape(byte).map_or_else(|| vec![byte], String::into_bytes));
        String::from_utf8_lossy(&bytes.collect::<Vec<u8>>()).into_owned()
    };
    let json = serde_json::Value::from(line).to_string();
    let json = &json[1..json.len() - 1];
    let mut forms = BTreeSet::from([
        line.to_owned(),
        // `bash -x` writes '…', and $'…' for a value with other than printable characters. The locale decides whether
        // those beyond ASCII are printable.
        line.replace('\'', r"'\''"),
        with_escapes(in_dollar_quotes),
        with_escapes(|byte| {
            in_dollar_quotes(byte).or_else(|| (!byte.is_ascii()).then(|| format!("\\{byte:03o}")))
        }),
    ]);
    for is_upper in [true, false] {
        // Encoders of URLs differ in the marks that they keep, and in how they write a space.
        for kept in ["-_.~", "-_.~/", "-_.*", "-_.", "-_.~!*'()"] {
            let escape = |byte: u8| match byte.is_ascii_alphanumeric() || kept.contains(char::from(byte)) {
                true => char::from(byte).to_string(),
                false => format!("%{}", hex(byte.into(), 2, is_upper)),
            };
            let encoded: String = line.bytes().map(escape).collect();
            forms.extend([encoded.replace("%20", "+"), encoded]);
        }
        // Encoders of JSON differ in the characters that they write as numbers.
        for (marks, beyond_ascii) in
            [("", false), ("", true), ("<>&", false), ("<>&='", false), ("<>&'+`", true)]
        {
            let escape = |each: char| match marks.contains(each) || (beyond_ascii && !each.is_ascii()) {
                true => each
                    .encode_utf16(&mut [0; 2])
                    .iter()
                    .map(|unit| format!("\\u{}", hex(*unit, 4, is_upper)))
                    .collect(),
                false => each.to_string(),
            };
            let encoded: String = json.chars().map(escape).collect();
            forms.extend([encoded.replace('/', "\\/"), encoded]);
        }
    }
    forms
}

fn hex(value: u16, digits: usize, is_upper: bool) -> String {
    if is_upper { format!("{value:0digits$X}") } else { format!("{value:0digits$x}") }
}

/// The escape of an ASCII character within bash's `$'…'`, if it has one.
fn in_dollar_quotes(byte: u8) -> Option<String> {
    match b"\\'\t\r\x07\x08\x0b\x0c\x1b".iter().position(|named| *named == byte) {
        Some(at) => Some(format!("\\{}", char::from(br"\'trabvfE"[at]))),
        None => byte.is_ascii_control().then(|| format!("\\{byte:03o}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask() -> Mask {
        let first = Mask::with(None, [("db", "correct horse\n")]);
        Mask::with(first, [("key", "-- begin --\nbattery staple\n"), ("pin", "1234")]).unwrap()
    }

    /// All that is shown of an output that arrives in pieces of this size.
    fn shown(output: &str, piece: usize) -> String {
        let mut mask = mask();
        let mut shown: Vec<u8> = output.as_bytes().chunks(piece).flat_map(|piece| mask.take(piece)).collect();
        shown.extend(mask.rest());
        String::from_utf8(shown).unwrap()
    }

    #[test]
    fn mask_1_secrets_are_found_in_any_pieces() {
        let output = "user=correct horse;\nbattery staple 1234\nthe end: correct horse";
        let expected = "user=[secret db];\n[secret key] 1234\nthe end: [secret db]";
        for piece in 1..=output.len() {
            assert_eq!(shown(output, piece), expected, "in pieces of {piece}");
        }
    }

    #[test]
    fn mask_1_a_line_without_an_end_hides_them_too() {
        for before in LINE_BYTES_MAX - 20..LINE_BYTES_MAX + 40 {
            let output = format!("{}correct horse{}", "x".repeat(before), "y".repeat(LINE_BYTES_MAX * 2));
            let shown = shown(&output, 4096);
            assert!(!shown.contains("horse") && shown.contains("x[secret db]y"), "{before}");
        }
    }

    #[test]
    fn short_values_are_no_secrets() {
        assert!(Mask::with(None, [("pin", "1234"), ("empty", "")]).is_none());
    }

    #[test]
    fn mask_3_a_token_is_found_without_its_scheme_and_in_quotes() {
        for value in ["Bearer tok/live+\"1\"", "basic  tok/live+\"1\"", "Token tok/live+\"1\""] {
            let mask = Mask::with(None, [("hook", value)]).unwrap();
            for form in [value, "tok/live+\"1\"", r#"tok/live+\"1\""#, "tok%2Flive%2B%221%22"] {
                assert_eq!(mask.text(&format!("<{form}>")), "<[secret hook]>");
            }
        }
    }

    #[test]
    fn mask_3_a_value_is_found_as_common_encoders_write_it() {
        let mask = Mask::with(None, [("key", "k9Zq/Lm3+Tx7=="), ("key", "Tr0ub&dor <3 p\u{e4}ss")]).unwrap();
        for form in [
            "k9Zq/Lm3%2BTx7%3D%3D",
            "k9Zq%2fLm3%2bTx7%3d%3d",
            r"k9Zq\/Lm3+Tx7==",
            r"k9Zq/Lm3\u002BTx7==",
            "Tr0ub%26dor+%3C3+p%C3%A4ss",
            r"Tr0ub&dor <3 p\u00e4ss",
            "Tr0ub\\u0026dor \\u003c3 p\u{e4}ss",
        ] {
            assert_eq!(mask.text(form), "[secret key]", "{form}");
        }
    }

    #[test]
    fn mask_3_a_value_is_found_in_the_trace_of_bash() {
        for value in [
            "horse's battery",
            "horse's\tb\\attery\x01",
            "horse's b\u{e4}ttery",
            "horse's \u{e4}ne\nhorse\\two",
        ] {
            for locale in ["C", "C.UTF-8"] {
                let mut bash = std::process::Command::new("bash");
                let ended = bash
                    .args(["-xc", r#"A=$V; : "$V""#])
                    .env("V", value)
                    .env("LC_ALL", locale)
                    .output()
                    .unwrap();
                let shown =
                    Mask::with(None, [("db", value)]).unwrap().text(&String::from_utf8_lossy(&ended.stderr));
                assert!(shown.contains("[secret db]") && !shown.contains("horse"), "{shown}");
            }
        }
    }

    #[test]
    fn output_that_was_cut_off_ends_before_a_secret() {
        for end in 0.."correct horse".len() {
            let output = format!("battery staple={}", &"correct horse"[..end]);
            assert_eq!(mask().take_start(output.as_bytes()), b"[secret key]=");
        }
    }
}
