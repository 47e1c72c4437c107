//! What a record says, as data. Tools read the payload of a record; its text is only for people.

use std::sync::Arc;

use super::segment::Segment;
use super::unsynced::Unsynced;
use crate::base::data::Data;
use crate::base::{Addr, Phase, Secrets};

/// The content of a [`Record`](super::Record).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Payload {
    /// The record has nothing but its text, as does a log line.
    None,
    /// A phase began.
    Phase(Phase),
    /// The main phase ended, and all faults are about to be undone.
    Heal,
    /// The node booted.
    Boot {
        /// The new incarnation, from 1.
        incarnation: u32,
    },
    /// The node went down, or lost more while it was down.
    Down(Down),
    /// A fault was injected.
    Fault(Box<Fault>),
    /// A fault was undone.
    Undo(Box<Fault>),
    /// A message was sent, has arrived or was lost, as the kind of the record says.
    Message(Box<Message>),
    /// A disk operation failed or misbehaved, a sector was damaged, or a crash lost data.
    DiskFault {
        /// What happened, without the file and without numbers: `read failed`.
        kind: String,
        /// All of it: `read failed: wal/1.log`.
        description: String,
    },
    /// A crash lost data of a file, or a directory operation. Such records follow the
    /// [`DiskFault`](Payload::DiskFault) that sums them up.
    Unsynced(Box<Unsynced>),
    /// The system reported an event.
    Event(Box<Event>),
    /// A client invoked an operation.
    Invocation {
        /// The [kind](crate::api::history::Op::kind) of the operation.
        kind: &'static str,
    },
    /// A client sent a request, as part of an operation or of a step of the set-up.
    Request {
        /// The name of the server, if the client knows it.
        to: Option<String>,
        /// The whole request in readable form, in one line.
        text: String,
    },
    /// A client received the reply to its last [`Request`](Payload::Request).
    Reply {
        /// The whole reply in readable form, in one line.
        text: String,
    },
    /// A program printed a line.
    Output {
        /// Where it printed the line.
        stream: OutputStream,
        /// The line, without its end.
        line: String,
    },
    /// The run failed.
    Failure {
        /// The [signature](crate::base::Failure::signature) of the failure.
        signature: String,
    },
    /// A task was polled.
    Poll(Task),
    /// A timer of a task fired.
    Timer(Task),
    /// A thread of a program was preempted.
    Preemption(Box<Preemption>),
    /// Goroutines with the same stack, at the first failure of a Go test.
    Goroutines(Box<Goroutines>),
}

/// Why a node is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Down {
    /// Its process was killed. The page cache is intact.
    Killed,
    /// Its host lost power.
    PowerLoss,
    /// It lost its disk.
    DiskLoss,
    /// Its program exited, and is restarted.
    Exited,
}

/// A fault, in the records of its injection and of its end. Both have equal values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// What the fault acts on.
    pub class: FaultClass,
    /// The names of its nodes: one list for each side of a partition, one for each end of a link, or else just one.
    pub targets: Vec<Vec<String>>,
    /// Whether it acts at one moment, as a restart does. Such a fault has no duration unless it is undone.
    pub is_instant: bool,
    /// The fault with its arguments: `crash server-0`.
    pub description: String,
}

impl Fault {
    /// The names of all nodes that the fault acts on.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().flatten().map(String::as_str)
    }
}

/// The classes of faults that tools tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultClass {
    /// The nodes lose power.
    PowerLoss,
    /// The programs of the nodes get `SIGTERM`.
    Terminate,
    /// The nodes are paused.
    Pause,
    /// The network is divided into sides.
    Partition,
    /// The disks of the nodes are slow, stalled, full or unreliable.
    Disk,
    /// Any other fault.
    Other,
}

/// A message, in the records of its send, arrival and loss.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The message's number in the run, from 1. Duplicates have the same number.
    pub number: u64,
    /// The sender.
    pub from: Addr,
    /// The receiver.
    pub to: Addr,
    /// The message type, such as `AppendEntries` or `SYN`; empty for a datagram that did not come from
    /// [`codec`](crate::base::codec).
    pub name: String,
    /// The decoded content as text, or else the length.
    pub content: String,
    /// The decoded content, if there is one. Of a long message, this is only the beginning.
    pub data: Option<Arc<Data>>,
    /// The reason for the loss.
    pub lost: Option<String>,
    /// The bytes of a sent message, without a segment's header. Only with
    /// [`Recorder::with_payloads`](super::Recorder::with_payloads).
    pub payload: Vec<u8>,
    /// The header, if the message is a segment of TCP.
    pub segment: Option<Segment>,
}

/// An event of the system.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// The name, such as `raft.became_leader`.
    pub name: String,
    /// The group that the event is about, unless that is the node's own.
    pub group: Option<String>,
    /// A struct with the fields of the event.
    pub data: Data,
}

/// An output stream of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A task, in the records of its polls and timers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// The incarnation of its node.
    pub incarnation: u32,
    /// The task's number in its incarnation. The main task has 1.
    pub number: u32,
    /// Where it was spawned: file, line and column.
    pub spawned_at: String,
}

/// Some goroutines of a program that have the same stack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Goroutines {
    /// Their number.
    pub count: usize,
    /// The function of the standard library that the program has called, such as `time.Sleep`, if they are in one.
    pub call: Option<String>,
    /// The program's own frames, innermost first: `at raft/raft.go:12 in raft.(*Raft).ticker`.
    pub frames: Vec<String>,
}

impl Goroutines {
    /// How many they are and what they are doing: `3 goroutines in time.Sleep`.
    pub fn title(&self) -> String {
        let call = self.call.as_ref().map_or(String::new(), |call| format!(" in {call}"));
        format!("{} goroutine{}{call}", self.count, if self.count == 1 { "" } else { "s" })
    }
}

/// A preemption at a breakpoint or a system call, or another one during which other threads of the program ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preemption {
    /// The thread and its program.
    pub thread: String,
    /// How long the thread did not run, in nanoseconds.
    pub away_ns: u64,
    /// Where it stopped, if that is in code with source lines: `at src/main.rs:12 in serve`.
    pub place: Option<String>,
    /// The name of the breakpoint or the system call at which it stopped, if the run preempts threads there.
    pub site: Option<String>,
}

impl Payload {
    /// Hides secrets in all text that may come from the code under test or from a scenario.
    pub(crate) fn mask(&mut self, secrets: &Secrets) {
        let mut mask_data = |data: &mut Data| match data {
            Data::Str(text) | Data::Verbatim(text) => secrets.mask(text),
            Data::Encoded(description) => secrets.mask(&mut Arc::make_mut(description).text),
            _ => {}
        };
        match self {
            Payload::Fault(fault) | Payload::Undo(fault) => secrets.mask(&mut fault.description),
            Payload::DiskFault { description, .. } => secrets.mask(description),
            Payload::Unsynced(lost) => lost.paths_mut().into_iter().for_each(|path| secrets.mask(path)),
            Payload::Output { line, .. } => secrets.mask(line),
            Payload::Request { text, .. } | Payload::Reply { text } => secrets.mask(text),
            Payload::Preemption(preemption) => secrets.mask(&mut preemption.thread),
            Payload::Event(event) => event.data.rewrite(&mut mask_data),
            Payload::Message(message) => {
                secrets.mask(&mut message.content);
                if let Some(data) = &mut message.data {
                    Arc::make_mut(data).rewrite(&mut mask_data);
                }
            }
            Payload::None
            | Payload::Phase(_)
            | Payload::Heal
            | Payload::Boot { .. }
            | Payload::Down(_)
            | Payload::Invocation { .. }
            | Payload::Failure { .. }
            | Payload::Goroutines(_)
            | Payload::Poll(_)
            | Payload::Timer(_) => {}
        }
    }
}
