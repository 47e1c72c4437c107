//! Runs the system's nodes as real processes. See `cargo real raft help`.

use std::process::ExitCode;

use seedbed::real::Executable;

fn main() -> ExitCode {
    Executable::new(raft_log::RaftLog).main()
}
