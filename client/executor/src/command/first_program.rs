//! Finds the program with which a line for the shell begins. It reads plain words, and gives up at all others.

/// The words that a shell carries out itself.
const BUILT_IN: &str = ". : [ [[ ! { alias break case cd command declare echo eval exec exit export false for function hash if \
    kill let local printf pushd pwd read readonly set shopt source test time trap true type typeset ulimit umask unset until wait while";

/// The start of a line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LineStart<'a> {
    /// The folder of a first `cd`.
    pub(super) folder: Option<&'a str>,
    pub(super) program: Option<&'a str>,
}

/// The line in the arguments of a shell, as in `/bin/bash -c LINE`.
pub(super) fn line_of<'a>(program: &str, arguments: &'a [String]) -> Option<&'a str> {
    let is_shell = matches!(program.rsplit('/').next(), Some("sh" | "bash" | "dash"));
    match arguments {
        [flag, line] if is_shell && flag == "-c" => Some(line),
        [posix, flag, line] if is_shell && posix == "--posix" && flag == "-c" => Some(line),
        _ => None,
    }
}

pub(super) fn start_of(line: &str) -> LineStart<'_> {
    // The line may expect its first command to fail.
    if line.contains("||") {
        return LineStart::default();
    }
    let (mut start, mut rest) = (LineStart::default(), line);
    if let Some(("cd", after)) = word(rest) {
        let Some((folder, after)) = word(after).filter(|(folder, _)| !folder.starts_with('-')) else {
            return start;
        };
        let after = after.trim_start();
        let Some(after) = after.strip_prefix("&&").or(after.strip_prefix(';')) else { return start };
        (start.folder, rest) = (Some(folder), after);
    }
    while let Some((first, after)) = word(rest) {
        let is_built_in = BUILT_IN.split_whitespace().any(|known| known == first);
        if first.starts_with("PATH=")
            || is_built_in
            || after.starts_with(['<', '>'])
            || after.trim_start().starts_with('(')
        {
            break;
        }
        if !first.contains('=') {
            start.program = Some(first);
            break;
        }
        rest = after;
    }
    start
}

/// The first word and the text after it, if the shell takes that word as it stands. `~/` may begin it.
fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start_matches([' ', '\t']);
    let end = text.find(|sign: char| sign.is_ascii_whitespace() || ";&|<>()".contains(sign));
    let (word, rest) = text.split_at(end.unwrap_or(text.len()));
    let is_plain = |sign: char| sign.is_alphanumeric() || "/._-+=:,@".contains(sign);
    (!word.is_empty() && word.strip_prefix("~/").unwrap_or(word).chars().all(is_plain))
        .then_some((word, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_words_are_read() {
        for (line, folder, program) in [
            ("/opt/dump --full > /dev/null", None, Some("/opt/dump")),
            ("cd /srv/shop && ./tick", Some("/srv/shop"), Some("./tick")),
            ("cd ~/app; LANG=C TZ=UTC make", Some("~/app"), Some("make")),
            ("cd / && test -e x", Some("/"), None),
            ("cd $APP && ./tick", None, None),
            ("cd /srv/a\\ b && ./tick", None, None),
            ("PATH=/opt/bin dump", None, None),
            ("A='b c' dump", None, None),
            ("test -x /opt/dump && /opt/dump", None, None),
            ("/opt/new || /opt/old", None, None),
            ("$HOME/dump", None, None),
            ("/opt/dump-*", None, None),
            ("2>/dev/null dump", None, None),
            ("f () { a; }; f", None, None),
            ("(dump)", None, None),
        ] {
            assert_eq!(start_of(line), LineStart { folder, program }, "{line}");
        }
    }
}
