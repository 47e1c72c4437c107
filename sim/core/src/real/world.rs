//! The state of the process: the part of the simulator's `World` that the shared files of `api` use.

use std::any::Any;
use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::mem::ManuallyDrop;
use std::path::PathBuf;
use std::rc::Rc;

use super::kernel::Kernel;
use super::lookup::Lookups;
use super::net::Sockets;
use super::transport::Links;
use super::{Config, Member, SaveBootRecord};
use crate::base::seed::{Key, Purpose, Seed};
use crate::base::{BootRecord, GroupId, NodeId};

/// The simulator's planted bugs that the shared files ask about. None of them is ever on.
pub(crate) enum Mutation {
    SleepEndsEarly,
    CallsRetried,
}

/// A node of the cluster. The fields from `boot_record` on are used only for the node of this process.
pub(crate) struct Node {
    pub id: NodeId,
    pub name: String,
    pub role: String,
    pub address: Option<String>,
    home: GroupId,
    pub boot_record: BootRecord,
    pub boot_id: u64,
    pub random: Key,
    pub draws: u64,
    pub locals: Vec<(usize, Rc<dyn Any>)>,
    pub sockets: Sockets,
}

impl Node {
    pub(crate) fn home(&self) -> GroupId {
        self.home
    }
}

pub(crate) struct Group {
    name: String,
    pub nodes: Vec<NodeId>,
}

pub(crate) struct World {
    pub kernel: Kernel,
    pub nodes: Vec<Node>,
    pub groups: Vec<Group>,
    pub(super) fingerprint: u64,
    pub(super) files: PathBuf,
    pub(super) links: Links,
    pub(super) lookups: Lookups,
    save_boot_record: SaveBootRecord,
}

thread_local! {
    // Without a destructor, an exit runs no code of the node.
    static WORLD: ManuallyDrop<RefCell<Option<World>>> = const { ManuallyDrop::new(RefCell::new(None)) };
}

/// Calls `f` with the world. `f` must not poll or drop anything of the node's code.
pub(crate) fn with<R>(f: impl FnOnce(&mut World) -> R) -> R {
    try_with(f).expect("seedbed: called outside of a node, or on another thread")
}

/// As [`with`], for code that may run without a world.
pub(crate) fn try_with<R>(f: impl FnOnce(&mut World) -> R) -> Option<R> {
    WORLD.with(|world| world.borrow_mut().as_mut().map(f))
}

/// Makes this thread the thread of the node.
pub(super) fn enter(Config { fingerprint, members, this, files, boot_record, save_boot_record, .. }: Config) {
    // The keys of std's hasher come from the operating system's random bytes.
    let entropy = RandomState::new();
    let boot_id = entropy.hash_one("boot id");
    let random = Seed(entropy.hash_one("seed")).key(Purpose::Node, "");

    let kernel = Kernel::new(this, boot_id);
    let mut world = World {
        kernel,
        nodes: Vec::new(),
        groups: Vec::new(),
        fingerprint,
        files,
        links: Links::default(),
        lookups: Lookups::new(),
        save_boot_record,
    };
    for (index, Member { spec, address }) in members.into_iter().enumerate() {
        let id = NodeId(index as u16);
        let home = world.join(id, spec.group);
        world.nodes.push(Node {
            id,
            name: spec.name,
            role: spec.role,
            address,
            home,
            boot_record: boot_record.clone(),
            boot_id,
            random,
            draws: 0,
            locals: Vec::new(),
            sockets: Sockets::default(),
        });
    }
    WORLD.with(|place| place.replace(Some(world)));
}

impl World {
    /// Adds a node to a group, which is created if necessary. Groups get the same ids as in the simulator.
    fn join(&mut self, node: NodeId, name: String) -> GroupId {
        let group = self.find_group(&name).unwrap_or_else(|| {
            self.groups.push(Group { name, nodes: Vec::new() });
            GroupId(self.groups.len() as u16 - 1)
        });
        self.groups[group.index()].nodes.push(node);
        group
    }

    pub(crate) fn mutates(&self, _: Mutation) -> bool {
        false
    }

    pub(crate) fn system_time(&mut self) -> i64 {
        self.kernel.wall_clock()
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.index()]
    }

    pub(crate) fn save_boot_record(&mut self, record: BootRecord) -> io::Result<()> {
        (self.save_boot_record)(&record)?;
        self.node(self.kernel.here()).boot_record = record;
        Ok(())
    }

    pub(crate) fn name_of(&self, id: NodeId) -> String {
        self.nodes.get(id.index()).map_or_else(|| format!("{id:?}"), |node| node.name.clone())
    }

    pub(crate) fn find_node(&self, name: &str) -> Option<NodeId> {
        self.nodes.iter().find(|node| node.name == name).map(|node| node.id)
    }

    pub(crate) fn group_name(&self, id: GroupId) -> &str {
        self.groups.get(id.index()).map_or("no group", |group| &group.name)
    }

    pub(crate) fn find_group(&self, name: &str) -> Option<GroupId> {
        self.groups.iter().position(|group| group.name == name).map(|index| GroupId(index as u16))
    }
}
