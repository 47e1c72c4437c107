//! The example systems that only the `dst` of a clone or of the release archive has.

/// Their names, so that an error can tell the reader of an example where to find the system.
pub(crate) const OMITTED: &[&str] =
    &["primary_backup", "journal", "raft", "shardkv", "txn", "ring", "cache", "dfs", "mapreduce", "lock", "sequencer"];
