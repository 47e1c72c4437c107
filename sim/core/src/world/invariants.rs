//! Checks of the simulator's own state. A violation is a bug of the simulator, and so an error of the harness.

use super::host::{self, HostError};
use super::{panics, programs, with};
use crate::base::NodeId;
use crate::kernel::Current;

/// Checks the invariants of the event queue, the TCP stacks, the disks and the processes of programs. It takes time in
/// proportion to their size, so a run does it once, at its end. Tests of a device do it after each of their steps.
///
/// # Panics
///
/// Panics if an invariant does not hold.
pub fn assert_invariants() {
    let node_count = with(|world| {
        world.kernel.assert_invariants();
        for (node, disk) in world.nodes.iter().zip(&world.disks.by_node) {
            node.net_stack.assert_invariants();
            disk.assert_invariants();
        }
        world.nodes.len() as u16
    });

    // Any one program checks all processes of its node. It finds them through the running node, so that is set here.
    for node in (0..node_count).map(NodeId) {
        if let Some(program) = programs(node).first()
            && let Some(incarnation) = with(|world| world.kernel.live_incarnation(node))
        {
            with(|world| world.kernel.current = Current { node, incarnation, alive: true, ..Current::HOST });
            program.assert_invariants_of_node();
            with(|world| world.kernel.current = Current::HOST);
        }
    }
}

/// Runs such a check in the middle of a poll, where a plain panic would be blamed on the node. If it panics, the run
/// ends with an error of the harness in place of a report.
pub fn assert_in_poll(check: impl FnOnce()) {
    if let Err(panic) = panics::catch(check) {
        with(|world| host::void(world, panic.message(), HostError::Panic(panic.message())));
    }
}
