//! Translates a service into a command. Its lines are not those of a shell, so every word is quoted anew.

use belfry_sdk::pb;

use super::units::Settings;
use crate::plan::Remarks;

/// A unit, as its specifiers such as `%i` see it.
pub(super) struct Unit<'a> {
    pub(super) name: &'a str,
    /// The user whose manager runs it, or `None` for that of the system.
    pub(super) owner: Option<&'a str>,
}

impl Unit<'_> {
    /// Replaces the specifiers of a text.
    pub(super) fn expand(&self, text: &str) -> Result<String, String> {
        let stem = self.name.rsplit_once('.').map_or(self.name, |(stem, _)| stem);
        let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
        let unescaped = |name: &str| name.replace('-', "/").replace(r"\x2d", "-");
        let (mut signs, mut expanded) = (text.chars().peekable(), String::new());
        while let Some(sign) = signs.next() {
            let specifier =
                signs.next_if(|next| sign == '%' && (next.is_ascii_alphanumeric() || *next == '%'));
            expanded += &match (specifier, self.owner) {
                (None | Some('%'), _) => sign.to_string(),
                (Some('n'), _) => self.name.to_owned(),
                (Some('N'), _) => stem.to_owned(),
                (Some('p'), _) => prefix.to_owned(),
                (Some('i'), _) => instance.to_owned(),
                (Some('I'), _) if !unescaped(instance).contains('\\') => unescaped(instance),
                (Some('u'), owner) => owner.unwrap_or("root").to_owned(),
                (Some('h'), None | Some("root")) => "/root".to_owned(),
                (Some('h'), Some(owner)) => format!("/home/{owner}"),
                (Some('t'), None) => "/run".to_owned(),
                (Some('S'), None) => "/var/lib".to_owned(),
                (Some(other), _) => {
                    return Err(format!("`%{other}` has no value here: write its value, or `%%` for `%`"));
                }
            };
        }
        Ok(expanded)
    }

    /// The command of a service, its lines for people, and the number of programs that it starts.
    pub(super) fn command(
        &self,
        settings: &mut Settings,
        is_oneshot: bool,
        remarks: &mut Remarks,
    ) -> Result<(pb::CommandTarget, String, usize), String> {
        let mut command = self.circumstances(settings, remarks)?;
        let mut script = vec!["set -ef".to_owned()];
        for file in settings.list("Service.EnvironmentFile") {
            let path = quoted(&self.expand(file.trim_start_matches('-'))?);
            let optional = if file.starts_with('-') { format!("[ ! -e {path} ] || ") } else { String::new() };
            script.push(format!("set -a; {optional}. {path}; set +a"));
            let meaning = "/bin/sh reads it here, as the command's user: check its permissions, and quote values with spaces or `$`";
            remarks.change("EnvironmentFile", meaning);
        }
        let main = settings.list("Service.ExecStart");
        if main.is_empty() {
            return Err(format!("{} has no ExecStart=", self.name));
        }
        let after = if is_oneshot { settings.list("Service.ExecStartPost") } else { Vec::new() };
        let (mut plain, mut count) = (None, 0_usize);
        for line in settings.list("Service.ExecStartPre").iter().chain(&main).chain(&after) {
            for words in words(line)?.split(|(raw, _)| *raw == ";").filter(|words| !words.is_empty()) {
                count += 1;
                let words = words
                    .iter()
                    .map(|(raw, word)| self.expand(if *raw == r"\;" { ";" } else { word.as_str() }));
                let mut words = words.collect::<Result<Vec<_>, _>>()?;
                let start = words[0].find(|sign| !"-+!:@|".contains(sign)).unwrap_or_default();
                let prefixes: String = words[0].drain(..start).collect();
                if prefixes.contains(['@', '|']) {
                    return Err(format!(
                        "`{line}`: the prefixes `@` and `|` are not supported: call a script"
                    ));
                }
                if prefixes.contains(['+', '!']) && command.user != "root" {
                    remarks.change(
                        "ExecStart",
                        format!("`{}` runs as root there, here as {}", words[0], command.user),
                    );
                }
                let is_quoted = |word: &String| {
                    let value = word.strip_prefix('$').and_then(|name| command.environment.get(name));
                    value.is_some_and(|value| value.contains(['"', '\'', '\\']))
                };
                if let Some(word) = words.iter().find(|word| is_quoted(word)) {
                    remarks.change(
                        "ExecStart",
                        format!("systemd honours the quotes in the value of {word}, /bin/sh does not"),
                    );
                }
                let in_shell = words
                    .iter()
                    .map(|word| if prefixes.contains(':') { quoted(word) } else { in_shell(word) });
                let may_fail = if prefixes.contains('-') { " || true" } else { "" };
                script.push(in_shell.collect::<Vec<_>>().join(" ") + may_fail);
                plain = (may_fail.is_empty() && !line.contains('$')).then_some(words);
            }
        }
        match plain {
            Some(argv) if script.len() == 2 => command.argv = argv,
            _ => command.shell = script.join("\n"),
        }
        Ok((command, main.join("; "), count))
    }

    /// The user, the folder and the variables.
    fn circumstances(
        &self,
        settings: &mut Settings,
        remarks: &mut Remarks,
    ) -> Result<pb::CommandTarget, String> {
        let is_dynamic = settings.flag("Service.DynamicUser")?;
        if is_dynamic {
            remarks.change("DynamicUser", "no user is made here: it runs as User=, or else as nobody");
        }
        let usual = self.owner.unwrap_or(if is_dynamic { "nobody" } else { "root" });
        let user = settings.one("Service.User").unwrap_or_else(|| usual.to_owned());
        settings.all.retain(|(name, group)| name != "Service.Group" || *group != user);
        let user = self.expand(&user)?;
        remarks.note(format!("runs as {user}: the executor must be allowed to become that user"));
        let folder = settings.one("Service.WorkingDirectory");
        let folder = folder.as_deref().unwrap_or(if self.owner.is_some() { "~" } else { "/" });
        if folder.starts_with('-') {
            remarks.change("WorkingDirectory", "a run fails here if the folder is missing");
        }
        let working_directory = self.expand(folder.trim_start_matches('-'))?;
        let mut command = pb::CommandTarget { user, working_directory, ..Default::default() };
        for line in settings.list("Service.Environment") {
            for (_, word) in words(&line)? {
                match self.expand(&word)?.split_once('=') {
                    Some((name, value)) => {
                        drop(command.environment.insert(name.to_owned(), value.to_owned()))
                    }
                    None => remarks
                        .note(format!("systemd ignores `{word}` in Environment=, and so does the import")),
                }
            }
        }
        Ok(command)
    }
}

/// Splits a line at blanks outside of quotes, and replaces escapes. An unknown escape stays.
/// Each word comes with its raw text up to the first blank, because only a bare `;` separates commands.
pub(super) fn words(line: &str) -> Result<Vec<(&str, String)>, String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<(&str, String)>, None);
    let mut signs = line.chars();
    while let Some(sign) = signs.next() {
        if sign.is_ascii_whitespace() && quote.is_none() {
            words.extend(word.take());
            continue;
        }
        let rest = &line[line.len() - signs.as_str().len() - sign.len_utf8()..];
        let (_, word) = word
            .get_or_insert_with(|| (rest.split_ascii_whitespace().next().unwrap_or_default(), String::new()));
        match sign {
            '"' | '\'' if quote.is_none_or(|open| open == sign) => quote = quote.xor(Some(sign)),
            '\\' => match signs.next().unwrap_or('\\') {
                next @ ('x' | 'u' | 'U' | '0'..='3')
                    if signs.as_str().starts_with(|it: char| it.is_ascii_hexdigit()) =>
                {
                    return Err(format!(
                        "`{line}`: the escape `\\{next}…` is not supported: write the character"
                    ));
                }
                next => match "abfnrtvs\\\"'".find(next) {
                    Some(at) => word.push_str(&"\x07\x08\x0c\n\r\t\x0b \\\"'"[at..=at]),
                    None => word.extend(['\\', next]),
                },
            },
            _plain => word.push(sign),
        }
    }
    words.extend(word);
    quote.map_or(Ok(words), |open| Err(format!("`{line}`: a {open} is not closed")))
}

/// A word for the shell. `$NAME` as a word of its own is split, `${NAME}` is not, and `$$` is `$`.
fn in_shell(word: &str) -> String {
    let is_name = |name: &str| {
        name.starts_with(|first: char| !first.is_ascii_digit())
            && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_')
    };
    if word.strip_prefix('$').is_some_and(is_name) {
        return word.to_owned();
    }
    let (mut done, mut literal, mut rest) = (String::new(), String::new(), word);
    while let Some((before, after)) = rest.split_once('$') {
        literal += before;
        match after.strip_prefix('{').and_then(|it| it.split_once('}')).filter(|(name, _)| is_name(name)) {
            Some((name, after)) => {
                let before = Some(std::mem::take(&mut literal)).filter(|text| !text.is_empty());
                done += &format!("{}\"${{{name}}}\"", before.as_deref().map(quoted).unwrap_or_default());
                rest = after;
            }
            None => {
                literal.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
            }
        }
    }
    literal += rest;
    if literal.is_empty() && !done.is_empty() { done } else { done + &quoted(&literal) }
}

/// A text as one word of /bin/sh. Unlike the quotes for terminals, it keeps control characters.
fn quoted(text: &str) -> String {
    let is_plain = belfry_schedule::text::quoted(text) == text;
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
