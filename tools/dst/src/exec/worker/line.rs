//! The records of a trace as a worker keeps them and sends them to its parent.

use seedbed::trace::{Kind, Payload, Record};
use seedbed::{Phase, Stamp};
use serde::{Deserialize, Serialize};

/// A record, reduced to what shrinking and the comparison of traces need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TraceLine {
    /// Time, node, kind and text on one line.
    pub text: String,
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// The node that it happened on, if any.
    pub node: Option<String>,
    /// What the record is about.
    pub subject: Subject,
}

/// What a [`TraceLine`] is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The main phase began.
    MainPhase,
    /// The system reported the event with this name.
    Event(String),
    /// A client invoked an operation of this kind.
    Invocation(String),
    /// A task was polled, or one of its timers fired.
    Task {
        /// Where the task was spawned, unless it is the main task of its node.
        spawned_at: Option<String>,
    },
    /// A program made a system call.
    Syscall,
    /// Anything else.
    #[default]
    Other,
}

impl From<Record> for TraceLine {
    fn from(Record { at_ns, node, kind, text, payload, .. }: Record) -> TraceLine {
        let text = text.replace('\n', "\\n");
        let text = format!("{} {} {} {text}", Stamp(at_ns), node.as_deref().unwrap_or("-"), kind.name());
        let subject = match payload {
            Payload::Phase(Phase::Main) => Subject::MainPhase,
            Payload::Event(event) => Subject::Event(event.name),
            Payload::Invocation { kind } => Subject::Invocation(kind.to_owned()),
            Payload::Poll(task) | Payload::Timer(task) => {
                Subject::Task { spawned_at: (task.number > 1).then_some(task.spawned_at) }
            }
            _ if kind == Kind::Syscall => Subject::Syscall,
            _ => Subject::Other,
        };
        TraceLine { text, at_ns, node, subject }
    }
}
