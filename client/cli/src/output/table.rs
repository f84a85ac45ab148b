//! Tables as `ps` and kubectl print them: aligned columns, no frames, so that `awk` and people can both read
//! them. The only user of `comfy-table`.
//!
//! - TABLE-1: in pipes and files a row is one line. Its text cannot move the cursor: control characters become blanks.
//! - TABLE-2: a table that is too wide for the terminal loses its columns without information, and its cells take
//!   their brief form. Then long cells continue on further lines. If that is not enough, it loses optional
//!   columns, and names them.

use comfy_table::{ColumnConstraint, Width, presets};

use super::columns::{self, GAP, WidthRange};
use super::lines;
use crate::text;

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
    /// The text for a narrow terminal.
    brief: Option<String>,
}

impl Cell {
    pub(crate) fn new(text: impl Into<String>, tone: Tone) -> Self {
        let text: String = text.into();
        // TABLE-1
        let text = if text.contains(char::is_control) { text.replace(char::is_control, " ") } else { text };
        Self { text, tone, brief: None }
    }

    /// A text that may be long: a terminal without room for it shows only its first letters.
    pub(crate) fn long(text: &str, letters_max: usize) -> Self {
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
        Self::from(&line).or_brief(text::shortened(&line, letters_max))
    }

    /// An instant with a remark such as `in 5m`. A narrow terminal shows only the remark.
    pub(crate) fn instant(time: impl std::fmt::Display, remark: &str) -> Self {
        Self::from(format!("{time} ({remark})")).or_brief(remark)
    }

    /// Sets the text for a narrow terminal.
    pub(crate) fn or_brief(self, brief: impl Into<String>) -> Self {
        Self { brief: Some(brief.into()), ..self }
    }

    /// The cell as a terminal shows it.
    fn cut(&self, is_narrow: bool) -> Self {
        match &self.brief {
            Some(brief) if is_narrow => Self::new(brief, self.tone),
            Some(_) | None => self.clone(),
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
    /// True once a page was too wide for the terminal.
    is_narrow: bool,
    /// The headers of the columns that may be left out although they have information.
    optional: &'static [&'static str],
    /// The optional columns that are left out.
    dropped: Vec<&'static str>,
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
            is_narrow: false,
            optional: &[],
            dropped: Vec::new(),
        }
    }

    /// A table of aligned columns without headers.
    pub(crate) fn plain() -> Self {
        Self::new(Vec::new())
    }

    /// Names the columns that a narrow terminal may leave out, the least useful first.
    pub(crate) fn with_optional(self, optional: &'static [&'static str]) -> Self {
        Self { optional, ..self }
    }

    /// Gives the first columns at least these widths.
    pub(crate) fn widen(&mut self, widths: &[usize]) {
        self.widths = widths.iter().map(|width| u16::try_from(*width).unwrap_or(u16::MAX)).collect();
    }

    /// Sets the limit of letters per line.
    pub(crate) fn fit(&mut self, room: Option<usize>) {
        self.room = room;
    }

    /// Lays out rows. The headers come with the first page, and again when the columns change.
    pub(crate) fn lay_out(&mut self, rows: &[Vec<Cell>], has_colour: bool) -> String {
        let text = match self.room {
            Some(room) if !self.headers.is_empty() => self.fitted(rows, room, has_colour),
            // The printer breaks the lines of a table without headers, because callers may indent them first.
            Some(_) | None => self.written(rows, has_colour),
        };
        self.has_headers_written = true;
        text
    }

    fn written(&mut self, rows: &[Vec<Cell>], has_colour: bool) -> String {
        let headers = (!self.headers.is_empty() && !self.has_headers_written).then(|| self.headers.clone());
        self.aligned(&headers.iter().chain(rows).map(Vec::as_slice).collect::<Vec<_>>(), has_colour)
    }

    /// Lays out rows for a terminal (TABLE-2).
    fn fitted(&mut self, rows: &[Vec<Cell>], room: usize, has_colour: bool) -> String {
        let before = self.shown();
        self.is_narrow |= columns::total(self.spans(&self.cut(rows)).iter().map(|span| span.whole)) > room;
        let rows = self.cut(rows);
        self.leave_out_empty(&rows);
        self.drop_optional(&rows, room);
        let shown = self.shown();
        if self.has_headers_written && shown != before {
            self.has_headers_written = false;
            self.widths.clear();
        }

        let mut spans = self.spans(&rows);
        for (span, earlier) in spans.iter_mut().zip(&self.widths) {
            span.whole = span.whole.max(usize::from(*earlier));
        }
        let widths = columns::share(&spans, room);
        self.widen(&widths);
        let headers = (!self.has_headers_written).then_some(&self.headers);
        let rows: Vec<_> =
            headers.into_iter().chain(&rows).flat_map(|row| wrapped(row, &shown, &widths)).collect();
        let mut text = self.aligned(&rows.iter().map(Vec::as_slice).collect::<Vec<_>>(), has_colour);
        if !self.has_headers_written && !self.dropped.is_empty() {
            text.push_str(&format!("(-o wide adds {})\n", self.dropped.join(", ")));
        }
        text
    }

    fn cut(&self, rows: &[Vec<Cell>]) -> Vec<Vec<Cell>> {
        rows.iter().map(|row| row.iter().map(|cell| cell.cut(self.is_narrow)).collect()).collect()
    }

    /// The indexes of the columns that are shown.
    fn shown(&self) -> Vec<usize> {
        let is_shown = |column: &usize| {
            self.left_out.get(*column) != Some(&true)
                && !self.dropped.contains(&self.headers[*column].text.as_str())
        };
        (0..self.headers.len()).filter(is_shown).collect()
    }

    fn spans(&self, rows: &[Vec<Cell>]) -> Vec<WidthRange> {
        let span = |column: usize| {
            let cells = rows.iter().chain([&self.headers]).filter_map(|row| row.get(column));
            WidthRange::of(cells.map(|cell| cell.text.as_str()))
        };
        self.shown().into_iter().map(span).collect()
    }

    /// Leaves out columns without information on the first page, and adds them once a later page needs them.
    fn leave_out_empty(&mut self, rows: &[Vec<Cell>]) {
        let tells = |column: usize| {
            let mut cells = rows.iter().filter_map(|row| row.get(column));
            cells.any(|cell| !NOTHING.contains(&cell.text.as_str()))
        };
        self.left_out.resize(self.headers.len(), self.is_narrow);
        for (column, is_left_out) in self.left_out.iter_mut().enumerate() {
            *is_left_out &= !tells(column);
        }
    }

    fn drop_optional(&mut self, rows: &[Vec<Cell>], room: usize) {
        for &header in self.optional {
            if columns::total(self.spans(rows).iter().map(|span| span.least)) <= room {
                return;
            }
            if self.shown().into_iter().any(|column| self.headers[column].text == header) {
                self.dropped.push(header);
            }
        }
    }

    /// One line per row.
    fn aligned(&mut self, rows: &[&[Cell]], has_colour: bool) -> String {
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
        let line = |(line, row): (String, &&[Cell])| {
            let line = if has_colour { painted(&line, row) } else { line };
            line.trim_end().to_owned() + "\n"
        };
        table.lines().zip(rows).map(line).collect()
    }
}

/// The shown cells of a row, in as many rows as its longest cell needs.
fn wrapped(row: &[Cell], shown: &[usize], widths: &[usize]) -> Vec<Vec<Cell>> {
    let mut rows = Vec::new();
    for (column, cell) in shown.iter().filter_map(|column| row.get(*column)).enumerate() {
        for (line, text) in lines::wrap("", &cell.text, widths[column]).into_iter().enumerate() {
            if line == rows.len() {
                rows.push(vec![Cell::default(); shown.len()]);
            }
            rows[line][column] = Cell::new(text, cell.tone);
        }
    }
    rows
}

/// Returns true if a text begins with a colour of a cell, or with the end of one.
pub(super) fn begins_with_colour(text: &str) -> bool {
    let mut codes =
        [Tone::Good, Tone::Bad, Tone::Open, Tone::Faint].into_iter().filter_map(Tone::code).chain(["0"]);
    let rest = text.strip_prefix("\x1b[").unwrap_or_default();
    codes.any(|code| rest.strip_prefix(code).is_some_and(|rest| rest.starts_with('m')))
}

/// Colours the cells of a line after its layout, because the layout would count the colour codes as letters.
fn painted(line: &str, row: &[Cell]) -> String {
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
        table.fit(Some(22));
        assert_eq!(table.lay_out(&page, false), "NAME  NEXT\na     now\nb     later\n");
        let other = [row(["c", "Asia/Tokyo", "-", "now"])];
        assert_eq!(table.lay_out(&other, false), "NAME  ZONE        NEXT\nc     Asia/Tokyo  now\n");
        assert_eq!(table.lay_out(&page[..1], false), "a     UTC         now\n");
    }

    /// TABLE-2
    #[test]
    fn a_narrow_terminal_gets_brief_cells_then_more_lines_then_fewer_columns() {
        let next = Cell::instant("2027-01-01T00:00:00Z", "in 1h");
        let rows = [vec!["Asia/Tokyo".into(), "after close and revalue".into(), next]];
        let at = |room| {
            let mut table = Table::new(vec!["ZONE", "TIMING", "NEXT"]).with_optional(&["ZONE"]);
            table.fit(room);
            table.lay_out(&rows, false)
        };
        assert_eq!(at(Some(80)), at(None));
        assert!(at(Some(50)).ends_with("Asia/Tokyo  after close and revalue  in 1h\n"));
        assert!(at(Some(35)).ends_with("Asia/Tokyo  after close and   in 1h\n            revalue\n"));
        assert!(at(Some(30)).ends_with("\nafter close and revalue  in 1h\n(-o wide adds ZONE)\n"));
        assert!(at(Some(18)).contains("\nafter close  in 1h\nand revalue\n"));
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
    fn long_texts_are_cut_only_on_a_terminal_without_room() {
        let rows = [vec![Cell::long("no space\nleft on device", 9)]];
        for (room, shown) in [
            (None, "no space left on device"),
            (Some(23), "no space left on device"),
            (Some(22), "no space…"),
        ] {
            let mut table = Table::new(vec!["WHY"]);
            table.fit(room);
            assert_eq!(table.lay_out(&rows, false), format!("WHY\n{shown}\n"));
        }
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
