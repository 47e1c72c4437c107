//! The externally visible outputs of some nodes: their messages, and the results of clients. Each may acknowledge a
//! write, so each is a crash point.

use super::World;
use super::network::is_bare_ack;
use crate::base::NodeId;
use crate::devices::net::Message;

/// Counts outputs, and halts the kernel after them, so that the driver can take crash states.
pub struct Outputs {
    nodes: Vec<NodeId>,
    /// The number of outputs so far.
    pub count: u64,
    is_due: bool,
}

impl Outputs {
    /// Counts the outputs of these nodes.
    pub fn of(nodes: Vec<NodeId>) -> Outputs {
        Outputs { nodes, count: 0, is_due: false }
    }

    /// Whether an output has halted the kernel since the last call.
    pub fn take_due(&mut self) -> bool {
        std::mem::take(&mut self.is_due)
    }
}

impl World {
    /// Counts a message. The only state of a clean disk needs no halt: it is among the states of the next change.
    #[cold]
    pub(super) fn count_message(&mut self, message: &Message) {
        let node = message.from.node;
        if !is_bare_ack(message) && self.halts.outputs.as_ref().is_some_and(|outputs| outputs.nodes.contains(&node)) {
            let halts = !self.disk_of(node).is_clean();
            self.count_output(halts);
        }
    }

    #[inline]
    pub(crate) fn count_output(&mut self, halts: bool) {
        if let Some(outputs) = &mut self.halts.outputs {
            outputs.count += 1;
            outputs.is_due |= halts;
            self.kernel.halted |= halts;
        }
    }
}
