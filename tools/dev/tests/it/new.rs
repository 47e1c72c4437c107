//! Tests of `dst new`, which writes scenarios, copies of presets, workflows and new crates.

use std::fs;
use std::path::Path;
use std::process::Command;

use regex_lite::Regex;
use seedbed::Scenario;
use seedbed::scenario::{Draft, Source};
use seedbed_tools::presets;
use serde_json::Value;

// Exit codes of `dst`.
const PASSED: i32 = 0;
const BAD_INPUT: i32 = 2;

/// Runs a command in a directory, asserts its exit code, and returns its standard output and standard error.
#[track_caller]
fn dst(directory: &Path, line: &str, code: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dst-programs"));
    let output = command.current_dir(directory).args(line.split_whitespace()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let out = text(output.stdout);
    let err = text(output.stderr);
    assert_eq!(output.status.code(), Some(code), "{line}\n{out}\n{err}");
    out + &err
}

/// The names of the example systems.
fn systems() -> Vec<String> {
    let listing: Value = serde_json::from_str(&dst(Path::new("."), "list --json", PASSED)).unwrap();
    let systems = listing["systems"].as_array().unwrap();
    assert!(!systems.is_empty());
    let names = systems.iter().map(|system| system["name"].as_str().unwrap().to_owned());
    // The list ends with the built-in systems, from `programs` on, which need an executable.
    names.take_while(|name| name != "programs").collect()
}

#[test]
fn a_new_scenario_for_a_command_is_short_and_runs_that_command() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    for client in ["connect", "redis", "http", "cat"] {
        dst(directory, &format!("new scenario programs {client} --port 80 --client {client} -- sleep 5"), PASSED);
        let text = fs::read_to_string(directory.join(format!("scenarios/programs/{client}.toml"))).unwrap();
        assert!(text.lines().count() <= 30, "{text}");
    }
    assert_eq!(dst(directory, "check --deny-warnings", PASSED), "4 scenarios: all right\n");

    // `sleep` exits without ever listening, which shows that the scenario has run it.
    let replayed = dst(directory, "replay scenarios/programs/redis.toml 1", BAD_INPUT);
    assert!(replayed.contains("did not start"), "{replayed}");
    assert!(replayed.contains("program:sleep:exit-0"), "{replayed}");

    assert!(dst(directory, "new scenario programs none", BAD_INPUT).contains("expected the command of a server"));
    assert!(dst(directory, "new scenario programs none -- sleep", BAD_INPUT).contains("expected the port"));
    assert!(dst(directory, "new scenario c.json none --port 80 -- true", BAD_INPUT).contains("remove --port"));
    assert!(dst(directory, "new scenario kv one --port 80 -- sleep", BAD_INPUT).contains("does not take a command"));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_scenario_for_a_preset_is_short_and_names_the_packages_if_the_server_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    let help = dst(directory.path(), "new scenario --help", PASSED);
    assert!(presets().names().count() >= 9);

    for preset in presets().names() {
        assert!(help.contains(preset));
        assert!(
            dst(directory.path(), &format!("new scenario {preset} first"), PASSED).contains("first.toml --for 2m\n")
        );
        let text = fs::read_to_string(directory.path().join(format!("scenarios/{preset}/first.toml"))).unwrap();
        assert!(text.lines().count() <= 18, "{text}");
        assert!(text.starts_with("extends = "), "{text}");
        assert!(text.contains("\ndate = "), "{text}");

        // Add a role whose command is missing on every host. `check` looks for commands only in a scenario that has no
        // other error, so this message also shows that the new scenario is valid.
        let missing = format!("extends = 'scenarios/{preset}/first.toml'\nsystem.roles.other.command = '/missing'");
        fs::write(directory.path().join("missing.toml"), missing).unwrap();
        let error = dst(directory.path(), "check missing.toml", BAD_INPUT);
        assert!(error.contains("install the packages of the scenario: "), "{error}");
        assert!(error.contains("missing.toml:2"), "{error}");
    }

    assert!(dst(directory.path(), "new scenario etdc first", BAD_INPUT).contains("`etcd`"));
}

#[test]
fn the_copy_of_a_preset_is_the_same_scenario_and_replaces_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let composed = |extends: &str| {
        let source = Source::new("s.toml", &format!("extends = '{extends}'"));
        let draft = Draft::compose(source, directory.path(), presets());
        Scenario::of(&draft).unwrap().source().parse::<toml::Table>().unwrap()
    };
    for preset in presets().names() {
        dst(directory.path(), &format!("new preset {preset}"), PASSED);
        assert_eq!(composed(&format!("presets/{preset}/{preset}.toml")), composed(preset));
    }

    assert!(dst(directory.path(), "new preset etcd", BAD_INPUT).contains("`presets/etcd` already exists"));
    assert!(dst(directory.path(), "new preset etdc", BAD_INPUT).contains("did you mean `etcd`?"));
}

#[test]
fn the_examples_of_the_reference_that_extend_a_preset_are_valid() {
    let page = fs::read_to_string(crate::root().join("tools/book/reference/scenarios/format.md")).unwrap();
    let examples = Vec::from_iter(page.split("```").filter_map(|block| block.strip_prefix("toml\nextends")));
    assert!(!examples.is_empty());
    for example in examples {
        let draft = Draft::compose(Source::new("s.toml", &format!("extends{example}")), Path::new(""), presets());
        Scenario::of(&draft).unwrap_or_else(|error| panic!("{error}"));
    }
}

#[test]
fn a_new_scenario_passes_and_its_fault_happens_in_each_row() {
    for system in seeds::rows(systems(), 5) {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let path = format!("scenarios/{system}/first.toml");
        let printed = dst(directory, &format!("new scenario {system} first --no-swarm"), PASSED);
        for next in ["check", "replay", "sweep"] {
            assert!(printed.contains(&format!("cargo dst {next} {path}")), "{printed}");
        }
        assert_eq!(dst(directory, &format!("check {path} --deny-warnings"), PASSED), "1 scenario: all right\n");

        let seeds = seeds::sample(1, 10);
        let runs = seeds.end - seeds.start;
        let swept = dst(directory, &format!("sweep {path} --seeds {seeds:?} --strict --json"), PASSED);
        // On a slow host, lines about its progress follow.
        let summary = swept.lines().rfind(|line| line.starts_with('{')).unwrap();
        let summary: Value = serde_json::from_str(summary).unwrap();
        assert_eq!(summary["passed"], runs, "{swept}");
        assert!(summary["counters"]["crash"].as_u64().unwrap() >= runs, "{swept}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_installed_dst_writes_checks_and_sweeps_a_swarm_of_each_system() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    for system in systems() {
        dst(directory, &format!("new scenario {system} plain"), PASSED);
    }
    assert!(fs::read_to_string(directory.join("scenarios/kv/plain.toml")).unwrap().contains("\n[swarm]\n"));

    // Start it through `PATH`, as an installed command is.
    let path = Path::new(env!("CARGO_BIN_EXE_dst")).parent().unwrap();
    let checked =
        Command::new("dst").env("PATH", path).current_dir(directory).args(["check", "--deny-warnings"]).output();
    assert!(checked.as_ref().unwrap().status.success(), "{checked:?}");

    // The swarms pass, and inject faults of each family.
    let counters = ["crash", "net.partitioned", "pause", "disk.sync_errors"];
    seeds::reach(&counters, 6, |seed| {
        let swept = dst(directory, &format!("sweep --seeds {seed}..{} --json", seed + 1), PASSED);
        counters.into_iter().filter(move |counter| swept.contains(&format!("\"{counter}\":")))
    });
    if seeds::is_search() {
        dst(directory, &format!("sweep --seeds {:?} --strict", seeds::sample(0, 20)), PASSED);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_keys_that_a_new_scenario_suggests_in_comments_are_valid() {
    for system in systems() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        dst(directory, &format!("new scenario {system} first --no-swarm"), PASSED);
        let relative_path = format!("scenarios/{system}/first.toml");
        let path = directory.join(&relative_path);
        let text = fs::read_to_string(&path).unwrap();

        // Enable the suggested keys. Unlike prose, they have no space after their `#`.
        let suggestion = Regex::new(r"(?m)^#([^ \n]|$)").unwrap();
        assert!(suggestion.find_iter(&text).count() > 8, "{text}");
        fs::write(&path, &*suggestion.replace_all(&text, "$1")).unwrap();
        assert_eq!(
            dst(directory, &format!("check {relative_path} --deny-warnings"), PASSED),
            "1 scenario: all right\n"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_shipped_scenarios_have_no_warnings() {
    let root = crate::root();
    assert!(dst(root, "check --deny-warnings", PASSED).ends_with("scenarios: all right\n"));
}

#[test]
fn a_new_scenario_replaces_nothing_and_needs_a_valid_name() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    dst(directory, "new scenario primary_backup first", PASSED);
    let path = directory.join("scenarios/primary_backup/first.toml");
    fs::write(&path, "mine").unwrap();
    for name in ["first", "first.toml"] {
        assert!(dst(directory, &format!("new scenario primary_backup {name}"), BAD_INPUT).contains("already exists"));
    }
    assert_eq!(fs::read_to_string(&path).unwrap(), "mine");

    for name in ["../x", "a/b", ".hidden", ".toml", "x\\y"] {
        assert!(
            dst(directory, &format!("new scenario primary_backup {name}"), BAD_INPUT)
                .contains("not a valid scenario name")
        );
    }
    let printed = dst(directory, "new scenario primary_backop x", BAD_INPUT);
    assert!(printed.contains("unknown system `primary_backop`"), "{printed}");
    assert!(printed.contains("did you mean `primary_backup`?"), "{printed}");
    let files = fs::read_dir(directory.join("scenarios/primary_backup")).unwrap().count();
    assert_eq!(files, 1, "nothing is left lying around");
}

#[test]
fn new_workflows_need_programs_and_a_source_of_dst_and_replace_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let new = "new workflows --git https://example.com/seedbed.git";
    assert!(dst(directory, new, BAD_INPUT).contains("there is no directory `scenarios`"));
    dst(directory, "new scenario kv first", PASSED);
    assert!(dst(directory, new, BAD_INPUT).contains("found only native systems"));
    dst(directory, "new scenario etcd first", PASSED);
    assert!(dst(directory, "new workflows --git example.com:seedbed", BAD_INPUT).contains("expected the URL"));
    assert!(!directory.join(".github").exists());

    dst(directory, new, PASSED);
    let [pull_request, nightly] =
        ["pull-request", "nightly"].map(|name| directory.join(format!(".github/workflows/seedbed-{name}.yml")));
    assert!(fs::read_to_string(nightly).unwrap().contains("install: --git https://example.com/seedbed.git\n"));

    // The workflows for tests can be added, and share the reusable one.
    assert!(dst(directory, &format!("{new} --tests"), BAD_INPUT).contains("expected a Cargo.toml or a go.mod"));
    fs::write(directory.join("Cargo.toml"), "").unwrap();
    assert_eq!(dst(directory, &format!("{new} --tests"), PASSED).matches("wrote ").count(), 2);

    // If one of the two files exists, neither is written.
    fs::remove_file(&pull_request).unwrap();
    assert!(dst(directory, new, BAD_INPUT).contains("seedbed-nightly.yml` already exists"));
    assert!(!pull_request.exists(), "nothing half-written");
}

/// Runs a command of the template of `dst new system`, which `cargo test` builds as an example of this crate.
fn first_lock(line: &str) -> (Option<i32>, String) {
    let program = Path::new(env!("CARGO_BIN_EXE_dst")).with_file_name("examples/first_lock");
    let directory = crate::root().join("tools/dst/template");
    let output = Command::new(program).current_dir(directory).args(line.split(' ')).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_system_of_a_new_crate_passes_and_its_planted_bug_is_found() {
    assert_eq!(first_lock("check --deny-warnings scenarios"), (Some(0), "2 scenarios: all right\n".to_owned()));
    let (code, out) = first_lock("sweep --seeds 50 --strict");
    assert_eq!(code, Some(0), "{out}");
    let (code, out) = first_lock("sweep --seeds 20 --planted first_lock.token-in-memory");
    assert_eq!(code, Some(1), "{out}");
    assert!(out.contains("first_lock.token-in-memory  FOUND after 1 seed"), "{out}");
}

/// The crate gets the lock file of this workspace, so it needs no network.
#[test]
#[ignore = "checks all dependencies again: `.ci/run template`"]
fn a_new_crate_compiles() {
    let directory = tempfile::tempdir().unwrap();
    let printed = dst(directory.path(), "new system my_lock", PASSED);
    let crate_directory = directory.path().join("my_lock");
    assert!(printed.contains("wrote my_lock"), "{printed}");
    assert!(printed.contains("--planted my_lock.token-in-memory"), "{printed}");

    let target = Path::new(env!("CARGO_BIN_EXE_dst")).ancestors().nth(2).unwrap();
    let checked = Command::new(env!("CARGO"))
        .args(["check", "--all-targets", "--offline", "--quiet"])
        .current_dir(&crate_directory)
        .env("CARGO_TARGET_DIR", target)
        .env_remove("RUSTFLAGS")
        .output()
        .unwrap();
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    assert_eq!(String::from_utf8_lossy(&checked.stderr), "", "there is no warning");

    // A native system does not depend on the crates for programs.
    let locked = fs::read_to_string(crate_directory.join("Cargo.lock")).unwrap();
    assert!(["seedbed-loader", "seedbed-linux", "seedbed-programs"].iter().all(|name| !locked.contains(name)));

    // The template's name is replaced everywhere.
    assert!(crate_directory.join("scenarios/my_lock/swarm.toml").exists());
    let text = fs::read_to_string(crate_directory.join("src/main.rs")).unwrap();
    assert!(text.contains("struct MyLock;"));
    assert!(!text.contains("first_lock"));
    assert!(!text.contains("FirstLock"));
}

#[test]
fn an_installed_dst_refers_to_cargo_in_the_crate_of_a_new_system() {
    let directory = tempfile::tempdir().unwrap();
    dst(directory.path(), "new system my_lock", PASSED);
    let printed = dst(&directory.path().join("my_lock"), "sweep", BAD_INPUT);
    assert!(printed.contains("run `cargo dst` in place of `dst`"), "{printed}");
}

#[test]
fn a_new_system_replaces_nothing_and_needs_a_valid_crate_name() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    fs::create_dir(directory.join("there")).unwrap();
    assert!(dst(directory, "new system there", BAD_INPUT).contains("`there` already exists"));
    for name in ["My", "self", "a-b", "../x"] {
        assert!(dst(directory, &format!("new system {name}"), BAD_INPUT).contains("is not a valid system name"));
    }
    let printed = dst(directory, "new system lock --source .", BAD_INPUT);
    assert!(printed.contains("expected the source of Seedbed in `.`"), "{printed}");
    let printed = dst(directory, "new system lock --git git@example.com:seedbed.git", BAD_INPUT);
    assert!(printed.contains("expected the URL of a git repository"), "{printed}");
    assert_eq!(fs::read_dir(directory).unwrap().count(), 1, "nothing half-written");

    dst(directory, "new system lock --into deep/er", PASSED);
    assert!(directory.join("deep/er/scenarios/lock/swarm.toml").exists());
}

#[test]
fn a_new_system_has_the_harness_from_a_directory_or_from_git() {
    let directory = tempfile::tempdir().unwrap();
    let dependencies = |name: &str, flags: &str| {
        dst(directory.path(), &format!("new system {name} {flags}"), PASSED);
        let text = fs::read_to_string(directory.path().join(name).join("Cargo.toml")).unwrap();
        assert_eq!(text.contains("path ="), flags.is_empty(), "{text}");
        text.parse::<toml::Table>().unwrap().remove("dependencies").unwrap()
    };
    assert_eq!(dependencies("here", "")["seedbed"]["path"].as_str(), crate::root().join("sim/seedbed").to_str());
    assert!(directory.path().join("here/Cargo.lock").exists());
    let url = "https://example.com/first_lock.git";
    assert_eq!(dependencies("anywhere", &format!("--git {url}"))["seedbed"]["git"].as_str(), Some(url));
}

#[test]
fn an_installed_dst_uses_the_source_of_its_archive() {
    let prefix = tempfile::tempdir().unwrap();
    let prefix = prefix.path().canonicalize().unwrap();

    // Recreate the layout of the release archive.
    let bin = prefix.join("bin");
    let source = prefix.join("share/seedbed/source/sim/seedbed");
    fs::create_dir_all(&bin).unwrap();
    fs::create_dir_all(&source).unwrap();
    fs::copy(crate::root().join("sim/seedbed/Cargo.toml"), source.join("Cargo.toml")).unwrap();

    // Copy the executable in another process. If this one had it open for writing while a parallel test forks, the
    // child would inherit the descriptor, and starting the copy would fail with ETXTBSY.
    assert!(Command::new("cp").arg(env!("CARGO_BIN_EXE_dst")).arg(&bin).status().unwrap().success());

    let mut dst = Command::new("dst");
    let output =
        dst.env_clear().env("PATH", bin).current_dir(&prefix).args(["new", "system", "mine"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("cargo dst sweep"), "{output:?}");
    let manifest: toml::Table = fs::read_to_string(prefix.join("mine/Cargo.toml")).unwrap().parse().unwrap();
    assert_eq!(manifest["dependencies"]["seedbed"]["path"].as_str(), source.to_str());
}
