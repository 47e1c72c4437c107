//! The example systems of this repository.

use seedbed::DynSystem;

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
