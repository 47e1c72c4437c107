//! One fault point: how its fault is injected, and the sentence that describes it.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::time;
use seedbed_core::base::{NodeId, Time};
use seedbed_core::fault::{Fault, MessageFault};
use seedbed_core::world;
use serde::{Deserialize, Serialize};

use super::Part;
use super::site::{ERRNO, Site};
use crate::run::injector::Injector;
use crate::scenario::PointName;

/// How long a node stays down.
const DOWNTIME: Duration = Duration::from_millis(100);

/// The time from a power loss until the peers of the node find its connections reset.
const DETECTION_TIME: Duration = Duration::from_millis(500);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Point {
    /// The position of its site among all sites of the run, from 1.
    pub position: u64,
    pub site: Site,
    pub fault: PointFault,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum PointFault {
    Reset,
    /// The receiver sees the end of the stream in place of the message, as when a proxy closes the connection.
    Close,
    Drop,
    Delay(Time),
    PowerLoss(NodeId, CrashState),
    /// Unlike a power loss, it keeps the unsynced data, and closes the connections of the node in an orderly way.
    Kill(NodeId),
    Errno(NodeId),
    /// A node that ignores the error still has the data in memory, so only a restart shows what it has acknowledged.
    ErrnoAndPowerLoss(NodeId, Moment),
    Cancel(NodeId),
}

/// What a power loss leaves of the unsynced changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum CrashState {
    /// There are none that could make a difference.
    Only,
    AllLost,
    AllKept,
    /// The state with this index in the enumeration of the disk.
    Enumerated(usize),
    Drawn,
}

/// When a node loses power after its disk error.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Moment {
    /// After its next message, before a later write can repair the damage.
    NextMessage,
    /// At the end of the marked part, when it may have confirmed a retry of the failed request.
    Heal,
}

impl Point {
    /// Injects the fault. It must be called while the site is announced.
    pub(super) fn inject(&self, part: &Part) {
        let injector = part.injector();
        injector.leave_marked_setup();
        let (fault, lasts) = match self.fault {
            PointFault::Reset => (Fault::Message(MessageFault::Reset), Duration::ZERO),
            PointFault::Close => (Fault::Message(MessageFault::Close), Duration::ZERO),
            PointFault::Kill(node) => (Fault::Kill(vec![node.name()]), DOWNTIME),
            PointFault::Drop => (Fault::Message(MessageFault::Drop), Duration::ZERO),
            PointFault::Delay(delay) => (Fault::Message(MessageFault::Delay), delay.duration()),
            PointFault::Cancel(node) => (Fault::Cancel(vec![node.name()]), Duration::ZERO),
            PointFault::Errno(node) | PointFault::ErrnoAndPowerLoss(node, _) => {
                world::with(|world| world.note_disk_error(node));
                (Fault::Errno(ERRNO.to_owned()), Duration::ZERO)
            }
            PointFault::PowerLoss(node, state) => return part.cut_power(node, state),
        };
        injector.fire_reserved(part.rule, &fault, lasts);
    }
}

/// The name of each point. The points may be in any order.
pub(super) fn names(points: &[Point]) -> Vec<PointName> {
    let mut names = Vec::from_iter(points.iter().map(|point| PointName { what: point.to_string(), nth: 0 }));
    let mut in_order = Vec::from_iter(0..points.len());
    check::sort::by_key(&mut in_order, |&index| (points[index].position, points[index].fault));
    let mut counts = BTreeMap::new();
    for index in in_order {
        let count = counts.entry(names[index].what.clone()).or_default();
        *count += 1;
        names[index].nth = *count;
    }
    names
}

impl Part {
    pub(super) fn cut_power(&self, node: NodeId, state: CrashState) {
        state.prepare(node);
        reset_connections_later(node, self.client);
        self.injector().fire_reserved(self.rule, &Fault::Crash(vec![node.name()]), DOWNTIME);
    }

    fn injector(&self) -> Rc<Injector> {
        self.injector.upgrade().expect("the run is in progress")
    }
}

impl CrashState {
    /// Lets the next power loss of a node leave this state.
    fn prepare(self, node: NodeId) {
        world::with(|world| {
            let index = match self {
                CrashState::Only | CrashState::Drawn => return,
                CrashState::AllKept => return world.disk_of(node).sync_all(),
                // The first alternative of each choice is the durable one.
                CrashState::AllLost => 0,
                CrashState::Enumerated(index) => index,
            };
            let state = world.disk_of(node).crash_states().all().nth(index);
            world.faults.crash_state = state;
        });
    }
}

/// Resets the present connections of a node after its reboot, as a keepalive probe would. A peer that waits for a reply
/// sends nothing, so every client without a timeout would otherwise hang, and hide what the power loss did to the data.
fn reset_connections_later(node: NodeId, client: NodeId) {
    let connections = world::with(|world| world.connections_of(node));
    let reset = async move {
        time::sleep(DETECTION_TIME).await;
        for (local, remote) in connections {
            world::with(|world| world.reset_connection(local, remote));
        }
    };
    world::spawn_on(client, Box::pin(reset));
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let site = &self.site;
        let moment = match site {
            Site::Sent(_) => "after sending",
            Site::Delivered(_) => "before reading",
            _ => "after",
        };
        match self.fault {
            PointFault::Reset => write!(f, "{site} was lost in a connection reset"),
            PointFault::Close => write!(f, "{site} was lost in an orderly close of its connection"),
            PointFault::Drop => write!(f, "{site} was lost"),
            PointFault::Delay(delay) => write!(f, "{site} was delayed by up to {}", delay.rounded()),
            PointFault::Errno(node) | PointFault::ErrnoAndPowerLoss(node, _) => {
                write!(f, "{site} on {} failed with {ERRNO}", node.name())
            }
            PointFault::Cancel(node) => write!(f, "{} dropped {site}", node.name()),
            PointFault::Kill(node) => write!(f, "{} was killed {moment} {site}", node.name()),
            PointFault::PowerLoss(node, state) => {
                let outcome = match state {
                    CrashState::Only => "",
                    CrashState::AllLost => ", and kept none of its unsynced changes",
                    CrashState::AllKept => ", and kept all of its unsynced changes",
                    CrashState::Enumerated(_) | CrashState::Drawn => ", while it had unsynced changes",
                };
                write!(f, "{} lost power {moment} {site}{outcome}", node.name())
            }
        }
    }
}
