//! Tables for a terminal.

use comfy_table::{ContentArrangement, Table, presets};

/// The lines of a table. If the table is wider than `width`, its cells wrap.
pub(crate) fn lines(mut table: Table, width: usize) -> String {
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(u16::try_from(width).unwrap_or(u16::MAX));
    table.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// A table without borders, with all columns aligned to the left.
pub(crate) fn plain<const N: usize>(
    titles: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    width: usize,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(titles).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    lines(table, width)
}
