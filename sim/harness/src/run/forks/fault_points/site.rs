//! The sites of a marked part: the moments at which a fault can be injected.

use std::fmt;

use seedbed_core::base::NodeId;
use seedbed_core::observation::errnos::{Circumstance, errnos_of};
use seedbed_core::observation::families::family_of;
use seedbed_core::observation::occurrence::{Occurrence, SeenCall, SeenMessage, Watch};
use seedbed_core::world;
use serde::{Deserialize, Serialize};

use super::Part;

/// The error of a call that fails.
pub(super) const ERRNO: &str = "EIO";

/// The families of the calls on files.
const CALLS: [&str; 12] = [
    "open",
    "read",
    "write",
    "fsync",
    "truncate",
    "fallocate",
    "rename",
    "link",
    "symlink",
    "unlink",
    "mkdir",
    "rmdir",
];

/// The directories of the operating system. A resolver or a time zone reads them, but they hold no data of a service.
const SYSTEM_DIRECTORIES: [&str; 7] = ["/dev/", "/etc/", "/lib/", "/proc/", "/sys/", "/usr/lib/", "/usr/share/"];

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Site {
    Sent(Message),
    /// The receiver has not seen the message yet.
    Delivered(Message),
    /// A call that may change the disk, and could fail, is about to be made.
    CallEntry(FileCall),
    /// The same for a `read`, or an `open` for reading only.
    ReadEntry(FileCall),
    /// A call that may have changed the disk has succeeded, and the program has not seen its result yet.
    CallExit(FileCall),
    Await(NodeId, Await),
}

/// A datagram or a write to a TCP connection, between two nodes.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Message {
    pub from: NodeId,
    pub to: NodeId,
    pub is_on_tcp: bool,
    name: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct FileCall {
    pub node: NodeId,
    /// The name of its family.
    pub name: String,
    path: String,
}

/// An await of a cancellable future.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Await {
    /// The source line that has marked the future.
    pub place: String,
    /// How often the future has been pending, from 1.
    pub number: u64,
    /// Whether the wait is over. Otherwise it has just begun.
    pub is_woken: bool,
}

/// The occurrences that may be sites.
pub(super) fn watch() -> Watch {
    let syscalls = CALLS.into_iter().flat_map(family_of).collect();
    Watch { sends: true, deliveries: true, syscalls, call_paths: true, ..Watch::default() }
}

impl Site {
    pub(super) fn of(node: NodeId, occurrence: Occurrence<'_>, part: &Part) -> Option<Site> {
        match occurrence {
            Occurrence::Sent(seen) => Message::of(seen, part).map(Site::Sent),
            Occurrence::Delivered(seen) => Message::of(seen, part).map(Site::Delivered),
            Occurrence::SyscallEntry(seen) => FileCall::of(node, seen).and_then(Site::at_entry),
            Occurrence::SyscallExit(seen) => {
                FileCall::of(node, seen).filter(|call| call.name != "read").map(Site::CallExit)
            }
            Occurrence::Reply(_) | Occurrence::Function(_) | Occurrence::FirstCall { .. } => None,
        }
    }

    /// `message`, `await`, or the family of its call.
    pub(super) fn kind(&self) -> &str {
        match self {
            Site::Sent(_) | Site::Delivered(_) => "message",
            Site::CallEntry(call) | Site::ReadEntry(call) | Site::CallExit(call) => &call.name,
            Site::Await(..) => "await",
        }
    }

    /// The site of the call that is being entered, if Linux could return [`ERRNO`] from it.
    fn at_entry(call: FileCall) -> Option<Site> {
        // Another fault of the test may have failed the call.
        let entered = world::with(|world| world.faults.call.clone()).filter(|entered| entered.error.is_none())?;
        let holds = |circumstance: &Circumstance| entered.circumstances.contains(circumstance);
        if !errnos_of(entered.name, &holds).contains(&ERRNO) {
            return None;
        }
        let only_reads = call.name == "read" || (call.name == "open" && !holds(&Circumstance::Writing));
        Some(if only_reads { Site::ReadEntry(call) } else { Site::CallEntry(call) })
    }
}

impl Message {
    fn of(seen: &SeenMessage<'_>, part: &Part) -> Option<Message> {
        // Another fault of the test may have taken the message.
        let message = world::with(|world| world.faulted_message(None)).filter(|message| message.from != message.to)?;
        let name = (part.name_message)(seen.bytes);
        Some(Message { from: message.from, to: message.to, is_on_tcp: message.is_on_tcp, name })
    }
}

impl FileCall {
    fn of(node: NodeId, seen: &SeenCall) -> Option<FileCall> {
        let path = seen.path.clone()?;
        // The triggers of the test may watch further calls.
        let name = family_of(seen.name).swap_remove(0);
        let is_of_system = SYSTEM_DIRECTORIES.iter().any(|directory| path.starts_with(directory));
        (CALLS.contains(&name.as_str()) && !is_of_system).then_some(FileCall { node, name, path })
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Site::Sent(Message { from, to, name, .. }) | Site::Delivered(Message { from, to, name, .. }) => {
                write!(f, "the message `{name}` from {} to {}", from.name(), to.name())
            }
            Site::CallEntry(call) | Site::ReadEntry(call) | Site::CallExit(call) => {
                write!(f, "the `{}` of {}", call.name, call.path)
            }
            Site::Await(_, Await { place, number, is_woken }) => {
                let moment = if *is_woken { "end" } else { "start" };
                write!(f, "the future of {place} at the {moment} of its await number {number}")
            }
        }
    }
}
