//! The systems of this repository, which the feature `systems` includes.

use seedbed::DynSystem;

/// The names by which scenarios refer to the systems.
#[cfg_attr(feature = "systems", allow(dead_code, reason = "only a test reads it then"))]
pub(crate) const NAMES: &[&str] = &[
    "primary_backup",
    "journal",
    "raft",
    "kv",
    "shardkv",
    "txn",
    "ring",
    "cache",
    "dfs",
    "mapreduce",
    "lock",
    "sequencer",
];

#[cfg(feature = "systems")]
pub(crate) fn all() -> Vec<Box<dyn DynSystem>> {
    vec![
        primary_backup::system(),
        journal::system(),
        raft_log::system(),
        kv::system(),
        shardkv::system(),
        txn::system(),
        ring::system(),
        cache::system(),
        dfs::system(),
        mapreduce::system(),
        lock::system(),
        sequencer::system(),
    ]
}

#[cfg(not(feature = "systems"))]
pub(crate) fn all() -> Vec<Box<dyn DynSystem>> {
    let help = "in a clone of Seedbed, use `cargo dst`, or install a `dst` with all systems: \
                `cargo install --locked --path tools/dst`";
    tools::set_omitted_systems(NAMES, help);
    Vec::new()
}
