//! Tests of delegation. The `dst` of a clone cannot run programs. For a command that needs them, it builds
//! `dst-programs` with Cargo and passes the command on.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;

const DST: &str = env!("CARGO_BIN_EXE_dst");

/// A directory with two scenarios. `native.toml` has a warning, and is read before `program.toml` causes a delegation.
fn project() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let native = "system.name = 'kv'\nfault = [{ at = '1s', for = '1s', do.crash_restart = 'server-0' }]";
    let program = "[system]\nname = 'programs'\n\
                   roles.client = { command = 'sh', args = ['-c', 'echo hello; exit 3'], history.model = 'none' }";
    fs::write(directory.path().join("native.toml"), native).unwrap();
    fs::write(directory.path().join("program.toml"), program).unwrap();
    directory
}

fn command(program: impl AsRef<Path>, project: &TempDir, line: &str) -> Command {
    let mut command = Command::new(program.as_ref());
    command.current_dir(project).args(line.split(' '));
    command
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
        let delegated = command(DST, &project, line).output().unwrap();
        let direct = command(env!("CARGO_BIN_EXE_dst-programs"), &project, line).output().unwrap();
        let printed = String::from_utf8_lossy(&delegated.stdout);
        assert!(printed.contains(shown), "{line}: {delegated:?}");
        assert_eq!(printed, String::from_utf8_lossy(&direct.stdout), "{line}");
        assert_eq!(delegated.status, direct.status, "{line}");
    }
}

#[track_caller]
fn assert_refused(output: &Output, help: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("needs programs") && error.contains(help), "{error}");
}

#[test]
fn a_failed_build_affects_only_the_commands_that_need_programs() {
    let project = project();
    // Cargo refuses this value before it builds anything.
    let without_cargo = |line| command(DST, &project, line).env("CARGO_BUILD_JOBS", "0").output().unwrap();
    for line in ["check native.toml", "list", "test --help"] {
        assert!(without_cargo(line).status.success(), "{line}");
    }
    for line in ["sweep program.toml", "test -- /bin/true", "maelstrom --bin /bin/true"] {
        assert_refused(&without_cargo(line), "cargo build --bin dst-programs");
    }
}

/// With uncommitted changes, only the executable that has begun a sweep may continue it.
#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_of_programs_is_resumed_and_merged_by_the_same_executable() {
    let project = project();

    // Run the first of two shards, and leave the second to `resume`.
    command(DST, &project, "sweep program.toml --seeds 2 --shard slice:1/2 --results results").output().unwrap();
    let sweep = fs::read_dir(project.path().join("results/sweeps")).unwrap().next().unwrap().unwrap().path();

    // Each command is refused if Cargo fails, as it does with zero jobs, which shows that the command is delegated.
    // Otherwise it reports the failure of the scenario's program, with the exit code 1.
    for line in [&format!("resume {} 2", sweep.display()), "merge results"] {
        assert_refused(&command(DST, &project, line).env("CARGO_BUILD_JOBS", "0").output().unwrap(), "this sweep");
        let output = command(DST, &project, line).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
    }
}

/// The first `dst` has consumed the pipe, so `dst-programs` could not read the scenario again.
#[test]
fn a_scenario_from_a_pipe_is_not_passed_on() {
    let project = project();
    let output =
        command("sh", &project, "-c").args(["cat program.toml | \"$0\" check /dev/stdin", DST]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stdout).contains("found a pipe"), "{output:?}");
}

#[test]
fn a_new_crate_says_how_to_plug_programs_in() {
    let new_crate = Path::new(DST).with_file_name("examples/first_lock");
    let project = project();
    assert_refused(&command(new_crate, &project, "sweep program.toml").output().unwrap(), "plug_in");
}
