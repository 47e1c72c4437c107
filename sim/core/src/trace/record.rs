//! The recorder: one line per event, formatted only while a recorder is on. The recorder does not affect the digest.

use std::num::NonZeroU32;

use bincode::Options;
use serde::{Deserialize, Serialize};

use super::causes::{Causes, TaskId};
use super::payload::{Event, Message, Payload};
use crate::base::NodeId;

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Kind {
    /// A phase of the run began.
    Phase,
    /// A node booted, crashed or exited.
    Node,
    /// A fault was applied or undone.
    Fault,
    /// A message was sent.
    Send,
    /// A message arrived.
    Recv,
    /// A message was lost. The record includes the reason.
    Drop,
    /// A disk operation, or a fault of a disk.
    Disk,
    /// A protocol event that the system reported.
    Event,
    /// A client operation was invoked or completed.
    Op,
    /// A log line of the system, or a line that a program has printed.
    Log,
    /// A panic.
    Panic,
    /// A check found a violation.
    Failure,
    /// A task was polled. Recorded only on request.
    Poll,
    /// A timer fired. Recorded only on request.
    Timer,
    /// A program's system call returned. Most reads of the monotonic clock are omitted. Recorded only on request.
    Syscall,
    /// A thread was preempted at a breakpoint or system call, or resumed after another kind of preemption during which
    /// other threads of its program ran. Recorded only on request.
    Preempt,
    /// A poll has changed a value that its node [exposes](crate::api::node::expose). Recorded only on request.
    State,
}

impl Kind {
    /// All kinds, in the order in which help texts list them.
    #[doc(hidden)]
    pub const ALL: [Kind; 17] = [
        Kind::Phase,
        Kind::Node,
        Kind::Fault,
        Kind::Send,
        Kind::Recv,
        Kind::Drop,
        Kind::Disk,
        Kind::Event,
        Kind::Op,
        Kind::Log,
        Kind::Panic,
        Kind::Failure,
        Kind::Poll,
        Kind::Timer,
        Kind::Syscall,
        Kind::Preempt,
        Kind::State,
    ];

    /// Returns the name of the kind, as used in traces and command-line options.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Phase => "phase",
            Kind::Node => "node",
            Kind::Fault => "fault",
            Kind::Send => "send",
            Kind::Recv => "recv",
            Kind::Drop => "drop",
            Kind::Disk => "disk",
            Kind::Event => "event",
            Kind::Op => "op",
            Kind::Log => "log",
            Kind::Panic => "panic",
            Kind::Failure => "failure",
            Kind::Poll => "poll",
            Kind::Timer => "timer",
            Kind::Syscall => "syscall",
            Kind::Preempt => "preempt",
            Kind::State => "state",
        }
    }

    /// Whether a trace has this kind unless others are selected.
    pub fn is_default(self) -> bool {
        !matches!(self, Kind::Poll | Kind::Timer | Kind::Syscall | Kind::Preempt | Kind::State)
    }
}

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Record {
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// The node that it happened on, if any.
    pub node: Option<String>,
    /// The kind of the record.
    pub kind: Kind,
    /// What happened, on one line. The wording may change, so programs should read the payload instead.
    pub text: String,
    /// What happened, as data.
    pub payload: Payload,
    /// The records that caused this one, as zero-based indexes into the recording. Causes are recorded only with
    /// [`Recorder::with_causes`].
    pub causes: Vec<u64>,
}

impl Record {
    /// A record that belongs to no node.
    pub fn new(at_ns: u64, kind: Kind, text: String, payload: Payload, causes: Vec<u64>) -> Record {
        Record { at_ns, node: None, kind, text, payload, causes }
    }

    /// Appends the record to a buffer, in a form that only the same build can [decode](Record::decode).
    // These two are not generic, so that they are optimised even if their callers are not.
    #[doc(hidden)]
    #[inline(never)]
    pub fn encode(&self, buffer: &mut Vec<u8>) {
        // `bincode::serialize_into` would compile a second serializer, which only counts bytes.
        let mut serializer = bincode::Serializer::new(buffer, bincode::options().with_fixint_encoding());
        self.serialize(&mut serializer).expect("a record has no value that bincode refuses");
    }

    /// Restores an [encoded](Record::encode) record. Returns `None` if the bytes are none.
    #[doc(hidden)]
    #[inline(never)]
    pub fn decode(bytes: &[u8]) -> Option<Record> {
        bincode::deserialize(bytes).ok()
    }

    /// The message that was sent, received or lost.
    pub fn message(&self) -> Option<&Message> {
        match &self.payload {
            Payload::Message(message) => Some(message),
            _ => None,
        }
    }

    /// The event that the system reported.
    pub fn event(&self) -> Option<&Event> {
        match &self.payload {
            Payload::Event(event) => Some(event),
            _ => None,
        }
    }
}

/// A function that receives the records. A sink runs inside the simulator and must not call back into it.
pub type Sink = Box<dyn FnMut(Record) + Send>;

/// Passes the records of a run to a sink, after filtering them. Recording does not affect the digest.
pub struct Recorder {
    kinds: u32,
    sink: Sink,
    payloads: bool,
    /// Whether the record of an arrival repeats the bytes.
    received_payloads: bool,
    acks: bool,
    causes: Option<Causes>,
    /// The number of the next message that is sent.
    next_message: NonZeroU32,
    /// The names of the nodes, in order.
    names: Vec<String>,
}

impl std::fmt::Debug for Recorder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recorder").finish_non_exhaustive()
    }
}

impl Recorder {
    /// Records everything except polls, timers, system calls, preemptions and states.
    pub fn new(sink: Sink) -> Recorder {
        let recorder = Recorder {
            kinds: 0,
            sink,
            payloads: false,
            received_payloads: false,
            acks: true,
            causes: None,
            next_message: NonZeroU32::MIN,
            names: Vec::new(),
        };
        recorder.only(Kind::ALL.into_iter().filter(|kind| kind.is_default()))
    }

    /// Records only these kinds.
    pub fn only(mut self, kinds: impl IntoIterator<Item = Kind>) -> Recorder {
        self.kinds = kinds.into_iter().fold(0, |mask, kind| mask | 1 << kind as u32);
        self
    }

    /// Records the causes of each record. This also enables all kinds of record except system calls, which are recorded
    /// only if they were already selected. The causes are:
    ///
    /// - the previous record of the same task, and the task that spawned or woke it;
    /// - the message that woke the task, or that the task took from its socket;
    /// - for a message that arrives or is lost, the record of its sending;
    /// - for a TCP segment, the write that produced its data, or the segment that it answers;
    /// - for a node that boots or crashes, the fault.
    pub fn with_causes(self) -> Recorder {
        let kinds = Kind::ALL.map(|kind| (kind != Kind::Syscall || self.wants(kind)).then_some(kind));
        Recorder { causes: Some(Causes::default()), ..self.only(kinds.into_iter().flatten()) }
    }

    /// Also records the bytes of messages, and the text that is written to files.
    pub fn with_payloads(self) -> Recorder {
        Recorder { payloads: true, ..self }
    }

    /// As [`Recorder::with_payloads`], and records the bytes of a message again when it arrives.
    #[doc(hidden)]
    pub fn with_received_payloads(self) -> Recorder {
        Recorder { received_payloads: true, ..self.with_payloads() }
    }

    /// Whether a record of this kind has the bytes of its message.
    pub(crate) fn wants_bytes(&self, kind: Kind, is_segment: bool) -> bool {
        // The segments of a connection mean little until they are joined.
        let of_sendings = self.payloads || (is_segment && self.causes.is_some());
        (kind == Kind::Send && of_sendings) || (kind == Kind::Recv && self.received_payloads)
    }

    /// Omits TCP segments that are only acknowledgements or probes. The remaining messages keep their numbers.
    pub fn without_acks(self) -> Recorder {
        Recorder { acks: false, ..self }
    }

    pub(crate) fn add_node(&mut self, name: &str) {
        self.names.push(name.to_owned());
    }

    /// `None` for the driver.
    pub(crate) fn name_of(&self, node: NodeId) -> Option<String> {
        self.names.get(node.index()).cloned()
    }

    /// Whether records of this kind are recorded.
    #[inline]
    pub fn wants(&self, kind: Kind) -> bool {
        self.kinds & 1 << kind as u32 != 0
    }

    pub(crate) fn wants_payloads(&self) -> bool {
        self.payloads
    }

    pub(crate) fn wants_acks(&self) -> bool {
        self.acks
    }

    /// The number of a message that is being sent.
    pub(crate) fn next_message(&mut self) -> NonZeroU32 {
        let number = self.next_message;
        self.next_message = number.saturating_add(1);
        number
    }

    pub(crate) fn causes(&mut self) -> Option<&mut Causes> {
        self.causes.as_mut()
    }

    pub(crate) fn write(&mut self, task: TaskId, mut record: Record) {
        if let Some(causes) = &mut self.causes {
            record.causes = causes.of(task, &record);
        }
        (self.sink)(record);
    }
}
