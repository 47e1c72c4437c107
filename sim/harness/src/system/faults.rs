//! What a workload may know about the faults of its run, in order to judge what it sees. The code under test must not
//! use it.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use seedbed_core::base::NodeId;
use seedbed_core::fault::Fault;
use seedbed_core::observation::errnos::Circumstance;
use seedbed_core::world;

#[derive(Clone, Copy, Default)]
struct Faults {
    /// Whether an injected fault is active.
    has_active: bool,
    /// Whether links or disks fail at random, as `[network]` and `[disk]` can make them in the main phase.
    has_background: bool,
    /// When the last fault other than an action began or ended, in virtual nanoseconds.
    changed_ns: Option<u64>,
    /// When the last action began.
    acted_ns: Option<u64>,
    quiet_ends_ns: Option<u64>,
}

thread_local! {
    // Each run has a thread of its own.
    static FAULTS: Cell<Faults> = Cell::default();
    static FAILED_PERMANENTLY: RefCell<Vec<NodeId>> = const { RefCell::new(Vec::new()) };
    static WITH_DISK_FAULTS: RefCell<Vec<NodeId>> = const { RefCell::new(Vec::new()) };
}

/// Returns the virtual time since which the run has had no fault, in nanoseconds. It is 0 before the first fault, and
/// `None` while one is active.
///
/// The restart of a process by its supervisor counts as a fault. So does the whole main phase, if links lose messages
/// or disks fail at random in it.
pub fn fault_free_since() -> Option<u64> {
    only_actions_since().map(|since| since.max(FAULTS.get().acted_ns.unwrap_or(0)))
}

/// Like [`fault_free_since`], but the beginning of an operator's action does not count as a fault.
pub fn only_actions_since() -> Option<u64> {
    let Faults { has_active, has_background, changed_ns, .. } = FAULTS.get();
    if has_active || has_background { None } else { Some(changed_ns.unwrap_or(0)) }
}

/// Returns how often the current node has booted in this run, including this boot. Unlike
/// [`node::incarnation`](seedbed_core::api::node::incarnation), the number survives a wipe, so a restarted workload can
/// use it to keep its values unique.
pub fn boot_count() -> u32 {
    world::with(|world| world.kernel.current.incarnation)
}

/// Returns the virtual time that remains of the scenario's `quiet` limit, or `None` before the heal.
pub fn quiet_time_left() -> Option<Duration> {
    FAULTS.get().quiet_ends_ns.map(|ends| Duration::from_nanos(ends.saturating_sub(world::now())))
}

/// Postpones the end of the scenario's `quiet` limit. A final workload whose amount of work depends on the run calls
/// this with the time that a part of it has taken, so that only the time spent waiting for the system is limited.
/// Before the heal, the call has no effect.
pub fn extend_quiet(by: Duration) {
    let faults = FAULTS.get();
    let quiet_ends_ns = faults.quiet_ends_ns.map(|ends| ends.saturating_add(seedbed_core::api::time::nanos(by)));
    FAULTS.set(Faults { quiet_ends_ns, ..faults });
}

/// When the `quiet` limit ends, in virtual nanoseconds, or `None` before the heal.
pub(crate) fn quiet_ends_ns() -> Option<u64> {
    FAULTS.get().quiet_ends_ns
}

/// Returns whether a fault with `for = "forever"` has affected the node. The heal does not undo such a fault, so a
/// final workload must not wait for the node, and a check must not expect it to catch up.
pub fn has_failed_permanently(node: NodeId) -> bool {
    FAILED_PERMANENTLY.with_borrow(|nodes| nodes.contains(&node))
}

pub(crate) fn note_permanent_failures(nodes: &[NodeId]) {
    FAILED_PERMANENTLY.with_borrow_mut(|known| known.extend(nodes));
}

/// Returns whether a fault has made the node's disk fail, run out of space, corrupt data or lose a directory. A server
/// may then refuse to start. A disk that was only slow does not count, and neither does a power loss.
pub fn has_had_disk_fault(node: NodeId) -> bool {
    WITH_DISK_FAULTS.with_borrow(|nodes| nodes.contains(&node))
}

/// Notes a fault that has just been injected. `has_active` says whether any fault is active now.
pub(crate) fn note_fault(fault: &Fault<Vec<NodeId>>, has_active: bool) {
    // No node notices a snapshot, so it excuses nothing.
    if matches!(fault, Fault::SnapshotDisk(_)) {
        return;
    }
    if matches!(fault, Fault::Action { .. }) {
        FAULTS.set(Faults { acted_ns: Some(nonzero_now()), ..FAULTS.get() });
        return;
    }
    note_change(has_active);
    let nodes = nodes_with_disk_fault(fault);
    WITH_DISK_FAULTS.with_borrow_mut(|known| known.extend(nodes));
}

/// Returns the nodes for which this fault counts in [`has_had_disk_fault`].
fn nodes_with_disk_fault(fault: &Fault<Vec<NodeId>>) -> Vec<NodeId> {
    match fault {
        Fault::AbortJournal(nodes) | Fault::DiskFull { nodes, .. } => nodes.clone(),
        Fault::Disk { nodes, set, .. } => {
            let chances = [set.read_error, set.write_error, set.sync_error, set.corrupt_read];
            let has_errors = chances.into_iter().flatten().any(|chance| chance > 0.0);
            if has_errors { nodes.clone() } else { fault.damages().to_vec() }
        }
        Fault::Errno(_) => match world::with(|world| world.faults.call.clone()) {
            Some(call) if call.circumstances.contains(&Circumstance::OnDisk) => vec![call.node],
            _ => Vec::new(),
        },
        // A server must be able to start with an empty disk.
        Fault::Wipe(_) => Vec::new(),
        _ => fault.damages().to_vec(),
    }
}

/// The time to record for a fault. It is at least 1, because [`fault_free_since`] returns 0 for a run without faults.
fn nonzero_now() -> u64 {
    world::now().max(1)
}

/// Notes that a fault has begun or ended now.
pub(crate) fn note_change(has_active: bool) {
    FAULTS.set(Faults { has_active, changed_ns: Some(nonzero_now()), ..FAULTS.get() });
}

pub(crate) fn begin_main(has_background: bool) {
    FAULTS.set(Faults { has_background, ..FAULTS.get() });
}

/// Notes the heal, after all faults have been undone.
pub(crate) fn begin_quiet(ends_ns: u64) {
    if FAULTS.get().has_background {
        note_change(false);
    }
    FAULTS.set(Faults { has_background: false, quiet_ends_ns: Some(ends_ns), ..FAULTS.get() });
}
