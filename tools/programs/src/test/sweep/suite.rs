//! Describes the tests that `dst test` runs, and generates their scenarios.
//!
//! A [`Framework`] finds one [`Suite`] for each test executable. A [`Case`] selects the tests of a suite that run in
//! one process, which is usually a single test. It can be turned into a scenario.
//!
//! The scenario varies the thread schedule in two ways. A *breakpoint* is an instruction at which the simulator may
//! preempt a thread. A *stall* suspends one thread for a long time, as a busy host would.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use program_systems::test::places;
use program_systems::test::runner::Runner;
use seedbed::existing_tests::variables::RUST_LOG;
use seedbed::existing_tests::{FAULT_POINTS_BEGAN, SETUP_ENDED, name_of_tests};
use seedbed::fault_points::SEEDS_PER_BASELINE;
use seedbed::host::Places;
use seedbed::scenario::{ScenarioFile, WorkloadEntry};
use seedbed::{Phase, Report, Scenario, Time};
use seedbed_tools::seam::{BadScenarios, Kind, PATIENCE};
use toml::{Table, toml};

use super::output::Simulator;
use crate::test::expectations::TestExpectations;

/// The length of the stall that a third of the seeds draw. A loaded CI machine suspends a thread for that long.
pub(super) const STALL: Time = Time::from_nanos(1_000_000_000);

/// The longest of the ordinary preemptions, which every test must tolerate.
pub(super) const LONGEST_PREEMPTION: Time = Time::from_nanos(8_000_000);

/// The number of seeds that share the start of a command, if that is long. They also share what is drawn by then, such
/// as Python's hash keys, so the default seeds still have ten samples of that.
pub(super) const SEEDS_PER_START: u64 = 10;

/// The number of seeds that share the setup of a cluster test. The test has asked for it, so speed counts for more.
const SEEDS_PER_MARKED_SETUP: u64 = 50;

/// The number of characters of a test's name that are kept in the name of a file.
const MAX_FILE_NAME: usize = 200;

/// The directories of the host that a test sees, beside its own.
const SYSTEM_DIRECTORIES: [&str; 2] = ["/etc", "/usr"];

/// The name of the user that a node has by default.
const USER: &str = "user";

/// A way to build, select and start tests, together with the flags that the user has given for it.
pub(crate) trait Framework {
    /// Finds the executables, and selects their tests.
    ///
    /// # Errors
    ///
    /// If the tests cannot be listed.
    fn suites(&self, settings: &Settings, simulator: Simulator<'_>) -> Result<Vec<Suite>>;

    /// The arguments with which an executable runs these tests, and no others.
    fn args(&self, tests: &[String]) -> Vec<String>;

    /// The command with which the user can run these tests without the simulator, in the working directory.
    fn host_command(&self, suite: &Suite, tests: &[String]) -> Vec<String>;
}

/// The settings that all tests of one `dst test` command share.
pub(crate) struct Settings {
    /// The working directory of the command.
    pub directory: PathBuf,
    /// The variables that every test inherits.
    pub env: BTreeMap<String, String>,
    /// The variables of `--env`, which take precedence. Their values are written to no file.
    pub secret_env: BTreeMap<String, String>,
    /// The virtual time that a run may take.
    pub time_limit: Duration,
    /// Whether some seeds delay and split the traffic on the loopback interface. `--plain-loopback` disables this.
    pub varies_loopback: bool,
    /// Whether a leak of goroutines, or a failure that needs a stall, fails its test instead of being a warning.
    pub is_strict: bool,
}

impl Settings {
    /// The settings without any option, for the working directory.
    ///
    /// # Errors
    ///
    /// If that directory is gone.
    pub(crate) fn new(time_limit: Duration) -> Result<Settings> {
        // These values are saved in scenarios, which may be committed. So they are only those that an exact replay
        // needs.
        let mut env = BTreeMap::from([("USER".to_owned(), USER.to_owned())]);
        env.extend(search_path().map(|path| ("PATH".to_owned(), path)));
        for name in ["HOME", RUST_LOG] {
            env.extend(env::var(name).ok().map(|value| (name.to_owned(), value)));
        }
        let directory = env::current_dir()?;
        let secret_env = BTreeMap::new();
        Ok(Settings { directory, env, secret_env, time_limit, varies_loopback: true, is_strict: false })
    }
}

/// The user's `PATH`, without the absolute directories in which nothing can be found.
pub(crate) fn search_path() -> Option<String> {
    let path = env::var("PATH").ok()?;
    let has_entries = |directory: &Path| directory.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    let useful = path.split(':').filter(|entry| !entry.starts_with('/') || has_entries(entry.as_ref()));
    Some(Vec::from_iter(useful).join(":"))
}

/// A test that the user has selected.
pub(crate) struct ListedTest {
    pub name: String,
    /// Why it is not run, if that is so.
    pub left_out: Option<LeftOut>,
}

/// Why a test is not run.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum LeftOut {
    /// It has `#[ignore]`.
    Ignored,
    /// It is a target with `harness = false`.
    NoHarness,
}

/// The tests of one executable.
pub(crate) struct Suite {
    /// The Cargo target, the import path of the Go package, or the name of the command.
    pub name: String,
    pub runner: Runner,
    /// The flags with which the executable is built.
    pub flags: Vec<String>,
    /// Whether this is a cluster test that `cargo test` has built and handed over. Unlike the builds of `dst test`, it
    /// is not instrumented for preemption at atomic operations.
    pub is_plain_build: bool,
    /// The executable of such a test, if `flags` lack its profile because that is unknown.
    pub built_as: Option<PathBuf>,
    /// The working directory of the tests.
    pub directory: PathBuf,
    /// The variables that the framework sets, which take precedence over the inherited ones.
    pub env: BTreeMap<String, String>,
    /// Further variables of the framework, whose values may be secret. They are treated like those of `--env`.
    pub secret_env: BTreeMap<String, String>,
    /// Further directories of the host that the tests see.
    pub overlays: Vec<PathBuf>,
    /// The [helpers](toolchains::build::GoPackage::helpers) of Go tests.
    pub helpers: Vec<PathBuf>,
    /// The directory for the scenarios of failed tests.
    pub scenarios: PathBuf,
    pub(super) expectations: TestExpectations,
    pub tests: Vec<ListedTest>,
    /// The number of tests that the user has not selected.
    pub filtered_out: usize,
}

/// The start of a test that several seeds share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sharing {
    None,
    /// Up to the first choice of a thread schedule in a command.
    UntilSchedule,
    /// Up to the call of `end_setup` in a cluster test.
    UntilEndOfSetup,
    /// Up to the fault point that each seed tries in a cluster test.
    UntilFaultPoint,
}

impl Sharing {
    /// The number of seeds that share one start.
    pub(super) fn seeds(self) -> u64 {
        match self {
            Sharing::None => 1,
            Sharing::UntilSchedule => SEEDS_PER_START,
            Sharing::UntilEndOfSetup => SEEDS_PER_MARKED_SETUP,
            Sharing::UntilFaultPoint => SEEDS_PER_BASELINE,
        }
    }

    /// What the marks in the run of a cluster test ask for.
    pub(super) fn asked_for_by(report: &Report) -> Sharing {
        if report.counters.contains_key(FAULT_POINTS_BEGAN) {
            Sharing::UntilFaultPoint
        } else if report.counters.contains_key(SETUP_ENDED) {
            Sharing::UntilEndOfSetup
        } else {
            Sharing::None
        }
    }
}

/// What one run does: it starts the executable of a suite for one test, or for several together.
#[derive(Clone, Copy)]
pub(crate) struct Case<'a> {
    pub framework: &'a dyn Framework,
    pub settings: &'a Settings,
    pub suite: &'a Suite,
    pub tests: &'a [String],
    /// The arguments of the executable, if it is started for another purpose than to run `tests`.
    pub args: Option<&'a [String]>,
    /// The work after which a blocked test is presumed to be deadlocked or to hang, if there is such a limit.
    pub patience: Option<u64>,
    /// The length of the stall in all runs, which is zero for no stall. With `None`, each seed draws either zero or
    /// [`STALL`].
    pub stall: Option<Time>,
    pub sharing: Sharing,
    /// Whether a run passes although it leaks goroutines.
    pub allows_leaks: bool,
    /// Whether computation takes as long as on the host, so that the run is not repeatable.
    pub has_real_cpu_time: bool,
    /// The extension of its scenario file. Each bug and each warning has a file of its own.
    pub extension: &'a str,
}

impl<'a> Case<'a> {
    /// The case with which the runs of these tests begin.
    pub(crate) fn new(
        framework: &'a dyn Framework,
        settings: &'a Settings,
        suite: &'a Suite,
        tests: &'a [String],
    ) -> Case<'a> {
        let mut case = Case {
            framework,
            settings,
            suite,
            tests,
            args: None,
            patience: Some(PATIENCE),
            stall: None,
            sharing: Sharing::None,
            allows_leaks: !settings.is_strict,
            has_real_cpu_time: false,
            extension: "toml",
        };
        if suite.is_plain_build {
            // A failure that needs a stall is only a warning, which `cargo test` would not show.
            case = case.without_stall();
        }
        case
    }

    /// The same case without a stall. With each seed, its run is the same up to the moment of that stall.
    pub(super) fn without_stall(self) -> Case<'a> {
        Case { stall: Some(Time::ZERO), ..self }
    }

    /// The same case for a cluster test that has a mark.
    pub(super) fn with_mark(self, sharing: Sharing) -> Case<'a> {
        // A stall would mostly fall into the shared part.
        Case { sharing, ..self.without_stall() }
    }

    /// Whether this is known to be a cluster test.
    fn is_cluster_test(&self) -> bool {
        self.suite.is_plain_build || self.sharing >= Sharing::UntilEndOfSetup
    }

    /// Its name in reports.
    pub(crate) fn name(&self) -> String {
        name_of_tests(self.tests)
    }

    /// The names of the variables whose values a scenario takes from the environment.
    pub(crate) fn passed_on(&self) -> Vec<String> {
        let names = BTreeSet::from_iter(self.settings.secret_env.keys().chain(self.suite.secret_env.keys()));
        names.into_iter().cloned().collect()
    }

    /// The variables whose values may be saved.
    fn env(&self) -> BTreeMap<&String, &String> {
        let env = self.settings.env.iter().chain(&self.suite.env);
        env.filter(|(name, _)| !self.settings.secret_env.contains_key(*name)).collect()
    }

    /// Generates the scenario of the case. The scenario has a path, but no file is written here.
    ///
    /// # Errors
    ///
    /// If the time limit is not valid in a scenario.
    pub(crate) fn scenario(&self) -> Result<Scenario> {
        // The seeds inject no faults. They vary only what a test may also encounter on a busy host.
        let disk = toml! { write = { one_of = [{ constant = "0ns" }, { uniform = ["1us", "100us"] }] } };
        let mut network = toml! { latency = { uniform = ["5us", "200us"] } };
        if self.settings.varies_loopback {
            network.extend(toml! { delay_loopback = { chance = 0.5 } });
        }

        if self.suite.runner == Runner::Cargo {
            // Only a cluster test has links between nodes. Seed 0 draws the second entry, so that a plain `cargo test`
            // does not shuffle each burst, which protocols such as QUIC take for loss.
            network.extend(toml! { order = { one_of = ["any", "mostly_fifo"] } });
        }

        let system = self.system_table()?;
        let run = self.run_table();
        let mut workloads = Vec::new();
        if self.sharing == Sharing::UntilSchedule {
            workloads.push(WorkloadEntry {
                name: seedbed::existing_tests::START.into(),
                phase: Phase::Setup,
                ..Default::default()
            });
        }
        let expect = self.suite.expectations.of(self.tests);
        let file = ScenarioFile { system, run, network, disk, workloads, expect, ..ScenarioFile::default() };
        Ok(file.to_scenario(&self.path().display().to_string()).map_err(BadScenarios::from)?)
    }

    /// The table `[system]`, which says what to build and to start.
    fn system_table(&self) -> Result<Table> {
        let Suite { name, runner, flags, directory, overlays, helpers, .. } = self.suite;
        let own = overlays.iter().chain([directory]).map(PathBuf::as_path);
        let overlays: BTreeSet<&Path> = SYSTEM_DIRECTORIES.into_iter().map(Path::new).chain(own).collect();
        let mut system = Table::try_from(serde_json::json!({
            "name": seedbed::existing_tests::NAME,
            "runner": runner,
            "project": self.settings.directory,
            "flags": flags,
            "target": name,
            "tests": self.tests,
            "args": self.args.map_or_else(|| self.framework.args(self.tests), <[String]>::to_vec),
            "directory": directory,
            "cpus": { "draw": [2, 4] },
            "overlays": overlays,
            "env": self.env(),
            "pass_env": self.passed_on(),
        }))?;
        if self.suite.is_plain_build {
            system.insert("plain_build".to_owned(), true.into());
        }
        if let Some(executable) = &self.suite.built_as {
            system.insert("built_as".to_owned(), toml::Value::try_from(executable)?);
        }
        if self.sharing == Sharing::UntilFaultPoint {
            system.insert("fault_points".to_owned(), true.into());
        }
        if self.allows_leaks && *runner != Runner::Cargo {
            system.insert("allow_leaks".to_owned(), true.into());
        }
        if self.has_real_cpu_time {
            system.insert("real_cpu_time".to_owned(), true.into());
        }
        if !helpers.is_empty() {
            system.insert("helpers".to_owned(), toml::Value::try_from(helpers)?);
        }
        // The body of a cluster test often waits for its tasks throughout, which must not count as a deadlock.
        if let Some(patience) = self.patience.filter(|_| !self.is_cluster_test()) {
            system.insert("patience".to_owned(), toml::Value::try_from(patience)?);
        }
        if *runner == Runner::Cargo && self.patience != Some(PATIENCE) {
            system.insert("hang_patience".to_owned(), self.patience.map_or(i64::MAX, u64::cast_signed).into());
        }

        // The scenario must also work in another checkout, and for another user.
        let places = Places::current();
        let root = project_root(&overlays, &places);
        for (_, value) in system.iter_mut() {
            abbreviate(value, &places, root);
        }
        Ok(system)
    }

    /// The table `[run]`. A test runs in the quiet phase, so the length of that phase is its time limit.
    fn run_table(&self) -> Table {
        let quiet = Time::new(self.settings.time_limit).to_string();
        // Each seed picks one entry of a `one_of`, so a value that is listed twice is twice as likely.
        let mut run = toml! {
            main = "1us"
            quiet = quiet
            schedule = { one_of = ["random", "random", "pct"] }
            wake_jitter = { one_of = ["20us", "100us", "1ms"] }
            event_budget = 1_000_000_000
            // A loop that takes a lock would hang with the seeds that gave it no breakpoint.
            breakpoints = 1.0
        };

        // `memory_breakpoints` adds breakpoints at loads and stores. They leave fewer preemptions for the locks, so
        // some seeds have none. Go has more such seeds, because its race detector finds most of the bugs that these
        // breakpoints would. Rust needs none, since its atomic loads and stores are counted.
        run.extend(match self.suite.runner {
            // Breakpoints make a cluster test on tokio several times slower, so `cargo test` leaves them to `dst test`.
            Runner::Cargo if self.suite.is_plain_build => toml! { breakpoints = 0 },
            Runner::Cargo => Table::new(),
            Runner::Go => toml! { memory_breakpoints = { one_of = [0, 0, 0.2, 1] } },
            // A long start is mostly that of an interpreter, whose threads switch only at these breakpoints.
            Runner::Command if self.sharing == Sharing::UntilSchedule => toml! { memory_breakpoints = 1 },
            Runner::Command => toml! { memory_breakpoints = { one_of = [0, 0.2, 1, 1] } },
        });
        if self.suite.runner == Runner::Cargo {
            run.extend(toml! { failpoints = true });
        }
        if self.sharing != Sharing::None {
            run.insert("seeds_per_setup".to_owned(), self.sharing.seeds().cast_signed().into());
        }

        let length = self.stall.unwrap_or(STALL).to_string();
        run.extend(match self.stall {
            Some(_) => toml! { stall = length },
            None => toml! { stall = { one_of = ["0s", "0s", length] } },
        });
        run
    }

    /// The path of the scenario file. Punctuation in the test's name is replaced, so that a shell needs no quotes, and
    /// each Rust module in the name becomes a directory.
    fn path(&self) -> PathBuf {
        let name: PathBuf = self.name().split("::").map(file_name_for).collect();
        let mut path = self.suite.scenarios.join(name).with_extension(self.extension);
        // A scenario that the user has edited must neither be replaced, nor keep a new failure from being reported.
        while path.exists() && !Kind::Scenario.is_unedited(&path).unwrap_or(false) {
            path.set_extension("new.toml");
        }
        path.strip_prefix(&self.settings.directory).unwrap_or(&path).to_owned()
    }
}

/// Joins the words in a part of a test's name with hyphens.
fn file_name_for(part: &str) -> String {
    let words = part.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty());
    Vec::from_iter(words).join("-").chars().take(MAX_FILE_NAME).collect()
}

/// The outermost of the overlays that moves together with the project, such as its workspace or its repository. A home
/// directory or a system directory does not.
fn project_root<'a>(overlays: &BTreeSet<&'a Path>, places: &'a Places) -> &'a Path {
    for &overlay in overlays {
        let is_fixed = SYSTEM_DIRECTORIES.map(Path::new).contains(&overlay) || places.home.starts_with(overlay);
        if !is_fixed && places.project.starts_with(overlay) {
            return overlay;
        }
    }
    &places.project
}

/// Replaces the directories of this checkout and this user by placeholders, in all strings of a value.
fn abbreviate(value: &mut toml::Value, of_host: &Places, root: &Path) {
    match value {
        toml::Value::String(text) => *text = places::abbreviate(text, of_host, root),
        toml::Value::Array(values) => values.iter_mut().for_each(|value| abbreviate(value, of_host, root)),
        toml::Value::Table(table) => table.iter_mut().for_each(|(_, value)| abbreviate(value, of_host, root)),
        _ => {}
    }
}
