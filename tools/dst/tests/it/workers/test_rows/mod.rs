//! The planted bugs of `dst test`: tests with a defect, which must not pass, and legal oddities, which must.
//!
//! `rust`, `command` and `go` each have the two tables. To add a row, give it a name that is unique in its file, the
//! code of a test, and for a defect the [`Status`] that it must get. With `ROW=name` in its environment,
//! `cargo test --test it the_status_is_right -- --include-ignored` runs only the rows of that name. Without that
//! variable, it runs a sample of those for Rust and for commands.
//!
//! A test can tell that it is simulated from the host name `test-0`. It is run on the host if no seed passes, so it
//! must end there within seconds, and write only to its working directory.

mod command;
pub(super) mod go;
mod rust;

use std::path::Path;
use std::{env, fs};

use super::test::command;

/// What `dst test` must make of a test.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    /// The exit code is 0.
    Passes,
    /// The exit code is 1, and the output has this text.
    Fails(&'static str),
    /// The exit code is 4, and the output has this text.
    Unknown(&'static str),
    /// The exit code is 2, because no test has run.
    NotRun,
}

/// A name, the status, and the code.
type Defect = (&'static str, Status, &'static str);

/// A name and the code.
type Oddity = (&'static str, &'static str);

/// The rows of both tables, or the one that `ROW` names.
fn rows(defects: &[Defect], oddities: &[Oddity]) -> Vec<Defect> {
    assert!(defects.iter().all(|(_, status, _)| *status != Status::Passes));
    let all = defects.iter().copied().chain(oddities.iter().map(|&(name, code)| (name, Status::Passes, code)));
    let only = env::var("ROW").unwrap_or_default();
    all.filter(|(name, ..)| only.is_empty() || only == *name).collect()
}

fn write(directory: &Path, file: &str, text: &str) {
    let path = directory.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Runs `dst test` for each row, and fails with all that are wrong. `selection` are its further arguments, in which
/// `ROW` stands for the name.
fn check(directory: &Path, rows: &[Defect], selection: &str) {
    check_groups(directory, rows.chunks(1), selection);
}

/// The same with one command for each group of rows. The rows of a larger group must all pass, or all fail.
fn check_groups<'a>(directory: &Path, groups: impl Iterator<Item = &'a [Defect]>, selection: &str) {
    let mut wrong = Vec::new();
    for rows in groups {
        let names = Vec::from_iter(rows.iter().map(|(name, ..)| *name)).join(" ");
        // A defect may show with only one seed in three.
        let seeds = if rows[0].1 == Status::Passes { seeds::sample(2, 12) } else { 0..12 };
        let line =
            format!("test --seeds {seeds:?} --jobs 1 --virtual-timeout 10m {}", selection.replace("ROW", &names));
        let output = command(&line).current_dir(directory).output().unwrap();
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let all_passed = format!("{} passed", rows.len());
        for (name, status, _) in rows {
            let (code, text) = match *status {
                Status::Passes => (0, &*all_passed),
                Status::Fails(text) => (1, text),
                Status::NotRun => (2, "expected a test to run"),
                Status::Unknown(text) => (4, text),
            };
            let own = if code == 1 && rows.len() > 1 { failure_of(name, &printed) } else { printed.clone() };
            if output.status.code() != Some(code) || !own.contains(text) {
                wrong.push(format!("==== {name}: expected {status:?}, found {}\n{own}", output.status));
            }
        }
    }
    assert!(wrong.is_empty(), "{} rows are wrong:\n{}", wrong.len(), wrong.join("\n"));
}

/// The result line and the report of one test in the output for a Rust package, or nothing if it has not failed.
fn failure_of(name: &str, printed: &str) -> String {
    let line = printed.lines().find(|line| line.starts_with(&format!("test {name} ... FAILED")));
    let (Some(line), Some((_, rest))) = (line, printed.split_once(&format!("\n---- {name} stdout ----\n"))) else {
        return String::new();
    };
    format!("{line}\n{}", rest.split("; to repeat this one:").next().unwrap())
}
