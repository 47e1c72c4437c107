//! The full record of a run: the input of pages, stories and exports.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, anyhow};
use sim::trace::record::{Kind, Record, Recorder};
use sim::{Failure, Report, RunOptions};

use crate::exit::BadScenarios;
use crate::worker::RunResult;
use crate::worker::task::{self, Task};
use crate::{replay, text};

/// A run, event by event.
pub struct Recording {
    /// The nodes, in the order of their numbers.
    pub nodes: Vec<String>,
    /// All events with their causes, including polls and timers.
    pub records: Vec<Record>,
    /// The number of earlier records that were discarded.
    pub dropped: usize,
    /// The report, including the history.
    pub report: Report,
    /// The command that replays the run.
    replay: String,
}

/// Called with each record, while the run is made.
pub type Listener = Box<dyn FnMut(&Record) + Send>;

/// The options of a recording.
#[derive(Default)]
pub struct RecordOptions {
    /// Keeps only this many records, the last ones: a large run has millions.
    pub last: Option<usize>,
    /// Receives every record, including the discarded ones.
    pub listener: Option<Listener>,
    /// The bytes of messages.
    pub payloads: bool,
    /// The run as a frozen scenario, in the report.
    pub frozen: bool,
}

impl Recording {
    /// Makes the run.
    ///
    /// # Errors
    ///
    /// If the scenario is wrong, or the harness fails.
    pub fn make(task: &Task<'_>, seed: u64, options: RecordOptions) -> Result<Recording> {
        let plan = task.scenario.plan(seed).map_err(BadScenarios::from)?;
        let nodes = replay::nodes(task.system, &plan)?;
        let RecordOptions { last, mut listener, payloads, frozen: freeze } = options;
        let kept = Arc::new(Mutex::new((VecDeque::new(), 0)));
        let sink = kept.clone();
        let keep = move |record| {
            if let Some(listener) = &mut listener {
                listener(&record);
            }
            let (records, dropped) = &mut *sink.lock().unwrap_or_else(PoisonError::into_inner);
            records.push_back(record);
            if last.is_some_and(|last| records.len() > last) {
                records.pop_front();
                *dropped += 1;
            }
        };
        let recorder = Recorder::new(Box::new(keep)).with_causes();
        let recorder = if payloads { recorder.with_payloads() } else { recorder };
        let options = RunOptions { recorder: Some(recorder), freeze, history: true, ..RunOptions::default() };
        let report = match task::run(task, seed, options) {
            RunResult::Ended(report) => *report,
            RunResult::BadScenario(error) => return Err(BadScenarios::from(*error).into()),
            RunResult::Broken(why) | RunResult::NoWorker(why) | RunResult::Differs { how: why, .. } => {
                return Err(anyhow!(why));
            }
        };
        let (records, dropped) = std::mem::take(&mut *kept.lock().unwrap_or_else(PoisonError::into_inner));
        let mut records = Vec::from(records);
        if dropped > 0 {
            for record in &mut records {
                record.causes.retain(|cause| *cause >= dropped as u64);
                record.causes.iter_mut().for_each(|cause| *cause -= dropped as u64);
            }
        }
        let path = task.scenario.path();
        let replay = match plan.frozen {
            Some(_) => format!("cargo dst replay {}", text::quoted(path)),
            None => text::replay_line(path, seed, &task.planted),
        };
        Ok(Recording { nodes, records, dropped, report, replay: replay + &text::known_flags(&task.scenario) })
    }

    /// The command line that applies a subcommand, such as `replay`, to this run.
    pub fn command(&self, subcommand: &str) -> String {
        self.replay.replacen("replay", subcommand, 1)
    }

    /// The run's failure, even if the scenario declares it.
    pub fn failure(&self) -> Option<&Failure> {
        self.report.failure.as_ref().or(self.report.declared.as_ref())
    }

    /// The index of the failure's event: the violation, or the end of the blamed operation.
    pub fn failed_at(&self) -> Option<usize> {
        let failure = self.failure()?;
        let last = |is_it: &dyn Fn(&Record) -> bool| self.records.iter().rposition(is_it);
        let now = |record: &Record| record.at_ns == failure.at_ns;
        last(&|record| now(record) && record.kind == Kind::Failure && record.text.starts_with(&failure.signature))
            .or_else(|| last(&|record| now(record) && matches!(record.kind, Kind::Panic | Kind::Failure)))
            .or_else(|| last(&|record| now(record) && record.kind == Kind::Op))
            .or_else(|| last(&|record| record.at_ns <= failure.at_ns && is_shown(record.kind)))
    }

    /// The number of a node.
    pub fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == name)
    }

    /// The causal cone of `event`, including the event itself: one flag per record.
    pub fn causes_of(&self, event: usize) -> Vec<bool> {
        let mut inside = vec![false; self.records.len()];
        inside[event] = true;
        // Causes precede their effects, so one backward pass is enough.
        for i in (0..=event).rev() {
            if inside[i] {
                self.records[i].causes.iter().for_each(|&cause| inside[cause as usize] = true);
            }
        }
        inside
    }
}

/// Whether traces show this kind of event by default.
pub fn is_shown(kind: Kind) -> bool {
    !matches!(kind, Kind::Poll | Kind::Timer)
}
