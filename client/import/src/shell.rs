//! Finds the parts of a shell command that would not do here what they did at their source.

use super::plan::Remarks;

/// Reports the first variable of a template as Ansible and Salt write it: `{{ app_dir }}`. The formats of docker and
/// kubectl have dots in front of their names, and keywords.
pub(super) fn remark_on_templates<'a>(texts: impl Iterator<Item = &'a String>, remarks: &mut Remarks) {
    let inside =
        texts.flat_map(|text| text.split("{{").skip(1)).filter_map(|rest| Some(rest.split_once("}}")?.0));
    let name = inside.filter_map(|inside| inside.split('|').next()).map(str::trim).find(|name| {
        name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
            && !name.contains(' ')
            && !matches!(*name, "end" | "else" | "println")
    });
    if let Some(name) = name {
        let advice = "looks like part of a template: import the file as it is on its machine";
        remarks.change("command", format!("`{{{{ {name} }}}}` {advice}"));
    }
}

/// The first piece of a command that bash knows and dash does not. /bin/sh is the one on Red Hat, and the other on Debian.
pub(super) fn needs_bash(command: &str) -> Option<&'static str> {
    // Variables count within double quotes, too. Operators count only outside of quotes.
    let (mut expanded, mut bare, mut quote) = (String::new(), String::new(), None);
    let mut signs = command.chars();
    while let Some(sign) = signs.next() {
        match (sign, quote) {
            ('\'', None) if bare.ends_with('$') => return Some("$'…'"),
            ('"' | '\'', _) if quote.is_none_or(|open| open == sign) => {
                quote = quote.xor(Some(sign));
                bare.push('_');
            }
            (_, Some('\'')) => {}
            ('\\', _) => drop(signs.next()),
            (_, Some(_)) => expanded.push(sign),
            (_, None) => [&mut expanded, &mut bare].into_iter().for_each(|text| text.push(sign)),
        }
    }
    let names_a_file =
        |rest: &str| !rest.trim_start().starts_with(|it: char| it.is_ascii_digit() || it == '-');
    let starts = |word: &&str| {
        bare.split([';', '&', '|', '(']).any(|part| part.split_whitespace().next() == Some(word))
    };
    let expanded = expanded.replace("${", "$").replace("(( ", "((").replace("$((", "$");
    (bare.split(">&").skip(1).any(names_a_file).then_some(">&"))
        .or(["&>", "|&", "<<<", "<(", ">(", " == "].into_iter().find(|operator| bare.contains(operator)))
        .or(["[[", "source", "pushd", "popd", "let", "declare", "shopt"].into_iter().find(starts))
        .or(["$RANDOM", "$HOSTNAME", "$EUID", "$PIPESTATUS", "$["]
            .into_iter()
            .find(|name| expanded.contains(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_bash_are_found_outside_of_quotes() {
        for (command, expected) in [
            ("a >& /dev/null", Some(">&")),
            ("false &> log", Some("&>")),
            ("cd /a && source env && b", Some("source")),
            ("[[ -e a ]] || b", Some("[[")),
            ("sleep $(( RANDOM % 600 )); a", Some("$RANDOM")),
            ("sleep \"${RANDOM:0:2}\"", Some("$RANDOM")),
            ("cut -d $'\\t' a", Some("$'…'")),
            ("a > /dev/null 2>&1 >&2 <&- >&-", None),
            ("bash -c 'a &> b; sleep $RANDOM' \"source &> \\$RANDOM\"", None),
            ("rsync source target", None),
        ] {
            assert_eq!(needs_bash(command), expected, "{command}");
        }
    }
}
