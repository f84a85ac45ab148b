//! The command of a crontab line: the options in front of it, and the input behind `%`.

use super::Cron;

/// The text up to the first blank.
pub(super) fn first_word(text: &str) -> &str {
    text.split([' ', '\t']).next().unwrap_or("")
}

/// Splits off the options of cronie and OpenBSD (`-n`, `-q`, `-s`) in front of a command.
pub(super) fn split_options(text: &str) -> Result<(&str, &str), String> {
    let mut rest = text;
    while rest.starts_with('-') {
        let word = first_word(rest);
        let is_option = word.len() > 1 && word[1..].bytes().all(|byte| matches!(byte, b'n' | b'q' | b's'));
        if !is_option {
            return Err(format!("the command begins with `{word}`, which is not a program"));
        }
        rest = rest[word.len()..].trim_start_matches([' ', '\t']);
    }
    if rest.is_empty() {
        return Err("the line has no command after its options".to_owned());
    }
    Ok((text[..text.len() - rest.len()].trim_end(), rest))
}

/// The command and its input. The first bare `%` ends the command, further ones are line breaks, and `\%` is
/// `%`. An input without a final line break gets one, as from cron. Debian's cron makes `\\` one backslash.
pub(super) fn split_stdin(text: &str, cron: Option<Cron>) -> (String, Option<String>) {
    let mut command = String::with_capacity(text.len());
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        match character {
            '%' if is_escaped => {
                command.pop();
                command.push('%');
            }
            '%' => return (command.trim_end().to_owned(), Some(input(&text[at + 1..]))),
            '\\' if is_escaped && cron == Some(Cron::Debian) => {}
            other => command.push(other),
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    (command.trim_end().to_owned(), None)
}

fn input(text: &str) -> String {
    let mut input = String::with_capacity(text.len() + 1);
    let mut is_escaped = false;
    for character in text.chars() {
        match character {
            '%' if is_escaped => input.push('%'),
            '%' => input.push('\n'),
            other => {
                if is_escaped {
                    input.push('\\');
                }
                if other != '\\' {
                    input.push(other);
                }
            }
        }
        is_escaped = character == '\\';
    }
    if is_escaped {
        input.push('\\');
    }
    if !input.is_empty() && !input.ends_with('\n') {
        input.push('\n');
    }
    input
}

/// The note on a command that a `%` ends.
pub(super) fn about_percent(command: &str) -> &'static str {
    if is_cut(command) {
        "cron ends the command at its first `%`, in the middle of a word, so it fails there too: write `\\%` for a percent sign"
    } else {
        "the text after `%` is what the command reads; a percent sign is `\\%`"
    }
}

/// Reports whether a command ends within quotes, within `$(…)`, or in a format such as that of `date`.
fn is_cut(command: &str) -> bool {
    let (mut quote, mut depth, mut is_escaped) = (None, 0_usize, false);
    let mut before = ' ';
    for character in command.chars() {
        match (character, quote) {
            _ if is_escaped => {}
            (mark, Some(open)) if mark == open => quote = None,
            ('\'' | '"' | '`', None) => quote = Some(character),
            ('(', None | Some('"')) if before == '$' || depth > 0 => depth += 1,
            (')', None | Some('"')) => depth = depth.saturating_sub(1),
            _other => {}
        }
        is_escaped = character == '\\' && !is_escaped && quote != Some('\'');
        before = character;
    }
    quote.is_some() || depth > 0 || command.ends_with('+')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percent_begins_the_input() {
        let split = |text| {
            let (command, stdin) = split_stdin(text, None);
            (command, stdin.unwrap_or_else(|| "none".to_owned()))
        };
        let expect = |command: &str, stdin: &str| (command.to_owned(), stdin.to_owned());
        assert_eq!(split("date +\\%F"), expect("date +%F", "none"));
        assert_eq!(split("mail -s hi me%Hello,%%bye"), expect("mail -s hi me", "Hello,\n\nbye\n"));
        assert_eq!(split("cat%one%"), expect("cat", "one\n"));
        assert_eq!(split("cat % a\\%b\\c\\"), expect("cat", " a%b\\c\\\n"));
        assert_eq!(split("cat%"), expect("cat", ""));
        assert_eq!(split("echo \\\\ \\n"), expect("echo \\\\ \\n", "none"));
    }

    #[test]
    fn a_backslash_uses_up_the_next_one() {
        let split = |cron| split_stdin("printf 'a\\\\nb' 100\\\\%foo", Some(cron));
        assert_eq!(split(Cron::Cronie), ("printf 'a\\\\nb' 100\\\\".to_owned(), Some("foo\n".to_owned())));
        assert_eq!(split(Cron::Debian), ("printf 'a\\nb' 100\\".to_owned(), Some("foo\n".to_owned())));
    }

    #[test]
    fn a_command_cut_in_the_middle_is_noticed() {
        for command in ["x > /log-$(date +", "date +", "echo \"100", "a `date +", "x $(echo $(date"] {
            assert!(is_cut(command), "{command}");
        }
        for command in ["mail -s 'it'\\''s' me", "cat", "echo \"$(date)\"", "(cd /; cat)", "echo \\\""] {
            assert!(!is_cut(command), "{command}");
        }
    }

    #[test]
    fn options_are_no_part_of_a_command() {
        assert_eq!(split_options("-n /bin/a -x"), Ok(("-n", "/bin/a -x")));
        assert_eq!(split_options("-ns  -q\t/bin/a"), Ok(("-ns  -q", "/bin/a")));
        assert_eq!(split_options("/bin/a"), Ok(("", "/bin/a")));
        for text in ["-x /bin/a", "-n", "- a", "--"] {
            assert!(split_options(text).is_err(), "{text}");
        }
    }
}
