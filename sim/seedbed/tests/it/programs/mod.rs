//! Unmodified executables as nodes.

mod assertions;
mod breakpoints;
mod conformance;
mod crash_states;
mod differential;
mod errnos;
mod failures;
mod host;
mod kernel;
mod linux;
mod machine;
mod mappings;
mod nodes;
mod panics;
mod probes;
mod processes;
mod runtimes;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::trace::{Kind, Recorder};
use seedbed::{Policy, Sim, Simulated, Simulation};
use seedbed_linux::program::{Executable, Program};

const SECOND: Duration = Duration::from_secs(1);

/// Builds a binary of `sim/testing/programs`.
fn built(bin: &str) -> PathBuf {
    Executable::cargo(concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs"), bin).prepare().unwrap()
}

/// Call it outside of a run.
pub(crate) fn subject(command: &str) -> Program {
    Program::new(built("subject")).args(command.split(' '))
}

/// Runs a program to its end, and returns its lines and its exit code.
pub(crate) async fn output(program: Program) -> (Vec<String>, i32) {
    let mut child = program.spawn();
    let mut lines = Vec::new();
    while let Some(line) = child.next_line().await {
        lines.push(line);
    }
    (lines, child.wait().await)
}

/// Runs a program on the node `a`, without a failure.
fn run(program: &Program, seed: u64, policy: Policy) -> Simulated<(Vec<String>, i32)> {
    let simulation = Simulation::builder().seed(seed).policy(policy).build().unwrap();
    let run = simulation
        .run(|sim| sim.wait(sim.client("a", output(program.clone())), 60 * SECOND).unwrap_or_default())
        .unwrap();
    assert_eq!(run.failures, [], "seed {seed}");
    run
}

fn shell(line: &str) -> Program {
    Program::new("/bin/sh").args(["-c", line])
}

/// Runs a program on the node `a`, and returns the lines of its standard output.
fn lines(program: &Program) -> Vec<String> {
    let (lines, _) = run(program, 1, Policy::Random).value;
    lines
}

/// Runs a world, and returns the lines that its programs have printed on standard output.
fn printed(seed: u64, drive: impl FnOnce(&Sim) + Send) -> Simulated<Vec<String>> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let sink = lines.clone();
    let recorder = Recorder::new(Box::new(move |record| {
        sink.lock().unwrap().extend(record.text.strip_prefix("stdout: ").map(str::to_owned))
    }));
    let simulation = Simulation::builder().seed(seed).recorder(recorder.only([Kind::Log])).build().unwrap();
    simulation
        .run(|sim| {
            drive(sim);
            lines.lock().unwrap().clone()
        })
        .unwrap()
}

/// Adds the node `a`, which serves a program.
fn serve(sim: &Sim, program: Program) -> seedbed::NodeId {
    sim.node("a", move || program.clone().serve())
}
