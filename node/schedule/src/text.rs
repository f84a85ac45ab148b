//! Users' text in commands and logs.
//!
//! - QUOTE-1: a value in a command to copy is one word for the shell, whatever it contains.
//! - QUOTE-2: a value in a log line ends no line and does not control a terminal.

use std::borrow::Cow;

/// A text as one word of a shell command (QUOTE-1). Plain words get no quotes.
pub fn quoted(text: &str) -> Cow<'_, str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:,+@=".contains(&byte);
    // zsh expands a word that begins with `=`.
    if !text.is_empty() && !text.starts_with('=') && text.bytes().all(is_plain) {
        return text.into();
    }
    // Backslashes stand outside of the quotes, because fish reads them inside, too.
    let inside = escaped(text).replace('\\', "\0").replace('\'', r"'\''").replace('\0', r"'\\'");
    format!("'{inside}'").into()
}

/// A text with each control character written as in JSON, such as `\u001b` (QUOTE-2).
pub fn escaped(text: &str) -> Cow<'_, str> {
    if !text.contains(char::is_control) {
        return text.into();
    }
    let shown = |letter: char| match letter.is_control() {
        true => format!("\\u{:04x}", u32::from(letter)),
        false => letter.to_string(),
    };
    text.chars().map(shown).collect::<String>().into()
}

/// Shortens a text to `max` characters on one line.
pub fn shortened(text: &str, max: usize) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(max) {
        Some(_) => line.chars().take(max.saturating_sub(1)).chain(['…']).collect(),
        None => line,
    }
}

/// A zone as the contract means it: empty is UTC.
pub fn zone_or_utc(zone: &str) -> &str {
    if zone.is_empty() { "UTC" } else { zone }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quote_1_the_shell_reads_one_word() {
        assert_eq!(quoted("zone=eu-1"), "zone=eu-1");
        for text in
            ["", "a b", "a; echo b #", "$(echo a) `echo b` $HOME", "it's", r"a\'; echo b; '", "~", "*", "é"]
        {
            let line = format!("printf '<%s>' {}", quoted(text));
            let read = std::process::Command::new("sh").args(["-c", &line]).output().unwrap();
            assert_eq!(String::from_utf8(read.stdout).unwrap(), format!("<{text}>"));
        }
        assert!(!quoted("a\n\x1b[2J").contains(char::is_control));
    }

    #[test]
    fn quote_2_control_characters_are_written_out() {
        assert_eq!(escaped("a\n\x1b[2J\u{9b}\x7fé"), r"a\u000a\u001b[2J\u009b\u007fé");
    }
}
