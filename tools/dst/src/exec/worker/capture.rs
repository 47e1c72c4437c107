//! The details that a command can request from a run, in addition to its report.
//!
//! A [`Capture`] is sent to the worker with each run. While the run proceeds, the worker streams the requested trace
//! records and the history back as [`Item`]s, so the command has them even if the run hangs or aborts.

use std::collections::BTreeSet;

use check::lines::Line;
use check::recording::Recording;
use seedbed::RunOptions;
use seedbed::boundary::isolation::Diagnosis;
use seedbed::trace::{Data, Kind, Payload, Record, Recorder};
use serde::{Deserialize, Serialize};

/// The details that are requested. A sweep uses the default, which requests only the report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capture {
    pub trace: Tracing,
    /// Whether messages and events are sent without their `data`, which is most of the cost of their records.
    pub omits_data: bool,
    /// Whether each record is sent at once. The runner of a worker sets this to repeat a long run that has crashed.
    pub is_unbatched: bool,
    /// Whether the history is sent.
    pub history: bool,
    /// Whether the report has the run as a frozen scenario.
    pub freeze: bool,
    /// Whether the report has all that is needed to save the inputs of the run. A failing run always reports this.
    pub inputs: bool,
    /// Whether a [`Diagnosis`] is sent. It is meaningful only for an isolated run.
    pub diagnosis: bool,
    /// The [spin loops](super::spin_loops) whose ends the report has. The runner of a worker fills this in.
    pub spin_loops: BTreeSet<String>,
}

/// The records that are sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tracing {
    #[default]
    Off,
    /// Only the records of these kinds.
    Only(Vec<Kind>),
    /// Only the records of these kinds, with the bytes of each message, also when it arrives.
    WithPackets(Vec<Kind>),
    /// All records with their causes, except system calls and the TCP segments that only acknowledge data.
    WithCauses {
        /// Whether messages have their bytes.
        payloads: bool,
    },
}

/// The first records of a run are sent one by one, so that they survive a crash of the worker. Batches are several
/// times cheaper, so a longer run goes on with them, and is repeated if it crashes.
pub(super) const UNBATCHED_RECORDS: usize = 5_000;

/// One item of the stream that precedes the report of a run.
pub enum Item {
    Record(Record),
    /// The history is sent before it is checked, because a check may end the process.
    History(Box<History>),
    Diagnosis(Diagnosis),
}

/// What the clients of a run have seen.
#[derive(Default, Serialize, Deserialize)]
pub struct History {
    pub operations: Vec<Line>,
    /// For programs, the input of their checks, which also has the versions, watches and dumps.
    pub recording: Option<Recording>,
}

/// The factor by which the time limit is raised for a run that is traced or frozen.
const TRACING_FACTOR: u32 = 4;

impl Capture {
    /// Only the records of these kinds.
    pub fn of_kinds(kinds: impl IntoIterator<Item = Kind>) -> Capture {
        let kinds = Vec::from_iter(kinds);
        let trace = if kinds.is_empty() { Tracing::Off } else { Tracing::Only(kinds) };
        Capture { trace, ..Capture::default() }
    }

    /// The multiple of the time limit for which the run may make progress.
    pub(super) fn time_factor(&self) -> u32 {
        if self.trace == Tracing::Off && !self.freeze { 1 } else { TRACING_FACTOR }
    }

    /// The run options for this capture. `sink` is called for each item, on the thread of the run.
    pub(crate) fn options(&self, sink: impl Fn(Item) + Clone + Send + 'static) -> RunOptions {
        let options = RunOptions::default().freeze(self.freeze).recorder(self.recorder(sink.clone()));
        let options = options.spin_loops(self.spin_loops.iter().cloned());
        if !self.history {
            return options;
        }
        options
            .on_history(move |operations, recording| sink(Item::History(Box::new(History { operations, recording }))))
    }

    fn recorder(&self, sink: impl Fn(Item) + Send + 'static) -> Option<Recorder> {
        let omits_data = self.omits_data;
        let recorder = Recorder::new(Box::new(move |mut record| {
            match &mut record.payload {
                Payload::Message(message) if omits_data => message.data = None,
                Payload::Event(event) if omits_data => event.data = Data::Unit,
                _ => {}
            }
            sink(Item::Record(record));
        }));
        match &self.trace {
            Tracing::Off => None,
            Tracing::Only(kinds) => Some(recorder.only(kinds.iter().copied())),
            Tracing::WithPackets(kinds) => Some(recorder.only(kinds.iter().copied()).with_received_payloads()),
            Tracing::WithCauses { payloads: true } => Some(recorder.without_acks().with_causes().with_payloads()),
            Tracing::WithCauses { payloads: false } => Some(recorder.without_acks().with_causes()),
        }
    }
}
