//! Tests the verdicts of `dst test` with tables of small tests. A *defect* is a broken test, which must not pass. An
//! *oddity* is an unusual but correct test, which must. The modules `rust`, `command` and `go` each have both tables.
//!
//! To add a row, give it a name that is unique in its file, the code of a test, and for a defect the [`Status`] that it
//! must get. This command runs only the rows of one name. By default, `rust` and `command` check only a sample.
//!
//! ```sh
//! ROW=name cargo test --test it the_status_is_right -- --include-ignored
//! ```
//!
//! A test can tell that it is simulated from the host name `test-0`.

mod command;
pub(super) mod go;
mod rust;

use std::env;

use e2e::{Exit, Project};

/// The result that `dst test` must report for a test.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    /// The exit code is 0.
    Passes,
    /// The exit code is 1, and the output has this text.
    Fails(&'static str),
    /// The exit code is 4, and the output has this text.
    Unknown(&'static str),
    /// The exit code is 4, because the test has skipped itself.
    Skipped,
    /// The exit code is 2, because no test has run.
    NotRun,
}

/// A name, the status, and the code.
type Defect = (&'static str, Status, &'static str);

/// A name and the code.
type Oddity = (&'static str, &'static str);

/// A row of either table.
struct Row {
    name: &'static str,
    status: Status,
    code: &'static str,
}

/// The rows of both tables, or the one that `ROW` names.
fn rows(defects: &[Defect], oddities: &[Oddity]) -> Vec<Row> {
    let mut rows = Vec::new();
    for &(name, status, code) in defects {
        assert_ne!(status, Status::Passes, "{name}");
        rows.push(Row { name, status, code });
    }
    for &(name, code) in oddities {
        rows.push(Row { name, status: Status::Passes, code });
    }

    let only = env::var("ROW").unwrap_or_default();
    rows.retain(|row| only.is_empty() || only == row.name);
    rows
}

/// Runs `dst test` for each row, and then reports all rows with a wrong status. `selection` has the arguments that
/// select a test, in which `ROW` stands for its name.
fn check(project: &Project, rows: &[Row], selection: &str) {
    check_groups(project, rows.chunks(1), selection);
}

/// Like [`check`], with one command for each group of rows. The rows of a group must all pass, or all fail.
fn check_groups<'a>(project: &Project, groups: impl Iterator<Item = &'a [Row]>, selection: &str) {
    let mut wrong = Vec::new();
    for group in groups {
        let names = Vec::from_iter(group.iter().map(|row| row.name)).join(" ");

        // Correct tests get a small sample of seeds. A defect gets 12, since it may show with only one seed in three.
        let seeds = if group[0].status == Status::Passes { seeds::sample(2, 12) } else { 0..12 };
        let line =
            format!("test --seeds {seeds:?} --jobs 1 --virtual-timeout 10m {}", selection.replace("ROW", &names));
        let ended = project.dst(&line);
        let printed = ended.text();

        let all_passed = format!("{} passed", group.len());
        for Row { name, status, .. } in group {
            let (exit, text) = match *status {
                Status::Passes => (Exit::Passed, &*all_passed),
                Status::Fails(text) => (Exit::BugFound, text),
                Status::Skipped => (Exit::Inconclusive, "each test skipped itself"),
                Status::NotRun => (Exit::BadInput, "expected a test to run"),
                Status::Unknown(text) => (Exit::Inconclusive, text),
            };

            // If several tests fail together, the text must be in the report of this one.
            let report =
                if exit == Exit::BugFound && group.len() > 1 { failure_of(name, &printed) } else { printed.clone() };
            if ended.status.code() != Some(exit as i32) || !report.contains(text) {
                wrong.push(format!("==== {name}: expected {status:?}, found {}\n{report}", ended.status));
            }
        }
    }
    assert!(wrong.is_empty(), "{} rows are wrong:\n{}", wrong.len(), wrong.join("\n"));
}

/// The result line and the report of one test in the output for a Rust package, or nothing if it has not failed.
fn failure_of(name: &str, printed: &str) -> String {
    let result_line = format!("test {name} ... FAILED");
    let Some(line) = printed.lines().find(|line| line.starts_with(&result_line)) else { return String::new() };
    let Some((_, rest)) = printed.split_once(&format!("\n---- {name} stdout ----\n")) else { return String::new() };
    let report = rest.split("; to repeat this one:").next().unwrap();
    format!("{line}\n{report}")
}
