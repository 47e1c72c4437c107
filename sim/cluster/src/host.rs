//! What a cluster test does under `cargo test`: it asks `dst` to run this executable in the simulator.

use std::env;
use std::io::{self, BufRead, BufReader, Write};
use std::ops::Range;
use std::process::{Child, Command, Output, Stdio};
use std::thread;

use serde_json::{Value, json};

use crate::{Test, channel};

/// The flag of `dst test` whose value is `VERSION:DESCRIPTION`: the version of the protocol, and the test as JSON.
const FLAG: &str = "--cluster-test";

// The exit codes of `dst`.
const EXIT_BUG_FOUND: i32 = 1;
const EXIT_BAD_INPUT: i32 = 2;
const EXIT_INCONCLUSIVE: i32 = 4;

/// The command that installs `dst` from a clone of Seedbed.
const INSTALL: &str = "cargo install --locked --profile dev --path tools/cli";

/// The variables that stand for flags of `dst test`, since `cargo test` passes no flags on.
const VARIABLES: [(&str, &str); 3] =
    [("DST_TIMEOUT", "--timeout"), ("DST_VIRTUAL_TIMEOUT", "--virtual-timeout"), ("DST_JOBS", "--jobs")];

/// A simulated process writes its counters to its simulated disk, where a coverage tool does not find them.
const NO_COVERAGE: &str = "note: LLVM_PROFILE_FILE gets no counts from the simulator; use `dst test --coverage=FILE`\n";

/// Runs the test in the simulator and prints the report. Unwinds if the test has not passed.
pub(crate) fn run(test: &Test) {
    match simulate(test) {
        Ok(output) if shows_output() => print!("{output}"),
        // These few lines say what the pass covers.
        Ok(notes) => notes.lines().for_each(|line| show(test, line)),
        Err(report) => {
            println!("{report}");
            // A panic would add its own place and backtrace, which say nothing about the failure.
            std::panic::resume_unwind(Box::new(report));
        }
    }
}

/// Prints a line at once. libtest would hide it if it were printed by a macro.
fn show(test: &Test, line: &str) {
    let (_, name) = test.crate_and_name();
    _ = io::stderr().write_all(format!("{name}: {line}\n").as_bytes());
}

/// Whether the user has asked for the output of a passing test, which takes another run. Under nextest the flags mean
/// nothing, because it always passes one.
fn shows_output() -> bool {
    let is_asked =
        env::args_os().any(|flag| flag == "--nocapture" || flag == "--no-capture" || flag == "--show-output");
    is_asked && env::var_os("NEXTEST").is_none()
}

/// Describes a test to `dst`, which needs to run this executable, and to build it again for a replay.
fn describe(test: &Test) -> Result<Value, String> {
    let (crate_name, name) = test.crate_and_name();
    let kind = match test {
        Test { is_binary: true, .. } => "bin",
        Test { is_integration_test: true, .. } => "test",
        _ => "lib",
    };
    let executable = env::current_exe().map_err(|error| format!("cannot find this executable: {error}"))?;
    Ok(json!({
        "executable": executable,
        "package": test.package,
        "kind": kind,
        "crate_name": crate_name,
        "features": test.features,
        "name": name,
        "shows_output": shows_output(),
    }))
}

/// Runs the test in `dst`. Returns the text to print, as an error if the test has not passed.
fn simulate(test: &Test) -> Result<String, String> {
    let description = describe(test)?;
    let seeds = seeds(test.seeds)?;
    let dst = env::var_os("DST").filter(|path| !path.is_empty()).unwrap_or("dst".into());
    let mut command = Command::new(&dst);
    command.args(["test", FLAG, &format!("{}:{description}", channel::VERSION)]);
    command.arg(format!("--seeds={seeds:?}"));
    for name in env::var("DST_ENV").unwrap_or_default().split(',').filter(|name| !name.is_empty()) {
        command.arg(format!("--env={name}"));
    }
    for (variable, flag) in VARIABLES {
        if let Some(value) = env::var_os(variable).filter(|value| !value.is_empty()) {
            command.arg(format!("{flag}={}", value.display()));
        }
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let help = format!(
        "to install it, run this in the clone of Seedbed that provides `seedbed-test`:\n  {INSTALL}\n\
         if it is installed outside PATH, set the variable DST to its path"
    );
    let child = command.spawn().map_err(|error| {
        format!("a cluster test needs `dst`, but `{}` does not start: {error}\n{help}", dst.display())
    })?;
    let output = follow(test, child).map_err(|error| format!("cannot read the output of `dst`: {error}"))?;

    let report = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(0) if env::var_os("LLVM_PROFILE_FILE").is_some() => Ok(report.into_owned() + NO_COVERAGE),
        Some(0) => Ok(report.into_owned()),
        Some(EXIT_BUG_FOUND | EXIT_INCONCLUSIVE) if !report.is_empty() => Err(report.into_owned()),
        // A `dst` that lacks the flag, or has another version of the protocol, names the flag in its error.
        Some(EXIT_BAD_INPUT) if errors.contains(FLAG) => {
            Err(format!("the test needs another version of `dst`; {help}"))
        }
        _ => match VARIABLES.iter().find(|(_, flag)| errors.contains(&format!("for '{flag} "))) {
            Some((variable, _)) => Err(format!("the variable {variable} is invalid:\n{errors}")),
            None => Err(format!("`dst` ended with {}\n{report}{errors}", output.status)),
        },
    }
}

/// Waits for `dst`, and meanwhile shows its standard error, which has its progress and each new failure.
fn follow(test: &Test, mut child: Child) -> io::Result<Output> {
    // `dst` ends when this pipe is closed, and so does not outlive a test that is killed.
    let _input = child.stdin.take();
    let errors = BufReader::new(child.stderr.take().expect("it is a pipe"));
    thread::scope(|scope| {
        let lines = errors.lines().map_while(Result::ok).inspect(|line| show(test, line));
        let shown = scope.spawn(|| String::from_iter(lines.map(|line| line + "\n")));
        let output = child.wait_with_output()?;
        Ok(Output { stderr: shown.join().expect("printing does not panic").into_bytes(), ..output })
    })
}

/// The seeds to run. The variables `DST_SEED` and `DST_SEEDS` override the number in the attribute of the test.
fn seeds(default_count: u64) -> Result<Range<u64>, String> {
    let seed = number_from_env("DST_SEED")?;
    // `DST_SEED` alone asks for that one seed.
    let implied_count = if seed.is_some() { 1 } else { default_count };
    let count = number_from_env("DST_SEEDS")?.unwrap_or(implied_count);
    let first = seed.unwrap_or(0);
    match first.checked_add(count) {
        Some(end) if count > 0 => Ok(first..end),
        _ => Err(format!("expected at least one seed, and none above 2^64 - 2, found {count} from {first}")),
    }
}

fn number_from_env(variable: &str) -> Result<Option<u64>, String> {
    let Some(text) = env::var_os(variable).filter(|text| !text.is_empty()) else { return Ok(None) };
    let text = text.to_string_lossy();
    text.parse().map(Some).map_err(|_| format!("the variable {variable} is `{text}`, expected a number"))
}
