//! Runs the system's nodes as real processes. See `cargo real sequencer help`.

use std::process::ExitCode;

use seedbed::real::Executable;

fn main() -> ExitCode {
    Executable::new(sequencer::Sequencer).main()
}
