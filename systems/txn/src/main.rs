//! Runs the system's nodes as real processes. See `cargo real txn help`.

use std::process::ExitCode;

use seedbed::real::Executable;

fn main() -> ExitCode {
    Executable::new(txn::Txns).main()
}
