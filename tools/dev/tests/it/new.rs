//! Tests of `dst new`, which writes scenarios, copies of presets, workflows and new crates. [`crate::one_build`] builds
//! such a crate.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::{Exit, Project, example, run};
use regex_lite::Regex;
use seedbed::Scenario;
use seedbed::scenario::{Draft, Source};
use seedbed_tools::presets;
use serde_json::json;

use crate::{DST, DST_PROGRAMS, root};

/// The names of the example systems.
fn systems() -> Vec<String> {
    crate::systems::all().iter().map(|system| system.description().name).collect()
}

#[test]
fn a_new_scenario_for_a_command_is_short_and_runs_that_command() {
    let project = Project::new(DST_PROGRAMS);
    for client in ["connect", "redis", "http", "cat"] {
        project
            .dst(&format!("new scenario programs {client} --port 80 --client {client} -- sleep 5"))
            .expect(Exit::Passed);
        let text = project.read(format!("scenarios/programs/{client}.toml"));
        assert!(text.lines().count() <= 30, "{text}");
    }
    project.dst("check --deny-warnings --json").expect(Exit::Passed).expect_json(json!({ "scenarios": 4 }));

    // `sleep` exits without ever listening, which shows that the scenario has run it.
    let replayed = project.dst("replay scenarios/programs/redis.toml 1").expect(Exit::BadInput);
    replayed.mentions(&["did not start", "program:sleep:exit-0"]);

    for (line, problem) in [
        ("programs none", "expected the command of a server"),
        ("programs none -- sleep", "expected the port"),
        ("c.json none --port 80 -- true", "remove --port"),
        ("kv one --port 80 -- sleep", "does not take a command"),
    ] {
        project.dst(&format!("new scenario {line}")).expect(Exit::BadInput).says(problem);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_scenario_for_a_preset_is_short_and_names_the_packages_if_the_server_is_missing() {
    let project = Project::new(DST_PROGRAMS);
    let help = project.dst("new scenario --help").expect(Exit::Passed).out;
    assert!(presets().names().count() >= 9);

    for preset in presets().names() {
        assert!(help.contains(preset));
        project.dst(&format!("new scenario {preset} first")).expect(Exit::Passed).prints("first.toml --for 2m\n");
        let text = project.read(format!("scenarios/{preset}/first.toml"));
        assert!(text.lines().count() <= 18, "{text}");
        assert!(text.starts_with("extends = "), "{text}");
        assert!(text.contains("\ndate = "), "{text}");

        // Add a role whose command is missing on every host. `check` looks for commands only in a scenario that has no
        // other error, so this message also shows that the new scenario is valid.
        let missing = format!("extends = 'scenarios/{preset}/first.toml'\nsystem.roles.other.command = '/missing'");
        project.write("missing.toml", missing);
        let checked = project.dst("check missing.toml").expect(Exit::BadInput);
        checked.mentions(&["install the packages of the scenario: ", "missing.toml:2"]);
    }

    project.dst("new scenario etdc first").expect(Exit::BadInput).says("`etcd`");
}

#[test]
fn the_copy_of_a_preset_is_the_same_scenario_and_replaces_nothing() {
    let project = Project::new(DST_PROGRAMS);
    let composed = |extends: &str| {
        let source = Source::new("s.toml", &format!("extends = '{extends}'"));
        let draft = Draft::compose(source, project.directory(), presets());
        Scenario::of(&draft).unwrap().source().parse::<toml::Table>().unwrap()
    };
    for preset in presets().names() {
        project.dst(&format!("new preset {preset}")).expect(Exit::Passed);
        assert_eq!(composed(&format!("presets/{preset}/{preset}.toml")), composed(preset));
    }

    project.dst("new preset etcd").expect(Exit::BadInput).says("`presets/etcd` already exists");
    project.dst("new preset etdc").expect(Exit::BadInput).says("did you mean `etcd`?");
}

#[test]
fn the_examples_of_the_reference_that_extend_a_preset_are_valid() {
    let page = fs::read_to_string(root().join("tools/book/reference/scenarios/format.md")).unwrap();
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
        let project = Project::new(DST_PROGRAMS);
        let path = format!("scenarios/{system}/first.toml");
        let hints = ["check", "replay", "sweep"].map(|next| format!("cargo dst {next} {path}"));
        let written = project.dst(&format!("new scenario {system} first --no-swarm")).expect(Exit::Passed);
        written.mentions(&hints.each_ref().map(String::as_str));
        project.dst(&format!("check {path} --deny-warnings")).expect(Exit::Passed);

        let seeds = seeds::sample(1, 10);
        let runs = seeds.end - seeds.start;
        let summary =
            project.dst(&format!("sweep {path} --seeds {seeds:?} --strict --json")).expect(Exit::Passed).summary();
        assert_eq!(summary["passed"], runs, "{summary}");
        assert!(summary["counters"]["crash"].as_u64().unwrap() >= runs, "{summary}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_installed_dst_writes_checks_and_sweeps_a_swarm_of_each_system() {
    let project = Project::new(DST_PROGRAMS);
    for system in systems() {
        project.dst(&format!("new scenario {system} plain")).expect(Exit::Passed);
    }
    assert!(project.read("scenarios/kv/plain.toml").contains("\n[swarm]\n"));

    // Start it through `PATH`, as an installed command is.
    std::os::unix::fs::symlink(DST, project.path("dst")).unwrap();
    run(project.command_of("dst", "check --deny-warnings").env("PATH", project.directory())).expect(Exit::Passed);

    // The swarms pass, and inject faults of each family.
    let counters = ["crash", "net.partitioned", "pause", "disk.sync_errors"];
    seeds::reach(&counters, 6, |seed| {
        let summary = project.dst(&format!("sweep --seeds {seed}..{} --json", seed + 1)).expect(Exit::Passed).summary();
        counters.into_iter().filter(move |counter| summary["counters"].get(counter).is_some())
    });
    if seeds::is_search() {
        project.dst(&format!("sweep --seeds {:?} --strict", seeds::sample(0, 20))).expect(Exit::Passed);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_keys_that_a_new_scenario_suggests_in_comments_are_valid() {
    for system in systems() {
        let project = Project::new(DST_PROGRAMS);
        project.dst(&format!("new scenario {system} first --no-swarm")).expect(Exit::Passed);
        let path = format!("scenarios/{system}/first.toml");
        let text = project.read(&path);

        // Enable the suggested keys. Unlike prose, they have no space after their `#`.
        let suggestion = Regex::new(r"(?m)^#([^ \n]|$)").unwrap();
        assert!(suggestion.find_iter(&text).count() > 8, "{text}");
        project.write(&path, &*suggestion.replace_all(&text, "$1"));
        project.dst(&format!("check {path} --deny-warnings")).expect(Exit::Passed);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_shipped_scenarios_have_no_warnings() {
    Project::at(root(), DST_PROGRAMS).dst("check --deny-warnings").expect(Exit::Passed);
}

#[test]
fn a_new_scenario_replaces_nothing_and_needs_a_valid_name() {
    let project = Project::new(DST_PROGRAMS);
    let refused = |line: &str| project.dst(&format!("new scenario {line}")).expect(Exit::BadInput);
    project.dst("new scenario primary_backup first").expect(Exit::Passed);
    project.write("scenarios/primary_backup/first.toml", "mine");
    for name in ["first", "first.toml"] {
        refused(&format!("primary_backup {name}")).says("already exists");
    }
    assert_eq!(project.read("scenarios/primary_backup/first.toml"), "mine");

    for name in ["../x", "a/b", ".hidden", ".toml", "x\\y"] {
        refused(&format!("primary_backup {name}")).says("not a valid scenario name");
    }
    refused("primary_backop x").says("unknown system `primary_backop`").says("did you mean `primary_backup`?");
    let files = fs::read_dir(project.path("scenarios/primary_backup")).unwrap().count();
    assert_eq!(files, 1, "nothing is left lying around");
}

#[test]
fn new_workflows_need_programs_and_a_source_of_dst() {
    let project = Project::new(DST_PROGRAMS);
    let new = "new workflows --git https://example.com/seedbed.git";
    project.dst(new).expect(Exit::BadInput).says("there is no directory `scenarios`");
    project.dst("new scenario kv first").expect(Exit::Passed);
    project.dst(new).expect(Exit::BadInput).says("found only native systems");
    project.dst("new scenario etcd first").expect(Exit::Passed);
    project.dst("new workflows --git example.com:seedbed").expect(Exit::BadInput).says("expected the URL");
    assert!(!project.path(".github").exists());

    project.dst(new).expect(Exit::Passed);
    let nightly = project.read(".github/workflows/seedbed-nightly.yml");
    assert!(nightly.contains("install: --git https://example.com/seedbed.git\n"));

    // The workflows for tests can be added, and share the reusable one.
    project.dst(&format!("{new} --tests")).expect(Exit::BadInput).says("expected a Cargo.toml or a go.mod");
    project.write("Cargo.toml", "");
    project.dst(&format!("{new} --tests")).expect(Exit::Passed);
    assert_eq!(workflows(&project).len(), 5);
}

/// The text of each file among the workflows of a project, by its name.
fn workflows(project: &Project) -> BTreeMap<String, String> {
    let entries = fs::read_dir(project.path(".github/workflows")).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name().into_string().unwrap(), project.read(entry.path()))).collect()
}

#[test]
fn a_native_crate_gets_the_workflows_of_a_new_one_but_no_canary() {
    let parent = Project::new(DST_PROGRAMS);
    parent.dst("new system mine").expect(Exit::Passed);
    let project = Project::at(parent.path("mine"), example("installed"));
    let mut expected = workflows(&project);
    let nightly = expected["nightly.yml"].replace(" --canary mine.no-write-back", "");
    assert_ne!(expected.insert("nightly.yml".to_owned(), nightly.clone()), Some(nightly));

    // The generated crate, a workspace with the alias, and a crate to which the dependency was added by hand.
    for change in [
        "true",
        "echo '[workspace]' >Cargo.toml",
        "rm -r .cargo; printf 'package.name = \"other\"\\ndependencies.seedbed = \"0.1\"' >Cargo.toml",
    ] {
        project.shell(change);
        for dst in ["installed", "first_store"] {
            project.shell("rm -r .github");
            Project::at(project.directory(), example(dst)).dst("new workflows").expect(Exit::Passed);
            assert_eq!(workflows(&project), expected, "{dst}: {change}");
        }
    }

    // An installed `dst` could not run its scenarios, and without scenarios no `dst` has work.
    project.shell("rm -r .github");
    project.dst("new workflows --git https://example.com/seedbed.git").expect(Exit::BadInput);
    project.shell("rm -r scenarios");
    project.dst("new workflows").expect(Exit::BadInput);
    assert!(!project.path(".github").exists());
}

#[test]
fn new_workflows_update_the_reusable_one_and_lose_no_edit() {
    let parent = Project::new(DST_PROGRAMS);
    parent.dst("new system native").expect(Exit::Passed);
    parent.write("go.mod", "");
    parent.dst("new workflows --git https://example.com/seedbed.git").expect(Exit::Passed);

    for (directory, reusable) in [("native", "sweep.yml"), (".", "seedbed-sweep.yml")] {
        let project = Project::at(parent.path(directory), DST_PROGRAMS);
        project.shell("cd .github/workflows; rm *pull-request.yml; mv *nightly.yml own.yaml; echo '# own' >>own.yaml");
        let mut expected = workflows(&project);
        for backup in [".old", ".old.old"] {
            let edited = format!("{}# {backup}\n", expected[reusable]);
            project.write(format!(".github/workflows/{reusable}"), &edited);
            expected.insert(format!("{reusable}{backup}"), edited);
            // The second time there is nothing to do.
            for _ in 0..2 {
                project.dst("new workflows").expect(Exit::Passed);
                assert_eq!(workflows(&project), expected);
            }
        }
    }
}

#[test]
fn new_workflows_write_nothing_if_another_workflow_has_one_of_their_names() {
    let parent = Project::new(DST_PROGRAMS);
    parent.dst("new system mine").expect(Exit::Passed);
    let project = Project::at(parent.path("mine"), DST_PROGRAMS);
    for name in workflows(&project).into_keys() {
        project.shell("rm -r .github");
        project.write(format!(".github/workflows/{name}"), "on: push\n");
        project.dst("new workflows").expect(Exit::BadInput);
        assert_eq!(workflows(&project), BTreeMap::from([(name, "on: push\n".to_owned())]));
    }
}

/// `cargo test` builds the template of `dst new system` as an example of this crate.
#[test]
#[ignore = "slow: .ci/run slow"]
fn the_system_of_a_new_crate_passes_and_its_planted_bug_is_found() {
    let template = Project::at(root().join("tools/dst/template"), example("first_store"));
    template.dst("check --deny-warnings scenarios --json").expect(Exit::Passed).expect_json(json!({ "scenarios": 2 }));
    template.dst("sweep --seeds 50 --strict").expect(Exit::Passed);
    let planted = template.dst("sweep --seeds 20 --planted first_store.no-write-back").expect(Exit::BugFound);
    planted.prints("first_store.no-write-back  FOUND after 1 seed");
}

#[test]
fn a_new_system_has_its_own_name_everywhere() {
    let project = Project::new(DST_PROGRAMS);
    project.dst("new system my_store").expect(Exit::Passed).prints("--planted my_store.no-write-back");
    assert!(project.path("my_store/scenarios/my_store/swarm.toml").exists());
    assert!(project.read("my_store/src/main.rs").contains("struct MyStore;"));
    project.shell("! grep -r --exclude Cargo.lock -e first_store -e FirstStore my_store");
}

#[test]
fn an_installed_dst_refers_to_cargo_in_the_crate_of_a_new_system() {
    let project = Project::new(DST_PROGRAMS);
    project.dst("new system my_store").expect(Exit::Passed);
    let swept = Project::at(project.path("my_store"), example("installed")).dst("sweep").expect(Exit::BadInput);
    swept.says("put `cargo` before `dst`");
}

#[test]
fn a_new_system_replaces_nothing_and_needs_a_valid_crate_name() {
    let project = Project::new(DST_PROGRAMS);
    let refused = |line: &str| project.dst(&format!("new system {line}")).expect(Exit::BadInput);
    fs::create_dir(project.path("there")).unwrap();
    refused("there").says("`there` already exists");
    for name in ["My", "self", "a-b", "../x", "dst", "deps"] {
        refused(name).says("is not a valid system name");
    }
    refused("lock --source .").says("expected the source of Seedbed in `.`");
    refused("lock --git git@example.com:seedbed.git").says("expected the URL of a git repository");
    assert_eq!(fs::read_dir(project.directory()).unwrap().count(), 1, "nothing half-written");

    project.dst("new system lock --into deep/er").expect(Exit::Passed);
    assert!(project.path("deep/er/scenarios/lock/swarm.toml").exists());
}

fn manifest(project: &Project, directory: &str) -> toml::Table {
    project.read(format!("{directory}/Cargo.toml")).parse().unwrap()
}

#[test]
fn a_new_system_has_the_harness_from_a_directory_or_from_git() {
    let project = Project::new(DST_PROGRAMS);
    project.dst("new system here").expect(Exit::Passed);
    let path = root().join("sim/seedbed");
    assert_eq!(manifest(&project, "here")["dependencies"]["seedbed"]["path"].as_str(), path.to_str());
    assert!(project.path("here/Cargo.lock").exists());

    let url = "https://example.com/first_store.git";
    project.dst(&format!("new system anywhere --git {url}")).expect(Exit::Passed);
    assert_eq!(manifest(&project, "anywhere")["dependencies"]["seedbed"]["git"].as_str(), Some(url));
    assert!(!project.read("anywhere/Cargo.toml").contains("path ="));
}

/// Writes the files by which `dst` recognizes Seedbed's source.
fn write_source(project: &Project, directory: &str) {
    for file in ["sim/seedbed/Cargo.toml", "systems/mine/README.md"] {
        project.write(format!("{directory}/{file}"), fs::read(root().join(file)).unwrap());
    }
}

#[test]
fn a_new_system_joins_the_workspace_only_among_the_members_of_a_clone() {
    let project = Project::new(DST_PROGRAMS);
    write_source(&project, "clone");
    for (working_directory, line, place, is_member) in [
        ("clone", "one", "clone/systems/mine/one", true),
        ("clone/sim", "two", "clone/systems/mine/two", true),
        (".", "three --source clone --into clone/systems/mine/three", "clone/systems/mine/three", true),
        (".", "four --source clone", "four", false),
        ("clone", "five --into five", "clone/five", false),
        ("clone", "six --git https://example.com/seedbed.git", "clone/six", false),
    ] {
        Project::at(project.path(working_directory), DST_PROGRAMS)
            .dst(&format!("new system {line}"))
            .expect(Exit::Passed);
        assert_eq!(manifest(&project, place).contains_key("workspace"), !is_member, "{line}");
    }
}

#[test]
fn an_installed_dst_uses_the_source_of_its_archive() {
    // Recreate the layout of the release archive.
    let prefix = Project::new("dst");
    write_source(&prefix, "share/seedbed/source");
    // Copy the executable in another process. If this one had it open for writing while a parallel test forks, the
    // child would inherit the descriptor, and starting the copy would fail with ETXTBSY.
    prefix.shell(&format!("mkdir bin; cp '{DST}' bin/dst"));

    let mut dst = Command::new("dst");
    dst.env_clear().env("PATH", prefix.path("bin")).current_dir(prefix.directory()).args(["new", "system", "mine"]);
    run(&mut dst).expect(Exit::Passed).prints("cargo dst sweep");
    let source = prefix.path("share/seedbed/source/sim/seedbed").canonicalize().unwrap();
    assert_eq!(manifest(&prefix, "mine")["dependencies"]["seedbed"]["path"].as_str(), source.to_str());
}
