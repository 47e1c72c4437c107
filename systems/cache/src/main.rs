//! Runs the system's nodes as real processes. See `cargo real cache help`.

use std::process::ExitCode;

use seedbed::real::Executable;

fn main() -> ExitCode {
    Executable::new(cache::Caches).main()
}
