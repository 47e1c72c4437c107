//! The `dst` that Cargo installs, outside of a clone. The step `installations` of CI really installs it.

use std::fs;

use e2e::{Exit, Project, example};
use serde_json::{Value, json};

use crate::{DST, in_repository};

#[path = "../../../cli/src/examples.rs"]
mod examples;

fn empty_directory() -> Project {
    Project::new(example("installed"))
}

#[test]
fn it_knows_the_names_of_the_other_examples() {
    let mut names: Vec<String> = crate::systems::all().iter().map(|system| system.description().name).collect();
    names.retain(|name| name != "kv");
    assert_eq!(names, examples::OMITTED);
}

#[test]
fn a_new_scenario_of_kv_passes_as_in_a_clone() {
    let project = empty_directory();
    let written = project.dst("new scenario kv first").expect(Exit::Passed);
    assert!(!written.text().contains("cargo dst"), "{written}");
    project.dst("check --deny-warnings").expect(Exit::Passed);

    let sweep = "sweep --seeds 2 --json";
    let installed = project.dst(sweep).expect(Exit::Passed).summary();
    let clone = Project::at(project.directory(), DST).dst(sweep).expect(Exit::Passed).summary();
    assert_eq!(installed["passed"], 2);
    for field in ["counters", "missed_probes"] {
        assert!(!clone[field].is_null(), "{clone}");
        assert_eq!(installed[field], clone[field]);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_story_of_the_readme_needs_no_clone() {
    let readme = in_repository().read("README.md");
    let scenario = readme.split("```").find_map(|block| block.strip_prefix("toml\n")).unwrap();
    let (_, replay) = readme.split_once("    cargo dst replay ").unwrap();
    let failure = replay.lines().next().unwrap();
    let (fixed, _) = failure.split_once(" --planted").unwrap();

    let project = empty_directory();
    project.write("retry.toml", scenario);
    project.dst("sweep retry.toml --seeds 100 --planted rsm.executes-again").expect(Exit::BugFound).prints(failure);
    project.dst(&format!("replay {failure}")).expect(Exit::BugFound);
    project.dst(&format!("explain {failure}")).expect(Exit::Passed);
    project.dst(&format!("shrink {failure}")).expect(Exit::Passed);
    project.dst(&format!("retest {failure}")).expect(Exit::BugFound);
    project.dst(&format!("replay {fixed} --keep seeds/retry.toml")).expect(Exit::Passed);
    project.dst("sweep seeds").expect(Exit::Passed);
}

#[test]
fn a_crate_with_the_name_of_an_example_is_left_to_its_own_dst() {
    let project = empty_directory();
    for name in ["kv", "lock"] {
        project.write(format!("{name}/Cargo.toml"), format!("package.name = '{name}'\ndependencies.seedbed = '0.1'"));
        // The example would pass this.
        project.write(format!("{name}/scenarios/plain.toml"), format!("system.name = '{name}'"));
        for (directory, file) in [(".", "scenarios/plain.toml"), ("scenarios", "plain.toml")] {
            let inside = Project::at(project.path(name).join(directory), example("installed"));
            inside.dst(&format!("sweep {file} --seeds 1")).expect(Exit::BadInput).says("put `cargo` before `dst`");
        }
    }

    // A crate that does not use the library has no native system.
    project.write("Cargo.toml", "package.name = 'kv'\ndependencies.tokio = '1'");
    project.dst("list kv").expect(Exit::Passed);
}

#[test]
fn it_does_not_replace_the_schema_of_a_crate() {
    let project = empty_directory();
    project.dst("new system mine").expect(Exit::Passed);
    Project::at(project.path("mine"), example("installed")).dst("check").expect(Exit::BadInput);
    assert!(!project.path("mine/target/scenario-schema.json").exists());
}

/// Writes what `cargo install` records about a source, and returns an empty project for the `dst` in that root.
fn installed_from(root: &Project, source: &str) -> Project {
    let installs = json!({
        "other 1.0.0 (path+file:///other)": { "bins": ["other"] },
        format!("seedbed-cli 0.1.0 ({source})"): { "bins": ["dst"] },
    });
    root.write(".crates2.json", json!({ "installs": installs }).to_string());
    let project = Project::new(root.path("bin/dst")).without_env("CARGO_MANIFEST_DIR");
    project.write("go.mod", "");
    project
}

/// The dependency of a new crate on the library.
fn dependency_of_a_new_crate(project: &Project) -> Value {
    project.dst("new system mine").expect(Exit::Passed);
    let manifest: Value = toml::from_str(&project.read("mine/Cargo.toml")).unwrap();
    manifest["dependencies"]["seedbed"].clone()
}

/// The input `install` of new workflows.
fn source_in_new_workflows(project: &Project) -> String {
    project.dst("new workflows").expect(Exit::Passed);
    let workflow = project.read(".github/workflows/seedbed-tests-nightly.yml");
    workflow.lines().find_map(|line| line.trim().strip_prefix("install: ")).unwrap().to_owned()
}

#[test]
fn new_crates_and_workflows_take_seedbed_from_where_cargo_got_it() {
    let root = Project::new("sh");
    // Another process makes the copy, since a fork of this one could inherit the open file, and cause ETXTBSY.
    root.shell(&format!("mkdir bin; cp '{}' bin/dst", example("installed").display()));

    let url = "https://example.com/seedbed.git";
    let git = installed_from(&root, &format!("git+{url}?branch=next#c0ffee"));
    assert_eq!(dependency_of_a_new_crate(&git), json!({ "git": url, "rev": "c0ffee" }));
    assert_eq!(source_in_new_workflows(&git), format!("--git {url} --rev c0ffee"));

    let version = env!("CARGO_PKG_VERSION");
    let packages = installed_from(&root, "registry+https://example.com/rust-lang/crates.io-index");
    assert_eq!(dependency_of_a_new_crate(&packages), json!({ "version": version }));
    assert_eq!(source_in_new_workflows(&packages), format!("--version {version}"));

    let library = "my clone/sim/seedbed";
    root.write(format!("{library}/Cargo.toml"), in_repository().read("sim/seedbed/Cargo.toml"));
    let clone = installed_from(&root, &format!("path+file://{}/my%20clone/tools/cli", root.directory().display()));
    assert_eq!(dependency_of_a_new_crate(&clone), json!({ "path": root.path(library).canonicalize().unwrap() }));

    // Until there is a release, nothing can replace a source that the runners lack, or that is gone.
    if in_repository().read("Cargo.toml").contains("\nrepository = \"\"\n") {
        clone.dst("new workflows").expect(Exit::BadInput);
        fs::remove_dir_all(root.path("my clone")).unwrap();
        clone.dst("new system other").expect(Exit::BadInput);
    }
}
