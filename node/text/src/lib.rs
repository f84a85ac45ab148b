//! Turns the bytes of a file into text. Every kind of file that users write passes through [`Text::decode`].
//!
//! - TEXT-1: a text is UTF-8, or UTF-16 if a byte-order mark says so. No other encoding is guessed.
//! - TEXT-2: bytes that cannot be decoded are refused, with their line, where they are used as a value. In a comment
//!   they do no harm.

/// U+FEFF, the byte-order mark.
const MARK: char = '\u{feff}';

/// A line that has a value which cannot be decoded (TEXT-2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not UTF-8: save the file as UTF-8")]
pub struct Undecodable {
    /// The number of the line, from 1.
    pub line: usize,
}

/// A decoded text. Each way to take it out says which of its parts are values.
#[derive(Debug)]
pub struct Text {
    text: String,
    /// True if U+FFFD stands for bytes that could not be decoded. Otherwise the file has that character itself.
    has_errors: bool,
}

impl Text {
    /// Decodes bytes (TEXT-1).
    pub fn decode(bytes: &[u8]) -> Self {
        let (text, _encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
        Self { text: text.into_owned(), has_errors }
    }

    /// Ends all lines with `\n`. Where `cat` has joined files, the first line of each loses its byte-order mark.
    #[must_use]
    pub fn with_plain_lines(self) -> Self {
        if !self.text.contains(['\r', MARK]) {
            return self;
        }
        // In a text with line feeds, a carriage return alone belongs to its line.
        let end = if self.text.contains('\n') { '\n' } else { '\r' };
        let lines = self.text.split(end).map(|line| line.trim_start_matches(MARK).trim_end_matches('\r'));
        Self { text: lines.collect::<Vec<_>>().join("\n"), ..self }
    }

    /// The text with U+FFFD for undecodable bytes. The caller's parser must refuse that character in a value.
    pub fn lossy(self) -> String {
        self.text
    }

    /// The text, if all of it is used.
    pub fn whole(self) -> Result<String, Undecodable> {
        match self.undecodable_lines().first() {
            Some(&line) => Err(Undecodable { line }),
            None => Ok(self.text),
        }
    }

    /// The text, unless the values that `parse` finds in it depend on undecodable bytes.
    ///
    /// Only a parser knows where its comments are. So it reads the text with a letter in place of those bytes, and
    /// again without that change. If it cannot read the text either way, all of the text counts as used.
    pub fn used_by<T: PartialEq>(self, parse: impl Fn(&str) -> Option<T>) -> Result<String, Undecodable> {
        let lines = self.undecodable_lines();
        if lines.is_empty() {
            return Ok(self.text);
        }
        let Some(values) = parse(&self.replaced_after(0)) else { return self.whole() };
        let harmless =
            lines.partition_point(|line| parse(&self.replaced_after(*line)).as_ref() == Some(&values));
        lines.get(harmless).map_or(Ok(self.text), |&line| Err(Undecodable { line }))
    }

    fn undecodable_lines(&self) -> Vec<usize> {
        let lines = self.text.split('\n').zip(1..);
        lines.filter(|(line, _)| line.contains(self.undecodable())).map(|(_, number)| number).collect()
    }

    /// The text with a letter for each undecodable character below the first `lines` lines.
    fn replaced_after(&self, lines: usize) -> String {
        let (kept, rest) =
            self.text.split_at(self.text.split_inclusive('\n').take(lines).map(str::len).sum());
        kept.to_owned() + &rest.replace(self.undecodable(), "x")
    }

    /// NUL is valid UTF-8, but no part of a text file.
    fn undecodable(&self) -> &'static [char] {
        if self.has_errors { &['\0', char::REPLACEMENT_CHARACTER] } else { &['\0'] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whole(bytes: &[u8]) -> Result<String, usize> {
        Text::decode(bytes).with_plain_lines().whole().map_err(|error| error.line)
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("{MARK}{text}").encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_1_a_text_is_the_same_whichever_editor_saved_it() {
        let plain = "name: café 🔔 \u{fffd}\n\n  days: []\n";
        let windows = plain.replace('\n', "\r\n");
        let marked = format!("{MARK}{plain}");
        for bytes in [
            plain.into(),
            marked.clone().into(),
            windows.clone().into(),
            plain.replace('\n', "\r\r\n").into(),
            plain.replace('\n', "\r").into(),
            utf16(&windows, u16::to_le_bytes),
            utf16(plain, u16::to_be_bytes),
        ] {
            assert_eq!(whole(&bytes).unwrap(), plain);
        }
        assert_eq!(whole(marked.repeat(2).as_bytes()).unwrap(), plain.repeat(2));
        assert_eq!(whole(b"a\rb\r\nc").unwrap(), "a\rb\nc");
        assert_eq!(whole(b"").unwrap(), "");
    }

    #[test]
    fn text_2_bytes_that_are_no_text_are_refused_with_their_line() {
        for (bytes, line) in [
            (&b"a\nb\ncaf\xe9\n"[..], 3),
            (b"a\rb\rcaf\xe9\r", 3),
            (b"\xff\xfea\0\n\0b", 2),
            (b"\xff\xfea\0\n\0\x00\xd8b\0", 2),
            (b"n\0a\0m\0e\0", 1),
        ] {
            assert_eq!(whole(bytes), Err(line), "{bytes:?}");
        }
    }

    #[test]
    fn text_2_only_values_must_be_decodable() {
        let values = |text: &str| -> Option<Vec<String>> {
            let lines = text.lines().filter_map(|line| line.split('#').next());
            lines.map(|value| (value != "wrong").then(|| value.to_owned())).collect()
        };
        for (bytes, expected) in [
            (&b"# f\xfcr\na # \xe9\nb"[..], None),
            (b"# f\xfcr\na\xe9\n# \xe9\nb\xe9", Some(2)),
            (b"# \xfc\n# \xfc\n# \xfc\na\xe9", Some(4)),
            (b"a\0", Some(1)),
            (b"wrong\n# \xfc", Some(2)),
            (b"wrong\n", None),
        ] {
            assert_eq!(Text::decode(bytes).used_by(values).err().map(|it| it.line), expected, "{bytes:?}");
        }
    }
}
