//! The `dst` command as Cargo installs it. It tests programs, and has the example system `kv`.

mod examples;

use std::process::ExitCode;

fn main() -> ExitCode {
    let help = "it is one of the example systems that are available only in a clone of Seedbed";
    seedbed_tools::set_omitted_systems(examples::OMITTED, help);
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    seedbed_tools::main_with_examples(vec![kv::system()])
}
