//! Boots and crashes of nodes, and the phases and the end of a run.

use std::panic::Location;
use std::task::Waker;

use super::events::announce;
use super::{RoleMain, World, drop_deferred, with};
use crate::base::ports::REPLY_PORT;
use crate::base::{NodeId, Phase};
use crate::devices::disk::{ChosenState, Leftover};
use crate::kernel::{BoxFuture, DeferredDrop};
use crate::observation::event::{Booted, Crashed};
use crate::trace::digest::Tag;
use crate::trace::{Down, Kind, Payload};

/// The kinds of crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash<'a> {
    /// The process is killed. The page cache keeps its writes.
    Process,
    /// The node loses power, and may lose unsynced writes.
    Power,
    /// The node is lost with its disk.
    Disk,
    /// The node loses power, and one of the directories that match a glob.
    Directory(&'a str, Leftover),
    /// The node loses power, and its disk reverts to its snapshot, which must exist.
    Restore,
}

impl World {
    /// Ends the incarnation of a node, if it is up. The order is part of every digest: the digest's own entry, then the
    /// tasks in spawn order, the node-locals and the sockets.
    pub(super) fn kill(&mut self, id: NodeId) {
        let Some(incarnation) = self.kernel.live_incarnation(id) else { return };
        let node = &mut self.nodes[id.index()];
        self.kernel.hash(Tag::Kill, u64::from(id.0), u64::from(incarnation));
        let owner = self.kernel.stop_cpu(id);
        self.kernel.deferred_drops.extend(node.locals.drain(..).map(|(_, value)| DeferredDrop::Local(owner, value)));
        node.exposed.clear();
        for waker in node.sockets.close() {
            self.kernel.discard(Some(waker));
        }
        self.close_connections(id);
    }

    /// Hands a node whose process has ended to the supervisor, which kills what is left and boots it again.
    pub fn restart_later(&mut self, node: NodeId, why: String) {
        self.node(node).last_exit = Some(why);
        self.halts.to_restart.push(node);
        self.kernel.halted = true;
    }

    /// Whether a node is on. It stays on when its process is killed, and keeps its page cache.
    pub fn has_power(&self, node: NodeId) -> bool {
        self.nodes[node.index()].net_stack.is_on
    }

    /// The virtual time at which the power of the running node last came back, in nanoseconds.
    #[inline]
    pub fn rebooted_ns(&self) -> Option<u64> {
        self.nodes.get(self.kernel.current.node.index())?.rebooted_ns
    }

    /// Crashes one node, and returns the event to announce. A node whose process is dead can still lose power, and one
    /// without power can still lose its disk.
    fn crash(&mut self, node: NodeId, crash: Crash<'_>, state: Option<&ChosenState>) -> Option<Crashed> {
        let is_up = self.kernel.is_up(node);
        let loses_power = crash != Crash::Process && self.has_power(node);
        if loses_power {
            self.power_off(node);
        }
        let (text, down) = match crash {
            Crash::Process if is_up => ("killed", Down::Killed),
            Crash::Power if loses_power => ("crash", Down::PowerLoss),
            Crash::Disk if is_up => ("crash, disk lost", Down::DiskLoss),
            Crash::Disk => ("disk lost", Down::DiskLoss),
            Crash::Directory(..) if is_up => ("crash, directory lost", Down::DirectoryLoss),
            Crash::Directory(..) => ("directory lost", Down::DirectoryLoss),
            Crash::Restore if is_up => ("crash, disk restored", Down::DiskLoss),
            Crash::Restore => ("disk restored", Down::DiskLoss),
            Crash::Process | Crash::Power => return None,
        };
        self.record_with(node, Kind::Node, |_| (text.to_owned(), Payload::Down(down)));
        let killed = crash == Crash::Process;
        let wiped = matches!(crash, Crash::Disk | Crash::Directory(..) | Crash::Restore);
        if is_up {
            self.effects.ops_in_flight_at_crash += self.history.in_flight();
            self.history.retire_processes_of(node);
            self.kill(node);
        }
        if loses_power {
            self.crash_disk(node, state);
        }
        match crash {
            Crash::Disk => self.wipe_disk(node),
            Crash::Directory(pattern, leaves) => self.wipe_directory(node, pattern, leaves),
            Crash::Restore => self.restore_disk(node),
            Crash::Process | Crash::Power => {}
        }
        Some(Crashed { incarnation: self.kernel.incarnation(node), killed, wiped })
    }
}

/// Sets the code of a node, for its next boot.
pub fn set_main(node: NodeId, main: RoleMain) {
    drop(with(|world| world.node(node).main.replace(main)));
}

/// Crashes nodes, all at once: listeners get the events when all are down. The futures are dropped now, or at the end
/// of the current poll if that belongs to one of the nodes.
pub fn crash(nodes: &[NodeId], crash: Crash<'_>) {
    crash_into(nodes, crash, None);
}

/// As [`crash`]. A power loss leaves `state`, or else a drawn outcome.
pub fn crash_into(nodes: &[NodeId], crash: Crash<'_>, state: Option<&ChosenState>) {
    let is_polled =
        with(|world| nodes.contains(&world.kernel.current.node) && world.kernel.is_up(world.kernel.current.node));
    let mut events = Vec::new();
    for &node in nodes {
        if let Some(event) = with(|world| world.crash(node, crash, state)) {
            events.push((node, event));
        }
    }
    if !is_polled {
        drop_deferred();
    }
    for (node, event) in events {
        announce(node, &event);
    }
}

/// Boots a node, if it is down and has code.
#[track_caller]
pub fn boot(node: NodeId) {
    let place = Location::caller();
    let incarnation = with(|world| {
        let main = world.node(node).main.clone().filter(|_| !world.kernel.is_up(node))?;
        let incarnation = world.kernel.start_cpu(node);
        world.node(node).count_boot(incarnation);
        if incarnation > 1 && !world.has_power(node) {
            world.node(node).rebooted_ns = Some(world.kernel.now);
            world.kernel.reboot_clock(node);
        }
        world.node(node).net_stack.is_on = true;
        world.kernel.hash(Tag::Boot, u64::from(node.0), u64::from(incarnation));
        world.record_with(node, Kind::Node, |_| {
            (format!("boot (incarnation {incarnation})"), Payload::Boot { incarnation })
        });
        // The closure is code of the node, so it is called inside the first poll.
        world.kernel.spawn_on(node, Box::pin(async move { main().await }), place);
        world.repeat_old_messages(node);
        world.note_open_port(node.port(REPLY_PORT));
        Some(incarnation)
    });
    if let Some(incarnation) = incarnation {
        announce(node, &Booted { incarnation });
    }
}

/// Starts a task on a node that is up, from outside: a workload or an action.
#[track_caller]
pub fn spawn_on(node: NodeId, future: BoxFuture) {
    let place = Location::caller();
    with(|world| world.kernel.spawn_on(node, future, place));
}

/// Drops all values of the code under test, nodes in order. Their destructors find the world released, and have no
/// effect.
pub fn end() {
    with(|world| {
        for node in (0..world.nodes.len() as u16).map(NodeId) {
            world.power_off(node);
            world.kill(node);
        }
    });
    drop_deferred();
    drop(with(|world| std::mem::take(&mut world.listeners)));
    drop(with(|world| std::mem::take(&mut world.history)));
    drop(with(|world| world.nodes.iter_mut().filter_map(|node| node.main.take()).collect::<Vec<_>>()));
}

/// Gives the links and the disks the settings of a phase of a scenario.
pub fn begin_phase(phase: Phase) {
    super::profile::set_phase(phase);
    let foreign = with(|world| {
        let now = world.kernel.now;
        let config = world.disks.config.during(phase);
        world.history.forget_arrivals();
        world.net.begin_phase(now, phase);
        let mut wakers = Vec::new();
        for disk in &mut world.disks.by_node {
            wakers.extend(disk.rebase(now, config));
        }
        world.kernel.wake_all(wakers)
    });
    foreign.into_iter().for_each(Waker::wake);
}
