//! The test suites of libuv, CPython and psutil judge the simulated Linux. `.ci/conformance` builds them, and finds out
//! which of their tests pass on the real kernel. `sim/testing/conformance` lists those that do not pass in the
//! simulator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{env, fs};

use serde::Deserialize;

use super::*;

const PYTHON: &str = "/usr/bin/python3.11";

/// The tests that pass on the real kernel, but are known not to pass in the simulator.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Exceptions {
    /// The share of the counted tests that must pass.
    target: f64,
    /// They need a pseudoterminal.
    #[serde(default)]
    not_counted: Vec<Group>,
    failing: Vec<Group>,
    /// They would never return to the simulator, so they count as failed without being run.
    #[serde(default)]
    endless: Vec<Group>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    reason: String,
    #[serde(default)]
    tests: BTreeSet<String>,
    /// The group also has each test whose name contains this text.
    containing: Option<String>,
}

impl Group {
    fn has(&self, test: &str) -> bool {
        self.tests.contains(test) || self.containing.as_ref().is_some_and(|text| test.contains(text))
    }
}

enum Outcome {
    Passed,
    /// With the end of the output. A test that skips itself has failed too.
    Failed(String),
}

/// What the programs of a node have done.
struct Transcript {
    lines: Vec<String>,
    exit_code: Option<i32>,
    failure: Option<seedbed::Failure>,
}

impl Transcript {
    /// Starts the helpers, and runs the program to its end. The suite's directory is the working directory.
    fn of(suite: &Path, helpers: Vec<Program>, program: Program) -> Transcript {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let sink = lines.clone();
        let is_verbose = !only().is_empty();
        let recorder = Recorder::new(Box::new(move |record| {
            if is_verbose {
                println!("{:>15} {}", seedbed::Stamp(record.at_ns), record.text);
            }
            sink.lock().unwrap().extend(record.text.split_once(": ").map(|(_, line)| line.to_owned()));
        }));
        let kinds = if is_verbose { &[Kind::Log, Kind::Syscall][..] } else { &[Kind::Log] };
        let simulation = Simulation::builder().seed(0).recorder(recorder.only(kinds.iter().copied())).build().unwrap();
        let directory = suite.to_owned();
        let job = async move || {
            let start = |program: Program| {
                program.allow_panics().overlay(&directory).current_dir(directory.to_str().unwrap()).spawn()
            };
            let _helpers: Vec<_> = helpers.into_iter().map(&start).collect();
            seedbed::time::sleep(SECOND / 4).await;
            let mut child = start(program);
            child.close_stdin();
            while child.next_line().await.is_some() {}
            child.wait().await
        };
        let run = simulation.run(|sim| sim.wait(sim.client("a", job()), 600 * SECOND).ok()).unwrap();
        let lines = std::mem::take(&mut *lines.lock().unwrap());
        Transcript { lines, exit_code: run.value, failure: run.failures.into_iter().next() }
    }

    /// The outcome of a test that has ended the program, or that the program has ended in.
    fn unhappy_end(&self) -> Outcome {
        let failure = self.failure.as_ref().map_or("", |failure| &failure.explanation);
        let end = self.lines[self.lines.len().saturating_sub(3)..].join(" | ");
        Outcome::Failed(format!("exit code {:?}: {end} {}", self.exit_code, failure.lines().next().unwrap_or("")))
    }
}

/// The tests that were asked for by name.
fn only() -> Vec<String> {
    env::var("ONLY").unwrap_or_default().split_whitespace().map(str::to_owned).collect()
}

/// Runs the tests of a suite, and compares their outcomes with its list of exceptions.
fn judge(exceptions: &str, run: impl FnOnce(&Path, Vec<String>) -> BTreeMap<String, Outcome>) {
    let suite = PathBuf::from(env::var_os("SUITE").expect("run .ci/conformance"));
    if !only().is_empty() {
        return drop(run(&suite, only()));
    }
    let Exceptions { target, not_counted, failing, endless } = toml::from_str(exceptions).unwrap();
    assert!(not_counted.iter().chain(&failing).chain(&endless).all(|group| !group.reason.is_empty()));
    let has = |groups: &[Group], test: &str| groups.iter().any(|group| group.has(test));
    let on_host = fs::read_to_string(suite.join("passed")).unwrap();
    let counting = on_host.lines().filter(|test| !has(&not_counted, test)).map(str::to_owned);
    let (not_run, tests): (Vec<String>, _) = counting.partition(|test| has(&endless, test));

    let mut passed = 0;
    let mut failed = not_run.len();
    let mut surprises = String::new();
    for (test, outcome) in run(&suite, tests) {
        match outcome {
            Outcome::Passed if has(&failing, &test) => {
                surprises += &format!("\n{test} is listed, but does not fail");
            }
            Outcome::Passed => passed += 1,
            Outcome::Failed(_) if has(&failing, &test) => failed += 1,
            Outcome::Failed(how) => surprises += &format!("\n{test} fails: {how}"),
        }
    }
    let counted = passed + failed + surprises.lines().skip(1).count();
    println!(
        "{} tests pass on this kernel, {counted} count, and {passed} pass in the simulator",
        on_host.lines().count()
    );
    assert!(surprises.is_empty(), "{surprises}");
    assert!(counted >= 300 && passed as f64 >= target * counted as f64);
}

#[test]
#[ignore = "needs root and packages: .ci/run libuv"]
fn libuv_passes_its_tests() {
    judge(include_str!("../../../../testing/conformance/libuv.toml"), |suite, tests| {
        // A line is `NAME`, or `NAME (helpers: NAME...)`.
        let list = fs::read_to_string(suite.join("tests")).unwrap();
        let run = |test: String| {
            let part = |name: &str| Program::new(suite.join("run-tests")).args([&test, name]);
            let line = list.lines().find(|line| line.split(' ').next() == Some(&test)).unwrap_or_default();
            let helpers = line.trim_end_matches(')').split_whitespace().skip(2).map(part).collect();
            let transcript = Transcript::of(suite, helpers, part(&test));
            let has_passed = transcript.exit_code == Some(0) && transcript.failure.is_none();
            (test, if has_passed { Outcome::Passed } else { transcript.unhappy_end() })
        };
        tests.into_iter().map(run).collect()
    });
}

#[test]
#[ignore = "needs root and packages: .ci/run cpython"]
fn cpython_passes_its_tests() {
    let python = Program::new(PYTHON).arg("report.py").mount("/usr/lib/python3.11", "/usr/lib/python3.11");
    judge(include_str!("../../../../testing/conformance/cpython.toml"), |suite, tests| {
        run_in_python(suite, tests, python, |test| test.split('.').nth(1))
    });
}

#[test]
#[ignore = "needs root and packages: .ci/run psutil"]
fn psutil_passes_its_tests() {
    let python = Program::new(PYTHON).arg("report_pytest.py");
    judge(include_str!("../../../../testing/conformance/psutil.toml"), |suite, tests| {
        run_in_python(suite, tests, python, |test| test.split("::").next())
    });
}

/// Runs tests with a script that prints the lines of `report.py`.
fn run_in_python(
    suite: &Path,
    mut tests: Vec<String>,
    python: Program,
    module_of: fn(&str) -> Option<&str>,
) -> BTreeMap<String, Outcome> {
    let mut outcomes = BTreeMap::new();
    // An interpreter runs the tests of one module, until one of them ends it.
    while let Some(first) = tests.first().cloned() {
        let batch = tests.iter().filter(|test| module_of(test) == module_of(&first));
        let transcript = Transcript::of(suite, Vec::new(), python.clone().args(batch));
        let mut running = Some(first);
        let mut last_line = "";
        for line in transcript.lines.iter().filter(|line| !line.is_empty()) {
            match line.strip_prefix("@ ").and_then(|line| line.split_once(' ')) {
                Some(("start", test)) => running = Some(test.to_owned()),
                Some((word, test)) => {
                    let failed = || Outcome::Failed(format!("{word}: {last_line}"));
                    outcomes.insert(test.to_owned(), if word == "pass" { Outcome::Passed } else { failed() });
                    running = None;
                }
                None => last_line = line,
            }
        }
        outcomes.extend(running.map(|test| (test, transcript.unhappy_end())));
        let before = tests.len();
        tests.retain(|test| !outcomes.contains_key(test));
        if tests.len() == before {
            outcomes.insert(tests.remove(0), Outcome::Failed("its class or its module has skipped it".into()));
        }
    }
    outcomes
}
