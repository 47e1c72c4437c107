//! `dst-systems`: the `dst` of this repository with all example systems. It passes programs on to `dst-programs`.

mod on_demand;
mod systems;

use std::process::ExitCode;

fn main() -> ExitCode {
    seedbed_tools::set_commit(env!("DST_COMMIT"));
    seedbed_tools::set_features(env!("DST_BUILD_FEATURES"));
    seedbed_tools::delegate_programs(|| on_demand::WITH_PROGRAMS.build());
    seedbed_tools::main(systems::all())
}
