//! The planted bugs of `dst test`: tests with a defect, which must not pass, and legal oddities, which must.
//!
//! `rust`, `command` and `go` each have the two tables. To add a row, give it a name that is unique in its file, the
//! code of a test, and for a defect the [`Status`] that it must get. With `ROW=name` in its environment,
//! `cargo test --test it no_defect_passes -- --include-ignored` runs only the rows of that name.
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
    all.filter(|(name, ..)| env::var("ROW").map_or(true, |only| only == *name)).collect()
}

fn write(directory: &Path, file: &str, text: &str) {
    let path = directory.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Runs `dst test` with twelve seeds for each row, and fails with all that are wrong. `selection` are its further
/// arguments, in which `ROW` stands for the name.
fn check(directory: &Path, rows: &[Defect], selection: &str) {
    let mut wrong = Vec::new();
    for (name, status, _) in rows {
        let line = format!("test --seeds 12 --jobs 1 --virtual-timeout 10m {}", selection.replace("ROW", name));
        let output = command(&line).current_dir(directory).output().unwrap();
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let (code, text) = match *status {
            Status::Passes => (0, "1 passed"),
            Status::Fails(text) => (1, text),
            Status::NotRun => (2, "expected a test to run"),
            Status::Unknown(text) => (4, text),
        };
        if output.status.code() != Some(code) || !printed.contains(text) {
            wrong.push(format!("==== {name}: expected {status:?}, found {}\n{printed}", output.status));
        }
    }
    assert!(wrong.is_empty(), "{} of {} rows are wrong:\n{}", wrong.len(), rows.len(), wrong.join("\n"));
}
