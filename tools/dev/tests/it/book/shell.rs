//! Runs the commands of a page, and compares their exit codes and their output with what the page shows.
//!
//! A command may have the placeholders `SCENARIO`, `SEED` and `TIME`, as in `dst replay SCENARIO SEED`. Their values
//! come from the last failure that an earlier command of the page has reported.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use e2e::{Exit, example};
use regex_lite::Regex;
use tempfile::TempDir;

use super::{APPS, GDB, INSTALLED, LARGE, blocks, steps, write_file};
use crate::{CARGO_DST, FIXED_DATE, files, root};

/// The exit code of `cargo test` after a failure.
const CARGO_TEST_FAILED: i32 = 101;

/// The state that the commands of one page share.
pub(super) struct Shell {
    pub(super) directory: PathBuf,
    /// Shell commands that precede each command of the page.
    prelude: String,
    /// The value of `SCENARIO`.
    scenario: String,
    /// The value of `SEED`.
    seed: String,
    /// The value of `TIME`.
    time: String,
    /// The first directory in `PATH`, which has a link to the installed `dst`.
    bin: TempDir,
}

/// A prelude with which `cargo dst` starts a program.
fn alias_for(program: &Path) -> String {
    let program = program.display();
    format!(r#"cargo() {{ if [ "$1" = dst ]; then shift; '{program}' "$@"; else command cargo "$@"; fi; }}; "#)
}

impl Shell {
    /// A shell in which `dst` is the command that users install. `DST_INSTALLED` names another build of it.
    pub(super) fn new(directory: &Path, prelude: String) -> Shell {
        let bin = tempfile::tempdir().unwrap();
        let installed = std::env::var_os("DST_INSTALLED").map_or_else(|| example("installed"), PathBuf::from);
        symlink(installed, bin.path().join("dst")).unwrap();
        let directory = directory.to_owned();
        Shell { directory, prelude, scenario: String::new(), seed: String::new(), time: String::new(), bin }
    }

    /// A shell in which `cargo dst` and `target/debug/dst-examples` start the program of this package.
    pub(super) fn in_a_clone(directory: &Path) -> Shell {
        Shell::new(directory, alias_for(CARGO_DST.as_ref()))
    }

    /// Runs the commands and writes the files of a page's `installed` blocks. Returns the number of commands.
    pub(super) fn check_installed_blocks(&mut self, text: &str) -> usize {
        let mut commands = 0;
        for (kind, body) in blocks(text) {
            match kind.strip_suffix(INSTALLED) {
                Some("console") => commands += self.check_block(body),
                Some(_) => write_file(&self.directory, body),
                None => {}
            }
        }
        commands
    }

    /// Gives the scenarios in the directory the [`FIXED_DATE`].
    fn fix_dates(&self) {
        let date = Regex::new(r#"(?m)^date = "[\d-]+""#).unwrap();
        for file in files(&self.directory.join("scenarios"), "toml") {
            let text = fs::read_to_string(&file).unwrap();
            fs::write(file, &*date.replace(&text, format!("date = {FIXED_DATE:?}"))).unwrap();
        }
    }

    /// Checks the commands of a `console` block, and returns their number.
    pub(super) fn check_block(&mut self, body: &str) -> usize {
        let mut commands = 0;
        for (command, shown) in steps(body) {
            let has_own_test = command.starts_with(GDB) || command.contains(LARGE) || command.contains(APPS);
            if !has_own_test {
                self.check(command, shown);
                commands += 1;
            }
        }
        commands
    }

    /// Runs a command, and compares its exit code and its output with what the page shows.
    pub(super) fn check(&mut self, command: &str, shown: &str) {
        // Each command gets a new shell, so a plain `cd` has to be remembered here.
        if let Some(directory) = command.strip_prefix("cd ").filter(|rest| !rest.contains(' ')) {
            self.directory.push(directory);
            return;
        }
        // These build programs first: `.ci/adapters` and the tests of `tools` run them.
        if command.starts_with("cd systems/") || command.starts_with("cd tools/dst/tests/") {
            return;
        }

        let output = self.run(command);
        let printed = String::from_utf8_lossy(&output.stdout).replace(&format!("{}/", root().display()), "");
        let code = expected_exit_code(command, shown);
        assert_eq!(output.status.code(), Some(code), "the exit code of `{command}`\n{printed}");
        let normalize = if command.starts_with(GDB) { normalize_gdb } else { str::to_owned };
        let matched = assert_shows(command, &printed, shown, normalize);

        if command.contains("dst new scenario ") {
            self.fix_dates();
        }
        self.remember_failure(&matched, &printed);
    }

    /// Fills in the placeholders of a command and runs it. Its standard error is part of its standard output.
    fn run(&self, command: &str) -> Output {
        let line = command
            .replace("target/debug/dst-examples", "\"$0\"")
            .replace(" SEED", &format!(" {}", self.seed))
            .replace("--path systems", &format!("--path {}/systems", root().display()))
            .replace("~/seedbed", &root().display().to_string())
            .replace(" SCENARIO ", &format!(" {} ", self.scenario))
            .replace(" TIME ", &format!(" {} ", self.time));
        let script = format!("PATH='{}':$PATH; {}{line} 2>&1", self.bin.path().display(), self.prelude);

        let mut shell = Command::new("sh");
        // The argument after the script becomes its `$0`, which has replaced `target/debug/dst-examples` above.
        shell.args(["-c", &script, CARGO_DST]);
        shell.env("DST_STORE", e2e::store()).current_dir(&self.directory).output().unwrap()
    }

    /// Takes the values of `SCENARIO`, `SEED` and `TIME` from the output of a command, if it reports a failure.
    fn remember_failure(&mut self, matched: &[&str], printed: &str) {
        // A sweep may find several bugs. The page goes on with the one that it shows, so the matched lines come first.
        let replay_line = Regex::new(r"dst replay (\S+) (\d+@\w+)").unwrap();
        let mut lines = matched.iter().copied().chain(printed.lines());
        if let Some(found) = lines.find_map(|line| replay_line.captures(line)) {
            self.scenario = found[1].to_owned();
            self.seed = found[2].to_owned();
        }

        let verdict_line = Regex::new(r"(?m)^FAIL .*? at ([^:\s]*)").unwrap();
        if let Some(found) = verdict_line.captures(printed) {
            self.time = found[1].to_owned();
        }
    }
}

/// The exit code that the shown output of a command implies.
fn expected_exit_code(command: &str, shown: &str) -> i32 {
    let is_failure =
        |line: &str| line.trim_start_matches("test result: ").trim_start_matches("STILL ").starts_with("FAIL");
    // `dst explain` describes a failure without failing itself.
    let fails = shown.lines().any(is_failure) && !command.contains("dst explain ");
    if fails && command.starts_with("cargo test") {
        CARGO_TEST_FAILED
    } else if fails {
        Exit::BugFound as i32
    } else if shown.contains("NOT THE SAME RUN") {
        Exit::Inconclusive as i32
    } else {
        0
    }
}

/// Removes digits and spaces, because line numbers and their alignment change with every edit of the system.
fn normalize_gdb(line: &str) -> String {
    line.replace(|c: char| c.is_ascii_digit() || c == ' ', "")
}

/// Asserts that the shown lines occur in the real text in the same order, and returns the real line for each.
pub(super) fn assert_shows<'a>(
    source: &str,
    real: &'a str,
    shown: &str,
    normalize: fn(&str) -> String,
) -> Vec<&'a str> {
    let mut remaining = real.lines();
    let mut matched = Vec::new();
    for line in shown.lines().filter(|line| line.trim() != "...") {
        let wanted = normalize(line);
        match remaining.find(|candidate| matches(&normalize(candidate), &wanted)) {
            Some(found) => matched.push(found),
            None => panic!("`{source}` does not have the line\n{line}\nbut\n{real}"),
        }
    }
    matched
}

/// Whether a real line is the shown one, in which each `…` stands for any text.
fn matches(real: &str, shown: &str) -> bool {
    let Some((start, rest)) = shown.split_once('…') else { return real == shown };
    let Some(real) = real.strip_prefix(start) else { return false };
    // Try each length for the omitted text. `get` rejects a position within a character.
    (0..=real.len()).filter_map(|omitted| real.get(omitted..)).any(|real| matches(real, rest))
}

#[test]
fn an_ellipsis_stands_for_any_part_of_a_line() {
    assert!(matches("12 of 100 seeds", "… of 100 …"));
    assert!(matches("12 of 100 seeds", "12 of 100 seeds…"));
    assert!(!matches("12 of 100 seeds", "… of 100") && !matches("12 of 100 seeds", "of …"));
}
