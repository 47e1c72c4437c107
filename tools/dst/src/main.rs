//! The `dst` command, with the systems of this repository.

mod systems;

use std::process::ExitCode;

fn main() -> ExitCode {
    tools::set_commit(env!("DST_COMMIT"));
    tools::main(systems::all())
}
