//! Runs a workflow of a repository: one job after the other, each in an empty directory.

use std::collections::BTreeMap;
use std::env;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use e2e::run;
use tempfile::TempDir;

use super::actions::Storage;
use super::git;
use super::workflow::{Context, Job, Step, Workflow};

/// Stands in for a build of ten minutes, and says whether it would have been one. It has no directory outside of the
/// repository, and "builds" `$PROGRAM`. It notes the toolchain of the build in the file `toolchain`.
/// A file `build.sh` stands for the crate's build script.
const CARGO: &str = r#"#!/bin/sh -e
build() { [ -e "$1" ] || { echo "compiling Seedbed" && mkdir -p "${1%/*}" && echo "$2" > "$1"; }; }
case $* in
  'fetch --locked') [ -e Cargo.lock ] && ! grep -q 'path = "/' Cargo.toml ;;
  'locate-project --workspace --message-format plain') echo "$PWD/Cargo.toml" ;;
  'dst-release '*)
    [ ! -e build.sh ] || sh build.sh
    grep -q "^$1 = \"run " .cargo/config.toml
    build "$CARGO_TARGET_DIR/dependencies"
    rustc -vV > "$CARGO_TARGET_DIR/toolchain"
    $CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER "$PROGRAM" "$2" ;;
  +*' install --locked --root '*' --git https://'*' seedbed-cli')
    toolchain=$(rustc "$1" -vV)
    shift
    [ "$RUSTFLAGS" = '--cfg madsim' ]
    build "$4/.crates.toml" "$6"
    echo "$toolchain" > "$4/toolchain"
    [ -e "$4/bin/dst" ] || install -D "$PROGRAM" "$4/bin/dst" ;;
  *) exit 101 ;;
esac
"#;

/// Keeps its state beside itself, so on one machine.
const RUSTUP: &str = r#"#!/bin/sh -e
case $* in
  'toolchain install '*' --profile minimal --no-self-update') touch "${0%/*}/toolchain-$3" ;;
  'default '*) [ -e "${0%/*}/toolchain-$2" ] && echo "$2" > "${0%/*}/default-toolchain" ;;
  *) exit 1 ;;
esac
"#;

/// Prints the name of the toolchain, which it chooses in rustup's order: the argument, the project's file, the default.
const RUSTC: &str = r#"#!/bin/sh
case $1 in
  +*) [ -e "${0%/*}/toolchain-${1#+}" ] && echo "${1#+}" ;;
  *) cat rust-toolchain 2>/dev/null || cat "${0%/*}/default-toolchain" 2>/dev/null || echo stable ;;
esac
"#;

/// Its only package, `emulated-server`, has a command of that name, which is the Redis of the host.
const APT_GET: &str = r#"#!/bin/sh -e
case $* in
  update) ;;
  'install --yes '*'-- emulated-server') ln -s "$(command -v redis-server)" "${0%/*}/emulated-server" ;;
  *) echo "cannot $*" && exit 100 ;;
esac
"#;

/// The commands of a machine that are not those of the host.
const COMMANDS: [(&str, &str); 5] = [
    ("cargo", CARGO),
    ("rustc", RUSTC),
    ("rustup", RUSTUP),
    ("apt-get", APT_GET),
    ("sudo", "#!/bin/sh\nexec env \"$@\"\n"),
];

/// What can happen to a job.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Fault {
    /// Its machine is lost, and uploads nothing.
    Lost,
    /// Its step with a time limit reaches that limit, as soon as its results have a file with this extension.
    TimedOut(&'static str),
}

/// A repository on GitHub.
pub(super) struct GitHub {
    pub repository: TempDir,
    /// What its build makes.
    program: PathBuf,
    pub storage: Storage,
    /// The parent of the directory of each job. As on GitHub, all jobs have the same paths.
    machines: TempDir,
    /// The file of the workflow of this run.
    caller: &'static str,
    run: u64,
    attempt: u64,
    /// The inputs, and the results and outputs of the jobs of this run.
    context: Context,
    /// Whether each job of this run has succeeded. Those of a matrix are named as `shard 2`.
    jobs: BTreeMap<String, bool>,
    /// The job summaries of the latest attempt.
    pub summary: String,
    /// The output of its steps.
    pub log: String,
}

impl GitHub {
    pub(super) fn new(repository: TempDir, program: PathBuf) -> GitHub {
        GitHub {
            repository,
            program,
            storage: Default::default(),
            machines: tempfile::tempdir().unwrap(),
            caller: "",
            run: 0,
            attempt: 0,
            context: Default::default(),
            jobs: Default::default(),
            summary: String::new(),
            log: Default::default(),
        }
    }

    /// Makes a new run of a workflow, and asserts that exactly these jobs fail.
    #[track_caller]
    pub(super) fn run(&mut self, caller: &'static str, faults: &[(&str, Fault)], failing: &[&str]) {
        self.caller = caller;
        self.run += 1;
        self.attempt = 0;
        self.context = Workflow::called_by(self.repository.path(), caller, self.run).1;
        self.jobs.clear();
        self.storage.artifacts.clear();
        self.attempt(faults, failing);
    }

    /// Runs the jobs that have not succeeded, and those that need them, as "Re-run failed jobs" does.
    #[track_caller]
    pub(super) fn attempt(&mut self, faults: &[(&str, Fault)], failing: &[&str]) {
        self.attempt += 1;
        self.summary = String::new();
        self.log = String::new();
        self.context.set("github.run_attempt", self.attempt);
        let (workflow, _) = Workflow::called_by(self.repository.path(), self.caller, self.run);
        // The result of each job so far, and whether it ran in this attempt.
        let mut ended: BTreeMap<&str, (&str, bool)> = BTreeMap::new();
        while let Some((name, job)) = workflow.jobs.iter().find(|(name, job)| {
            !ended.contains_key(name.as_str()) && job.needs().iter().all(|need| ended.contains_key(need))
        }) {
            let mut result = "skipped";
            let mut has_run = false;
            if self.context.allows(job.condition.as_deref(), job.needs().iter().all(|need| ended[need].0 == "success"))
            {
                result = "success";
                for (label, context) in self.matrix(name, job) {
                    if self.jobs.get(&label) != Some(&true) || job.needs().iter().any(|need| ended[need].1) {
                        let fault = faults.iter().find(|(of, _)| *of == label).map(|(_, fault)| *fault);
                        let is_ok = fault != Some(Fault::Lost) && self.job(&workflow, name, context, fault);
                        self.jobs.insert(label.clone(), is_ok);
                        has_run = true;
                    }
                    result = if self.jobs[&label] { result } else { "failure" };
                }
            }
            self.context.set(format!("needs.{name}.result"), result);
            ended.insert(name, (result, has_run));
        }
        let failed: Vec<&str> = self.jobs.iter().filter(|(_, is_ok)| !**is_ok).map(|(name, _)| name.as_str()).collect();
        assert_eq!(failed, failing, "\n{}", self.log);
    }

    /// The hash of the commit that a run tests.
    pub(super) fn head(&self) -> String {
        git(self.repository.path(), &["rev-parse", "HEAD"])
    }

    /// The names and contexts of the copies of a job.
    fn matrix(&self, name: &str, job: &Job) -> Vec<(String, Context)> {
        let Some(strategy) = &job.strategy else { return vec![(name.to_owned(), self.context.clone())] };
        assert_eq!(strategy["fail-fast"], false, "a shard that fails would cancel the others");
        let copy = |shard| {
            let mut context = self.context.clone();
            context.set("matrix.shard", &shard);
            (format!("{name} {shard}"), context)
        };
        self.context.list(&strategy["matrix"]["shard"]).into_iter().map(copy).collect()
    }

    /// Runs a job on a new machine. Returns whether it succeeded.
    fn job(&mut self, workflow: &Workflow, name: &str, mut context: Context, fault: Option<Fault>) -> bool {
        let job = &workflow.jobs[name];
        let machine = tempfile::Builder::new().prefix("machine").rand_bytes(0).tempdir_in(&self.machines).unwrap();
        let machine = machine.path();
        ["workspace", "temp", "bin"].iter().for_each(|directory| fs::create_dir(machine.join(directory)).unwrap());
        for (command, script) in COMMANDS {
            let file = machine.join("bin").join(command);
            fs::write(&file, script).unwrap();
            fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
        }
        fs::write(machine.join("path"), format!("{}\n", machine.join("bin").display())).unwrap();
        context.set("runner.temp", machine.join("temp").display());
        let workspace = machine.join("workspace");
        let directory = workspace.join(context.expand(&job.defaults["run"]["working-directory"]));
        let mut is_ok = true;
        for step in &job.steps {
            if !context.allows(step.condition.as_deref(), is_ok) {
                continue;
            }
            self.log += &format!("== {name}: {} {}\n", step.name, step.uses);
            if step.run.is_some() {
                is_ok &= self.shell(workflow, step, &mut context, machine, &directory, fault);
            } else {
                let inputs = step.with.iter().map(|(name, value)| (name.as_str(), context.expand(value))).collect();
                let result = self.storage.act(&step.uses, inputs, self.repository.path(), &workspace);
                for (name, value) in result.iter().flatten() {
                    context.set(format!("steps.{}.outputs.{name}", step.id), value);
                }
                is_ok &= result.map_err(|error| self.log += &format!("{error}\n")).is_ok();
            }
        }
        for (output, value) in job.outputs.iter().filter(|_| is_ok) {
            self.context.set(format!("needs.{name}.outputs.{output}"), context.expand(value));
        }
        is_ok
    }

    /// Runs the script of a step as a runner does. Returns whether it succeeded.
    fn shell(
        &mut self,
        workflow: &Workflow,
        step: &Step,
        context: &mut Context,
        machine: &Path,
        directory: &Path,
        fault: Option<Fault>,
    ) -> bool {
        let script = step.run.as_deref().unwrap();
        assert!(!script.contains("${{"), "an expression in a script would be run as code: {script}");
        let [outputs, summary] = ["outputs", "summary"].map(|file| machine.join(file));
        [&outputs, &summary].iter().for_each(|file| fs::write(file, "").unwrap());
        let prepend = |path: String, directory: &str| format!("{directory}:{path}");
        let path = fs::read_to_string(machine.join("path")).unwrap().lines().fold(env::var("PATH").unwrap(), prepend);
        let mut bash = Command::new("bash");
        bash.args(["-e", "-c", script])
            .current_dir(directory)
            .env_clear()
            .env("PATH", path)
            .env("GITHUB_PATH", machine.join("path"))
            .env("PROGRAM", &self.program)
            .env("RUNNER_TEMP", context.get("runner.temp"))
            .env("GITHUB_WORKSPACE", machine.join("workspace"))
            .env("GITHUB_RUN_ID", self.run.to_string())
            .env("GITHUB_SHA", self.head())
            .env("GITHUB_OUTPUT", &outputs)
            .env("GITHUB_STEP_SUMMARY", &summary)
            .envs(workflow.env.iter().chain(&step.env).map(|(name, value)| (name, context.expand(value))));
        if let Some(Fault::TimedOut(extension)) = fault
            && step.timeout_minutes.is_some()
        {
            let results = directory.join("target/sweep/results");
            let is_due = || results.exists() && !crate::files(&results, extension).is_empty();
            self.log += &time_out(&mut bash, &machine.join("log"), is_due);
            return false;
        }
        let ended = run(&mut bash);
        self.log += &ended.text();
        self.summary += &fs::read_to_string(summary).unwrap();
        for line in fs::read_to_string(outputs).unwrap().lines() {
            let (name, value) = line.split_once('=').unwrap();
            context.set(format!("steps.{}.outputs.{name}", step.id), value);
        }
        ended.status.success()
    }
}

/// Runs the shell of a step until its time limit is due, and returns its output.
///
/// The runner then signals only that shell: SIGINT, SIGTERM after 7.5 s, and SIGKILL after 2.5 s more (`ProcessInvoker`
/// in actions/runner). The last wait is longer here, so that a busy host does not change the result. The next step
/// begins when the shell has gone, so whatever outlives it can save nothing.
fn time_out(bash: &mut Command, log: &Path, is_due: impl Fn() -> bool) -> String {
    let output = fs::File::create(log).unwrap();
    bash.stdin(Stdio::null()).stdout(output.try_clone().unwrap()).stderr(output).process_group(0);
    let mut shell = bash.spawn().unwrap();
    let id = shell.id();
    let mut has_ended = || {
        thread::sleep(Duration::from_millis(2));
        shell.try_wait().unwrap().is_some()
    };
    while !is_due() {
        assert!(!has_ended(), "the step has ended in time:\n{}", fs::read_to_string(log).unwrap());
    }

    let signal = |arguments: String| run(Command::new("bash").arg("-c").arg(format!("kill {arguments}")));
    for (name, patience) in [("INT", Duration::from_millis(7500)), ("TERM", Duration::from_secs(120))] {
        if !has_ended() {
            signal(format!("-{name} {id}"));
        }
        let began = Instant::now();
        while began.elapsed() < patience && !has_ended() {}
    }
    signal(format!("-KILL -- -{id}"));
    shell.wait().unwrap();
    fs::read_to_string(log).unwrap()
}
