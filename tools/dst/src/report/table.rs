//! Tables for a terminal.

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};

/// The number of spaces between two columns.
const COLUMN_GAP: u16 = 2;

/// The lines of a table without borders. The first `labels` columns are aligned to the left, and the others to the
/// right. If the table is wider than `width`, its cells wrap.
pub(crate) fn lines(mut table: Table, labels: usize, width: usize) -> String {
    table.load_style(presets::NOTHING).enforce_styling().style_text_only();
    for (i, column) in table.column_iter_mut().enumerate() {
        let left_padding = if i == 0 { 0 } else { COLUMN_GAP };
        column.set_padding((left_padding, 0));
        column.set_cell_alignment(if i < labels { CellAlignment::Left } else { CellAlignment::Right });
    }
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(u16::try_from(width).unwrap_or(u16::MAX));
    table.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
}
