//! `dst sweep --on` with real engines. The tests are ignored: `.ci/run slurm kubernetes` starts a cluster for them.

mod kubernetes;
mod slurm;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use e2e::{Ended, Exit, Project, run};
use serde_json::Value;
use tempfile::TempDir;

use crate::{DST_PROGRAMS, scratch};

/// A sweep of two cheap scenarios.
const PASSING: &str = "scenarios/lock --seeds 12";
/// A sweep in which some shards find a bug.
const FAILING: &str = "scenarios/kv/crash.toml --seeds 28..40 --planted rsm.executes-again";
/// A sweep that finds a bug at once, and so saves its totals long before it ends.
const LONG: &str = "scenarios/kv/crash.toml --seeds 28..228 --planted rsm.executes-again";
/// The same without an end.
const ENDLESS: &str = "scenarios/kv/crash.toml --seeds 28..1000000 --for 1h --planted rsm.executes-again";

/// A sweep of the scenario that [`Submitter::with_programs`] writes.
const PROGRAMS: &str = "scenarios/programs.toml --seeds 12";

/// The directory of results, with characters that are special to a shell, Slurm or YAML.
const RESULTS: &str = r#"it's 100%j "$(HOME)" \#"#;

/// A project with the scenarios, from which sweeps are submitted.
struct Submitter {
    project: Project,
    /// The flags that name the engine.
    on: &'static str,
    /// The directory of the project, which is deleted with this value.
    _scratch: TempDir,
}

/// A running `dst`.
struct Running {
    command: String,
    child: Child,
    /// Has the files `out` and `err`.
    output: TempDir,
}

impl Submitter {
    fn new(on: &'static str) -> Submitter {
        cluster();
        let scratch = scratch();
        Submitter { project: Project::at(scratch.path(), DST_PROGRAMS), on, _scratch: scratch }
    }

    /// Adds a scenario whose server is a copy of the shell, and reads a mount.
    fn with_programs(self) -> Submitter {
        self.project.write("scenarios/programs.toml", include_str!("programs.toml"));
        self.project.shell("cp /bin/sh server; mkdir app; echo good >app/word");
        self
    }

    fn start<'a>(&self, args: impl IntoIterator<Item = &'a str>) -> Running {
        let output = tempfile::tempdir().unwrap();
        let [out, err] = ["out", "err"].map(|name| File::create(output.path().join(name)).unwrap());
        let mut command = self.project.command("");
        let child = command.args(args).stdout(out).stderr(err).spawn().unwrap();
        Running { command: format!("{command:?}"), child, output }
    }

    fn submit(&self, flags: &str) -> Running {
        let report = if flags.contains("--print") { None } else { Some("--json") };
        let ours = ["sweep", "--results", RESULTS].into_iter().chain(report).chain(self.on.split(' '));
        self.start(ours.chain(flags.split_whitespace()))
    }

    /// The summary is that of the same sweep on this host alone.
    fn assert_as_alone(&self, summary: &Value, flags: &str) {
        let mut alone = self.start(["sweep", "--json", "--results", "alone"].into_iter().chain(flags.split(' ')));
        let ended = alone.end();
        assert_eq!(summary["exit_code"], ended.exit() as i32, "{ended}");
        let alone = lasting(&ended);
        for field in [summary, &alone].into_iter().flat_map(|summary| summary.as_object().unwrap().keys()) {
            assert_eq!(as_installed(&summary[field]), as_installed(&alone[field]), "{field}");
        }
    }

    fn sweep(&self) -> PathBuf {
        fs::read_dir(self.project.path(RESULTS).join("sweeps")).unwrap().next().unwrap().unwrap().path()
    }

    /// Returns the name of the job.
    fn adds_up(&self, flags: &str, exit: Exit) -> String {
        let mut sweep = self.submit(&format!("{flags} --tasks 8"));
        let summary = sweep.summary(exit);
        self.assert_as_alone(&summary, flags);
        assert_eq!(summary["failures"].as_array().unwrap().len(), usize::from(exit == Exit::BugFound));
        if let Some(replay) = summary["failures"][0]["replay"].as_str() {
            let mut replay = self.start(replay.trim_start_matches("cargo ").strip_prefix("dst ").unwrap().split(' '));
            replay.end().expect(Exit::BugFound).prints(summary["failures"][0]["signature"].as_str().unwrap());
        }
        sweep.job()
    }

    /// Lets `cut` end the first of two shards in the middle. It gets the name of the job, and the id of the process.
    fn survives(&self, cut: impl FnOnce(&str, &str)) -> String {
        let mut sweep = self.submit(&format!("{LONG} --tasks 2"));
        let job = sweep.job();
        until("the first shard has saved runs", || {
            let mut merge = self.start(["merge", RESULTS]);
            merge.child.wait().unwrap();
            merge.read("err").lines().any(|line| line.contains("1 of 2 is still running") && !line.contains(" 0 runs"))
        });
        cut(&job, &first_task().unwrap());
        self.assert_as_alone(&sweep.summary(Exit::BugFound), LONG);
        job
    }

    fn is_cancelled_by_ctrl_c(&self) -> String {
        let mut sweep = self.submit(&format!("{ENDLESS} --tasks 1"));
        until("a bug is shown", || sweep.read("err").contains("found "));
        on_host(&format!("kill -INT {}", sweep.child.id()));
        let summary = sweep.summary(Exit::BugFound);
        assert_eq!((&summary["interrupted"], &summary["unfinished_shards"][0]), (&true.into(), &1.into()));
        assert_eq!(summary["failures"].as_array().unwrap().len(), 1, "the signal is no bug");
        assert_eq!(first_task(), None);
        sweep.job()
    }

    /// The sweep ends with one error, which has this text.
    fn fails(&self, flags: &str, text: &str) {
        let mut sweep = self.submit(&format!("{PASSING} --tasks 2 {flags}"));
        let said = sweep.end().expect(Exit::BadInput).err;
        let error = said.split_once("error: ").unwrap().1;
        assert_eq!(error.matches(text).count(), 1, "{text}");
    }
}

impl Running {
    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.output.path().join(name)).unwrap()
    }

    /// The engine's name of the job.
    fn job(&self) -> String {
        until("the job is submitted", || self.read("err").contains("; results in"));
        self.read("err").split("; results in").next().unwrap().rsplit(' ').next().unwrap().to_owned()
    }

    fn end(&mut self) -> Ended {
        until("dst ends", || self.child.try_wait().unwrap().is_some());
        print!("\n{}", self.read("err"));
        let status = self.child.wait().unwrap();
        Ended { command: self.command.clone(), status, out: self.read("out"), err: self.read("err") }
    }

    /// Waits for this exit code, and returns the [`lasting`] summary.
    fn summary(&mut self, exit: Exit) -> Value {
        lasting(&self.end().expect(exit))
    }
}

/// The summary without what depends on the host.
fn lasting(ended: &Ended) -> Value {
    let mut summary = ended.summary();
    for field in ["wall_seconds", "cpu_seconds", "jobs"] {
        summary[field].take();
    }
    summary["scenarios"].as_array_mut().unwrap().iter_mut().for_each(|row| drop(row["run_seconds"].take()));
    println!("verdict {}: {} runs, {} failed", summary["verdict"], summary["runs"], summary["failed"]);
    summary
}

/// The directory of the test cluster. The tests kill nodes, so they must not meet another one.
fn cluster() -> PathBuf {
    std::env::var_os("CLUSTER")
        .filter(|directory| Path::new(directory).is_dir())
        .expect("a cluster of `.ci/run`")
        .into()
}

/// The id of the process that runs a job's first task. The cluster has a namespace of its own for processes.
fn first_task() -> Option<String> {
    let mut ids = fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    ids.find(|id| fs::read(format!("/proc/{id}/cmdline")).is_ok_and(|line| line.ends_with(b"--index\x000\0")))
}

/// Runs a script that inspects or disturbs the cluster, and returns its answer.
#[track_caller]
fn on_host(script: &str) -> String {
    run(Command::new("sh").args(["-ec", script])).expect_success().out.trim().to_owned()
}

#[track_caller]
fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(300), "timed out waiting until {what}");
        thread::sleep(Duration::from_millis(100));
    }
}

/// A part of a summary as text. In a pod `dst` is installed, so the commands that it prints do not begin with `cargo`.
fn as_installed(value: &Value) -> String {
    value.to_string().replace("cargo dst ", "dst ")
}
