//! How a command has ended, and the assertions about that.

use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};

use seedbed_tools::Exit;
use serde_json::Value;

use crate::pattern::differences;

/// The exit status and the output of a command. A failed assertion prints the command and all of its output.
pub struct Ended {
    /// The command line.
    pub command: String,
    /// The exit code, or the signal that has killed the command.
    pub status: ExitStatus,
    /// The standard output.
    pub out: String,
    /// The standard error.
    pub err: String,
}

/// Runs any command to its end.
///
/// # Panics
///
/// Panics if the command does not start, or if its standard output is not UTF-8, as each report must be.
#[track_caller]
pub fn run(command: &mut Command) -> Ended {
    let output = command.output().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
    Ended {
        command: format!("{command:?}"),
        status: output.status,
        out: String::from_utf8(output.stdout).expect("the standard output is UTF-8"),
        err: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

impl Ended {
    /// The result of a command that was called as a function, within the process of the test.
    pub fn in_process(command: &str, exit: Exit, out: String, err: String) -> Ended {
        // A wait status has the exit code in its second byte; see wait(2).
        let status = ExitStatus::from_raw((exit as i32) << 8);
        Ended { command: command.to_owned(), status, out, err }
    }

    /// The exit code of `dst`. Panics if the command was killed, or has a code that `dst` does not use.
    #[track_caller]
    pub fn exit(&self) -> Exit {
        let all = [Exit::Passed, Exit::BugFound, Exit::BadInput, Exit::HarnessFailed, Exit::Inconclusive];
        match all.into_iter().find(|exit| self.status.code() == Some(*exit as i32)) {
            Some(exit) => exit,
            None => panic!("expected an exit code of dst\n{self}"),
        }
    }

    /// Asserts the exit code of `dst`.
    #[track_caller]
    pub fn expect(self, exit: Exit) -> Ended {
        assert_eq!(self.exit(), exit, "\n{self}");
        self
    }

    /// Asserts that a program other than `dst`, such as a compiler, has succeeded.
    #[track_caller]
    pub fn expect_success(self) -> Ended {
        assert!(self.status.success(), "{self}");
        self
    }

    /// Asserts that the [last](Ended::last) line of JSON has the fields of the pattern.
    ///
    /// Objects may have further fields, at any depth. Arrays must have the same length, and `null` also matches a
    /// missing field.
    #[track_caller]
    pub fn expect_json(self, pattern: Value) -> Ended {
        let differences = differences("", &pattern, &self.last());
        assert!(differences.is_empty(), "{}\n{self}", differences.join("\n"));
        self
    }

    /// Parses each line of the standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Vec<Value> {
        match self.out.lines().map(serde_json::from_str).collect() {
            Ok(values) => values,
            Err(error) => panic!("expected JSON on each line: {error}\n{self}"),
        }
    }

    /// The last line of JSON, which is the result of the command.
    #[track_caller]
    pub fn last(&self) -> Value {
        match self.json().pop() {
            Some(value) => value,
            None => panic!("expected some output\n{self}"),
        }
    }

    /// The same for a command that ends with a summary, as a sweep does.
    #[track_caller]
    pub fn summary(&self) -> Value {
        let last = self.last();
        assert_eq!(last["type"], "summary", "\n{self}");
        last
    }

    /// The standard output, followed by the standard error.
    pub fn text(&self) -> String {
        format!("{}{}", self.out, self.err)
    }

    /// Asserts that the standard output contains a text, for a fact that the JSON does not have.
    #[track_caller]
    pub fn prints(self, text: &str) -> Ended {
        assert!(self.out.contains(text), "expected `{text}` on the standard output\n{self}");
        self
    }

    /// The same for the standard error.
    #[track_caller]
    pub fn says(self, text: &str) -> Ended {
        assert!(self.err.contains(text), "expected `{text}` on the standard error\n{self}");
        self
    }

    /// The same for several texts, each of which may be on either stream.
    #[track_caller]
    pub fn mentions(self, parts: &[&str]) -> Ended {
        let text = self.text();
        for part in parts {
            assert!(text.contains(part), "expected `{part}` in the output\n{self}");
        }
        self
    }

    /// The number of lines of the standard error that contain a text.
    pub fn times_said(&self, text: &str) -> usize {
        self.err.lines().filter(|line| line.contains(text)).count()
    }
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}\n--- stdout\n{}--- stderr\n{}", self.command, self.status, self.out, self.err)
    }
}
