//! `dst new` for the systems of this workspace, each in a directory of its own.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use seedbed::Scenario;
use seedbed::scenario::{Draft, Source};
use seedbed_tools::presets;
use serde_json::Value;

fn dst(directory: &Path, line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_dst-programs"))
        .current_dir(directory)
        .args(line.split_whitespace())
        .output()
        .unwrap()
}

/// What was printed, if it ended with that code.
#[track_caller]
fn ended(directory: &Path, line: &str, code: i32) -> String {
    let output = dst(directory, line);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let out = text(output.stdout);
    let err = text(output.stderr);
    assert_eq!(output.status.code(), Some(code), "{line}\n{out}\n{err}");
    out + &err
}

fn systems() -> Vec<String> {
    let listing: Value = serde_json::from_str(&ended(Path::new("."), "list --json", 0)).unwrap();
    let systems = listing["systems"].as_array().unwrap();
    assert!(!systems.is_empty());
    let names = systems.iter().map(|system| system["name"].as_str().unwrap().to_owned());
    // The built-in systems need an executable.
    names.take_while(|name| name != "programs").collect()
}

#[test]
fn a_new_scenario_for_a_command_is_short_and_runs_that_command() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    for client in ["connect", "redis", "http", "cat"] {
        ended(directory, &format!("new scenario programs {client} --port 80 --client {client} -- sleep 5"), 0);
        let text = fs::read_to_string(directory.join(format!("scenarios/programs/{client}.toml"))).unwrap();
        assert!(text.lines().count() <= 30, "{text}");
    }
    assert_eq!(ended(directory, "check --deny-warnings", 0), "4 scenarios: all right\n");
    let replayed = ended(directory, "replay scenarios/programs/redis.toml 1", 2);
    assert!(replayed.contains("did not start") && replayed.contains("program:sleep:exit-0"), "{replayed}");
    assert!(ended(directory, "new scenario programs none", 2).contains("expected the command of a server"));
    assert!(ended(directory, "new scenario kv one --port 80 -- sleep", 2).contains("does not take a command"));
}

#[test]
fn a_scenario_for_a_preset_is_short_and_names_the_packages_if_the_server_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    let help = ended(directory.path(), "new scenario --help", 0);
    assert!(presets().names().count() >= 9);
    for preset in presets().names() {
        assert!(help.contains(preset));
        assert!(ended(directory.path(), &format!("new scenario {preset} first"), 0).contains("first.toml --for 2m\n"));
        let text = fs::read_to_string(directory.path().join(format!("scenarios/{preset}/first.toml"))).unwrap();
        assert!(text.lines().count() <= 15 && text.starts_with("extends = ") && text.contains("\ndate = "), "{text}");
        // Commands and mounts are looked for only in a scenario that has no other error.
        let missing = format!("extends = 'scenarios/{preset}/first.toml'\nsystem.roles.other.command = '/missing'");
        fs::write(directory.path().join("missing.toml"), missing).unwrap();
        let error = ended(directory.path(), "check missing.toml", 2);
        assert!(
            error.contains("install the packages of the scenario: ") && error.contains("missing.toml:2"),
            "{error}"
        );
    }
    assert!(ended(directory.path(), "new scenario etdc first", 2).contains("`etcd`"));
}

#[test]
fn the_copy_of_a_preset_is_the_same_scenario_and_replaces_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let whole = |extends: &str| {
        let source = Source::new("s.toml", &format!("extends = '{extends}'"));
        let draft = Draft::compose(source, directory.path(), presets());
        Scenario::of(&draft).unwrap().source().parse::<toml::Table>().unwrap()
    };
    for preset in presets().names() {
        ended(directory.path(), &format!("new preset {preset}"), 0);
        assert_eq!(whole(&format!("presets/{preset}/{preset}.toml")), whole(preset));
    }
    assert!(ended(directory.path(), "new preset etcd", 2).contains("`presets/etcd` already exists"));
    assert!(ended(directory.path(), "new preset etdc", 2).contains("did you mean `etcd`?"));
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
        let said = ended(directory, &format!("new scenario {system} first --no-swarm"), 0);
        for next in ["check", "replay", "sweep"] {
            assert!(said.contains(&format!("cargo dst {next} {path}")), "{said}");
        }
        assert_eq!(ended(directory, &format!("check {path} --deny-warnings"), 0), "1 scenario: all right\n");
        let seeds = seeds::sample(1, 10);
        let runs = seeds.end - seeds.start;
        let swept = ended(directory, &format!("sweep {path} --seeds {seeds:?} --strict --json"), 0);
        // On a slow host, lines about its progress follow.
        let summary = swept.lines().rfind(|line| line.starts_with('{')).unwrap();
        let summary: Value = serde_json::from_str(summary).unwrap();
        assert_eq!(summary["passed"], runs, "{swept}");
        assert!(summary["counters"]["crash"].as_u64().unwrap() >= runs, "{swept}");
    }
}

#[test]
fn an_installed_dst_writes_checks_and_sweeps_a_swarm_of_each_system() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    systems().iter().for_each(|system| drop(ended(directory, &format!("new scenario {system} plain"), 0)));
    assert!(fs::read_to_string(directory.join("scenarios/kv/plain.toml")).unwrap().contains("\n[swarm]\n"));
    let path = Path::new(env!("CARGO_BIN_EXE_dst")).parent().unwrap();
    let checked =
        Command::new("dst").env("PATH", path).current_dir(directory).args(["check", "--deny-warnings"]).output();
    assert!(checked.as_ref().unwrap().status.success(), "{checked:?}");
    let counters = ["crash", "net.partitioned", "pause", "disk.sync_errors"];
    seeds::reach(&counters, 6, |seed| {
        let swept = ended(directory, &format!("sweep --seeds {seed}..{} --json", seed + 1), 0);
        counters.into_iter().filter(move |counter| swept.contains(&format!("\"{counter}\":")))
    });
    if seeds::is_search() {
        ended(directory, &format!("sweep --seeds {:?} --strict", seeds::sample(0, 20)), 0);
    }
}

#[test]
fn the_ideas_in_its_comments_are_right_too() {
    for system in systems() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        ended(directory, &format!("new scenario {system} first --no-swarm"), 0);
        let named = format!("scenarios/{system}/first.toml");
        let path = directory.join(&named);
        let text = fs::read_to_string(&path).unwrap();
        let is_toml = |line: &str| line.strip_prefix('#').is_some_and(|rest| !rest.starts_with(' '));
        assert!(text.lines().filter(|line| is_toml(line)).count() > 8, "{text}");
        let all: String = text
            .lines()
            .map(|line| if is_toml(line) { &line[1..] } else { line })
            .flat_map(|line| [line, "\n"])
            .collect();
        fs::write(&path, all).unwrap();
        assert_eq!(ended(directory, &format!("check {named} --deny-warnings"), 0), "1 scenario: all right\n");
    }
}

#[test]
fn the_shipped_scenarios_have_no_warnings() {
    let root = crate::root();
    assert!(ended(root, "check --deny-warnings", 0).ends_with("scenarios: all right\n"));
}

#[test]
fn it_replaces_nothing_and_writes_nowhere_else() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    ended(directory, "new scenario primary_backup first", 0);
    let path = directory.join("scenarios/primary_backup/first.toml");
    fs::write(&path, "mine").unwrap();
    for name in ["first", "first.toml"] {
        assert!(ended(directory, &format!("new scenario primary_backup {name}"), 2).contains("already exists"));
    }
    assert_eq!(fs::read_to_string(&path).unwrap(), "mine");
    for name in ["../x", "a/b", ".hidden", ".toml", "x\\y"] {
        assert!(
            ended(directory, &format!("new scenario primary_backup {name}"), 2).contains("not a valid scenario name")
        );
    }
    let said = ended(directory, "new scenario primary_backop x", 2);
    assert!(
        said.contains("unknown system `primary_backop`") && said.contains("did you mean `primary_backup`?"),
        "{said}"
    );
    let files = fs::read_dir(directory.join("scenarios/primary_backup")).unwrap().count();
    assert_eq!(files, 1, "nothing is left lying around");
}

#[test]
fn new_workflows_need_programs_and_a_source_of_dst_and_replace_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let new = "new workflows --git https://example.com/seedbed.git";
    assert!(ended(directory, new, 2).contains("there is no directory `scenarios`"));
    ended(directory, "new scenario kv first", 0);
    assert!(ended(directory, new, 2).contains("found only native systems"));
    ended(directory, "new scenario etcd first", 0);
    assert!(ended(directory, "new workflows --git example.com:seedbed", 2).contains("expected the URL"));
    assert!(!directory.join(".github").exists());

    ended(directory, new, 0);
    let [first, nightly] =
        ["pull-request", "nightly"].map(|it| directory.join(format!(".github/workflows/seedbed-{it}.yml")));
    assert!(fs::read_to_string(nightly).unwrap().contains("install: --git https://example.com/seedbed.git\n"));
    fs::remove_file(&first).unwrap();
    assert!(ended(directory, new, 2).contains("seedbed-nightly.yml` already exists"));
    assert!(!first.exists(), "nothing half-written");
}

/// What it is made from is an example of this crate, which is built with the tests.
fn first_lock(line: &str) -> (Option<i32>, String) {
    let program = Path::new(env!("CARGO_BIN_EXE_dst")).with_file_name("examples/first_lock");
    let directory = crate::root().join("tools/dst/template");
    let output = Command::new(program).current_dir(directory).args(line.split(' ')).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_system_of_a_new_crate_holds_and_its_planted_bug_is_found() {
    assert_eq!(first_lock("check --deny-warnings scenarios"), (Some(0), "2 scenarios: all right\n".to_owned()));
    let (code, out) = first_lock("sweep --seeds 50 --strict");
    assert_eq!(code, Some(0), "{out}");
    let (code, out) = first_lock("sweep --seeds 20 --planted first_lock.token-in-memory");
    assert!(code == Some(1) && out.contains("first_lock.token-in-memory  FOUND after 1 seed"), "{out}");
}

/// The crate gets the lock file of this workspace, so it needs no network.
#[test]
#[ignore = "checks all dependencies again: `.ci/run template`"]
fn a_new_crate_compiles() {
    let directory = tempfile::tempdir().unwrap();
    let said = ended(directory.path(), "new system my_lock", 0);
    let crate_directory = directory.path().join("my_lock");
    assert!(said.contains("wrote my_lock") && said.contains("--planted my_lock.token-in-memory"), "{said}");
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
    let locked = fs::read_to_string(crate_directory.join("Cargo.lock")).unwrap();
    assert!(["seedbed-loader", "seedbed-linux", "seedbed-programs"].iter().all(|name| !locked.contains(name)));
    assert!(crate_directory.join("scenarios/my_lock/swarm.toml").exists());
    let text = fs::read_to_string(crate_directory.join("src/main.rs")).unwrap();
    assert!(text.contains("struct MyLock;") && !text.contains("first_lock") && !text.contains("FirstLock"));
}

#[test]
fn a_new_system_replaces_nothing_and_has_a_name_of_a_crate() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    fs::create_dir(directory.join("there")).unwrap();
    assert!(ended(directory, "new system there", 2).contains("`there` already exists"));
    for name in ["My", "self", "a-b", "../x"] {
        assert!(ended(directory, &format!("new system {name}"), 2).contains("is not a valid system name"));
    }
    let said = ended(directory, "new system lock --source .", 2);
    assert!(said.contains("expected the source of Seedbed in `.`"), "{said}");
    let said = ended(directory, "new system lock --git git@example.com:seedbed.git", 2);
    assert!(said.contains("expected the URL of a git repository"), "{said}");
    assert_eq!(fs::read_dir(directory).unwrap().count(), 1, "nothing half-written");
    ended(directory, "new system lock --into deep/er", 0);
    assert!(directory.join("deep/er/scenarios/lock/swarm.toml").exists());
}

#[test]
fn a_new_system_has_the_harness_from_a_directory_or_from_git() {
    let directory = tempfile::tempdir().unwrap();
    let dependencies = |name: &str, flags: &str| {
        ended(directory.path(), &format!("new system {name} {flags}"), 0);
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
    let bin = prefix.join("bin");
    let source = prefix.join("share/seedbed/source/sim/seedbed");
    [&bin, &source].iter().for_each(|directory| fs::create_dir_all(directory).unwrap());
    fs::copy(crate::root().join("sim/seedbed/Cargo.toml"), source.join("Cargo.toml")).unwrap();
    // Another process copies the file, because a test that forks meanwhile would inherit a descriptor that writes it.
    assert!(Command::new("cp").arg(env!("CARGO_BIN_EXE_dst")).arg(&bin).status().unwrap().success());
    let mut dst = Command::new("dst");
    let output =
        dst.env_clear().env("PATH", bin).current_dir(&prefix).args(["new", "system", "mine"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("cargo dst sweep"), "{output:?}");
    let manifest: toml::Table = fs::read_to_string(prefix.join("mine/Cargo.toml")).unwrap().parse().unwrap();
    assert_eq!(manifest["dependencies"]["seedbed"]["path"].as_str(), source.to_str());
}
