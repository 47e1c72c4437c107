//! Applying and undoing a fault that is resolved to nodes.

use std::task::Waker;

use super::describe::traced;
use super::{Fault, InFlight};
use crate::base::{NodeId, glob_matches};
use crate::kernel::BoxFuture;
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::{Kind, Payload};
use crate::world::{self, Crash, RoleMain, World};

type Resolved = Fault<Vec<NodeId>>;

/// The parts of the system under test that faults act on.
#[doc(hidden)]
pub trait SystemHooks {
    /// Whether an active fault holds the node down.
    fn is_held_down(&self, node: NodeId) -> bool;

    /// Returns the code of a node after a [`Fault::Reconfigure`] of it has begun or ended.
    fn reconfigure(&self, node: NodeId) -> Option<RoleMain>;

    /// An action of the system, and the node to run it on: the first of `on`, or else of all operators, that is up.
    /// `None` if there is none.
    fn action(&self, name: &str, args: &toml::Table, on: Option<&[NodeId]>) -> Option<(NodeId, BoxFuture)>;
}

/// Applies a fault. `id` identifies it for [`undo`], and `text` describes it.
#[doc(hidden)]
pub fn apply(id: u32, fault: &Resolved, text: &str, hooks: &dyn SystemHooks) {
    world::with(|world| {
        world.kernel.hash(Tag::Fault, u64::from(id), hash_bytes(text.as_bytes()));
        world.record_with(NodeId::HOST, Kind::Fault, |world| {
            (text.to_owned(), Payload::Fault(traced(world, id, fault)))
        });
    });
    match fault {
        Fault::Crash(nodes) => world::crash(nodes, Crash::Power),
        Fault::Kill(nodes) => world::crash(nodes, Crash::Process),
        Fault::Readdress(nodes) => {
            world::crash(nodes, Crash::Process);
            world::with(|world| nodes.iter().for_each(|&node| world.readdress(node)));
        }
        Fault::Terminate(nodes) => {
            let mut without_server = Vec::new();
            for &node in nodes {
                if !signal_server(node, None, libc::SIGTERM) {
                    without_server.push(node);
                }
            }
            world::crash(&without_server, Crash::Process);
        }
        Fault::KillProcess { nodes, matching } => {
            for &node in nodes {
                signal_server(node, matching.as_deref(), libc::SIGKILL);
            }
        }
        Fault::Wipe(nodes) => world::crash(nodes, Crash::Disk),
        Fault::CrashRestart(nodes) => {
            // A process that another fault has killed stays down until that fault ends.
            let stays_down = |node: NodeId| !world::with(|world| world.kernel.is_up(node)) && hooks.is_held_down(node);
            let booting: Vec<NodeId> = nodes.iter().copied().filter(|&node| !stays_down(node)).collect();
            world::crash(nodes, Crash::Power);
            booting.into_iter().for_each(|node| world::boot(node));
        }
        Fault::Reconfigure { nodes, .. } => reconfigure(nodes, hooks),
        Fault::Action { name, args, on } => {
            if let Some((operator, action)) = hooks.action(name, args, on.as_deref()) {
                world::spawn_on(operator, action);
            }
        }
        _ => switch(id, fault, Switch::On),
    }
}

/// Sends a signal to one of some [processes](world::server_processes), and returns whether there was any. The choice
/// depends on the seed and the time, so a frozen run makes the same one.
fn signal_server(node: NodeId, matching: Option<&str>, signal: i32) -> bool {
    let processes = world::server_processes(node, matching);
    let now = world::now();
    let draw = world::with(|world| world.node(node).random.draw(u64::MAX, now).0);
    let Some(index) = draw.checked_rem(processes.len() as u64) else { return false };
    for program in world::programs(node) {
        program.signal(processes[index as usize], signal);
    }
    true
}

/// Undoes a fault. A crashed node boots, unless another fault holds it down.
#[doc(hidden)]
pub fn undo(id: u32, fault: &Resolved, hooks: &dyn SystemHooks) {
    world::with(|world| {
        world.kernel.hash(Tag::Undo, u64::from(id), 0);
        world.record_with(NodeId::HOST, Kind::Fault, |world| {
            let fault = traced(world, id, fault);
            (format!("undo {}", fault.description), Payload::Undo(fault))
        });
    });
    match fault {
        Fault::Crash(nodes)
        | Fault::Kill(nodes)
        | Fault::Terminate(nodes)
        | Fault::Readdress(nodes)
        | Fault::Wipe(nodes) => {
            if let Fault::Terminate(_) = fault {
                world::crash(nodes, Crash::Process);
            }
            boot_unless_held_down(nodes, hooks);
        }
        Fault::AbortJournal(nodes) => {
            switch(id, fault, Switch::Off);
            let has_ended = |node: &NodeId| world::with(|world| world.disk_of(*node).device.aborted.is_some());
            world::crash(&nodes.iter().copied().filter(has_ended).collect::<Vec<_>>(), Crash::Power);
            boot_unless_held_down(nodes, hooks);
        }
        Fault::Reconfigure { nodes, temporary: true, .. } => reconfigure(nodes, hooks),
        Fault::KillProcess { .. } | Fault::CrashRestart(_) | Fault::Reconfigure { .. } | Fault::Action { .. } => {}
        Fault::Reset { .. } | Fault::Errno(_) => {}
        _ => switch(id, fault, Switch::Off),
    }
}

fn boot_unless_held_down(nodes: &[NodeId], hooks: &dyn SystemHooks) {
    for &node in nodes {
        if !hooks.is_held_down(node) {
            world::boot(node);
        }
    }
}

/// Restarts nodes with other parameters. A node that another fault holds down gets them at its next boot.
fn reconfigure(nodes: &[NodeId], hooks: &dyn SystemHooks) {
    world::crash(nodes, Crash::Process);
    for &node in nodes {
        if let Some(main) = hooks.reconfigure(node) {
            world::set_main(node, main);
        }
    }
    boot_unless_held_down(nodes, hooks);
}

/// The directed links that a fault cuts.
fn cuts(fault: &Resolved, all: usize) -> Vec<(NodeId, NodeId)> {
    let mut links = Vec::new();
    match fault {
        Fault::Partition { groups, .. } => {
            for (i, group) in groups.iter().enumerate() {
                for other in &groups[i + 1..] {
                    links.extend(pairs(group, other).flat_map(|(a, b)| [(a, b), (b, a)]));
                }
            }
        }
        Fault::Isolate(nodes) => {
            for &a in nodes {
                for b in (0..all as u16).map(NodeId) {
                    // Between two isolated nodes the link would be listed from either end.
                    if !nodes.contains(&b) || a < b {
                        links.extend([(a, b), (b, a)]);
                    }
                }
            }
        }
        Fault::Ring(nodes) => {
            for (i, &receiver) in nodes.iter().enumerate() {
                let neighbours = ring_neighbours(i, nodes.len());
                let cut = (0..nodes.len()).filter(|other| *other != i && !neighbours.contains(other));
                links.extend(cut.map(|other| (nodes[other], receiver)));
            }
        }
        Fault::OneWay { from, to } => links.extend(pairs(from, to)),
        _ => {}
    }
    links
}

/// The peers that a node in a ring of `n` receives from: its nearest neighbours, alternating, up to a majority with
/// itself. Each node gets a different majority.
fn ring_neighbours(place: usize, n: usize) -> Vec<usize> {
    let by_distance = (1..n).flat_map(|distance| [(place + distance) % n, (place + n - distance) % n]);
    let mut neighbours: Vec<usize> = Vec::new();
    for other in by_distance {
        if neighbours.len() < n / 2 && !neighbours.contains(&other) {
            neighbours.push(other);
        }
    }
    neighbours
}

fn pairs(from: &[NodeId], to: &[NodeId]) -> impl Iterator<Item = (NodeId, NodeId)> {
    from.iter().flat_map(|&a| to.iter().filter(move |&&b| b != a).map(move |&b| (a, b)))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Switch {
    On,
    Off,
}

/// Switches a fault of CPUs, clocks, calls, the network or disks on or off.
fn switch(id: u32, fault: &Resolved, to: Switch) {
    let on = to == Switch::On;
    let foreign = world::with(|world| {
        let mut wakers = Vec::new();
        match fault {
            Fault::Failpoints(points) => {
                world.probes.force_failpoints(world.seed, if on { 1 } else { -1 }, |name| glob_matches(points, name))
            }
            Fault::Partition { in_flight, .. } => switch_cuts(world, fault, *in_flight, on),
            Fault::Isolate(_) | Fault::Ring(_) | Fault::OneWay { .. } => switch_cuts(world, fault, InFlight::Drop, on),
            Fault::Clog { from, to } => {
                for (a, b) in pairs(from, to) {
                    if on { world.net.link(a, b).clogged += 1 } else { world.unclog(a, b) }
                }
            }
            Fault::Link { from, to, set } => {
                for (a, b) in pairs(from, to) {
                    world.net.link(a, b).patch(world.kernel.now, id, on.then_some(*set));
                }
            }
            Fault::Message(fault) if on => world.fault_message(id, *fault),
            Fault::Message(_) => world.release_message(id),
            Fault::Reset { from, to } => world.reset_connections(world.connections_between(from, to)),
            Fault::Errno(name) => {
                if let Some(call) = &mut world.faults.call {
                    call.error = Some(name.clone());
                }
            }
            _ => {
                for &node in fault.targets().into_iter().flatten() {
                    wakers.extend(switch_node(world, id, fault, node, on));
                }
            }
        }
        world.kernel.wake_all(wakers)
    });
    foreign.into_iter().for_each(Waker::wake);
}

/// Switches a fault of one node's CPU, clock, name server or disk. Returns the wakers of the tasks that can go on.
fn switch_node(world: &mut World, id: u32, fault: &Resolved, node: NodeId, on: bool) -> Vec<Waker> {
    let now = world.kernel.now;
    let sign = if on { 1 } else { -1 };
    match fault {
        Fault::Pause(_) if on => world.kernel.pause(node),
        Fault::Pause(_) => world.kernel.resume(node),
        Fault::Preempt(_) if on => world.preemptions.forced.begin(node, id),
        Fault::Preempt(_) => return Vec::from_iter(world.preemptions.forced.end(node, id)),
        Fault::Dns { answer, .. } if on => _ = world.node(node).dns_faults.insert(id, *answer),
        Fault::Dns { .. } => _ = world.node(node).dns_faults.remove(&id),
        Fault::SlowCpu { poll, .. } => world.kernel.slow_down(node, id, on.then(|| poll.nanos())),
        Fault::Clock { offset, drift_ppm, .. } => world.skew_clock(node, sign * offset.nanos(), sign * drift_ppm),
        Fault::Disk { set, files, .. } => {
            return world.disk_of(node).patch(now, id, on.then_some(**set), files.clone());
        }
        Fault::DiskStall(_) if on => world.disk_of(node).device.stalls += 1,
        Fault::DiskStall(_) => return world.disk_of(node).device.unstall(),
        Fault::AbortJournal(_) if on => world.disk_of(node).device.aborts += 1,
        Fault::AbortJournal(_) => world.disk_of(node).device.aborts -= 1,
        Fault::DiskFull { free, .. } => world.disk_of(node).fill(id, on.then(|| free.bytes())),
        Fault::BitRot { sectors, files, .. } if on => world.rot(node, *sectors, files),
        Fault::BadSectors { sectors, files, .. } if on => world.make_unreadable(node, *sectors, files),
        // Damage stays.
        Fault::BitRot { .. } | Fault::BadSectors { .. } => {}
        _ => unreachable!("`{}` is no fault of a single node", fault.name()),
    }
    Vec::new()
}

fn switch_cuts(world: &mut World, fault: &Resolved, in_flight: InFlight, on: bool) {
    for (from, to) in cuts(fault, world.nodes.len()) {
        let link = world.net.link(from, to);
        link.cut = if on { link.cut + 1 } else { link.cut - 1 };
        link.severed += u32::from(on && in_flight == InFlight::Drop);
    }
}
