//! Lists the faults at each site of a baseline.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed_core::base::seed::{Key, Purpose};
use seedbed_core::base::{NodeId, Time};
use seedbed_core::devices::disk::Disk;
use seedbed_core::world;

use super::Part;
use super::point::{CrashState, Moment, Point, PointFault};
use super::site::{Message, Site};

/// The most crash states of one site that are all tried.
const MAX_STATES: usize = 6;

/// The most states of an enumeration that are examined to find those, since it repeats equal ones.
const MAX_EXAMINED: usize = 64;

/// The shorter delay of a message is the longest one, halved up to this many times. That turns 40 s into 10 ms.
const MAX_HALVINGS: u64 = 12;

/// The points so far.
pub(super) struct List {
    points: Vec<Point>,
    key: Key,
    /// The nodes and the hashes of the crash states since the last message. Until the next one, no other node can tell
    /// at which call the power failed, so equal states need only one point.
    seen: BTreeSet<(NodeId, u64)>,
}

impl List {
    pub(super) fn new() -> List {
        let key = world::with(|world| world.seed).key(Purpose::Nemesis, super::RULE);
        List { points: Vec::new(), key, seen: BTreeSet::new() }
    }

    /// Adds the points of the site with this position.
    pub(super) fn add(&mut self, position: u64, site: &Site, part: &Part) {
        let settings = &part.settings;
        let mut faults = Vec::new();
        match site {
            Site::Sent(message) => {
                self.seen.clear();
                faults.extend(self.power_losses(message.from, part));
                faults.extend(part.kill(message.from));
            }
            Site::Delivered(message) => {
                self.seen.clear();
                faults.extend(self.message_faults(position, message, part));
                faults.extend(self.power_losses(message.to, part));
            }
            Site::CallExit(call) => {
                faults.extend(self.power_losses(call.node, part));
                faults.extend(part.kill(call.node));
            }
            Site::CallEntry(call) if settings.disk_errors && !part.spares(call.node) => {
                faults.push(PointFault::Errno(call.node));
                // A failed `open` leaves nothing to write to, and so cannot be ignored.
                if call.name != "open" && part.can_crash(call.node) {
                    faults.extend(
                        [Moment::NextMessage, Moment::Heal].map(|at| PointFault::ErrnoAndPowerLoss(call.node, at)),
                    );
                }
            }
            Site::ReadEntry(call) if settings.read_errors && !part.spares(call.node) => {
                faults.push(PointFault::Errno(call.node));
            }
            Site::Await(node, _) if settings.cancellations && !part.spares(*node) => {
                faults.push(PointFault::Cancel(*node));
            }
            Site::CallEntry(_) | Site::ReadEntry(_) | Site::Await(..) => {}
        }
        self.points.extend(faults.into_iter().map(|fault| Point { position, site: site.clone(), fault }));
    }

    fn message_faults(&self, position: u64, message: &Message, part: &Part) -> Vec<PointFault> {
        if !part.settings.bad_links || (part.spares(message.from) && part.spares(message.to)) {
            return Vec::new();
        }
        // The long delay outlasts the timeouts. With the short one, the message arrives amid what follows it.
        let long = part.settings.delay;
        let halvings = self.key.draw(position, 0).between(1, MAX_HALVINGS);
        let short = Time::from_nanos(long.nanos() >> halvings);
        let losses: &[PointFault] =
            if message.is_on_tcp { &[PointFault::Reset, PointFault::Close] } else { &[PointFault::Drop] };
        [losses, &[PointFault::Delay(short), PointFault::Delay(long)]].concat()
    }

    fn power_losses(&mut self, node: NodeId, part: &Part) -> Vec<PointFault> {
        if !part.can_crash(node) {
            return Vec::new();
        }
        let states = match world::with(|world| distinct_states(world.disk_of(node))) {
            Some(all) => self.new_states(node, &all),
            None => vec![CrashState::AllLost, CrashState::AllKept, CrashState::Drawn],
        };
        states.into_iter().map(|state| PointFault::PowerLoss(node, state)).collect()
    }

    /// Those of the [`distinct_states`] of a node that have no point yet.
    fn new_states(&mut self, node: NodeId, all: &BTreeMap<u64, usize>) -> Vec<CrashState> {
        let mut states = Vec::new();
        for (&hash, &index) in all {
            if self.seen.insert((node, hash)) {
                states.push(match index {
                    _ if all.len() == 1 => CrashState::Only,
                    0 => CrashState::AllLost,
                    _ => CrashState::Enumerated(index),
                });
            }
        }
        // An enumeration has only whole pages, whereas a draw can also tear one.
        if all.len() > 1 && !states.is_empty() {
            states.push(CrashState::Drawn);
        }
        states
    }

    pub(super) fn take_shuffled(&mut self) -> Vec<Point> {
        let mut numbered = Vec::from_iter((0..).zip(self.points.drain(..)));
        sort::by_key(&mut numbered, |(number, _)| self.key.draw(*number, 1).0);
        numbered.into_iter().map(|(_, point)| point).collect()
    }
}

/// The hash of each crash state of a disk, with its first index in the enumeration. `None` if there are too many.
fn distinct_states(disk: &Disk) -> Option<BTreeMap<u64, usize>> {
    let mut distinct = BTreeMap::new();
    for (index, state) in disk.crash_states().all().enumerate() {
        distinct.entry(state.hash).or_insert(index);
        if distinct.len() > MAX_STATES || index == MAX_EXAMINED {
            return None;
        }
    }
    Some(distinct)
}

impl Part {
    fn can_crash(&self, node: NodeId) -> bool {
        let is_client = world::with(|world| world.nodes[node.index()].role == world.nodes[self.client.index()].role);
        self.settings.crashes && !is_client && !self.spares(node) && world::with(|world| world.kernel.is_up(node))
    }

    fn kill(&self, node: NodeId) -> Option<PointFault> {
        self.can_crash(node).then_some(PointFault::Kill(node))
    }

    fn spares(&self, node: NodeId) -> bool {
        self.settings.spare.contains(&node.name())
    }
}
