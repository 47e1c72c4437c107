//! The tests that every system has: see [`testkit::Suite`].

fn main() -> std::process::ExitCode {
    testkit::Suite::of(shardkv::system)
        .state::<shardkv::controller::Controller>()
        .state::<shardkv::group::Group>()
        .rare_events(&["shardkv.balance", "shardkv.improved", "shardkv.stable", "shardkv.unaffected"])
        .run()
}
