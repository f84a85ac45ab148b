//! Shares the width of a terminal among the columns of a table.

use super::lines;

/// Blanks behind a column.
pub(super) const GAP: u16 = 2;

/// A column that is narrower than this is hard to read. It holds most cron expressions, or about three words.
const WRAPPED_MIN: usize = 16;

/// The widths that a column can have.
#[derive(Clone, Copy, Debug)]
pub(super) struct WidthRange {
    /// With its longest word alone on a line.
    word: usize,
    /// The narrowest that reads well.
    pub(super) least: usize,
    /// With each cell on one line.
    pub(super) whole: usize,
}

impl WidthRange {
    pub(super) fn of<'a>(cells: impl Iterator<Item = &'a str> + Clone) -> Self {
        let whole = cells.clone().map(lines::width).max().unwrap_or(0);
        let word = cells.flat_map(lines::words).map(lines::width).max().unwrap_or(0);
        Self { word, least: word.max(whole.min(WRAPPED_MIN)), whole }
    }
}

/// The width of a line with these columns.
pub(super) fn total(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width + usize::from(GAP)).sum::<usize>().saturating_sub(usize::from(GAP))
}

/// Narrows the widest columns until a line fits. If it cannot fit, they stay whole, and the printer breaks the line.
pub(super) fn share(spans: &[WidthRange], room: usize) -> Vec<usize> {
    let capped = |cap: usize| spans.iter().map(move |span| span.whole.min(cap).max(span.word));
    let cap = (0..=room).rev().find(|cap| total(capped(*cap)) <= room);
    capped(cap.unwrap_or(usize::MAX)).collect()
}
