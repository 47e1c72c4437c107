//! The example systems, which only the `dst` of a clone or of the release archive has.

/// Their names, so that an error can tell the reader of an example where to find the system.
pub(crate) const SYSTEMS: &[&str] = &[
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
