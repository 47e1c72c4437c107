//! The nodes and groups of a world.

use std::any::Any;
use std::rc::{Rc, Weak};

use super::transport::NetStack;
use super::{DnsAnswer, World};
use crate::base::collections::Map;
use crate::base::seed::{Key, Purpose};
use crate::base::wait_queue::{ANY, WaitQueue};
use crate::base::{Addr, BootRecord, GroupId, HostNumber, NodeId};
use crate::devices::disk::Disk;
use crate::devices::net::Sockets;
use crate::kernel::BoxFuture;

/// The code of a node: creates the main task of each incarnation.
pub type RoleMain = Rc<dyn Fn() -> BoxFuture>;

/// A program that runs on a node, as faults and failures see it. Call its methods with the world released.
pub trait RunningProgram {
    /// If it is the node's server, the ids of its processes whose command lines contain a text, or without a text that
    /// of its main process.
    fn processes(&self, matching: Option<&str>) -> Vec<i32>;

    /// Sends a signal to one of its processes, for a fault. It ignores the id of any other process.
    fn signal(&self, process: i32, signal: i32);

    /// Whether it is a server that has printed the beginning of a line, and is not about to print the rest.
    fn has_abandoned_line(&self) -> bool;

    /// Passes that text on as a line. Only a task of its node may call this.
    fn end_line(&self);

    /// What its threads are doing, unless it has ended.
    fn describe(&self, node: NodeId) -> Option<String>;

    /// The threads of all its processes.
    fn threads(&self) -> Vec<ThreadState>;

    /// The whole stack of each thread of each of its processes.
    fn stacks(&self) -> String;

    /// Panics unless the invariants hold for all processes of its node, which is the running one.
    fn assert_invariants_of_node(&self);
}

/// A thread of a program at one moment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ThreadState {
    /// Its id on its node.
    pub id: i32,
    /// The simulated work that it has done. It stays the same while the thread waits.
    pub steps: u64,
    /// Whether it continues without an outside event: it is running, or its wait has a timeout.
    pub continues_alone: bool,
    /// What it waits for.
    pub awaits: Awaits,
}

/// What would end the wait of a thread.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Awaits {
    /// The other end of a connection, which sends something or makes room.
    Peer(Addr),
    /// A new connection, a datagram, or an event on any of several descriptors.
    Input,
    /// Anything else, such as a lock or the end of a sleep.
    Other,
}

/// The programs that run on a node.
pub fn programs(node: NodeId) -> Vec<Rc<dyn RunningProgram>> {
    super::with(|world| world.node(node).programs.iter().filter_map(Weak::upgrade).collect())
}

/// The [processes](RunningProgram::processes) of a node's server.
pub fn server_processes(node: NodeId, matching: Option<&str>) -> Vec<i32> {
    programs(node).iter().flat_map(|program| program.processes(matching)).collect()
}

/// A node, apart from its CPU and its disk.
pub struct Node {
    pub id: NodeId,
    pub name: String,
    pub role: String,
    /// The home group, then the other groups that the node has observed an event of.
    pub groups: Vec<GroupId>,
    pub main: Option<RoleMain>,
    /// What its disk remembers of its boots, and what the snapshot of its disk remembers.
    pub boot_record: BootRecord,
    pub snapshot_boot_record: BootRecord,
    /// The random id of its latest boot.
    pub boot_id: u64,
    /// Whether a panic restarts the node instead of failing the run.
    pub is_supervised: bool,
    /// Whether its programs handle their own panics.
    pub allows_panics: bool,
    /// Why a supervisor has last had to restart it.
    pub last_exit: Option<String>,
    /// Its present address, and the one before if it has had another.
    pub host: HostNumber,
    pub former_host: Option<HostNumber>,
    /// The active faults of its name server, by their ids. The latest one decides.
    pub dns_faults: Map<u32, DnsAnswer>,
    pub sockets: Sockets,
    pub net_stack: NetStack,
    /// The number of TCP connections that its code has accepted on each port, in all incarnations.
    pub accepted: Map<u16, u64>,
    /// The stream behind `seedbed::rand`, and the number of draws so far.
    pub random: Key,
    pub draws: u64,
    /// The values of `node_local!`, by the address of their variable.
    pub locals: Vec<(usize, Rc<dyn Any>)>,
    /// The values that this incarnation exposes.
    pub exposed: Vec<super::exposed::Exposed>,
    /// Its tasks own them.
    pub programs: Vec<Weak<dyn RunningProgram>>,
    /// The files that its programs keep in memory. They outlive a process, but not a power loss.
    pub tmpfs: Option<Rc<dyn Any>>,
    /// The virtual time at which its power last came back.
    pub rebooted_ns: Option<u64>,
    /// Announces each change of its clocks by a fault.
    pub clock_changes: Rc<WaitQueue>,
    /// Announces each change of its CPU's speed by a fault.
    pub speed_changes: Rc<WaitQueue>,
}

impl Node {
    pub(crate) fn home(&self) -> GroupId {
        self.groups[0]
    }

    /// Counts a boot, and draws its id. `number` counts all boots of the node in the run.
    pub(super) fn count_boot(&mut self, number: u32) {
        self.boot_record.boots += 1;
        // `seedbed::rand` draws for the entity 0.
        self.boot_id = self.random.draw(1, number.into()).below(u64::MAX);
    }

    /// From now on the boots and crashes of the node concern this group.
    pub(crate) fn join(&mut self, group: GroupId) {
        if !self.groups.contains(&group) {
            self.groups.push(group);
        }
    }
}

pub struct Group {
    pub name: String,
    /// The nodes with this home group, in order.
    pub nodes: Vec<NodeId>,
}

impl World {
    /// Steps the wall clock of a node, adds to the drift of its clocks, and wakes those who wait for a time of day.
    pub(crate) fn skew_clock(&mut self, node: NodeId, step: i64, drift_ppm: i64) {
        self.kernel.skew(node, step, drift_ppm);
        self.nodes[node.index()].clock_changes.wake(ANY, &mut |waker| self.kernel.wake_or_defer(waker));
    }

    /// Sets the cost of a node's polls for a fault, or ends the fault with `None`, and wakes the threads at work.
    pub(crate) fn slow_down(&mut self, node: NodeId, fault: u32, cost: Option<u64>) {
        self.kernel.slow_down(node, fault, cost);
        self.nodes[node.index()].speed_changes.wake(ANY, &mut |waker| self.kernel.wake_or_defer(waker));
    }

    /// Adds a node that is down.
    ///
    /// # Panics
    /// If the name is taken.
    pub fn add_node(&mut self, name: &str, role: &str, group: &str) -> NodeId {
        assert!(self.find_node(name).is_none(), "a node named {name} already exists");
        assert!(self.nodes.len() < NodeId::HOST.index(), "a cluster can have at most 65535 nodes");
        let id = NodeId(self.nodes.len() as u16);
        let group = self.group(group);
        self.groups[group.index()].nodes.push(id);
        self.nodes.push(Node {
            id,
            name: name.to_owned(),
            role: role.to_owned(),
            groups: vec![group],
            main: None,
            boot_record: BootRecord::INITIALISED,
            snapshot_boot_record: BootRecord::INITIALISED,
            boot_id: 0,
            is_supervised: false,
            allows_panics: false,
            last_exit: None,
            host: HostNumber::first_of(id),
            former_host: None,
            dns_faults: Map::new(),
            sockets: Sockets::default(),
            net_stack: NetStack::default(),
            accepted: Map::new(),
            random: self.seed.key(Purpose::Node, name),
            draws: 0,
            locals: Vec::new(),
            exposed: Vec::new(),
            programs: Vec::new(),
            tmpfs: None,
            rebooted_ns: None,
            clock_changes: Rc::default(),
            speed_changes: Rc::default(),
        });
        self.kernel.add_cpu();
        self.net.add_node(name);
        self.disks.by_node.push(Disk::new(self.seed, name, self.disks.config));
        if let Some(recorder) = &mut self.kernel.recorder {
            recorder.add_node(name);
        }
        id
    }

    /// The node with an id.
    #[inline]
    pub fn node(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.index()]
    }

    /// The name of a node.
    pub fn name_of(&self, id: NodeId) -> String {
        match self.nodes.get(id.index()) {
            Some(node) => node.name.clone(),
            None if id == NodeId::HOST => "the host".to_owned(),
            None => format!("{id:?}"),
        }
    }

    pub(crate) fn find_node(&self, name: &str) -> Option<NodeId> {
        self.nodes.iter().find(|node| node.name == name).map(|node| node.id)
    }

    pub(crate) fn group_name(&self, id: GroupId) -> &str {
        self.groups.get(id.index()).map_or("no group", |group| &group.name)
    }

    pub(crate) fn find_group(&self, name: &str) -> Option<GroupId> {
        self.groups.iter().position(|group| group.name == name).map(|index| GroupId::new(index as u16))
    }

    /// The group of that name, created if there is none.
    fn group(&mut self, name: &str) -> GroupId {
        self.find_group(name).unwrap_or_else(|| {
            let id = GroupId::new(u16::try_from(self.groups.len()).expect("at most 65535 groups"));
            self.groups.push(Group { name: name.to_owned(), nodes: Vec::new() });
            id
        })
    }
}
