//! Tests of delegation. The `dst` of a clone cannot run programs. For a command that needs them, it builds
//! `dst-programs` with Cargo and passes the command on.

use std::fs;

use e2e::{Ended, Exit, Project, example, run};

use crate::{DST, DST_PROGRAMS};

/// A project with two scenarios. `native.toml` has a warning, and is read before `program.toml` causes a delegation.
fn project() -> Project {
    let project = Project::new(DST);
    let native = "system.name = 'kv'\nfault = [{ at = '1s', for = '1s', do.crash_restart = 'server-0' }]";
    let program = "[system]\nname = 'programs'\n\
                   roles.client = { command = 'sh', args = ['-c', 'echo hello; exit 3'], history.model = 'none' }";
    project.write("native.toml", native);
    project.write("program.toml", program);
    project
}

#[test]
fn a_delegated_command_has_the_same_output_and_exit_code() {
    let project = project();
    for (line, shown) in [
        ("check . --json", "`for` has no effect"),
        ("replay program.toml 0 --kind log", "hello"),
        ("list programs", "roles"),
        ("schema", "maelstrom"),
    ] {
        let delegated = project.dst(line).prints(shown);
        let direct = run(&mut project.command_of(DST_PROGRAMS, line));
        assert_eq!(delegated.out, direct.out, "{line}");
        assert_eq!(delegated.status, direct.status, "{line}");
    }
}

#[track_caller]
fn assert_refused(ended: Ended, help: &str) {
    ended.expect(Exit::BadInput).says("needs programs").says(help);
}

#[test]
fn a_failed_build_affects_only_the_commands_that_need_programs() {
    let project = project();
    // Cargo refuses this value before it builds anything.
    let without_cargo = |line| run(project.command(line).env("CARGO_BUILD_JOBS", "0"));
    for line in ["check native.toml", "list", "--help"] {
        without_cargo(line).expect(Exit::Passed);
    }
    for line in ["sweep program.toml", "test -- /bin/true", "help test", "maelstrom --bin /bin/true"] {
        assert_refused(without_cargo(line), "cargo build --bin dst-programs");
    }
}

/// With uncommitted changes, only the executable that has begun a sweep may continue it.
#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_of_programs_is_resumed_and_merged_by_the_same_executable() {
    let project = project();

    // Run the first of two shards, and leave the second to `resume`.
    project.dst("sweep program.toml --seeds 2 --shard slice:1/2 --results results");
    let sweep = fs::read_dir(project.path("results/sweeps")).unwrap().next().unwrap().unwrap().path();

    // Each command is refused if Cargo fails, as it does with zero jobs, which shows that the command is delegated.
    // Otherwise it reports the failure of the scenario's program.
    for line in [&format!("resume {} 2", sweep.display()), "merge results"] {
        assert_refused(run(project.command(line).env("CARGO_BUILD_JOBS", "0")), "this sweep");
        project.dst(line).expect(Exit::BugFound);
    }
}

/// The first `dst` has consumed the pipe, so `dst-programs` could not read the scenario again.
#[test]
fn a_scenario_from_a_pipe_is_not_passed_on() {
    let project = project();
    let piped = run(project.command_of("sh", "-c").args(["cat program.toml | \"$0\" check /dev/stdin", DST]));
    piped.expect(Exit::BadInput).prints("found a pipe");
}

#[test]
fn a_new_crate_says_how_to_plug_programs_in() {
    let project = project();
    assert_refused(run(&mut project.command_of(example("first_store"), "sweep program.toml")), "plug_in");
}
