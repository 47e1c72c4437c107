//! The example systems besides `kv`. The installed `dst` lacks them, and that of a clone builds them on demand.

/// Their names, by which a `dst` without them recognises their scenarios.
pub(crate) const OMITTED: &[&str] =
    &["primary_backup", "journal", "raft", "shardkv", "txn", "ring", "cache", "dfs", "mapreduce", "lock", "sequencer"];
