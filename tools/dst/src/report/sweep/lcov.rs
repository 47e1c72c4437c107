//! The code coverage of a sweep as a tracefile of LCOV: see geninfo(1).
//!
//! A breakpoint is hit only once, so each count is 0 or 1. A source file that several executables share has one record.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use check::sort;

use crate::sweep::code_coverage::ExecutableCoverage;

/// The record of one source file.
#[derive(Default)]
struct Record<'a> {
    /// The first line of each function, and whether the function was entered.
    functions: BTreeMap<&'a str, (u32, bool)>,
    /// Whether each line was reached, once for each executable that has it.
    lines: Vec<(u32, bool)>,
}

/// The source files of an executable that get a record.
///
/// genhtml stops at a file that it cannot read, such as Go's generated `_testmain.go`, so only existing files count.
/// But if none of the program's own files is here, the tracefile must be meant for another host, and keeps them.
fn reported_files(executable: &ExecutableCoverage) -> BTreeSet<&str> {
    let files = executable.by_file.iter().map(|file| &file.group);
    let (present, missing): (Vec<_>, Vec<_>) = files.partition(|file| Path::new(&file.name).is_file());
    let is_elsewhere = !present.iter().any(|file| file.is_own);
    let kept = missing.into_iter().filter(|file| is_elsewhere && file.is_own);
    present.into_iter().chain(kept).map(|file| file.name.as_str()).collect()
}

/// The records of the source files. Executables without line tables contribute none.
pub(super) fn tracefile(executables: &[ExecutableCoverage]) -> String {
    let mut records: BTreeMap<&str, Record<'_>> = BTreeMap::new();
    for executable in executables {
        let reported = reported_files(executable);
        for file in executable.by_file.iter().filter(|file| reported.contains(file.group.name.as_str())) {
            records.entry(&file.group.name).or_default().lines.extend_from_slice(&file.by_line);
        }
        for function in &executable.by_function {
            let file = function.file.as_deref().filter(|file| reported.contains(file));
            let Some((file, line)) = file.zip(function.line) else { continue };
            let functions = &mut records.entry(file).or_default().functions;
            let (_, is_entered) = functions.entry(&function.name).or_insert((line, false));
            *is_entered |= function.entered;
        }
    }
    let mut text = String::new();
    for (path, record) in records {
        record.write(path, &mut text).expect("a string takes any text");
    }
    text
}

impl Record<'_> {
    /// Removes the functions that were not entered, but seem to contain a line that was reached.
    ///
    /// For C and C++, LCOV 2 assumes that a function ends where the next begins, and rejects such a contradiction. The
    /// usual cause is a lambda, to which it attributes the rest of the enclosing function.
    fn omit_contradictory_functions(&mut self) {
        let reached =
            BTreeSet::from_iter(self.lines.iter().filter(|(_, is_reached)| *is_reached).map(|(line, _)| *line));
        // Functions that begin on the same line count as one.
        let mut starts: BTreeMap<u32, bool> = BTreeMap::new();
        for &(line, is_entered) in self.functions.values() {
            *starts.entry(line).or_default() |= is_entered;
        }

        let mut omitted = BTreeSet::new();
        let mut end = u32::MAX;
        for (start, is_entered) in starts.into_iter().rev() {
            if !is_entered && reached.range(start..end).next().is_some() {
                omitted.insert(start);
            } else {
                end = start;
            }
        }
        self.functions.retain(|_, (line, _)| !omitted.contains(line));
    }

    fn write(mut self, path: &str, text: &mut String) -> std::fmt::Result {
        if !path.ends_with(".go") && !path.ends_with(".rs") {
            self.omit_contradictory_functions();
        }
        writeln!(text, "SF:{path}")?;
        // Readers of the format end a function's name at a comma, but the type arguments of a generic function may
        // contain one.
        let functions = Vec::from_iter(self.functions.iter().map(|(name, it)| (name.replace(',', ";"), it)));
        for (name, (line, _)) in &functions {
            writeln!(text, "FN:{line},{name}")?;
        }
        for (name, (_, is_entered)) in &functions {
            writeln!(text, "FNDA:{},{name}", u8::from(*is_entered))?;
        }
        let entered = functions.iter().filter(|(_, (_, is_entered))| *is_entered).count();
        writeln!(text, "FNF:{}\nFNH:{entered}", functions.len())?;

        // LCOV 2 requires a count for the line on which a function begins, although that line may have no code.
        self.lines.extend(self.functions.values());

        // A line counts as reached if any executable has reached it.
        sort::ascending(&mut self.lines);
        let mut found = 0;
        let mut hit = 0;
        for copies in self.lines.chunk_by(|(line, _), (next, _)| line == next) {
            let (line, _) = copies[0];
            let count = u32::from(copies.iter().any(|(_, is_reached)| *is_reached));
            writeln!(text, "DA:{line},{count}")?;
            found += 1;
            hit += count;
        }
        writeln!(text, "LF:{found}\nLH:{hit}\nend_of_record")
    }
}
