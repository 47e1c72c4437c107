//! Tests of delegation. `cargo dst` has only `kv`. For a command that needs another system or programs, it builds
//! `dst-systems` or `dst-programs` with Cargo, and passes the command on.

use std::fs;

use e2e::{Ended, Exit, Project, example, run};

use crate::{CARGO_DST, DST, DST_PROGRAMS, in_repository, root};

/// A project with three scenarios. `kv.toml` has a warning, and is read before the others cause a delegation.
fn project() -> Project {
    let project = Project::new(CARGO_DST);
    let kv = "system.name = 'kv'\nfault = [{ at = '1s', for = '1s', do.crash_restart = 'server-0' }]";
    let program = "[system]\nname = 'programs'\n\
                   roles.client = { command = 'sh', args = ['-c', 'echo hello; exit 3'], history.model = 'none' }";
    project.write("kv.toml", kv);
    project.write("lock.toml", "system.name = 'lock'");
    project.write("program.toml", program);
    project
}

/// Cargo refuses this value before it builds anything.
fn without_cargo(project: &Project, line: &str) -> Ended {
    run(project.command(line).env("CARGO_BUILD_JOBS", "0"))
}

#[test]
fn a_delegated_command_has_the_same_output_and_exit_code() {
    let project = project();
    for (line, delegate, exit) in [
        ("check kv.toml lock.toml --json", DST, Exit::Passed),
        ("replay lock.toml 0 --json --planted lock.anyone-releases", DST, Exit::Passed),
        ("list", DST, Exit::Passed),
        ("list kv.toml --json", DST, Exit::Passed),
        ("check . --json", DST_PROGRAMS, Exit::Passed),
        ("replay program.toml 0 --kind log", DST_PROGRAMS, Exit::BugFound),
        ("list programs", DST_PROGRAMS, Exit::Passed),
        ("schema", DST_PROGRAMS, Exit::Passed),
    ] {
        let delegated = project.dst(line).expect(exit);
        let direct = run(&mut project.command_of(delegate, line)).expect(exit);
        assert!(!delegated.out.is_empty(), "{line}");
        assert_eq!(delegated.out, direct.out, "{line}");
    }
}

#[test]
fn a_failed_build_affects_only_the_commands_that_need_it() {
    let project = project();
    for line in ["check kv.toml", "sweep kv.toml --seeds 1", "list kv", "list kv.toml", "new scenario kv a", "--help"] {
        without_cargo(&project, line).expect(Exit::Passed);
    }
    for line in ["sweep lock.toml", "list", "list lock", "new scenario lock a", "compare kv.toml --with ring"] {
        without_cargo(&project, line).expect(Exit::BadInput).mentions(&["--bin dst-systems"]);
    }
    for line in ["sweep program.toml", "test -- /bin/true", "help test", "maelstrom --bin /bin/true"] {
        without_cargo(&project, line).expect(Exit::BadInput).mentions(&["--bin dst-programs"]);
    }
}

#[test]
fn a_misspelt_name_is_refused_without_a_build() {
    let project = project();
    project.write("typo.toml", "system.name = 'shardvk'");
    for (line, meant) in [
        ("sweep kv.toml --planted rsm.execute-again", "`rsm.executes-again`"),
        ("replay kv.toml 0 --planted rsm.execute-again", "`rsm.executes-again`"),
        ("sweep typo.toml", "`shardkv`"),
        ("list shardvk", "`shardkv`"),
        ("new scenario shardvk a", "`shardkv`"),
    ] {
        without_cargo(&project, line).expect(Exit::BadInput).mentions(&[meant]);
    }
}

#[test]
fn the_first_command_of_the_readme_needs_only_kv_and_names_the_sweep_of_all_systems() {
    let readme = in_repository().read("README.md");
    let first = readme.lines().find_map(|line| line.strip_prefix("cargo dst ")).unwrap();
    let (scenarios, _) = first.split_once(" --for ").unwrap();
    // Two of its scenarios stand for all.
    let line = format!("{scenarios}/calm.toml scenarios/kv/crash.toml --seeds 1");
    let swept = without_cargo(&Project::at(root(), CARGO_DST), &line).expect(Exit::Passed);
    let suggested = swept.out.lines().find(|line| line.trim_start().starts_with("cargo dst ")).unwrap();
    assert!(readme.contains(&format!("\n$ {}\n", suggested.trim())), "{swept}");
}

/// With uncommitted changes, only the executable that has begun a sweep may continue it.
#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_is_resumed_and_merged_by_the_executable_that_has_begun_it() {
    for (scenario, exit) in [("lock.toml", Exit::Passed), ("program.toml", Exit::BugFound)] {
        let project = project();

        // Run the first of two shards, and leave the second to `resume`.
        project.dst(&format!("sweep {scenario} --seeds 2 --shard slice:1/2 --results results"));
        let sweep = fs::read_dir(project.path("results/sweeps")).unwrap().next().unwrap().unwrap().path();

        // Each command is refused if Cargo fails, which shows that it is delegated.
        for line in [&format!("resume {} 2", sweep.display()), "merge results"] {
            without_cargo(&project, line).expect(Exit::BadInput).mentions(&["cargo build --bin"]);
            project.dst(line).expect(exit);
        }
    }
}

/// A pipe can be read only once. `dst-systems` gets it untouched, and so `dst-programs` cannot.
#[test]
fn a_scenario_from_a_pipe_may_be_of_any_native_system() {
    let project = project();
    let check = |file: &str| {
        let script = format!("cat {file} | \"$0\" check /dev/stdin");
        run(project.command_of("sh", "-c").args([&script, CARGO_DST]))
    };
    check("lock.toml").expect(Exit::Passed);
    check("program.toml").expect(Exit::BadInput).prints("found a pipe");
}

#[test]
fn a_new_crate_says_how_to_plug_programs_in() {
    let project = project();
    let swept = run(&mut project.command_of(example("first_store"), "sweep program.toml"));
    swept.expect(Exit::BadInput).mentions(&["plug_in"]);
}
