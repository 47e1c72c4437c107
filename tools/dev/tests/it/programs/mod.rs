//! Real programs under `dst`: the example scenarios, the presets, and the published failures.
//!
//! These tests need installed servers and compilers, and take minutes. So they are ignored, and each names the step of
//! `.ci/run` that installs what it needs and runs it. They read verdicts from `--json`, and search text only where a
//! narrative of `explain` is what they test.
//!
//! | module | what |
//! |---|---|
//! | [`examples`] | the commands of the guides, and the planted bugs of the example programs |
//! | [`maelstrom`] | nodes for Maelstrom |
//! | [`presets`] | the presets of the servers that only conda-forge provides |
//! | [`published`] | the track record: documented limits, bugs in releases, and their controls |
//! | [`repeatability`] | the same digests in other processes, from snapshots, and under load |

mod examples;
mod maelstrom;
mod presets;
mod published;
mod repeatability;

use std::ffi::OsString;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::{env, fs};

use e2e::{Ended, Exit, Project, run};
use seedbed::Scenario;
use seedbed::scenario::{Draft, Source};
use serde_json::Value;
use tempfile::TempDir;
use toml::Table;

use crate::{DST_PROGRAMS, FIXED_DATE, root};

/// On a slow host, a run of MongoDB, RabbitMQ or ZooKeeper exceeds the default limit of CPU time, and has no verdict.
const TIMEOUT: &str = "--timeout 15m";

fn apps() -> PathBuf {
    root().join("systems/apps")
}

/// A project for `dst-programs`. The progress of its commands goes to the test's standard error.
fn project_at(directory: impl Into<PathBuf>) -> Project {
    Project::at(directory, DST_PROGRAMS).with_inherited_stderr()
}

/// A value for `PATH` with which programs are looked for in this directory first.
fn path_preferring(directory: impl Into<PathBuf>) -> OsString {
    let usual = env::var_os("PATH").unwrap_or_default();
    env::join_paths([directory.into()].into_iter().chain(env::split_paths(&usual))).unwrap()
}

/// Runs another program than `dst`, which must succeed.
#[track_caller]
fn prepare(project: &Project, program: &str, line: &str) {
    run(&mut project.command_of(program, line)).expect_success();
}

/// A project in which a test derives and sweeps scenarios, and a temporary directory for the files of that test.
struct Lab {
    project: Project,
    scratch: TempDir,
}

impl Deref for Lab {
    type Target = Project;

    fn deref(&self) -> &Project {
        &self.project
    }
}

impl Lab {
    fn at(directory: impl Into<PathBuf>) -> Lab {
        Lab { project: project_at(directory), scratch: tempfile::tempdir().unwrap() }
    }

    /// Works in the root of the repository, against which the paths in its scenarios are resolved.
    fn in_repository() -> Lab {
        Lab::at(root())
    }

    /// Works in its temporary directory.
    fn in_scratch() -> Lab {
        let scratch = tempfile::tempdir().unwrap();
        Lab { project: project_at(scratch.path()), scratch }
    }

    /// Looks for programs in this directory first.
    fn preferring(self, directory: impl Into<PathBuf>) -> Lab {
        Lab { project: self.project.with_env("PATH", path_preferring(directory)), scratch: self.scratch }
    }

    /// The absolute path of a temporary file, as a word of a command line.
    fn file(&self, name: &str) -> String {
        self.scratch.path().join(name).display().to_string()
    }

    /// A scenario that extends an example such as `servers/redis/always`, or a preset such as `etcd` as `dst new`
    /// adapts it to the host.
    fn scenario(&self, name: &str) -> Table {
        if name.contains('/') {
            let base = root().join(format!("scenarios/{name}.toml")).display().to_string();
            return toml::toml! { extends = base };
        }
        let empty = tempfile::tempdir().unwrap();
        run(self.command(&format!("new scenario {name} preset")).current_dir(&empty)).expect(Exit::Passed);
        let mut scenario = read_table(empty.path().join(format!("scenarios/{name}/preset.toml")));
        *key(&mut scenario, "run.date") = FIXED_DATE.into();
        scenario
    }

    /// The same for a preset without `avoid_known`, so that it can reach the known bugs.
    fn unavoiding_scenario(&self, name: &str) -> Table {
        let mut scenario = self.scenario(name);
        scenario.remove("expect");
        scenario
    }

    /// A [scenario](Lab::scenario) without `fails`, so that a sweep reports the failure that it demonstrates.
    fn failing_scenario(&self, name: &str) -> Table {
        let mut scenario = self.scenario(name);
        *key(&mut scenario, "expect.fails") = toml::Value::Array(Vec::new());
        scenario
    }

    /// Writes a scenario to a temporary file and sweeps it.
    fn sweep(&self, scenario: &Table, flags: &str) -> Ended {
        let file = self.file("swept.toml");
        fs::write(&file, scenario.to_string()).unwrap();
        self.dst(&format!("sweep {file} --json {TIMEOUT} {flags}"))
    }

    /// Requires each part in the narrative of a scenario with `[replay]`.
    #[track_caller]
    fn assert_narrative(&self, file: &str, parts: &[&str]) {
        let narrative = self.dst(&format!("explain {file} --text {TIMEOUT}")).expect(Exit::Passed).out;
        for part in parts {
            assert!(regex_lite::Regex::new(part).unwrap().is_match(&narrative), "expected `{part}` in:\n{narrative}");
        }
    }
}

/// The first failure in the summary of a sweep that has found a bug.
#[track_caller]
fn first_failure(swept: Ended) -> Value {
    swept.expect(Exit::BugFound).last()["failures"][0].take()
}

fn read_table(file: impl AsRef<Path>) -> Table {
    fs::read_to_string(file).unwrap().parse().unwrap()
}

/// The value at a dotted path of a scenario. Missing tables are created.
fn key<'a>(scenario: &'a mut Table, path: &str) -> &'a mut toml::Value {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    let value = scenario.entry(first).or_insert_with(|| Table::new().into());
    if rest.is_empty() { value } else { key(value.as_table_mut().unwrap(), rest) }
}

/// The same for a value that is to be edited, which begins as that of the base.
fn inherited_key<'a>(scenario: &'a mut Table, path: &str) -> &'a mut toml::Value {
    let draft = Draft::compose(Source::new("s.toml", &scenario.to_string()), Path::new(""), seedbed_tools::presets());
    let mut whole = Scenario::of(&draft).unwrap().source().parse().unwrap();
    let value = key(scenario, path);
    *value = key(&mut whole, path).clone();
    value
}

/// Omits a key of the base, such as `swarm`, and what the scenario itself has of a top-level one.
fn omit(scenario: &mut Table, path: &str) {
    scenario.remove(path);
    let extends = &mut scenario["extends"];
    let before = extends.as_array().cloned().unwrap_or_else(|| vec![extends.clone()]);
    *extends = [before, vec![format!("-{path}").into()]].concat().into();
}

/// Keeps those isolation levels of a preset for a database whose names in SQL are among these.
fn keep_isolation_levels(preset: &mut Table, wanted: &[&str]) {
    let levels = inherited_key(preset, "system.settings.isolation.one_of").as_array_mut().unwrap();
    levels.retain(|level| wanted.contains(&level["sql"].as_str().unwrap()));
}

/// The rest of each line of a text that begins with a prefix. There must be one.
fn lines_after(prefix: &str, text: &str) -> Vec<String> {
    let lines: Vec<String> = text.lines().filter_map(|line| line.strip_prefix(prefix)).map(str::to_owned).collect();
    assert!(!lines.is_empty(), "no line begins with `{prefix}`");
    lines
}

fn guide(name: &str) -> String {
    fs::read_to_string(root().join(format!("tools/book/guides/{name}.md"))).unwrap()
}
