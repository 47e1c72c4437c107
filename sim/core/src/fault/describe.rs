//! Faults as text, for traces and reports.

use super::{DirectoryWipe, Fault, InFlight, Leftover, Nemesis};
use crate::base::{Latency, NodeId, Offset, Time};
use crate::devices::disk::DiskPatch;
use crate::devices::net::LinkPatch;
use crate::trace::{self, FaultClass};
use crate::world::{FaultedMessage, World};

/// Describes a resolved fault that is about to be applied: `crash server-0`,
/// `partition {server-0 | server-1 server-2}`, `delay Vote server-0 -> server-1`.
#[doc(hidden)]
pub fn describe(world: &World, fault: &Fault<Vec<NodeId>>) -> String {
    describe_with(world, fault, world.faulted_message(None).as_ref(), Digits::All)
}

/// How many digits a description gives a duration. A drawn one has more than a reader needs.
#[derive(Clone, Copy)]
enum Digits {
    All,
    Three,
}

impl Digits {
    fn of_time(self, time: Time) -> String {
        match self {
            Digits::All => time.to_string(),
            Digits::Three if time == time.approximate() => time.to_string(),
            Digits::Three => time.rounded(),
        }
    }

    fn of_offset(self, offset: Offset) -> String {
        let sign = if offset.nanos() < 0 { "-" } else { "+" };
        format!("{sign}{}", self.of_time(Time::from_nanos(offset.nanos().unsigned_abs())))
    }

    fn of_link(self, mut set: LinkPatch) -> LinkPatch {
        if matches!(self, Digits::Three) {
            set.latency = set.latency.map(Latency::approximate);
            set.reorder_by = set.reorder_by.map(Time::approximate);
        }
        set
    }

    fn of_disk(self, mut set: DiskPatch) -> DiskPatch {
        if matches!(self, Digits::Three) {
            for latency in [&mut set.read, &mut set.write, &mut set.sync] {
                *latency = latency.map(Latency::approximate);
            }
        }
        set
    }
}

fn describe_with(
    world: &World,
    fault: &Fault<Vec<NodeId>>,
    message: Option<&FaultedMessage>,
    digits: Digits,
) -> String {
    if let (Fault::Message(fault), Some(FaultedMessage { from, to, name, .. })) = (fault, message) {
        return format!("{fault} {name} {} -> {}", world.name_of(*from), world.name_of(*to));
    }
    if let (Fault::Errno(errno), Some(call)) = (fault, &world.faults.call) {
        return format!("errno {errno} from {} on {}", call.name, world.name_of(call.node));
    }
    if let (Fault::Cancel(_), Some((node, place))) = (fault, &world.faults.cancellable) {
        return format!("cancel the future of {place} on {}", world.name_of(*node));
    }
    fault.describe_to(digits, |nodes| {
        nodes
            .iter()
            .map(|node| world.nodes.get(node.index()).map_or("?", |node| &*node.name))
            .collect::<Vec<_>>()
            .join(" ")
    })
}

/// A resolved fault as the payload of a record.
pub(super) fn traced(world: &World, id: u32, fault: &Fault<Vec<NodeId>>) -> Box<trace::Fault> {
    let class = match fault {
        Fault::Crash(_) => FaultClass::PowerLoss,
        Fault::Terminate(_) => FaultClass::Terminate,
        Fault::Pause(_) => FaultClass::Pause,
        Fault::Partition { .. } => FaultClass::Partition,
        Fault::Disk { .. } | Fault::DiskStall(_) | Fault::DiskFull { .. } => FaultClass::Disk,
        _ => FaultClass::Other,
    };
    let names = |nodes: &Vec<NodeId>| nodes.iter().map(|&node| world.name_of(node)).collect();
    let message = matches!(fault, Fault::Message(_)).then(|| world.faulted_message(Some(id))).flatten();
    let targets = match (&message, &world.faults.call) {
        (Some(message), _) => vec![names(&vec![message.from]), names(&vec![message.to])],
        (_, Some(call)) if matches!(fault, Fault::Errno(_)) => vec![names(&vec![call.node])],
        _ => fault.targets().into_iter().map(names).collect(),
    };
    Box::new(trace::Fault {
        class,
        targets,
        is_instant: fault.is_momentary(),
        message: message.as_ref().and_then(|message| message.number),
        description: describe_with(world, fault, message.as_ref(), Digits::All),
        brief: describe_with(world, fault, message.as_ref(), Digits::Three),
    })
}

impl<N> Fault<N> {
    /// Describes the fault; `list` formats its targets.
    #[doc(hidden)]
    pub fn describe(&self, list: impl Fn(&N) -> String) -> String {
        self.describe_to(Digits::All, list)
    }

    fn describe_to(&self, digits: Digits, list: impl Fn(&N) -> String) -> String {
        let name = self.name();
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::Readdress(nodes)
            | Fault::KillProcess { nodes, matching: None }
            | Fault::CrashRestart(nodes)
            | Fault::Wipe(nodes)
            | Fault::SnapshotDisk(nodes)
            | Fault::RestoreDisk(nodes)
            | Fault::Pause(nodes)
            | Fault::Preempt(nodes)
            | Fault::Cancel(nodes)
            | Fault::Ring(nodes)
            | Fault::DiskStall(nodes)
            | Fault::AbortJournal(nodes)
            | Fault::Isolate(nodes) => format!("{name} {}", list(nodes)),
            Fault::WipeDirectory(DirectoryWipe { nodes, directory, leaves }) => {
                let part = match leaves {
                    Leftover::Nothing => "the directory",
                    Leftover::EmptyDirectory => "everything in",
                    Leftover::EmptyFiles => "the data of the files in",
                };
                format!("{name} {}, {part} {directory}", list(nodes))
            }
            Fault::Partition { groups, in_flight } => {
                let sides = groups.iter().map(list).collect::<Vec<_>>().join(" | ");
                format!("{name} {{{sides}}}{}", in_flight_note(*in_flight))
            }
            Fault::OneWay { from, to } => {
                format!("{name} {} -/-> {}", list(from), list(to))
            }
            Fault::Clog { from, to } => format!("{name} {} -> {}", list(from), list(to)),
            Fault::Link { from, to, set } => {
                let set =
                    toml::Value::try_from(digits.of_link(*set)).map(|value| value.to_string()).unwrap_or_default();
                format!("{name} {} -> {} {set}", list(from), list(to))
            }
            Fault::Clock { nodes, offset, drift_ppm } => {
                let offset = if offset.is_zero() { String::new() } else { format!(" {}", digits.of_offset(*offset)) };
                let drift = if *drift_ppm == 0 { String::new() } else { format!(" {drift_ppm:+} ppm") };
                format!("{name} {}{offset}{drift}", list(nodes))
            }
            Fault::Action { name: action, args, on } => {
                let args =
                    if args.is_empty() { String::new() } else { format!(" {}", toml::Value::Table(args.clone())) };
                let on = on.as_ref().map(|on| format!(" on {}", list(on))).unwrap_or_default();
                format!("{name} {action}{args}{on}")
            }
            Fault::Message(fault) => format!("{fault} the message"),
            Fault::Reset { from, to } | Fault::Forget { from, to } => format!("{name} {} <-> {}", list(from), list(to)),
            Fault::Dns { nodes, answer } => format!("{name} {} on {}", answer.name(), list(nodes)),
            Fault::Errno(which) | Fault::Failpoints(which) => format!("{name} {which}"),
            Fault::Load(factor) => format!("{name} {factor}x"),
            Fault::SlowCpu { nodes, poll } => format!("{name} {} {} a poll", list(nodes), digits.of_time(*poll)),
            Fault::Disk { nodes, files, set } => {
                let set =
                    toml::Value::try_from(digits.of_disk(**set)).map(|value| value.to_string()).unwrap_or_default();
                let files = files.as_ref().map(|files| format!(" on {files}")).unwrap_or_default();
                format!("{name} {} {set}{files}", list(nodes))
            }
            Fault::DiskFull { nodes, free } => format!("{name} {}, {free} free", list(nodes)),
            Fault::BitRot { nodes, sectors, files } | Fault::BadSectors { nodes, sectors, files } => {
                let files = if files == "*" { String::new() } else { format!(" of {files}") };
                format!("{name} {}, {sectors} sectors{files}", list(nodes))
            }
            Fault::KillProcess { nodes, matching: Some(text) } => format!("{name} {} `{text}`", list(nodes)),
            Fault::Reconfigure { nodes, with, .. } => {
                format!("{name} {} {}", list(nodes), toml::Value::Table(with.clone()))
            }
        }
    }
}

impl<N> Nemesis<N> {
    /// Describes the nemesis; `list` formats its targets.
    #[doc(hidden)]
    pub fn describe(&self, list: impl Fn(&N) -> String) -> String {
        let name = self.name();
        let nodes = list(self.nodes());
        match self {
            Nemesis::Halves(_) | Nemesis::Bridge(_) | Nemesis::Swizzle(_) => format!("{name} {nodes}"),
            Nemesis::CrashLoop { up, down, rolling: false, .. } => format!("{name} {nodes}, {up} up and {down} down"),
            Nemesis::CrashLoop { up, down, rolling: true, .. } => {
                format!("{name} {nodes}, rolling, {down} down and {up} apart")
            }
        }
    }
}

fn in_flight_note(in_flight: InFlight) -> &'static str {
    match in_flight {
        InFlight::Drop => "",
        InFlight::Deliver => ", messages in flight arrive",
    }
}
