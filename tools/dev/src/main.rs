//! `dst-examples`: the `dst` that `cargo dst` runs.
//!
//! It has only `kv`, so that the first sweep waits neither for the other example systems nor for the model of Linux. A
//! command that needs those is passed to `dst-systems` or `dst-programs`.

#[path = "../../cli/src/examples.rs"]
mod examples;
mod on_demand;

use std::process::ExitCode;

use on_demand::{Executable, WITH_PROGRAMS};

const WITH_SYSTEMS: Executable =
    Executable { name: "dst-systems", feature: "systems", contents: "the other example systems" };

fn main() -> ExitCode {
    seedbed_tools::set_commit(env!("DST_COMMIT"));
    seedbed_tools::delegate_systems(examples::OMITTED, || WITH_SYSTEMS.build());
    seedbed_tools::delegate_programs(|| WITH_PROGRAMS.build());
    seedbed_tools::main(vec![kv::system()])
}
