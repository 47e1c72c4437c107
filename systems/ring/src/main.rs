//! Runs the system's nodes as real processes. See `cargo real ring help`.

use std::process::ExitCode;

use seedbed::real::Executable;

fn main() -> ExitCode {
    Executable::new(ring::RingStore).main()
}
