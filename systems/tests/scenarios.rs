//! The tests that every system has: see [`Suite`].

use std::process::ExitCode;

use testkit::Suite;

fn main() -> ExitCode {
    Suite::run_all([
        Suite::of(cache::system)
            .state::<cache::look_aside::database::Database>()
            .state::<cache::write_back::locks::Locks>()
            .state::<cache::write_back::storage::Storage>(),
        Suite::of(dfs::system).state::<dfs::master::Master>(),
        Suite::of(journal::system),
        Suite::of(kv::system).state::<kv::store::Store>(),
        Suite::of(lock::system).state::<lock::table::Table>(),
        Suite::of(mapreduce::system).state::<mapreduce::scheduler::Scheduler>(),
        Suite::of(primary_backup::system),
        Suite::of(raft_log::system),
        Suite::of(ring::system),
        Suite::of(sequencer::system),
        Suite::of(shardkv::system)
            .state::<shardkv::controller::Controller>()
            .state::<shardkv::group::Group>()
            .rare_events(&["shardkv.balance", "shardkv.improved", "shardkv.stable", "shardkv.unaffected"]),
        Suite::of(txn::system).state::<txn::decisions::Decisions>().state::<txn::participant::Participant>(),
    ])
}
