//! The `dst` command, with the systems of this repository.

mod systems;

use std::process::ExitCode;

fn main() -> ExitCode {
    seedbed_tools::set_commit(env!("DST_COMMIT"));
    seedbed_tools::main(systems::all())
}
