//! The checks, judged from what clients get, and from what servers report.

use seedbed::check::linearizable::{Operation, Outcome};
use seedbed::check::{Check, Finished, Invariant, Verdict, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, On};
use seedbed::history::Op;
use seedbed::{NodeId, ensure, fs};
use serde::Serialize;

use crate::JobId;
use crate::events::{self, Committed, Fetched, Renamed, Started};
use crate::notes::{Hosts, Opened, Written};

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
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct JobResult {
    /// The number under which the scheduler ran the job.
    pub job: JobId,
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

        let wrong = expected.iter().zip(&ret.output).position(|(one, other)| one != other);
        ensure!(
            wrong.is_none(),
            about = "output",
            at = *at,
            job = ret.job,
            "file {} of the output of {job} differs from a sequential execution",
            wrong.unwrap()
        );
        ensure!(
            expected.len() == ret.output.len(),
            about = "output",
            at = *at,
            job = ret.job,
            expected = expected.len(),
            actual = ret.output.len(),
            "{job} has written the wrong number of files"
        );
        ensure!(
            *words == ret.words,
            about = "counters",
            at = *at,
            job = ret.job,
            expected = words,
            actual = ret.words,
            "{job} has counted the wrong number of words"
        );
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
            ensure!(
                event.is_map || attempts == 1,
                about = "twice",
                task = event.task,
                job = event.job,
                "reduce task {} was committed twice",
                event.task
            );
            Ok(())
        });
        on.event::<Fetched>(|this, _, Fetched { job, task, attempt }| {
            let is_committed = this.committed.contains_key(&((*job, true, *task), *attempt));
            ensure!(
                is_committed,
                about = "fetched",
                task,
                job,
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
                task,
                job,
                "renames attempt {attempt} of reduce task {task}, which is not committed"
            );
            ensure!(before.is_none(), about = "renamed", task, job, "renames the output of reduce task {task} again");
            Ok(())
        });
    }
}

/// A worker gets a map task whose split is elsewhere only if all splits of that job on its own disk have had an
/// attempt.
#[derive(Default)]
pub struct Locality {
    /// By job and map task: the machines that have the split, and whether the task has had an attempt.
    splits: Map<JobId, Vec<(Vec<NodeId>, bool)>>,
    /// The last entry that was judged. Each replica of the scheduler reports it, and again after a restart.
    index: u64,
}

impl Invariant for Locality {
    const NAME: &'static str = "locality";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Hosts>(|this, _, Hosts(job, hosts)| {
            this.splits.entry(*job).or_insert_with(|| hosts.iter().map(|hosts| (hosts.clone(), false)).collect());
            Ok(())
        });
        on.event::<Started>(|this, _, &Started { index, job, is_map, task, worker, .. }| {
            let Some(splits) = this.splits.get_mut(&job).filter(|_| is_map && index > this.index) else {
                return Ok(());
            };
            this.index = index;
            splits[task as usize].1 = true;
            let local = splits.iter().position(|(hosts, is_begun)| !is_begun && hosts.contains(&worker));
            ensure!(
                local.is_none() || splits[task as usize].0.contains(&worker),
                task,
                job,
                "gives {} the remote split {task} of job {job}, although it has split {}",
                worker.name(),
                local.unwrap()
            );
            Ok(())
        });
    }
}

/// The output of a map task is durable when the task ends, and still there after a restart of the worker, unless its
/// job is finished or the disk is damaged. Re-execution hides a lost output from clients.
#[derive(Default)]
pub struct OutputsStay {
    /// The worker, the job, the path and the length of each output.
    outputs: Vec<(NodeId, JobId, String, u64)>,
    finished: Set<JobId>,
}

impl OutputsStay {
    fn are_durable(&mut self, worker: NodeId) -> Result<(), Violation> {
        self.outputs.retain(|(_, job, ..)| !self.finished.contains(job));
        for (_, job, path, len) in self.outputs.iter().filter(|(of, ..)| *of == worker) {
            let is_durable = fs::survives(worker, path, 0, *len) || fs::damaged_file(worker, path);
            ensure!(is_durable || fs::damaged_disk(worker), path, job, "does not have the map output {path} durably");
        }
        Ok(())
    }
}

impl Invariant for OutputsStay {
    const NAME: &'static str = "outputs-stay";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Written>(|this, moment, Written { job, path, len }| {
            this.outputs.push((moment.node, *job, path.clone(), *len));
            this.are_durable(moment.node)
        });
        on.note::<Opened>(|this, moment, _| this.are_durable(moment.node));
        on.fold::<events::Finished>(|this, _, event| _ = this.finished.insert(event.job));
        on.fold::<Crashed>(|this, moment, event| this.outputs.retain(|(of, ..)| !event.wiped || *of != moment.node));
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use seedbed::observe;
    use testkit::invariants::{at, violations_of};

    use super::*;
    use crate::scheduler::Reason;

    #[test]
    fn local_splits_come_first() {
        let violations = |order: [u32; 2]| {
            let worker = NodeId::new(0);
            let reason = Reason::First;
            let started = |index, task| {
                at(0, move || observe!(Started { index, job: 1, is_map: true, task, attempt: 1, worker, reason }))
            };
            let hosts = at(0, move || note(Hosts(1, vec![Vec::new(), vec![worker]])));
            violations_of::<Locality>(vec![hosts, started(2, order[0]), started(3, order[1])])
        };
        assert_eq!(violations([1, 0]), [""; 0]);
        assert_eq!(violations([0, 1]), ["locality"]);
    }

    #[test]
    fn each_file_and_the_counters_are_compared() {
        let verdict = |output: &[u64], words| {
            let op = Run { job: "word-count".into(), expected: vec![1, 2], words: Some(9) };
            let ret = JobResult { job: 1, output: output.to_vec(), words: Some(words) };
            let history = [Operation::new(0, 0, op, Outcome::Ok { at: 5, ret })];
            same_as_sequential(&history).map_or_else(|violation| violation.about, |()| String::new())
        };
        assert_eq!(verdict(&[1, 2], 9), "");
        assert_eq!(verdict(&[1, 3], 9), "output");
        assert_eq!(verdict(&[1], 9), "output");
        assert_eq!(verdict(&[1, 2], 8), "counters");
    }
}
