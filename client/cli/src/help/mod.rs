//! The help of the commands. `-h` and `--help` show the common flags, and `belfry help COMMAND` shows all. Both end with examples.
//!
//! - HELP-1: `--help` has at most 40 lines on a terminal of 80 columns. The definition of a schedule may take twice as many.
//! - HELP-2: every command has an example, and `tests/examples.sh` runs it.

mod pages;
mod short;

use std::io::{self, Write as _};

use clap::{Arg, Command};

use crate::args;
use crate::output::lines;

pub(crate) use pages::Page;

/// The columns of a standard terminal, and of `--help` in pipes and files.
const COLUMNS: usize = 80;

/// Prints the help that clap has found a request for.
pub(crate) fn print(request: &clap::Error) -> io::Result<()> {
    if request.use_stderr() {
        write!(anstream::stderr(), "{}", text(request, lines::terminal_width(io::stderr())))
    } else {
        write!(anstream::stdout(), "{}", text(request, lines::terminal_width(io::stdout())))
    }
}

fn text(request: &clap::Error, room: Option<usize>) -> String {
    // The request names neither its command nor its flag. A second parse, with help texts that hold only these, does.
    let mark = marked(args::command().term_width(0), "").try_get_matches().err();
    let mark = mark.map(|mark| mark.to_string()).unwrap_or_default();
    let is_flag = std::env::args_os().any(|word| word == "--help");
    match mark.trim().split_once(':') {
        Some(("long", path)) if !is_flag => lines::fit(&whole(path), room),
        Some(("long" | "short", path)) => short::screen(&command_at(path), path, room.unwrap_or(COLUMNS)),
        _other => request.render().ansi().to_string(),
    }
}

/// All commands and flags of a command. The global flags stand only in the help of `belfry` itself.
fn whole(path: &str) -> String {
    let is_elsewhere = |arg: &Arg| arg.get_id() == "help" || (arg.is_global_set() && !path.is_empty());
    let mut command = command_at(path).mut_args(|arg| if is_elsewhere(&arg) { arg.hide(true) } else { arg });
    let global = if path.is_empty() {
        ""
    } else {
        "\n`belfry help` has the options of all commands, and the exit codes.\n"
    };
    command.render_long_help().ansi().to_string() + &section("Examples", &Page::of(path).examples) + global
}

fn marked(command: Command, path: &str) -> Command {
    command
        .help_template("{before-help}")
        .before_help(format!("short:{path}"))
        .before_long_help(format!("long:{path}"))
        .mut_subcommands(|sub| {
            let path = path_of(&sub, path);
            marked(sub, &path)
        })
}

/// The words that name a command, such as `schedule create`.
fn path_of(command: &Command, parent: &str) -> String {
    format!("{parent} {}", command.get_name()).trim_start().to_owned()
}

fn command_at(path: &str) -> Command {
    let mut belfry = args::command().disable_help_subcommand(true);
    belfry.build();
    let names = path.split_whitespace();
    names.fold(&belfry, |command, name| command.find_subcommand(name).unwrap_or(command)).clone()
}

/// Lines under a bold heading. Empty if there are no lines.
fn section(heading: &str, lines: &str) -> String {
    if lines.is_empty() { String::new() } else { format!("\n\x1b[1m{heading}:\x1b[0m\n{lines}") }
}
