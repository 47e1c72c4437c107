//! The structured content of trace records. Tools should read a record's payload, because its text is meant for people.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::segment::{Segment, is_binary};
use super::unsynced::Unsynced;
use super::wire::{self, StaticName};
use crate::base::data::Data;
use crate::base::{Addr, Phase, Secrets};

/// The content of a [`Record`](super::Record).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Payload {
    /// The record consists only of its text, like a log line.
    None,
    /// A phase began.
    Phase(Phase),
    /// The main phase ended, and all faults are about to be undone.
    Heal,
    /// The node booted.
    Boot {
        /// The new incarnation, counting from 1.
        incarnation: u32,
    },
    /// The node went down, or lost power or its disk while it was already down.
    Down(Down),
    /// A fault was injected.
    Fault(Box<Fault>),
    /// A fault was undone.
    Undo(Box<Fault>),
    /// A message was sent, received or lost, depending on the kind of the record.
    Message(Box<Message>),
    /// A disk operation failed or misbehaved, a sector was damaged, or a crash lost data.
    DiskFault {
        /// What happened, without the file name or any numbers, such as `read failed`.
        kind: String,
        /// The full description, such as `read failed: wal/1.log`.
        description: String,
    },
    /// A crash lost file data or a directory operation. These records follow the [`DiskFault`](Payload::DiskFault) that
    /// summarizes them.
    Unsynced(Box<Unsynced>),
    /// Data was written to a file. Without [`Recorder::with_payloads`](super::Recorder::with_payloads), the record of a
    /// write has only its text.
    Written {
        /// The inode number of the file. It is unique on the node until its disk is lost.
        inode: u64,
        /// The printable parts of the data, each followed by a line feed or, in binary data, by a NUL. Those of a large
        /// write are truncated.
        text: String,
    },
    /// A disk operation discarded all data of a file: it truncated the file, or removed or replaced its last name.
    Discarded {
        /// The inode number of the file.
        inode: u64,
    },
    /// The system reported an event.
    Event(Box<Event>),
    /// A value that the node exposes has changed. A long one is truncated.
    State(Box<Event>),
    /// A client invoked an operation.
    Invocation {
        /// The [kind](crate::api::history::Op::kind) of the operation.
        #[serde(deserialize_with = "wire::interned")]
        kind: StaticName,
    },
    /// A client sent a request as part of an operation or a setup step.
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
        /// The stream to which the line was printed.
        stream: OutputStream,
        /// The line, without its line terminator.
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
    /// A group of goroutines with the same stack, captured at the first failure of a Go test.
    Goroutines(Box<Goroutines>),
}

/// The reason why a node is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Down {
    /// The node's process was killed. The page cache is intact.
    Killed,
    /// The node lost power.
    PowerLoss,
    /// The node lost its disk, and got an empty one or an earlier copy.
    DiskLoss,
    /// The node lost power, and the data in one directory.
    DirectoryLoss,
    /// The node's program exited and will be restarted.
    Exited,
}

/// A fault, as it appears in the trace. The records of injecting and undoing a fault contain equal values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// The class of the fault.
    pub class: FaultClass,
    /// The names of the affected nodes. There is one list for each side of a partition or each end of a link, and a
    /// single list for other faults.
    pub targets: Vec<Vec<String>>,
    /// Whether the fault acts at a single instant, like a restart. Such a fault has no duration unless it is undone.
    pub is_instant: bool,
    /// The [number](Message::number) of the datagram, if the fault acts on a single one.
    pub message: Option<u64>,
    /// The fault with its arguments, such as `crash server-0`.
    pub description: String,
    /// The description with the fault's durations rounded to three digits.
    pub brief: String,
}

impl Fault {
    /// The names of all nodes that the fault acts on.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().flatten().map(String::as_str)
    }
}

/// A coarse classification of faults, for tools that display them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FaultClass {
    /// The nodes lose power.
    PowerLoss,
    /// The nodes' programs receive `SIGTERM`.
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

/// A message, as it appears in the records of its sending, arrival and loss.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Message {
    /// The number of the message within the run, counting from 1. Duplicates have the same number.
    pub number: u64,
    /// The sender.
    pub from: Addr,
    /// The receiver.
    pub to: Addr,
    /// The message type, such as `AppendEntries` or `SYN`; empty for a datagram that did not come from
    /// [`codec`](crate::base::codec).
    pub name: String,
    /// The decoded content as text, or the length of the message if it cannot be decoded.
    pub content: String,
    /// The decoded content, if available. A long message is truncated.
    #[serde(with = "wire::shared_data")]
    pub data: Option<Arc<Data>>,
    /// The reason why the message was lost, if it was.
    pub lost: Option<String>,
    /// The bytes of a sent message, without the TCP header. They are recorded with
    /// [`Recorder::with_payloads`](super::Recorder::with_payloads), and those of a TCP segment also with
    /// [`Recorder::with_causes`](super::Recorder::with_causes).
    pub payload: Vec<u8>,
    /// The header, if the message is a TCP segment.
    pub segment: Option<Segment>,
}

/// An event that the system reported.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// The name, such as `raft.became_leader`.
    pub name: String,
    /// The group that the event is about, or `None` for the node's home group.
    pub group: Option<String>,
    /// The field that says which partition, shard or the like the event is about, if its type declares one.
    pub key: Option<String>,
    /// A struct with the fields of the event.
    #[serde(with = "wire::data")]
    pub data: Data,
}

/// An output stream of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutputStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A task, in the records of its polls and timers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Task {
    /// The incarnation of its node.
    pub incarnation: u32,
    /// The number of the task within its incarnation. The main task is number 1.
    pub number: u32,
    /// The file, line and column at which the task was spawned.
    pub spawned_at: String,
}

/// A group of goroutines that have the same state and stack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Goroutines {
    /// The number of goroutines.
    pub count: usize,
    /// The number by which Go identifies the goroutine, if the group has only one.
    pub id: Option<u64>,
    /// `runnable`, `running`, `syscall` or `waiting`. A goroutine that has been woken is `runnable`, although it is
    /// still in the function in which it waited.
    #[serde(deserialize_with = "wire::interned")]
    pub state: StaticName,
    /// The standard library function that the goroutines are in, if any, such as `time.Sleep`.
    pub call: Option<String>,
    /// The program's own frames, innermost first: `at raft/raft.go:12 in raft.(*Raft).ticker`.
    pub frames: Vec<String>,
    /// The `go` statement that has started them, in the form of a frame, if it is in the program's own code.
    pub created: Option<String>,
}

impl Goroutines {
    /// Returns a summary of the group, such as `3 goroutines [waiting] in time.Sleep` or `goroutine 7 [running]`.
    pub fn title(&self) -> String {
        let call = self.call.as_ref().map_or(String::new(), |call| format!(" in {call}"));
        let state = self.state;
        match self.id {
            Some(id) => format!("goroutine {id} [{state}]{call}"),
            None => format!("{} goroutines [{state}]{call}", self.count),
        }
    }

    /// Returns the frames, followed by the place at which the goroutines were created.
    pub fn lines(&self) -> Vec<String> {
        self.frames.iter().cloned().chain(self.created.iter().map(|place| format!("created {place}"))).collect()
    }
}

/// The preemption of a thread. Preemptions at breakpoints and system calls are always recorded, and others only if
/// another thread of the program ran in the meantime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preemption {
    /// The thread, such as `thread 102`, or in a Go program the goroutine that it was running, such as `goroutine 7`.
    pub thread: String,
    /// How long the thread was suspended, in nanoseconds. It is `None` if the fault `preempt` holds the thread, from
    /// this record to the end of that fault.
    pub away_ns: Option<u64>,
    /// Where the thread stopped, if source lines are available, such as `at src/main.rs:12 in serve`.
    pub place: Option<String>,
    /// The name of the breakpoint or system call at which the thread stopped, if the run preempts threads at such
    /// sites. For a held thread, it is a phrase such as `before linkat`.
    pub site: Option<String>,
}

impl Payload {
    /// Describes the data of a write. Databases write whole pages, so keeping all bytes would take much memory.
    pub(crate) fn written(inode: u64, data: &[u8]) -> Payload {
        const SHORTEST_PART: usize = 3;
        const MAX_BYTES: usize = 16 << 10;
        let parts = data.split(|byte| !matches!(byte, b' '..=b'~')).filter(|part| part.len() >= SHORTEST_PART);
        let end = if is_binary(data) { b"\0" } else { b"\n" };
        let bytes = parts.flat_map(|part| part.iter().chain(end));
        Payload::Written { inode, text: bytes.take(MAX_BYTES).copied().map(char::from).collect() }
    }

    /// Hides secrets in all text that may come from the code under test or from a scenario.
    pub(crate) fn mask(&mut self, secrets: &Secrets) {
        let mut mask_data = |data: &mut Data| match data {
            Data::Str(text) | Data::Verbatim(text) => secrets.mask(text),
            Data::Encoded(description) => secrets.mask(&mut Arc::make_mut(description).text),
            _ => {}
        };
        match self {
            Payload::Fault(fault) | Payload::Undo(fault) => {
                secrets.mask(&mut fault.description);
                secrets.mask(&mut fault.brief);
            }
            Payload::DiskFault { description, .. } => secrets.mask(description),
            Payload::Unsynced(lost) => lost.paths_mut().into_iter().for_each(|path| secrets.mask(path)),
            Payload::Output { line, .. } => secrets.mask(line),
            Payload::Request { text, .. } | Payload::Reply { text } | Payload::Written { text, .. } => {
                secrets.mask(text)
            }
            Payload::Preemption(preemption) => secrets.mask(&mut preemption.thread),
            Payload::Event(event) | Payload::State(event) => event.data.rewrite(&mut mask_data),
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
            | Payload::Discarded { .. }
            | Payload::Invocation { .. }
            | Payload::Failure { .. }
            | Payload::Goroutines(_)
            | Payload::Poll(_)
            | Payload::Timer(_) => {}
        }
    }
}
