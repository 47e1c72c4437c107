//! Decides whether a node stops in reaction to an injected disk error, which is correct, or because of a bug.
//!
//! A node may exit or abort at any time after the error, so it can first drain its connections. A panic is a reaction
//! if its message quotes the error, or if the node has not carried on yet. For example, `sync_all().expect("no disk")`
//! is excused, but not an assertion that fails at the next request because the error handler has left a wrong offset.

use super::World;
use crate::base::NodeId;

/// How Rust's std and the C library describe `EIO`.
const DESCRIPTIONS: [&str; 4] = ["Input/output error", "I/O error", "os error 5)", "Os { code: 5,"];

/// How std begins the message of an `assert!` or an `assert_eq!`.
const ASSERTION: &str = "assertion";

/// The disk error of a fault point. It excuses only the incarnation that has met it.
pub struct DiskError {
    node: NodeId,
    incarnation: u32,
    /// The number of ports that the node had open then.
    ports: usize,
    stage: Stage,
}

/// What the node has done since the error.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Nothing,
    /// It has sent a message, and so has handled the error.
    HasAnswered,
    /// It has received a message while its ports were still open.
    HasCarriedOn,
    /// A thread has panicked in reaction. The others may follow, for example when they join it.
    IsStopping,
}

impl World {
    /// Notes that a call of a node is about to fail with `EIO`.
    pub fn note_disk_error(&mut self, node: NodeId) {
        let incarnation = self.kernel.incarnation(node);
        let ports = self.open_ports(node).len();
        self.faults.disk_error = Some(DiskError { node, incarnation, ports, stage: Stage::Nothing });
    }

    /// Whether the running incarnation of a node has had that error. It is then restarted after an exit, even without a
    /// supervisor.
    pub fn has_had_disk_error(&self, node: NodeId) -> bool {
        let is_of_node = |error: &DiskError| error.node == node && error.incarnation == self.kernel.incarnation(node);
        self.faults.disk_error.as_ref().is_some_and(is_of_node)
    }

    /// Notes that a node has sent a message to another one.
    pub fn note_answer_after_disk_error(&mut self, node: NodeId) {
        self.advance_after_disk_error(node, Stage::HasAnswered);
    }

    /// Notes that a node has received a message from another one.
    pub fn note_work_after_disk_error(&mut self, node: NodeId) {
        // A node that has closed a port only finishes the requests that it has.
        if self.faults.disk_error.as_ref().is_some_and(|error| self.open_ports(node).len() >= error.ports) {
            self.advance_after_disk_error(node, Stage::HasCarriedOn);
        }
    }

    /// Returns whether a panic with this message is a reaction of a node to its disk error, and counts it if so. After
    /// any other panic, the node is no longer allowed to stop.
    pub fn excuses_panic_after_disk_error(&mut self, node: NodeId, message: &str) -> bool {
        if !self.has_had_disk_error(node) {
            return false;
        }
        let error = self.faults.disk_error.as_mut().expect("the node has had one");
        let is_timely = match error.stage {
            Stage::Nothing => true,
            Stage::HasAnswered | Stage::IsStopping => !message.starts_with(ASSERTION),
            Stage::HasCarriedOn => false,
        };
        if !is_timely && !DESCRIPTIONS.iter().any(|description| message.contains(description)) {
            self.faults.disk_error = None;
            return false;
        }
        error.stage = Stage::IsStopping;
        self.effects.panics_at_disk_error += 1;
        true
    }

    fn advance_after_disk_error(&mut self, node: NodeId, stage: Stage) {
        if let Some(error) = self.faults.disk_error.as_mut().filter(|error| error.node == node) {
            error.stage = error.stage.max(stage);
        }
    }
}
