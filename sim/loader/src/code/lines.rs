//! The source lines of instructions, from Go's table of functions or from DWARF.

use std::ops::Range;

use crate::elf::functions::Function;
use crate::elf::go::{FunctionTable, Line};
use crate::elf::{DebugContext, MappedFile, debug_information};

/// The line tables of an executable. One that uses cgo may have both kinds.
pub(super) struct LineTables<'a> {
    go: Option<FunctionTable<'a>>,
    dwarf: Option<DebugContext<'a>>,
}

/// Some instructions, and their line. The lines of the calls by which they were inlined follow it, innermost first.
pub(super) type Row<'a> = (Range<u64>, Vec<Line<'a>>);

impl<'a> LineTables<'a> {
    pub(super) fn of(file: &'a MappedFile) -> LineTables<'a> {
        LineTables { go: FunctionTable::of(file), dwarf: debug_information(file) }
    }

    /// The rows of a function, in the order of their addresses. An unknown file is empty, and an unknown line is 0.
    pub(super) fn rows(&self, function: &Function<'_>) -> Vec<Row<'_>> {
        let rows = if function.is_go {
            self.go.as_ref().and_then(|table| go_rows(table, function.addresses.start))
        } else {
            self.dwarf.as_ref().and_then(|dwarf| dwarf_rows(dwarf, &function.addresses))
        };
        rows.unwrap_or_default()
    }
}

fn go_rows<'a>(table: &FunctionTable<'a>, start: u64) -> Option<Vec<Row<'a>>> {
    let function = table.function_at(start)?;
    Some(table.rows(&function))
}

fn dwarf_rows<'a>(dwarf: &'a DebugContext<'_>, function: &Range<u64>) -> Option<Vec<Row<'a>>> {
    let mut rows = Vec::new();
    for (start, len, _) in dwarf.find_location_range(function.start, function.end).ok()? {
        let addresses = start.max(function.start)..start.saturating_add(len).min(function.end);
        let mut lines = Vec::new();
        if let Ok(mut frames) = dwarf.find_frames(addresses.start).skip_all_loads() {
            while let Ok(Some(frame)) = frames.next() {
                let (file, number) = frame.location.map_or((None, None), |location| (location.file, location.line));
                lines.push(Line {
                    function: frame.function.map_or(&[], |function| function.name.slice()),
                    file: file.unwrap_or_default().as_bytes(),
                    number: number.unwrap_or(0),
                });
            }
        }
        rows.push((addresses, lines));
    }
    Some(rows)
}
