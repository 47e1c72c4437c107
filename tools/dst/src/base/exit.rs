//! The exit codes of `dst`, and the error types that make a command exit with [`Exit::BadInput`].

use std::cmp::Ordering;
use std::fmt;
use std::process::ExitCode;

use seedbed::Outcome;
use seedbed::scenario::ScenarioError;

use crate::base::lines::Lines;
use crate::base::text;

/// The exit code of a command. If several variants apply, the greatest takes precedence. They are declared in ascending
/// order, which is not that of their codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// 0: no bug was found.
    Passed = 0,
    /// 4: no bug was found, but a limit was reached or too little was tested.
    Inconclusive = 4,
    /// 1: a bug was found, or the system did not behave as its scenario expects.
    BugFound = 1,
    /// 2: the input or the command line is invalid.
    BadInput = 2,
    /// 3: the harness itself failed (because of nondeterminism or an I/O error), or a sweep is incomplete.
    HarnessFailed = 3,
}

impl Ord for Exit {
    fn cmp(&self, other: &Exit) -> Ordering {
        let rank = |exit: &Exit| match exit {
            Exit::Passed => 0,
            Exit::Inconclusive => 1,
            Exit::BugFound => 2,
            Exit::BadInput => 3,
            Exit::HarnessFailed => 4,
        };
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for Exit {
    fn partial_cmp(&self, other: &Exit) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl From<Outcome> for Exit {
    fn from(outcome: Outcome) -> Exit {
        match outcome {
            Outcome::Pass => Exit::Passed,
            Outcome::Unknown | Outcome::Skipped => Exit::Inconclusive,
            Outcome::Fail => Exit::BugFound,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

/// An input that does not exist or is invalid.
#[derive(Debug)]
pub struct BadInput {
    /// The problem, in one line.
    pub title: String,
    /// The remedy.
    pub help: Lines,
}

/// Invalid scenario files.
#[derive(Debug)]
pub struct BadScenarios(pub Vec<ScenarioError>);

impl BadInput {
    /// An error with help.
    pub fn error(title: impl Into<String>, help: impl Into<Lines>) -> anyhow::Error {
        BadInput { title: title.into(), help: help.into() }.into()
    }
}

impl fmt::Display for BadInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)
    }
}

impl fmt::Display for BadScenarios {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} cannot be run", text::count(self.0.len() as u64, "scenario"))
    }
}

impl std::error::Error for BadInput {}
impl std::error::Error for BadScenarios {}

impl From<ScenarioError> for BadScenarios {
    fn from(error: ScenarioError) -> BadScenarios {
        BadScenarios(vec![error])
    }
}

#[cfg(test)]
mod tests {
    use super::Exit::*;

    #[test]
    fn precedence_is_not_the_order_of_the_codes() {
        let mut all = [HarnessFailed, Inconclusive, BadInput, Passed, BugFound];
        all.sort();
        assert_eq!(all.map(|exit| exit as u8), [0, 4, 1, 2, 3]);
    }
}
