//! The tests that every system has: see [`testkit::Suite`].

fn main() -> std::process::ExitCode {
    testkit::Suite::of(raft_log::system).run()
}
