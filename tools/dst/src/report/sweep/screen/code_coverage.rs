//! The code coverage of `--coverage`: one executable in detail, and a line for all others. `--verbose` has each
//! executable in detail, and shortens no list.

use std::cmp::Reverse;

use check::sort;
use comfy_table::Cell;
use owo_colors::OwoColorize;

use super::numbers;
use crate::base::text::{self, count};
use crate::sweep::code_coverage::runtime::Runtime;
use crate::sweep::code_coverage::{ExecutableCoverage, FunctionCoverage, Group, Share};

/// Without `--verbose`, the lists of groups, functions and other executables have at most this many entries.
const GROUPS: usize = 8;
const FUNCTIONS: usize = 5;
const OTHERS: usize = 4;

/// The sections of the screen, in `width` columns.
pub(super) fn sections(all: &[ExecutableCoverage], width: usize, is_verbose: bool) -> Vec<String> {
    // The server is usually the executable that has run the most code.
    let mut all = Vec::from_iter(all);
    sort::by_key(&mut all, |executable| (executable.runtime.is_some(), Reverse(executable.blocks.reached)));
    let Some((first, others)) = all.split_first() else {
        return vec![format!("{}\n", "no code coverage: no finished run has started an executable".yellow())];
    };
    if is_verbose {
        let section = |it: &&ExecutableCoverage| headline(it) + &details(it, width, is_verbose) + &caveats(&[it]);
        return all.iter().map(section).collect();
    }
    let mut text = headline(first);
    if first.runtime.is_none() {
        text += &details(first, width, is_verbose);
    }
    if !others.is_empty() {
        let shown = others.iter().take(OTHERS).map(|it| format!("{} {}", it.name, percent(it.blocks)));
        let rest = (others.len() > OTHERS).then(|| format!("and {} more", others.len() - OTHERS));
        text += &format!("other executables: {}\n", Vec::from_iter(shown.chain(rest)).join(", "));
    }
    let hint = "shared libraries are not measured; --verbose and --json have the complete lists";
    vec![format!("{text}{}{}\n", caveats(&all), hint.dimmed())]
}

/// Formats a share as a percentage, rounded so that `0%` means exactly none and `100%` exactly all.
fn percent(Share { reached, total }: Share) -> String {
    match (100 * reached).checked_div(total) {
        None => "-".to_owned(),
        Some(0) if reached > 0 => "<1%".to_owned(),
        Some(percent) => format!("{percent}%"),
    }
}

fn headline(executable: &ExecutableCoverage) -> String {
    let ExecutableCoverage { blocks, functions, lines, .. } = *executable;
    let shares =
        [(blocks, "block"), (functions, "function"), (lines, "line")].into_iter().filter(|(share, _)| share.total > 0);
    let shares =
        Vec::from_iter(shares.map(|(share, noun)| format!("{} of {}", percent(share), count(share.total, noun))));
    let shares = if shares.is_empty() { "no function can be measured".to_owned() } else { shares.join(", ") };
    format!("{} {shares}\n", format!("code coverage of {}:", executable.name).bold())
}

fn details(executable: &ExecutableCoverage, width: usize, is_verbose: bool) -> String {
    let mut text = groups(executable, width, is_verbose) + &never_entered(executable, width, is_verbose);
    if executable.by_file.is_empty() {
        text += "it has no line tables, so there are no source files to report, and none to write as LCOV\n";
    }
    let unnamed = executable.by_function.iter().filter(|function| !function.is_named).count() as u64;
    if unnamed > 0 && executable.by_file.is_empty() {
        text += &format!("it has no symbols for {}, which --json lists by address\n", count(unnamed, "function"));
    }
    if is_verbose && executable.unmeasured_functions > 0 {
        text += &format!("{} cannot be measured\n", count(executable.unmeasured_functions, "further function"));
    }
    text
}

/// A table of the packages of a Go executable, or of the source files of any other executable.
fn groups(executable: &ExecutableCoverage, width: usize, is_verbose: bool) -> String {
    let (noun, mut groups): (_, Vec<&Group>) = if executable.by_package.is_empty() {
        ("file", executable.by_file.iter().map(|file| &file.group).collect())
    } else {
        ("package", executable.by_package.iter().collect())
    };
    let all = groups.len();
    if !is_verbose {
        groups.retain(|group| group.is_own && group.blocks.total > 0);
        sort::by_key(&mut groups, |group| Reverse(group.blocks.reached));
        groups.truncate(GROUPS);
    }
    if groups.is_empty() {
        return String::new();
    }
    let title =
        if groups.len() == all { noun.to_owned() } else { format!("{} of {}", groups.len(), count(all as u64, noun)) };
    let rows = groups.iter().map(|Group { name, blocks, functions, .. }| {
        let figures = [blocks.total.to_string(), percent(*blocks), functions.total.to_string(), percent(*functions)];
        [name.clone()].into_iter().chain(figures).map(Cell::new).collect()
    });
    numbers(&[&title, "blocks", "reached", "functions", "entered"], rows, width)
}

/// The functions that no run has entered, the largest first.
fn never_entered(executable: &ExecutableCoverage, width: usize, is_verbose: bool) -> String {
    // A function without a symbol has only an address, so it is listed only if no function has a name.
    let has_names = executable.by_function.iter().any(|function| function.is_named);
    let is_notable = |it: &FunctionCoverage| it.is_own && it.is_named == has_names;
    let is_listed = |it: &&FunctionCoverage| !it.entered && (is_verbose || is_notable(it));
    let mut functions = Vec::from_iter(executable.by_function.iter().filter(is_listed));
    sort::by_key(&mut functions, |function| Reverse(function.bytes));
    if functions.is_empty() {
        return String::new();
    }

    let title = match &executable.project {
        _ if is_verbose => "functions that were never entered".to_owned(),
        Some(project) => format!("the largest functions in {project} that were never entered"),
        None => "the largest functions that were never entered".to_owned(),
    };
    let lines = functions.iter().take(if is_verbose { usize::MAX } else { FUNCTIONS }).map(|function| {
        let size = if function.bytes == 0 { "inlined".to_owned() } else { count(function.bytes, "byte") };
        let line = format!("{size:>13}  {}", function.name);
        (if is_verbose { line } else { text::one_line(width, &line) }) + "\n"
    });
    format!("{}\n{}", title.bold(), lines.collect::<String>())
}

/// Says what the figures of interpreters and virtual machines mean.
fn caveats(executables: &[&ExecutableCoverage]) -> String {
    let caveat = |(runtime, what): (Runtime, &str)| {
        let names = Vec::from_iter(executables.iter().filter(|it| it.runtime == Some(runtime)).map(|it| &*it.name));
        (!names.is_empty()).then(|| format!("{}\n", format!("{}: {what}", names.join(", ")).yellow()))
    };
    let meanings = [
        (Runtime::Interpreter, "only the interpreter's machine code is measured, not the scripts that it runs"),
        (Runtime::Jvm, "only the launcher is measured, neither the virtual machine nor any Java code"),
    ];
    meanings.into_iter().filter_map(caveat).collect()
}
