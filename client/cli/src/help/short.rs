//! Lays out `--help`. Its descriptions are those of `belfry help`.

use clap::{Arg, Command};

use super::{Page, path_of, section};
use crate::output::lines;

/// A longer name has its description on the next line, so that the others keep two thirds of a standard terminal.
const NAME_MAX: usize = 23;

/// The commands that the first screen describes.
const FIRST_DAY: [&str; 7] = ["dev", "schedule", "run", "logs", "report", "why", "repair"];

/// The commands that it only names.
const GROUPS: [(&str, &str); 5] = [
    ("Definitions", "apply, export, import, calendar"),
    ("Alerts", "channel"),
    ("Past work", "backfill"),
    ("Access", "login, account"),
    ("Servers", "node, executor, pool, cluster"),
];

/// The commands of groups that only `belfry help` lists.
const RARE_COMMANDS: [&str; 23] = [
    "schedule get",
    "schedule coverage",
    "schedule check",
    "schedule herd",
    "schedule previous",
    "schedule between",
    "schedule explain",
    "run logs",
    "run watch",
    "backfill get",
    "backfill pause",
    "backfill resume",
    "backfill watch",
    "calendar apply",
    "pool get",
    "pool delete",
    "account get",
    "cluster transfer-leader",
    "cluster add",
    "cluster raise-level",
    "cluster resume",
    "executor forget",
    "import dkron",
];

/// Flags that many commands have and few people type.
const RARE: [&str; 4] = ["help", "request-id", "etag", "actor"];

/// The help of a built command.
pub(super) fn screen(command: &Command, path: &str, room: usize) -> String {
    lay_out(command, path, &common_flags(command, &Page::of(path)), room)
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
    let more = match path {
        "" => "\nAdd --help to a command. `belfry help` lists all commands, and the exit codes.\n".to_owned(),
        path => format!("\n`belfry help {path}` lists everything.\n"),
    };
    [
        lines::fit(&head, Some(room)),
        commands(command, path, room),
        section("Arguments", &list(arguments.map(entry), room)),
        section("Common options", &list(flags.iter().copied().map(entry), room)),
        section("Examples", &lines::fit(&Page::of(path).examples, Some(room))),
        lines::fit(&more, Some(room)),
    ]
    .concat()
}

fn commands(command: &Command, path: &str, room: usize) -> String {
    let described = |sub: &Command| (sub.get_name().to_owned(), about(sub));
    if !path.is_empty() {
        let common = visible(command).filter(|sub| !RARE_COMMANDS.contains(&path_of(sub, path).as_str()));
        return section("Commands", &list(common.map(described), room));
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
    use crate::help::{COLUMNS, command_at};

    fn check(command: &Command, path: &str, faults: &mut Vec<String>) {
        let page = Page::of(path);
        let flags = common_flags(command, &page);
        let length = lay_out(command, path, &flags, COLUMNS).lines().count();
        if length > if matches!(path, "schedule create" | "schedule set") { 80 } else { 40 } {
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
    fn about_sixty_commands_are_listed_and_all_that_are_named_exist() {
        let first: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.split(", ")).chain(FIRST_DAY).collect();
        for path in first.iter().chain(&RARE_COMMANDS) {
            assert_eq!(Some(command_at(path).get_name()), path.rsplit(' ').next());
        }
        let listed = |name: &&str| commands(&command_at(name), name, 1000).lines().skip(2).count().max(1);
        let count: usize = first.iter().map(listed).sum();
        assert!((50..=65).contains(&count), "{count}");
    }
}
