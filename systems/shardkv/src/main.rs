//! Runs the system's nodes as real processes. See `cargo real shardkv help`.

use std::process::ExitCode;

use seedbed::real::Executable;

fn main() -> ExitCode {
    Executable::new(shardkv::ShardKv).main()
}
