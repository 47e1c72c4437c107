//! Finds the functions of programs that runs reach.
//!
//! An edit may hide a bug by no longer calling its code. No check notices that, but the code coverage does.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use anyhow::Result;
use seedbed::host::ReachedCode;
use seedbed::rust::crate_of;

use crate::catalog::{inputs, programs};
use crate::exec::batch::Batch;
use crate::exec::pool::sample::Sample;
use crate::exec::subject::RunSubject;
use crate::exec::worker::{Run, RunResult, Side};
use crate::sweep::code_coverage::ExecutableCoverage;

/// The crates in which a panic is reported. Only a failing run reaches that code, which says nothing about the edit.
/// Without debug information, only its name tells such a function from the user's own.
const RUNTIME_CRATES: [&str; 5] = ["__rustc", "alloc", "core", "seedbed_test", "std"];

/// The code that some runs have reached.
pub(crate) struct Reached {
    code: ReachedCode,
    /// The number of these runs.
    pub runs: u64,
}

impl Reached {
    /// Runs these seeds with code coverage, for as long as `has_time` allows.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn by(
        subject: &RunSubject<'_>,
        seeds: &[u64],
        batch: &Batch,
        has_time: impl Fn() -> bool,
    ) -> Result<Reached> {
        let mut reached = Reached { code: ReachedCode::default(), runs: 0 };
        let runs = Vec::from_iter(seeds.iter().map(|&seed| Run { scenario: 0, seed }));
        batch.sweep(&[subject.task()], &runs, Side::Measuring, &Sample::with_seed(0), |done| {
            if let RunResult::Ended(report) = done.result {
                reached.code.add(report.measured.code);
                reached.runs += 1;
            }
            Ok(if has_time() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(reached)
    }

    /// The reached functions of the user's own code, in the executables that `other` has not run. The files of these
    /// executables must be the provided ones.
    ///
    /// # Errors
    ///
    /// If an executable cannot be read.
    pub(crate) fn functions_beyond(&self, other: &Reached) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        for (_, blocks) in self.code.executables.iter().filter(|(hash, _)| !other.code.executables.contains_key(*hash))
        {
            let map = programs::require("code coverage")?.code_map(&inputs::real_path(&blocks.path))?;
            let functions = ExecutableCoverage::new(String::new(), &map, blocks).by_function.into_iter();
            names.extend(functions.filter(|it| it.entered && it.is_named && it.is_own).map(|it| it.name));
        }
        names.retain(|name| !is_in_runtime(name));
        Ok(names)
    }
}

/// Whether a function seems to be in one of the [`RUNTIME_CRATES`].
fn is_in_runtime(function: &str) -> bool {
    function == "rust_eh_personality" || crate_of(function).is_some_and(|name| RUNTIME_CRATES.contains(&name))
}
