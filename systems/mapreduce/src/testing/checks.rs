//! The checks, judged from what clients get, and from what servers report.

use serde::Serialize;
use sim::check::linearizable::{Operation, Outcome};
use sim::check::{Check, Finished, Invariant, Verdict, Violation};
use sim::collections::Map;
use sim::ensure;
use sim::event::On;
use sim::history::Op;

use crate::JobId;
use crate::events::{Committed, Fetched, Renamed};

/// A client operation: to run a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct Run {
    /// The name of the job.
    pub job: String,
    /// The result of a sequential execution: a hash of each file, in order.
    pub expected: Vec<u64>,
    /// How many words one machine would count; none if the job does not count any.
    pub words: Option<u64>,
}

/// What a job has done.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobResult {
    /// A hash of each file of the output, in order.
    pub output: Vec<u64>,
    /// How many words the job has counted.
    pub words: Option<u64>,
}

impl Op for Run {
    type Ret = JobResult;
    const KINDS: &'static [&'static str] = &["run"];
}

/// The output and the counters of a job equal those of a sequential execution.
pub struct SameAsSequential;

impl Check for SameAsSequential {
    const NAME: &'static str = "same-as-sequential";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(same_as_sequential(&run.history.of::<Run>()).into())
    }
}

fn same_as_sequential(history: &[Operation<Run, JobResult>]) -> Result<(), Violation> {
    for operation in history {
        let (Run { job, expected, words }, Outcome::Ok { at, ret }) = (&operation.op, &operation.outcome) else {
            continue;
        };
        let (files, found) = (expected.len(), ret.output.len());
        let wrong = expected.iter().zip(&ret.output).position(|(one, other)| one != other);
        let (about, text) = match wrong {
            Some(wrong) => {
                ("output", format!("file {wrong} of the output of {job} differs from a sequential execution"))
            }
            None if files != found => ("output", format!("{job} has written {found} files instead of {files}")),
            None if *words != ret.words => {
                ("counters", format!("{job} has counted {:?} words instead of {words:?}", ret.words))
            }
            None => continue,
        };
        return Err(Violation::about(about, text).at(*at));
    }
    Ok(())
}

/// A task; whether it is a map task; and its job.
type Task = (JobId, bool, u32);

/// Only the output of committed attempts is used: reduce tasks fetch that of map tasks, and the scheduler's leader
/// renames that of reduce tasks, once.
#[derive(Default)]
pub struct CommittedOnce {
    /// The attempts that were committed, with the entry. A map task may be done again.
    committed: Map<(Task, u32), u64>,
    renamed: Map<Task, u32>,
}

impl Invariant for CommittedOnce {
    const NAME: &'static str = "committed-once";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Committed>(|this, _, event| {
            let task = (event.job, event.is_map, event.task);
            // Each replica of the scheduler reports it.
            this.committed.entry((task, event.attempt)).or_insert(event.index);
            let attempts = this.committed.range((task, 0)..=(task, u32::MAX)).count();
            ensure!(event.is_map || attempts == 1, about = "twice", "reduce task {} was committed twice", event.task);
            Ok(())
        });
        on.event::<Fetched>(|this, _, Fetched { job, task, attempt }| {
            let is_committed = this.committed.contains_key(&((*job, true, *task), *attempt));
            ensure!(
                is_committed,
                about = "fetched",
                "uses attempt {attempt} of map task {task}, which is not committed"
            );
            Ok(())
        });
        on.event::<Renamed>(|this, _, Renamed { job, task, attempt }| {
            let is_committed = this.committed.contains_key(&((*job, false, *task), *attempt));
            let before = this.renamed.insert((*job, false, *task), *attempt);
            ensure!(
                is_committed,
                about = "renamed",
                "renames attempt {attempt} of reduce task {task}, which is not committed"
            );
            ensure!(before.is_none(), about = "renamed", "renames the output of reduce task {task} again");
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_and_the_counters_are_compared() {
        let verdict = |output: &[u64], words| {
            let op = Run { job: "word-count".into(), expected: vec![1, 2], words: Some(9) };
            let ret = JobResult { output: output.to_vec(), words: Some(words) };
            let history = [Operation { process: 0, op, invoked: 0, outcome: Outcome::Ok { at: 5, ret } }];
            same_as_sequential(&history).map_or_else(|violation| violation.about, |()| String::new())
        };
        assert_eq!(verdict(&[1, 2], 9), "");
        assert_eq!(verdict(&[1, 3], 9), "output");
        assert_eq!(verdict(&[1], 9), "output");
        assert_eq!(verdict(&[1, 2], 8), "counters");
    }
}
