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
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use seedbed::Scenario;
use seedbed::scenario::{Draft, Source};
use serde_json::Value;
use tempfile::TempDir;
use toml::Table;

use crate::{FIXED_DATE, root};

/// On a slow host, a run of MongoDB, RabbitMQ or ZooKeeper exceeds the default limit of CPU time, and has no verdict.
const TIMEOUT: &str = "--timeout 15m";

fn apps() -> PathBuf {
    root().join("systems/apps")
}

/// Runs `dst` in one directory, and keeps the files of a test in a temporary one.
struct Dst {
    directory: PathBuf,
    /// The variables that differ from those of the test. `None` removes one.
    env: Vec<(&'static str, Option<OsString>)>,
    scratch: TempDir,
}

/// What a command has printed, and its exit code.
struct Ended {
    line: String,
    code: Option<i32>,
    out: String,
}

impl Dst {
    fn at(directory: impl Into<PathBuf>) -> Dst {
        Dst { directory: directory.into(), env: Vec::new(), scratch: tempfile::tempdir().unwrap() }
    }

    /// Works in the root of the repository, against which the paths in its scenarios are resolved.
    fn in_repository() -> Dst {
        Dst::at(root())
    }

    /// Works in its temporary directory.
    fn in_scratch() -> Dst {
        let mut dst = Dst::at("");
        dst.directory = dst.scratch.path().to_owned();
        dst
    }

    /// Looks for programs in this directory first.
    fn preferring(mut self, directory: impl Into<PathBuf>) -> Dst {
        let usual = env::var_os("PATH").unwrap_or_default();
        let path = env::join_paths([directory.into()].into_iter().chain(env::split_paths(&usual))).unwrap();
        self.env.push(("PATH", Some(path)));
        self
    }

    /// The absolute path of a temporary file, as a word of a command line.
    fn file(&self, name: &str) -> String {
        self.scratch.path().join(name).display().to_string()
    }

    fn command(&self, program: &str, line: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.directory).args(line.split_whitespace()).stdin(Stdio::null());
        for (name, value) in &self.env {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command
    }

    /// Runs `dst`. Its progress goes to the test's standard error.
    fn run(&self, line: &str) -> Ended {
        let output = self.command(env!("CARGO_BIN_EXE_dst-programs"), line).stderr(Stdio::inherit()).output().unwrap();
        Ended { line: line.to_owned(), code: output.status.code(), out: String::from_utf8(output.stdout).unwrap() }
    }

    /// Runs another program, which must succeed.
    fn prepare(&self, program: &str, line: &str) {
        let status = self.command(program, line).status().unwrap_or_else(|error| panic!("{program}: {error}"));
        assert!(status.success(), "{program} {line}: {status}");
    }

    /// A scenario that extends an example such as `servers/redis/always`, or a preset such as `etcd` as `dst new`
    /// adapts it to the host.
    fn scenario(&self, name: &str) -> Table {
        if name.contains('/') {
            let base = root().join(format!("scenarios/{name}.toml")).display().to_string();
            return toml::toml! { extends = base };
        }
        let writer = Dst { env: self.env.clone(), ..Dst::in_scratch() };
        writer.run(&format!("new scenario {name} preset")).expect(0);
        let mut scenario = read_table(writer.file(&format!("scenarios/{name}/preset.toml")));
        *key(&mut scenario, "run.date") = FIXED_DATE.into();
        scenario
    }

    /// The same for a preset without `avoid_known`, so that it can reach the known bugs.
    fn unavoiding_scenario(&self, name: &str) -> Table {
        let mut scenario = self.scenario(name);
        scenario.remove("expect");
        scenario
    }

    /// A [scenario](Dst::scenario) without `fails`, so that a sweep reports the failure that it demonstrates.
    fn failing_scenario(&self, name: &str) -> Table {
        let mut scenario = self.scenario(name);
        *key(&mut scenario, "expect.fails") = toml::Value::Array(Vec::new());
        scenario
    }

    /// Writes a scenario to a temporary file and sweeps it.
    fn sweep(&self, scenario: &Table, flags: &str) -> Ended {
        let file = self.file("swept.toml");
        fs::write(&file, scenario.to_string()).unwrap();
        self.run(&format!("sweep {file} --json {TIMEOUT} {flags}"))
    }

    /// Requires each part in the narrative of a scenario with `[replay]`.
    #[track_caller]
    fn assert_narrative(&self, file: &str, parts: &[&str]) {
        let narrative = self.run(&format!("explain {file} --text {TIMEOUT}")).expect(0).out;
        for part in parts {
            assert!(regex_lite::Regex::new(part).unwrap().is_match(&narrative), "expected `{part}` in:\n{narrative}");
        }
    }
}

impl Ended {
    #[track_caller]
    fn expect(self, code: i32) -> Ended {
        assert_eq!(self.code, Some(code), "dst {}\n{}", self.line, self.out);
        self
    }

    /// The last object of the JSON output.
    fn json(&self) -> Value {
        let last = self.out.lines().last().unwrap_or_else(|| panic!("dst {} has printed nothing", self.line));
        serde_json::from_str(last).unwrap()
    }

    /// The first failure in the summary of a sweep that has found a bug.
    #[track_caller]
    fn first_failure(self) -> Value {
        self.expect(1).json()["failures"][0].take()
    }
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
