//! `dst-programs`: the `dst` of this repository with programs plugged in. The plain `dst` starts it when it needs them.

mod systems;

use std::process::ExitCode;

fn main() -> ExitCode {
    seedbed_tools::set_commit(env!("DST_COMMIT"));
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    seedbed_tools::main(systems::all())
}
