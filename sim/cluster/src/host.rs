//! What a cluster test does under `cargo test`: it asks `dst` to run this executable in the simulator.

use std::env;
use std::ops::Range;
use std::process::Command;

use serde_json::json;

use crate::{Test, channel};

const FLAG: &str = "--cluster-test";

const INSTALL: &str =
    concat!("RUSTFLAGS='--cfg madsim' cargo install --locked seedbed-cli@", env!("CARGO_PKG_VERSION"));

pub(crate) fn run(test: &Test) {
    match simulate(test) {
        Ok(output) => print!("{output}"),
        Err(report) => {
            println!("{report}");
            // A panic would add its own place and backtrace, which say nothing about the failure.
            std::panic::resume_unwind(Box::new(report));
        }
    }
}

/// Whether the user has asked for the output of a passing test, which takes another run. nextest always asks.
fn shows_output() -> bool {
    let is_asked =
        env::args_os().any(|flag| flag == "--nocapture" || flag == "--no-capture" || flag == "--show-output");
    is_asked && env::var_os("NEXTEST").is_none()
}

fn simulate(test: &Test) -> Result<String, String> {
    let (crate_name, name) = test.crate_and_name();
    let kind = match test {
        Test { is_binary: true, .. } => "bin",
        Test { is_integration_test: true, .. } => "test",
        _ => "lib",
    };
    let executable = env::current_exe().map_err(|error| format!("cannot find this executable: {error}"))?;
    let description = json!({
        "executable": executable,
        "package": test.package,
        "kind": kind,
        "crate_name": crate_name,
        "features": test.features,
        "name": name,
        "shows_output": shows_output(),
    });

    let dst = env::var_os("DST").filter(|path| !path.is_empty()).unwrap_or("dst".into());
    let mut command = Command::new(&dst);
    command.args(["test", FLAG, &format!("{}:{description}", channel::VERSION)]);
    command.arg(format!("--seeds={:?}", seeds(test.seeds)?));
    let help = format!("install it, or name it in the variable DST:\n  {INSTALL}");
    let output = command.output().map_err(|error| {
        format!("a cluster test needs `dst`, but `{}` does not start: {error}\n{help}", dst.display())
    })?;

    let report = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(0) => Ok(report.into_owned()),
        Some(1 | 4) if !report.is_empty() => Err(report.into_owned()),
        Some(2) if errors.contains(FLAG) => Err(format!("the test needs another version of `dst`; {help}")),
        _ => Err(format!("`dst` has ended with {}\n{report}{errors}", output.status)),
    }
}

/// The seeds of a test that asks for `own` seeds.
fn seeds(own: u64) -> Result<Range<u64>, String> {
    let seed = number("DST_SEED")?;
    let count = number("DST_SEEDS")?.unwrap_or(if seed.is_some() { 1 } else { own });
    let first = seed.unwrap_or(0);
    match first.checked_add(count) {
        Some(end) if count > 0 => Ok(first..end),
        _ => Err(format!("expected at least one seed, and none above 2^64 - 2, found {count} from {first}")),
    }
}

fn number(variable: &str) -> Result<Option<u64>, String> {
    let Some(text) = env::var_os(variable).filter(|text| !text.is_empty()) else { return Ok(None) };
    let text = text.to_string_lossy();
    text.parse().map(Some).map_err(|_| format!("the variable {variable} is `{text}`, expected a number"))
}
