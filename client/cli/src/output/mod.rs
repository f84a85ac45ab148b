//! The output on stdout: documents for programs, tables for people.
//!
//! - OUT-1: data goes to stdout, prose to stderr.
//! - OUT-2: field names of documents are those of the contract, in snake_case. Instants are RFC 3339 in UTC,
//!   durations are `1h30m`, enums are the names of the contract. Bytes are text where they are UTF-8;
//!   otherwise the field is called `…_base64`.
//! - OUT-3: a JSON document is one line.
//! - OUT-4: colours appear on a terminal only, and never when NO_COLOR is set.
//! - OUT-5: output may contain users' text, and none of it controls the terminal, in any format.
//! - OUT-6: text for people fits the terminal, except with `-o wide`. Pipes and files get whole lines.
//! - OUT-7: an output has one layout. A pipe gets the text of a wide terminal, and `-o wide` adds detail to it.

mod columns;
#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod lines;
mod listing;
mod table;
pub(crate) mod view;
mod yaml;

pub(crate) use listing::{Listing, Row};
pub(crate) use table::{Cell, Table, Tone};

use std::io::{self, IsTerminal as _, Write as _};

use belfry_sdk::pb;
use clap::ValueEnum;
use serde::Serialize;

use crate::exit::{Exit, Failure};
use crate::text::printable;

/// The format of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// A human-readable table.
    #[default]
    Table,
    /// The table with more detail, for wide screens.
    Wide,
    /// One line of JSON, for programs.
    Json,
    /// YAML, for programs and people.
    Yaml,
    /// Resource names, one per line.
    Name,
}

/// Writes data in the chosen format.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Printer {
    format: Format,
    has_colour: bool,
    /// Letters per line on a terminal, or `None` for pipes and files.
    width: Option<usize>,
}

impl Printer {
    /// A printer for this process' stdout.
    pub(crate) fn new(format: Format, no_color: bool) -> Self {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let is_terminal = io::stdout().is_terminal();
        let width = lines::terminal_width(io::stdout());
        Self { format, has_colour: !no_color && !is_dumb && is_terminal, width }
    }

    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Returns true for the usual table, which leaves out the detail of `-o wide`.
    pub(crate) fn is_brief(&self) -> bool {
        self.format == Format::Table
    }

    /// Returns true for the formats that people read.
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }

    pub(crate) fn is_wide(&self) -> bool {
        self.format == Format::Wide
    }

    /// Returns true for formats that programs read. Programs need a document even if there is nothing to
    /// show.
    pub(crate) fn is_document(&self) -> bool {
        matches!(self.format, Format::Json | Format::Yaml)
    }

    /// Writes one object: as a document, as its resource name, or as `table` shows it.
    pub(crate) fn one<T: Serialize>(
        &self,
        value: &T,
        name: &str,
        table: impl FnOnce(&Self) -> String,
    ) -> Result<(), Failure> {
        match self.format {
            Format::Table | Format::Wide => self.text(&self.fitted(&table(self))),
            Format::Name => self.text(&format!("{name}\n")),
            Format::Json => self.text(&json(value)?),
            Format::Yaml => self.text(&yaml(value)?),
        }
    }

    /// Begins a list whose items arrive page by page.
    pub(crate) fn listing<T: Row>(&self, key: &'static str, now: i64) -> Listing<T> {
        Listing::new(*self, key, now)
    }

    /// Lays out a table.
    pub(crate) fn lay_out(&self, table: &mut Table, rows: &[Vec<Cell>]) -> String {
        table.fit(self.room());
        table.lay_out(rows, self.has_colour)
    }

    /// Breaks the lines that are wider than the terminal (OUT-6).
    pub(crate) fn fitted(&self, text: &str) -> String {
        lines::fit(text, self.room())
    }

    pub(crate) fn room(&self) -> Option<usize> {
        // The readers of wide output have room, or scroll.
        if self.is_wide() { None } else { self.width }
    }

    /// A list of sentences.
    pub(crate) fn items(&self, sentences: &[String]) -> String {
        // OUT-5
        sentences.iter().map(|sentence| format!("  - {}\n", printable(sentence))).collect()
    }

    /// Steps, each with its command on a line of its own.
    pub(crate) fn steps(&self, steps: &[pb::Step]) -> String {
        let lines = |step: &pb::Step| match crate::names::command(step).as_str() {
            "" => format!("{}.\n", printable(&step.text)),
            command => format!("{}:\n  {}\n", printable(&step.text), printable(command)),
        };
        steps.iter().map(lines).collect()
    }

    /// Lays out facts about one object, a line for each.
    pub(crate) fn facts(&self, facts: Vec<(&'static str, Cell)>) -> String {
        let row = |(label, cell)| vec![Cell::new(label, Tone::Faint), cell];
        self.lay_out(&mut Table::plain(), &facts.into_iter().map(row).collect::<Vec<_>>())
    }

    /// Writes text (OUT-5).
    pub(crate) fn text(&self, text: &str) -> Result<(), Failure> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(self.harmless(text).as_bytes())?;
        Ok(stdout.flush()?)
    }

    /// A text without control characters, except for line breaks, tabs and the colours of tables. Documents have none.
    fn harmless(&self, text: &str) -> String {
        let is_kept = |at: usize, letter: char| {
            !letter.is_control()
                || matches!(letter, '\n' | '\t')
                || (self.has_colour && table::begins_with_colour(&text[at..]))
        };
        text.char_indices().map(|(at, letter)| if is_kept(at, letter) { letter } else { ' ' }).collect()
    }
}

/// Joins the parts that are not empty, with an empty line between them.
pub(crate) fn paragraphs(parts: impl IntoIterator<Item = String>) -> String {
    let parts = parts.into_iter().filter(|part| !part.is_empty());
    parts.map(|part| format!("{}\n", part.trim_end())).collect::<Vec<_>>().join("\n")
}

/// Writes a line of prose to stderr (OUT-5). Errors are ignored, because there is no other place to report
/// them.
pub(crate) fn prose(line: &str) {
    let _ = writeln!(io::stderr().lock(), "{}", for_stderr(&printable(line)));
}

/// Breaks the lines that are wider than the terminal of stderr (OUT-6).
pub(crate) fn for_stderr(text: &str) -> String {
    lines::fit(text, lines::terminal_width(io::stderr()))
}

/// Writes a warning to stderr.
pub(crate) fn warning(text: &str) {
    prose(&format!("warning: {text}"));
}

/// A value as a line of JSON.
pub(crate) fn json<T: Serialize + ?Sized>(value: &T) -> Result<String, Failure> {
    let text = serde_json::to_string(value).map_err(|error| unwritable(&error))?;
    // JSON itself lets DEL and the C1 controls pass.
    Ok(format!("{}\n", belfry_schedule::text::escaped(&text)))
}

/// A value as a YAML document.
pub(crate) fn yaml<T: Serialize + ?Sized>(value: &T) -> Result<String, Failure> {
    yaml::yaml(value).map_err(|error| unwritable(&*error))
}

fn unwritable(error: &dyn std::error::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot write the answer as a document: {error}; use -o table"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// OUT-5
    #[test]
    fn users_text_in_sentences_does_not_steer_the_terminal() {
        let printer = Printer::new(Format::Table, true);
        let items = printer.items(&["it says \x1b[2J\x1b[1;31mhello\x1b[0m".to_owned()]);
        assert_eq!(items, "  - it says hello\n");
    }

    /// OUT-5
    #[test]
    fn no_format_steers_the_terminal_and_documents_lose_nothing() {
        let printer = Printer { format: Format::Table, has_colour: true, width: None };
        let coloured = printer.facts(vec![("state", Cell::new("ready", Tone::Good))]);
        assert_eq!(printer.harmless(&coloured), coloured);
        assert_eq!(printer.harmless("a\x1b[2J\r\u{9b}\x1b[8m\n"), "a [2J   [8m\n");
        for control in ('\0'..='\u{9f}').filter(|letter| letter.is_control()) {
            let value = vec![format!("a{control}b"), format!("a\n{control}b\n")];
            let (json, yaml) =
                (printer.harmless(&json(&value).unwrap()), printer.harmless(&yaml(&value).unwrap()));
            assert_eq!(serde_json::from_str::<Vec<String>>(&json).unwrap(), value);
            assert_eq!(serde_yaml_ng::from_str::<Vec<String>>(&yaml).unwrap(), value);
        }
    }
}
