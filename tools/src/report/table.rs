//! Tables for a terminal.

use comfy_table::{ContentArrangement, Table};

/// The lines of a table. If the table is wider than `width`, its cells wrap.
pub(crate) fn lines(mut table: Table, width: usize) -> String {
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(u16::try_from(width).unwrap_or(u16::MAX));
    table.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
}
