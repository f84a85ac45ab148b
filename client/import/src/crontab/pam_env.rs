//! Reads the two kinds of files of `pam_env`. Neither is a script: `A=b # c` sets `b` and a blank, and `$` is plain in a setting.

use std::collections::BTreeMap;

type Variables = BTreeMap<String, String>;

/// Applies a file such as /etc/environment.
pub(super) fn apply_settings(text: &str, all: &mut Variables) {
    for line in lines(text) {
        let line = line.strip_prefix("export ").unwrap_or(&line);
        let Some((name, value)) = line.split_once('=') else {
            all.remove(line);
            continue;
        };
        if !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            let quoted = value.strip_prefix(['"', '\'']);
            let value = quoted.map_or(value, |rest| rest.strip_suffix(['"', '\'']).unwrap_or(rest));
            all.insert(name.to_owned(), value.to_owned());
        }
    }
}

/// Applies pam_env.conf, whose lines are `NAME DEFAULT=value OVERRIDE=value`. `items` are the values of `@{…}`.
pub(super) fn apply_rules(text: &str, items: &[(&str, &str)], all: &mut Variables) {
    for line in lines(text) {
        let Some((name, [default, overriding])) = rule(&line) else { continue };
        let overriding = overriding.map(|it| expanded(it, items, all)).filter(|it| !it.is_empty());
        match overriding.or_else(|| default.map(|it| expanded(it, items, all))) {
            Some(value) => all.insert(name.to_owned(), value),
            None => all.remove(name),
        };
    }
}

/// The lines without comments. A backslash at the end joins the next one.
fn lines(text: &str) -> Vec<String> {
    let (mut all, mut open) = (Vec::new(), String::new());
    for line in text.split('\n').filter(|line| !line.trim().is_empty() && !line.trim().starts_with('#')) {
        match (line.split_once('#'), line.trim_end_matches([' ', '\t']).strip_suffix('\\')) {
            (None, Some(start)) => open += start,
            (commented, _) => {
                open += commented.map_or(line, |(start, _)| start);
                all.push(std::mem::take(&mut open).trim_start().to_owned());
            }
        }
    }
    all.retain(|line| !line.contains('\0'));
    all
}

/// The name of a rule, its default and its override. `None` for a line that PAM ignores.
fn rule(line: &str) -> Option<(&str, [Option<&str>; 2])> {
    let (name, mut rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    let mut values = [None, None];
    while !rest.trim().is_empty() {
        let (key, after) = rest.trim_start().split_once('=')?;
        let value = &mut values[["DEFAULT", "OVERRIDE"].iter().position(|known| *known == key)?];
        (*value, rest) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').map(|(text, rest)| (Some(text), rest))?,
            None => {
                let (text, rest) = after.split_once([' ', '\t']).unwrap_or((after, ""));
                (Some(text).filter(|text| !text.is_empty()), rest)
            }
        };
    }
    (!name.contains('=')).then_some((name, values))
}

fn expanded(mut text: &str, items: &[(&str, &str)], all: &Variables) -> String {
    let mut done = String::new();
    while let Some(at) = text.find(['\\', '$', '@']) {
        done += &text[..at];
        let (sign, rest) = text[at..].split_at(1);
        text = rest;
        match (sign, rest.strip_prefix('{').and_then(|it| it.split_once('}'))) {
            ("\\", _) if rest.starts_with(['$', '@']) => (done, text) = (done + &rest[..1], &rest[1..]),
            ("\\", _) => {}
            ("$", Some((name, rest))) => (done, text) = (done + all.get(name).map_or("", |it| it), rest),
            (_, Some((name, rest))) => {
                let item = items.iter().find(|(known, _)| *known == name);
                (done, text) = (done + item.map_or("", |(_, value)| value), rest);
            }
            (plain, None) => done += plain,
        }
    }
    done + text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(all: &Variables) -> Vec<String> {
        all.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn settings_are_no_script() {
        let mut all = Variables::from([("GONE".to_owned(), String::new())]);
        let text =
            "export A=1\n B=\"x y\"\nC=south # until May\nD=$A\nE=a\\\nb\n#F=1\nG H=1\nGONE\nI='it's'\n";
        apply_settings(text, &mut all);
        assert_eq!(shown(&all), ["A=1", "B=x y", "C=south ", "D=$A", "E=ab", "I=it's"]);
    }

    #[test]
    fn an_override_counts_unless_it_is_empty() {
        let mut all = Variables::new();
        let text = "A DEFAULT=@{HOME}/a\nB DEFAULT=b OVERRIDE=${NONE}\nC DEFAULT=c OVERRIDE=\"${A} \\$1\"\nD DEFAULT=\"\"\nE DEFAULT=\nF WRONG=1\n";
        apply_rules(text, &[("HOME", "/root")], &mut all);
        assert_eq!(shown(&all), ["A=/root/a", "B=b", "C=/root/a $1", "D="]);
    }
}
