//! Repeats a run and keeps its events with their causes. HTML pages and narratives are made from such a recording.

use std::collections::HashMap;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use seedbed::scenario::Plan;
use seedbed::trace::{Data, Kind, Payload, Record};
use seedbed::{DynSystem, Failure, Report, Stamp};

use crate::base::command_line::CommandLine;
use crate::base::exit::BadScenarios;
use crate::catalog::programs;
use crate::exec::batch::Batch;
use crate::exec::calm::Calm;
use crate::exec::secrets::Secrets;
use crate::exec::segments::{Reassembler, Segments};
use crate::exec::window::Window;
use crate::exec::worker::capture::{Capture, Item, Tracing};
use crate::exec::worker::death;
use crate::exec::worker::task::Task;

/// A run, event by event.
pub(crate) struct Recording {
    /// The nodes, in the order of their numbers.
    pub nodes: Vec<String>,
    /// All events with their causes, including polls and timers.
    pub records: Vec<Record>,
    /// The parts of calls that the TCP segments carry.
    pub segments: Segments,
    /// The number of earlier records that were discarded.
    pub dropped: usize,
    /// The report, including the history.
    pub report: Report,
    /// For programs, the input of the checks: the operations with their versions, watches and dumps.
    pub of_clients: Option<check::recording::Recording>,
    /// Whether the client is the test suite of an application. The records then have the bytes of the messages.
    pub has_suite: bool,
    /// Whether the run is from a file that `dst shrink` may have written: a saved run that is not frozen.
    pub may_be_shrunk: bool,
    /// If a native system has failed after faults, what the run does without them, if that was asked for.
    pub calm: Option<Calm>,
    /// The command that replays the run.
    pub replay: CommandLine,
}

impl Recording {
    /// Makes the run, and again without its faults if it fails. `listener` receives every record, including the
    /// discarded ones. If the run hangs, aborts or is interrupted, the recording ends there.
    ///
    /// # Errors
    ///
    /// If the scenario is wrong, or the harness fails.
    pub(crate) fn make(
        task: &Task<'_>,
        seed: u64,
        batch: &Batch,
        mut listener: impl FnMut(&Record),
    ) -> Result<Recording> {
        let plan = task.plan(seed).map_err(BadScenarios::from)?;
        let mut nodes = nodes(task.system, &plan)?;

        let has_suite = programs::plugin().is_some_and(|plugin| plugin.has_suite(&plan));
        // The messages and files of programs have no types, so a narrative must search their bytes.
        let has_programs = !task.system.description().executables.is_empty();
        let payloads = has_suite || has_programs;
        let trace = Tracing::WithCauses { payloads };
        let capture = Capture { trace, history: true, freeze: true, ..Capture::default() };

        let mut window = Window::new(batch.limits.memory_bytes(), has_suite);
        let codecs = if payloads { programs::codecs() } else { None };
        let mut reassembler = Reassembler::new(codecs, Secrets::of(&plan));
        let mut contents = SharedContents::default();
        let mut history = None;
        let mut report = batch.observe(task, seed, &capture, |item| match item {
            Item::Record(mut record) => {
                listener(&record);
                add_booted_node(&mut nodes, &record);
                reassembler.read(&mut record);
                contents.share(&mut record);
                window.push(record, |discarded| reassembler.segments.forget(discarded));
            }
            Item::History(whole) => history = Some(whole),
            Item::Diagnosis(_) => unreachable!("none was requested"),
        })?;

        let (mut records, dropped) = window.take();
        if death::is_death(&report) {
            report.draws = plan.draws;
            conclude_unfinished(&mut report, &mut records);
        }
        let of_clients = history.as_mut().and_then(|history| history.recording.take());
        report.history = history.map(|history| history.operations);
        let segments = reassembler.segments;
        let fails_with_faults = report.violations().next().is_some() && !report.faults.is_empty();
        let calm = if fails_with_faults && task.is_native() { Calm::of(task, &report, batch)? } else { None };
        Ok(Recording {
            nodes,
            records,
            segments,
            dropped,
            report,
            of_clients,
            has_suite,
            may_be_shrunk: false,
            calm,
            replay: task.replay_line(seed),
        })
    }

    /// The command line that applies a subcommand, such as `replay`, to this run.
    pub(crate) fn command(&self, subcommand: &str) -> CommandLine {
        self.replay.with_subcommand(subcommand)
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
        let violation = Payload::Failure { signature: failure.signature.clone() };
        self.last_at(failure.at_ns, |record| record.payload == violation)
            .or_else(|| self.last_at(failure.at_ns, |record| matches!(record.kind, Kind::Panic | Kind::Failure)))
            // The client may begin its next operation at the moment at which the blamed one ends.
            .or_else(|| self.last_at(failure.at_ns, is_end_of_operation))
            .or_else(|| {
                self.records.iter().rposition(|record| record.at_ns <= failure.at_ns && record.kind.is_default())
            })
    }

    /// The index of the last matching record at exactly this virtual time.
    fn last_at(&self, at_ns: u64, matches: impl Fn(&Record) -> bool) -> Option<usize> {
        self.records.iter().rposition(|record| record.at_ns == at_ns && matches(record))
    }

    /// Whether any node has run a program.
    pub(crate) fn has_programs(&self) -> bool {
        self.report.has_programs()
    }

    /// A value with the names of the nodes that it has.
    pub(crate) fn with_node_names(&self, value: &Data) -> Data {
        value.clone().with_node_names(|node| self.nodes.get(node.index()).cloned().unwrap_or(format!("{node:?}")))
    }

    /// The number of a node.
    pub(crate) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == name)
    }

    /// Returns one flag for each record, which is set for `event` and for all its direct and indirect causes.
    pub(crate) fn causes_of(&self, event: usize) -> Vec<bool> {
        let mut is_cause = vec![false; self.records.len()];
        is_cause[event] = true;
        // Causes precede their effects, so one backward pass is enough.
        for i in (0..=event).rev() {
            if is_cause[i] {
                for &cause in &self.records[i].causes {
                    is_cause[cause as usize] = true;
                }
            }
        }
        is_cause
    }
}

/// A cluster test adds nodes, each of which boots at once.
pub(super) fn add_booted_node(nodes: &mut Vec<String>, record: &Record) {
    if let (Payload::Boot { .. }, Some(node)) = (&record.payload, &record.node)
        && !nodes.contains(node)
    {
        nodes.push(node.clone());
    }
}

/// The data of recent messages, by their text. The sending and the arrival of a message have the same data, and so do
/// many heartbeats, so the records share one copy.
#[derive(Default)]
struct SharedContents(HashMap<String, Arc<Data>>);

impl SharedContents {
    const CAPACITY: usize = 4096;

    fn share(&mut self, record: &mut Record) {
        let Payload::Message(message) = &mut record.payload else { return };
        let Some(data) = &mut message.data else { return };
        if let Some(known) = self.0.get(&message.content).filter(|known| *known == data) {
            *data = known.clone();
            return;
        }
        if self.0.len() == SharedContents::CAPACITY {
            self.0.clear();
        }
        self.0.insert(message.content.clone(), data.clone());
    }
}

fn is_end_of_operation(record: &Record) -> bool {
    record.kind == Kind::Op && !matches!(record.payload, Payload::Invocation { .. })
}

/// Completes a run that has hung, aborted or been interrupted. Its report gets the time and the faults from the
/// records, and a last record is added for its failure.
pub(super) fn conclude_unfinished(report: &mut Report, records: &mut Vec<Record>) {
    let at_ns = records.last().map_or(0, |last| last.at_ns);
    report.virtual_ns = at_ns;
    let faults = records.iter().filter(|record| matches!(record.payload, Payload::Fault(_)));
    report.faults = faults.map(|record| format!("{} {}", Stamp(record.at_ns), record.text)).collect();

    let Some(failure) = report.failure.as_mut().or(report.declared.as_mut()) else { return };
    failure.at_ns = at_ns;
    // The cause of the failure is the last record, if there is one.
    let causes = if records.is_empty() { Vec::new() } else { vec![records.len() as u64 - 1] };
    let text = format!("{}: {}", failure.signature, failure.explanation);
    let payload = Payload::Failure { signature: failure.signature.clone() };
    records.push(Record::new(at_ns, Kind::Failure, text, payload, causes));
}

/// The names of a plan's nodes.
pub(crate) fn nodes(system: &dyn DynSystem, plan: &Plan) -> Result<Vec<String>> {
    let cluster = system.instantiate(plan.system_params()).map_err(|error| anyhow!("{error}"))?;
    Ok(cluster.nodes().into_iter().map(|node| node.name).collect())
}
