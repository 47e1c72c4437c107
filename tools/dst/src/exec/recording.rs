//! Repeats a run and keeps its events with their causes. HTML pages, narratives and exports are made from such a
//! recording.

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, anyhow};
use seedbed::scenario::Plan;
use seedbed::trace::{Kind, Payload, Record, Recorder};
use seedbed::{DynSystem, Failure, Report, RunOptions};

use crate::base::exit::BadScenarios;
use crate::base::text;
use crate::catalog::programs;
use crate::exec::window::Window;
use crate::exec::worker::task::{self, Task};

/// A run, event by event.
pub(crate) struct Recording {
    /// The nodes, in the order of their numbers.
    pub nodes: Vec<String>,
    /// All events with their causes, including polls and timers.
    pub records: Vec<Record>,
    /// The number of earlier records that were discarded.
    pub dropped: usize,
    /// The report, including the history.
    pub report: Report,
    /// Whether the client is the test suite of an application. The records then have the bytes of the messages.
    pub has_suite: bool,
    /// The command that replays the run.
    replay: String,
}

/// Called with each record, while the run is made.
pub(crate) type Listener = Box<dyn FnMut(&Record) + Send>;

/// The options of a recording.
#[derive(Default)]
pub(crate) struct RecordOptions {
    /// Keeps only the last this many records, plus the most important earlier ones, because a large run has millions.
    pub last: Option<usize>,
    /// Receives every record, including the discarded ones.
    pub listener: Option<Listener>,
    /// Also records the bytes of messages, and the TCP segments that only acknowledge data.
    pub payloads: bool,
    /// Adds the run to the report as a frozen scenario.
    pub frozen: bool,
}

impl Recording {
    /// Makes the run.
    ///
    /// # Errors
    ///
    /// If the scenario is wrong, or the harness fails.
    pub(crate) fn make(task: &Task<'_>, seed: u64, options: RecordOptions) -> Result<Recording> {
        let plan = task.plan(seed).map_err(BadScenarios::from)?;
        let nodes = nodes(task.system, &plan)?;
        let RecordOptions { last, mut listener, payloads, frozen: freeze } = options;
        let has_suite = programs::plugin().is_some_and(|plugin| plugin.has_suite(&plan));
        let kept = Arc::new(Mutex::new(Window::new(last, has_suite)));
        let sink = kept.clone();
        let keep = move |record| {
            if let Some(listener) = &mut listener {
                listener(&record);
            }
            sink.lock().unwrap_or_else(PoisonError::into_inner).push(record);
        };
        let recorder = Recorder::new(Box::new(keep)).with_causes();
        let recorder = if payloads || has_suite { recorder.with_payloads() } else { recorder };
        let recorder = if payloads { recorder } else { recorder.without_acks() };
        let options = RunOptions::default().recorder(recorder).freeze(freeze).history(true);
        let report = *task::run(task, seed, options).into_report()?;
        let (records, dropped) = kept.lock().unwrap_or_else(PoisonError::into_inner).take();
        Ok(Recording { nodes, records, dropped, report, has_suite, replay: task.replay_line(seed) })
    }

    /// The command line that applies a subcommand, such as `replay`, to this run.
    pub(crate) fn command(&self, subcommand: &str) -> String {
        text::with_subcommand(&self.replay, subcommand)
    }

    /// The run's failure, even if the scenario declares it.
    pub(crate) fn failure(&self) -> Option<&Failure> {
        self.report.failure.as_ref().or(self.report.declared.as_ref())
    }

    /// The index of the record at which the run failed. In order of preference, that is the violation itself, a panic
    /// or another failure at the same moment, the end of an operation at that moment, or the last visible record up to
    /// that moment.
    pub(crate) fn failed_at(&self) -> Option<usize> {
        let failure = self.failure()?;
        let last = |is_it: &dyn Fn(&Record) -> bool| self.records.iter().rposition(is_it);
        let now = |record: &Record| record.at_ns == failure.at_ns;
        // The client may begin its next operation at the moment at which the blamed one ends.
        let is_invocation = |record: &Record| matches!(record.payload, Payload::Invocation { .. });
        let violation = Payload::Failure { signature: failure.signature.clone() };
        last(&|record| now(record) && record.payload == violation)
            .or_else(|| last(&|record| now(record) && matches!(record.kind, Kind::Panic | Kind::Failure)))
            .or_else(|| last(&|record| now(record) && record.kind == Kind::Op && !is_invocation(record)))
            .or_else(|| last(&|record| record.at_ns <= failure.at_ns && is_shown(record.kind)))
    }

    /// Whether any node has run a program.
    pub(crate) fn has_programs(&self) -> bool {
        self.report.has_programs()
    }

    /// The number of a node.
    pub(crate) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == name)
    }

    /// Returns one flag for each record, which is set for `event` and for all its direct and indirect causes.
    pub(crate) fn causes_of(&self, event: usize) -> Vec<bool> {
        let mut inside = vec![false; self.records.len()];
        inside[event] = true;
        // Causes precede their effects, so one backward pass is enough.
        for i in (0..=event).rev() {
            if inside[i] {
                for &cause in &self.records[i].causes {
                    inside[cause as usize] = true;
                }
            }
        }
        inside
    }
}

/// Whether traces show this kind of event by default.
pub(crate) fn is_shown(kind: Kind) -> bool {
    !matches!(kind, Kind::Poll | Kind::Timer | Kind::Syscall | Kind::Preempt)
}

/// The names of a plan's nodes.
pub(crate) fn nodes(system: &dyn DynSystem, plan: &Plan) -> Result<Vec<String>> {
    let cluster = system.instantiate(plan.system_params()).map_err(|error| anyhow!("{error}"))?;
    Ok(cluster.nodes().into_iter().map(|node| node.name).collect())
}
