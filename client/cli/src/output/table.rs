//! Tables as `ps` and kubectl print them: aligned columns, no frames, so that `awk` and people can both read
//! them. The only user of `comfy-table`.
//!
//! - TABLE-1: a row is one line, and its text cannot move the cursor: control characters in it become blanks.
//! - TABLE-2: a column is left out only if the terminal is too narrow for all columns and no row has
//!   information in it.

use comfy_table::{ColumnConstraint, Width, presets};

use crate::text;

/// Blanks behind a column.
const GAP: u16 = 2;

/// A cell's meaning, which colours show and nothing depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Plain,
    /// All is well.
    Good,
    /// Needs attention.
    Bad,
    /// Still open.
    Open,
    /// Of lesser interest.
    Faint,
    /// Settings. Their default values are of lesser interest.
    Settings,
}

impl Tone {
    /// The ANSI code of its colour, from the sixteen that every theme defines.
    fn code(self) -> Option<&'static str> {
        match self {
            Tone::Plain | Tone::Settings => None,
            Tone::Good => Some("32"),
            Tone::Bad => Some("31"),
            Tone::Open => Some("33"),
            Tone::Faint => Some("2"),
        }
    }
}

/// The mark of a default value, and its faint form.
const DEFAULT: &str = "(default)";
const FAINT_DEFAULT: &str = "\x1b[2m(default)\x1b[0m";

/// Text and its tone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    text: String,
    tone: Tone,
    /// Letters shown on a terminal. Elsewhere the text is whole.
    letters_max: Option<usize>,
}

impl Cell {
    pub(crate) fn new(text: impl Into<String>, tone: Tone) -> Self {
        let text: String = text.into();
        // TABLE-1
        let text = if text.contains(char::is_control) { text.replace(char::is_control, " ") } else { text };
        Self { text, tone, letters_max: None }
    }

    /// A text that may be long: it is cut on terminals, and whole in pipes and files.
    pub(crate) fn long(text: &str, letters_max: usize) -> Self {
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
        Self { letters_max: Some(letters_max), ..Self::new(line, Tone::Plain) }
    }

    /// The cell as a terminal shows it.
    fn cut(&self) -> Self {
        match self.letters_max {
            Some(max) => Self::new(text::shortened(&self.text, max), self.tone),
            None => self.clone(),
        }
    }

    fn painted(&self) -> String {
        match self.tone.code() {
            None if self.tone == Tone::Settings => self.text.replace(DEFAULT, FAINT_DEFAULT),
            Some(code) => format!("\x1b[{code}m{}\x1b[0m", self.text),
            None => self.text.clone(),
        }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::new(text, Tone::Plain)
    }
}

/// The texts of cells without information: no value, or the default zone.
const NOTHING: [&str; 3] = ["", "-", "UTC"];

/// A table that may grow page by page: a later page keeps at least the widths of the earlier ones.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    headers: Vec<Cell>,
    has_headers_written: bool,
    /// The widths of the shown columns, by the pages so far.
    widths: Vec<u16>,
    /// Letters of a line, if there is a limit.
    room: Option<usize>,
    /// One flag for each column: true if it is left out (TABLE-2).
    left_out: Vec<bool>,
}

impl Table {
    pub(crate) fn new(headers: Vec<&'static str>) -> Self {
        let headers = headers.into_iter().map(|header| Cell::new(header, Tone::Faint));
        Self {
            headers: headers.collect(),
            has_headers_written: false,
            widths: Vec::new(),
            room: None,
            left_out: Vec::new(),
        }
    }

    /// A table of aligned columns without headers.
    pub(crate) fn plain() -> Self {
        Self::new(Vec::new())
    }

    /// Gives the first columns at least these widths.
    pub(crate) fn widen(&mut self, widths: &[usize]) {
        self.widths = widths.iter().map(|width| u16::try_from(*width).unwrap_or(u16::MAX)).collect();
    }

    /// Sets the limit of letters per line.
    pub(crate) fn fit(&mut self, room: Option<usize>) {
        self.room = room;
    }

    /// Lays out rows. The headers come with the first page, and again when a column is added.
    pub(crate) fn lay_out(&mut self, rows: &[Vec<Cell>], has_colour: bool) -> String {
        let cut = |row: &Vec<Cell>| row.iter().map(Cell::cut).collect();
        let cut: Option<Vec<Vec<Cell>>> = self.room.map(|_| rows.iter().map(cut).collect());
        let rows = cut.as_deref().unwrap_or(rows);
        let has_new_columns = self.choose_columns(rows);
        let is_headed = !self.headers.is_empty() && (has_new_columns || !self.has_headers_written);
        self.has_headers_written = true;
        let headers = is_headed.then(|| self.headers.clone());
        let is_shown = |column: usize| !self.left_out.get(column).copied().unwrap_or(false);
        let shown = headers.iter().chain(rows).map(|row| {
            let cells = row.iter().enumerate().filter(|(column, _)| is_shown(*column));
            cells.map(|(_, cell)| cell).collect()
        });
        let rows: Vec<Vec<&Cell>> = shown.collect();
        let lines = self.aligned(&rows);
        let line = |(line, row): (String, &Vec<&Cell>)| {
            let line = if has_colour { painted(&line, row) } else { line };
            line.trim_end().to_owned() + "\n"
        };
        lines.into_iter().zip(&rows).map(line).collect()
    }

    /// Leaves out columns on the first page (TABLE-2), and adds them once a later page needs them. Returns
    /// true if it added any.
    fn choose_columns(&mut self, rows: &[Vec<Cell>]) -> bool {
        let tells = |column: usize| {
            let mut cells = rows.iter().filter_map(|row| row.get(column));
            cells.any(|cell| !NOTHING.contains(&cell.text.as_str()))
        };
        if !self.has_headers_written {
            let is_narrow = self.room.is_some_and(|room| width(&self.headers, rows) > room);
            self.left_out = (0..self.headers.len()).map(|column| is_narrow && !tells(column)).collect();
            return false;
        }
        let back: Vec<usize> =
            (0..self.left_out.len()).filter(|column| self.left_out[*column] && tells(*column)).collect();
        back.iter().for_each(|column| self.left_out[*column] = false);
        if !back.is_empty() {
            self.widths.clear();
        }
        !back.is_empty()
    }

    /// One line per row.
    fn aligned(&mut self, rows: &[Vec<&Cell>]) -> Vec<String> {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING);
        table.add_rows(rows.iter().map(|row| row.iter().map(|cell| &cell.text)));
        let mut widths = table.column_max_content_widths();
        for (width, earlier) in widths.iter_mut().zip(&self.widths) {
            *width = (*width).max(*earlier);
        }
        for (column, width) in table.column_iter_mut().zip(&widths) {
            column.set_padding((0, GAP));
            column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(width.saturating_add(GAP))));
        }
        self.widths = widths;
        table.lines().collect()
    }
}

/// The letters of the longest line, if all columns are shown.
fn width(headers: &[Cell], rows: &[Vec<Cell>]) -> usize {
    let longest = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).chain(headers.get(column));
        cells.map(|cell| cell.text.chars().count()).max().unwrap_or(0)
    };
    let widths: usize = (0..headers.len()).map(|column| longest(column) + usize::from(GAP)).sum();
    widths.saturating_sub(usize::from(GAP))
}

/// Returns true if a text begins with a colour of a cell, or with the end of one.
pub(super) fn begins_with_colour(text: &str) -> bool {
    let mut codes =
        [Tone::Good, Tone::Bad, Tone::Open, Tone::Faint].into_iter().filter_map(Tone::code).chain(["0"]);
    let rest = text.strip_prefix("\x1b[").unwrap_or_default();
    codes.any(|code| rest.strip_prefix(code).is_some_and(|rest| rest.starts_with('m')))
}

/// Colours the cells of a line after its layout, because the layout would count the colour codes as letters.
fn painted(line: &str, row: &[&Cell]) -> String {
    let (mut text, mut rest) = (String::new(), line);
    for cell in row.iter().filter(|cell| !cell.text.is_empty()) {
        // Nothing but blanks stands before the next cell, so the first place where its text is found is its
        // own.
        let Some((blanks, behind)) = rest.split_once(&cell.text) else { break };
        text.push_str(blanks);
        text.push_str(&cell.painted());
        rest = behind;
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row<const N: usize>(cells: [&str; N]) -> Vec<Cell> {
        cells.map(Cell::from).into()
    }

    #[test]
    fn columns_align_and_nothing_trails() {
        let mut table = Table::new(vec!["NAME", "STATE", "NEXT"]);
        let text = table.lay_out(&[row(["invoices", "ACTIVE", "now"]), row(["a", "", ""])], false);
        assert_eq!(text, "NAME      STATE   NEXT\ninvoices  ACTIVE  now\na\n");
        let more = table.lay_out(&[row(["b", "PAUSED", "never"])], false);
        assert_eq!(more, "b         PAUSED  never\n");
        let mut table = Table::new(vec!["NAME", "STATE"]);
        table.widen(&[8]);
        assert_eq!(table.lay_out(&[row(["a", "ACTIVE"])], false), "NAME      STATE\na         ACTIVE\n");
    }

    #[test]
    fn a_narrow_terminal_has_no_columns_that_say_nothing() {
        let page = [row(["a", "UTC", "-", "now"]), row(["b", "UTC", "-", "later"])];
        let mut table = Table::new(vec!["NAME", "ZONE", "LAST", "NEXT"]);
        assert!(table.lay_out(&page, false).starts_with("NAME  ZONE  LAST  NEXT\n"));
        let mut table = Table::new(vec!["NAME", "ZONE", "LAST", "NEXT"]);
        table.fit(Some(20));
        assert_eq!(table.lay_out(&page, false), "NAME  NEXT\na     now\nb     later\n");
        let other = [row(["c", "Asia/Tokyo", "-", "now"])];
        assert_eq!(table.lay_out(&other, false), "NAME  ZONE        NEXT\nc     Asia/Tokyo  now\n");
        assert_eq!(table.lay_out(&page[..1], false), "a     UTC         now\n");
    }

    #[test]
    fn colours_do_not_count_as_width() {
        let mut table = Table::plain();
        let rows = [vec![Cell::new("é", Tone::Bad), "x".into()], row(["ab", "y"])];
        assert_eq!(table.lay_out(&rows, true), "\x1b[31mé\x1b[0m   x\nab  y\n");
    }

    #[test]
    fn defaults_among_settings_are_faint() {
        let cells = vec![Cell::new("1h (default), 5m", Tone::Settings), "x".into()];
        assert_eq!(Table::plain().lay_out(&[cells], true), "1h \x1b[2m(default)\x1b[0m, 5m  x\n");
    }

    #[test]
    fn long_texts_are_cut_on_terminals_only() {
        let rows = [vec![Cell::long("no space\nleft on device", 9)]];
        assert_eq!(Table::plain().lay_out(&rows, false), "no space left on device\n");
        let mut table = Table::plain();
        table.fit(Some(80));
        assert_eq!(table.lay_out(&rows, false), "no space…\n");
    }

    #[test]
    fn a_row_is_one_line() {
        let text = Table::plain().lay_out(&[row(["a\nb\x1b[2J", "c"])], false);
        assert_eq!(text, "a b [2J  c\n");
    }

    #[test]
    fn equal_texts_are_coloured_in_their_own_columns() {
        let cells = vec!["1".into(), "".into(), Cell::new("1", Tone::Good), "11".into()];
        assert_eq!(Table::plain().lay_out(&[cells], true), "1     \x1b[32m1\x1b[0m  11\n");
    }
}
