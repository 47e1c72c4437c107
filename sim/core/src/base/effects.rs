//! The counters of a run, and the effects of faults on messages, disks and operations.

use std::collections::BTreeMap;

/// The counters of a run, by name. They count injected faults and their effects, events and operations. A scenario can
/// set bounds on them in `[expect]`.
pub type Counters = BTreeMap<String, u64>;

macro_rules! effects {
    ($($(#[$doc:meta])* $field:ident => $name:literal,)+) => {
        /// Counters of effects on messages, disks and operations. They are plain fields because the hot path updates
        /// them.
        #[derive(Clone, Debug, Default)]
        pub struct Effects { $($(#[$doc])* pub $field: u64,)+ }

        impl Effects {
            /// The names of the counters.
            pub const NAMES: &[&str] = &[$($name),+];

            /// Adds all nonzero counts.
            pub fn add_to(&self, counters: &mut Counters) {
                $(if self.$field > 0 { counters.insert($name.to_owned(), self.$field); })+
            }
        }
    };
}

effects! {
    /// Dropped by a partition.
    partitioned => "net.partitioned",
    /// Dropped by random packet loss, or by the fault `message`.
    lost => "net.lost",
    /// Duplicates sent.
    duplicated => "net.duplicated",
    /// Delayed so that later messages overtake.
    reordered => "net.reordered",
    /// Held by a clog.
    held => "net.held",
    /// Queued for a link of limited bandwidth.
    queued => "net.queued",
    /// Dropped because the queue of such a link was full.
    overflowed => "net.overflowed",
    /// Dropped for exceeding the `mtu` of a link.
    too_large => "net.too_large",
    /// Dropped by a firewall that had forgotten their connection.
    forgotten => "net.forgotten",
    /// Arrived at a node that was down.
    node_down => "net.node_down",
    /// Arrived at a port that was not bound.
    not_bound => "net.not_bound",
    /// Loopback messages that outlived their sender's incarnation.
    old_incarnation => "net.old_incarnation",
    /// Datagrams that found the receive buffer of a program's socket full.
    buffer_full => "net.buffer_full",
    /// TCP connections that entered an accept queue.
    tcp_connections => "tcp.connections",
    /// Segments that were sent again.
    tcp_retransmits => "tcp.retransmits",
    /// Resets that were sent, including those that refuse a connection.
    tcp_resets => "tcp.resets",
    /// Connections and handshakes that timed out.
    tcp_timeouts => "tcp.timeouts",
    /// Segments that were dropped because an accept queue was full.
    tcp_overflows => "tcp.listen_overflows",
    /// Queries that a faulty name server has failed, ignored, or answered with an old address.
    dns_faulted => "dns.faulted",
    /// Disk operations.
    disk_ops => "disk.ops",
    /// Bytes that a crash lost.
    unsynced_bytes => "disk.unsynced_bytes",
    /// Directory operations (create, rename, remove) that a crash lost.
    unsynced_dir_ops => "disk.unsynced_names",
    /// Unsynced sectors that survived a crash.
    kept_sectors => "disk.kept_sectors",
    /// Unsynced sectors that a crash lost.
    lost_sectors => "disk.lost_sectors",
    /// Torn writes: only a part survived a crash.
    torn => "disk.torn",
    /// Sectors that a crash left with garbage: bytes that were never written there.
    garbage => "disk.garbage",
    /// Unsynced directory operations that survived a crash.
    kept_dir_ops => "disk.kept_names",
    /// Reads that failed.
    read_errors => "disk.read_errors",
    /// Writes that failed.
    write_errors => "disk.write_errors",
    /// Syncs that failed.
    sync_errors => "disk.sync_errors",
    /// Sectors that a failed sync dropped, and that the cache has evicted since.
    evicted => "disk.evicted",
    /// Operations that failed because a journal commit failed, or because the file system was aborted as a result.
    aborted => "disk.aborted",
    /// Reads that returned a flipped bit.
    corrupt_reads => "disk.corrupt_reads",
    /// Syncs that reported success and wrote nothing.
    lies => "disk.lies",
    /// Sectors that a sync wrote to the wrong location (misdirected writes).
    misdirected => "disk.misdirected",
    /// Operations that queued because of a limit on IOPS or bandwidth.
    disk_queued => "disk.queued",
    /// Operations that waited for the end of a stall.
    disk_stalled => "disk.stalled",
    /// Operations that failed with ENOSPC.
    disk_full => "disk.full",
    /// Writes that were cut short for lack of space.
    short_writes => "disk.short_writes",
    /// Sectors hit by bit rot.
    rotten => "disk.rotten",
    /// Sectors that became unreadable (latent sector errors).
    bad_sectors => "disk.bad_sectors",
    /// Operations that failed on such a sector.
    bad_reads => "disk.bad_reads",
    /// Disks that were restored from a snapshot, and had changed since.
    reverted => "disk.reverted",
    /// Client operations in flight when a server went down.
    ops_in_flight_at_crash => "ops_in_flight_at_crash",
    /// Workloads that ended because their client went down.
    clients_lost => "client.lost",
    /// Workloads that restarted with their client.
    clients_restarted => "client.restarted",
    /// Wakes that were stalled because their node was paused.
    stalled => "cpu.stalled",
    /// Threads that the fault `preempt` has suspended.
    preempted => "cpu.preempted",
    /// Threads that the key `stall` has suspended.
    threads_stalled => "cpu.threads_stalled",
    /// Failpoints that fired.
    failpoints_fired => "failpoints.fired",
    /// Faults that the budget did not allow.
    refused => "fault.refused",
    /// Faults that fired but matched no node.
    missed => "fault.missed",
    /// Faults that were active without a counted effect.
    idle_faults => "fault.idle",
    /// Panics after which a supervisor restarted the node.
    panics_restarted => "panic.restarted",
    /// Panics with which a node has reacted to the disk error of a fault point.
    panics_at_disk_error => "panic.at_disk_error",
    /// Exits of programs after which a supervisor restarted the node.
    exits_restarted => "exit.restarted",
    /// Panics in the destructors of crashed nodes. A real computer would not run these destructors.
    panics_on_dead_nodes => "panics_on_dead_nodes",
}
