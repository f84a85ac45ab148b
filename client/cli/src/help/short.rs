//! Lays out `-h`. Its descriptions are those of `--help`.

use clap::{Arg, Command};

use super::{COLUMNS, Page, section};
use crate::output::lines;

/// HELP-1
const LINES_MAX: usize = 40;

/// A longer name has its description on the next line, so that the others keep two thirds of a standard terminal.
const NAME_MAX: usize = 23;

/// The commands that the first screen describes.
const FIRST_DAY: [&str; 7] = ["dev", "schedule", "run", "logs", "report", "why", "repair"];

/// The other commands, which it only names.
const GROUPS: [(&str, &str); 8] = [
    ("Definitions", "apply, diff, export, import, owner"),
    ("Time", "calendar, backfill, simulate"),
    ("On call", "channel, repairs"),
    ("Limits", "pool, namespace"),
    ("Access", "login, logout, whoami, account, session, key"),
    ("History", "audit, archive"),
    ("Servers", "node, executor, cluster, bench"),
    ("This program", "completion, version"),
];

/// Flags that many commands have and few people type.
const RARE: [&str; 4] = ["help", "request-id", "etag", "actor"];

/// The help of a built command. Flags that would make it too long are left out, the last ones first (HELP-1).
pub(super) fn screen(command: &Command, path: &str, room: usize) -> String {
    let mut flags = common_flags(command, &Page::of(path));
    while !flags.is_empty() && lay_out(command, path, &flags, COLUMNS).lines().count() > LINES_MAX {
        flags.pop();
    }
    lay_out(command, path, &flags, room)
}

fn common_flags<'a>(command: &'a Command, page: &Page) -> Vec<&'a Arg> {
    if page.flags.is_empty() {
        let own = command.get_arguments().filter(|arg| !arg.is_global_set() && !arg.is_hide_set());
        return own.filter(|arg| arg.get_long().is_some_and(|long| !RARE.contains(&long))).collect();
    }
    let named = |name: &&str| command.get_arguments().find(|arg| arg.get_long() == Some(*name));
    page.flags.iter().filter_map(named).collect()
}

fn lay_out(command: &Command, path: &str, flags: &[&Arg], room: usize) -> String {
    let head = format!("{}\n\n{}\n", about(command), command.clone().render_usage());
    let arguments = command.get_positionals().filter(|arg| !arg.is_hide_set() && !arg.is_last_set());
    let more = if path.is_empty() {
        "\nAdd -h to a command for its common options, or --help for all of them.\n"
    } else {
        "\n--help lists all options, including -N (namespace) and -o (output format).\n"
    };
    [
        lines::fit(&head, Some(room)),
        commands(command, path, room),
        section("Arguments", &list(arguments.map(entry), room)),
        section("Common options", &list(flags.iter().copied().map(entry), room)),
        section("Examples", &lines::fit(&Page::of(path).examples, Some(room))),
        lines::fit(more, Some(room)),
    ]
    .concat()
}

fn commands(command: &Command, path: &str, room: usize) -> String {
    let described = |sub: &Command| (sub.get_name().to_owned(), about(sub));
    if !path.is_empty() {
        return section("Commands", &list(visible(command).map(described), room));
    }
    let first = FIRST_DAY.into_iter().filter_map(|name| command.find_subcommand(name)).map(described);
    let others = GROUPS.into_iter().map(|(group, names)| (group.to_owned(), names.to_owned()));
    section("Start here", &list(first, room)) + &section("More commands", &list(others, room))
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|sub| !sub.is_hide_set())
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

/// The name of an argument, and its description with its choices and its default.
fn entry(arg: &Arg) -> (String, String) {
    let name = arg.get_short().map_or_else(|| arg.to_string(), |short| format!("-{short}, {arg}"));
    let mut text = arg.get_help().map(ToString::to_string).unwrap_or_default();
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let choices: Vec<_> = values.iter().filter(|it| !it.is_hide_set()).map(|it| it.get_name()).collect();
        if !choices.is_empty() && !arg.is_hide_possible_values_set() {
            text.push_str(&format!(" [{}]", choices.join(", ")));
        }
        if let [default] = arg.get_default_values()
            && !default.is_empty()
            && !arg.is_hide_default_value_set()
        {
            text.push_str(&format!(". Default: {}", default.to_string_lossy()));
        }
    }
    (name, text)
}

/// Names with their descriptions, in two columns.
fn list(entries: impl Iterator<Item = (String, String)>, room: usize) -> String {
    let entries: Vec<_> = entries.collect();
    let lengths = entries.iter().map(|(name, _)| name.len());
    let column = lengths.filter(|length| *length <= NAME_MAX.min(room / 3)).max().unwrap_or(2);
    let mut list = Vec::new();
    for (mut name, text) in entries {
        if name.len() > column {
            list.push(format!("  {name}"));
            name.clear();
        }
        list.extend(lines::wrap(&format!("  {name:column$}  "), &text, room));
    }
    list.into_iter().map(|line| line + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help::{command_at, path_of};

    fn check(command: &Command, path: &str, faults: &mut Vec<String>) {
        let page = Page::of(path);
        let flags = common_flags(command, &page);
        let length = lay_out(command, path, &flags, COLUMNS).lines().count();
        if length > LINES_MAX {
            faults.push(format!("[{path}] needs {length} lines: name fewer flags"));
        }
        if flags.len() < page.flags.len() {
            faults.push(format!("[{path}] names a flag that does not exist"));
        }
        if !page.examples.contains(&["belfry", path].join(" ")) {
            faults.push(format!("[{path}] has no example"));
        }
        for room in [60, COLUMNS, 120] {
            let screen = screen(command, path, room);
            let wide = screen.lines().filter(|line| lines::width(line) > room);
            faults.extend(wide.map(|line| format!("[{path}] is wider than {room}: {line}")));
        }
        visible(command).for_each(|sub| check(sub, &path_of(sub, path), faults));
    }

    /// HELP-1, HELP-2
    #[test]
    fn every_command_fits_a_screen_with_its_common_flags_and_an_example() {
        let mut faults = Vec::new();
        check(&command_at(""), "", &mut faults);
        assert!(faults.is_empty(), "in help/pages.txt:\n{}", faults.join("\n"));
    }

    #[test]
    fn the_first_screen_names_every_command_once() {
        let belfry = command_at("");
        let mut all: Vec<_> = visible(&belfry).map(Command::get_name).collect();
        let mut named: Vec<_> =
            GROUPS.iter().flat_map(|(_, names)| names.split(", ")).chain(FIRST_DAY).collect();
        all.sort_unstable();
        named.sort_unstable();
        assert_eq!(named, all);
    }
}
