//! `dst-programs`: the `dst` of this repository with programs plugged in. The others start it when they need them.
//!
//! With the feature `archive`, this is the `dst` of the release archive, so that its first sweep needs no compiler.

mod systems;

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    if cfg!(feature = "archive") {
        // No commit is set, because trends must follow the commits of the user's project.
        return seedbed_tools::main_with_examples(systems::all());
    }
    seedbed_tools::set_commit(env!("DST_COMMIT"));
    seedbed_tools::main(systems::all())
}
