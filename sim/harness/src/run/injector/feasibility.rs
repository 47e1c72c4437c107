//! Decides whether a fault can have an effect at the moment when it fires.
//!
//! For example, a node that is down cannot be paused. Such a fault is skipped, and does not count as a firing of its
//! rule. Each error in this file is the explanation that the report gives for skipping a fault.

use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Set;
use seedbed_core::fault::{DirectoryWipe, Fault, MessageFault};
use seedbed_core::observation::errnos::errnos_of;
use seedbed_core::world;

use super::Injector;

impl Injector {
    /// Returns the fault, restricted to the nodes that it can affect. `unmatched` is the explanation for the first of
    /// its targets that has matched no node, if there is one.
    pub(super) fn check_feasible(
        &self,
        fault: Fault<Vec<NodeId>>,
        unmatched: Option<String>,
    ) -> Result<Fault<Vec<NodeId>>, String> {
        match &fault {
            Fault::Partition { groups, .. } => {
                let sides = groups.iter().filter(|group| !group.is_empty()).count();
                if sides < 2 { Err("fewer than two sides had a node".to_owned()) } else { Ok(fault) }
            }
            Fault::Ring(nodes) if nodes.len() < 3 => {
                Err(format!("a ring needs three nodes, and there were {}", nodes.len()))
            }
            Fault::Message(effect) => {
                check_message(*effect)?;
                Ok(fault)
            }
            Fault::Errno(errno) => {
                check_errno(errno)?;
                Ok(fault)
            }
            Fault::Cancel(nodes) => match world::with(|world| world.faults.cancellable.clone()) {
                Some((node, _)) if nodes.contains(&node) => Ok(Fault::Cancel(vec![node])),
                _ => Err("no cancellable future of a cluster test was at an await".to_owned()),
            },
            Fault::Reset { from, to } | Fault::Forget { from, to }
                if world::with(|world| world.connections_between(from, to).is_empty()) =>
            {
                Err(unmatched.unwrap_or_else(|| "there was no TCP connection between the nodes".to_owned()))
            }
            Fault::Action { on, .. } if self.operator(on.as_deref()).is_none() => {
                Err("no eligible operator was up".to_owned())
            }
            _ => match unmatched {
                Some(why) => Err(why),
                None => restrict_to_affectable(fault),
            },
        }
    }
}

/// Removes the nodes that a fault cannot affect, and fails if none is left.
pub(super) fn restrict_to_affectable(mut fault: Fault<Vec<NodeId>>) -> Result<Fault<Vec<NodeId>>, String> {
    // The explanation needs the original nodes. Only faults with one list of nodes are restricted.
    let named: Set<NodeId> = match fault.targets()[..] {
        [nodes] => nodes.iter().copied().collect(),
        _ => Set::new(),
    };

    match &mut fault {
        Fault::BitRot { nodes, files, .. } | Fault::BadSectors { nodes, files, .. } => {
            nodes.retain(|&node| world::with(|world| world.disk_of(node).durable_sectors(files) > 0));
        }
        Fault::Crash(nodes) | Fault::CrashRestart(nodes) => {
            nodes.retain(|&node| world::with(|world| world.has_power(node)));
        }
        // The directory is chosen here, so that reports and frozen runs name it.
        Fault::WipeDirectory(DirectoryWipe { nodes, directory, .. }) => {
            let now = world::now();
            let pick = |node, pattern: &str| world::with(|world| world.disk_of(node).pick_directory(pattern, now));
            if let Some(chosen) = nodes.iter().find_map(|&node| pick(node, directory)) {
                *directory = chosen;
            }
            nodes.retain(|&node| pick(node, directory).is_some());
        }
        Fault::RestoreDisk(nodes) => nodes.retain(|&node| world::with(|world| world.disk_of(node).has_snapshot())),
        Fault::Kill(nodes)
        | Fault::Readdress(nodes)
        | Fault::Terminate(nodes)
        | Fault::AbortJournal(nodes)
        | Fault::Pause(nodes)
        | Fault::Preempt(nodes) => {
            nodes.retain(|&node| world::with(|world| world.kernel.is_up(node)));
        }
        Fault::KillProcess { nodes, matching } => {
            nodes.retain(|&node| !world::server_processes(node, matching.as_deref()).is_empty());
        }
        _ => {}
    }

    if fault.targets().iter().any(|nodes| nodes.is_empty()) {
        return Err(explain_no_node_left(&fault, named));
    }
    Ok(fault)
}

/// Explains why a fault can affect none of the nodes that its target has `named`.
fn explain_no_node_left(fault: &Fault<Vec<NodeId>>, named: Set<NodeId>) -> String {
    match fault {
        Fault::BitRot { files, .. } | Fault::BadSectors { files, .. } => format!("no data in `{files}` was durable"),
        Fault::WipeDirectory(wipe) => format!("no directory `{}` held data", wipe.directory),
        Fault::RestoreDisk(_) => "no `snapshot_disk` had copied the disk".to_owned(),
        Fault::KillProcess { matching: Some(text), .. } => format!("no process had `{text}` in its command line"),
        Fault::KillProcess { matching: None, .. } => "no program was running".to_owned(),
        _ => {
            let names: Vec<String> = named.into_iter().map(NodeId::name).collect();
            let verb = if names.len() == 1 { "was" } else { "were" };
            format!("{} {verb} down", names.join(", "))
        }
    }
}

/// Checks that a fault is possible for the message that has triggered the rule.
fn check_message(effect: MessageFault) -> Result<(), &'static str> {
    let Some(message) = world::with(|world| world.faulted_message(None)) else {
        return Err("an earlier rule had taken the message");
    };
    if message.is_on_tcp && effect != MessageFault::Delay && !effect.ends_connection() {
        return Err("the message was on a TCP connection, which neither loses nor repeats data");
    }
    if !message.is_on_tcp && effect.ends_connection() {
        return Err("the message was a datagram, which has no connection to reset");
    }
    if !message.is_http && matches!(effect, MessageFault::Status(_)) {
        return Err("the message did not begin a request or a response of HTTP/1");
    }
    Ok(())
}

/// Checks that the system call that has triggered the rule can fail with this error.
fn check_errno(errno: &str) -> Result<(), String> {
    let call = world::with(|world| world.faults.call.clone()).filter(|call| call.error.is_none());
    let call = call.ok_or("an earlier rule had failed the call")?;
    let is_possible = errnos_of(call.name, &|needed| call.circumstances.contains(needed)).contains(&errno);
    if is_possible { Ok(()) } else { Err(format!("`{}` could not return {errno} for that file or socket", call.name)) }
}
