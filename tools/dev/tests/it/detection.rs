//! Tests of mutations of the environment, which `--planted` enables.
//!
//! A *mutation* makes the simulated disk, network or clock break a guarantee, to test whether a system's checks notice.

use std::process::Command;

use serde_json::Value;

use crate::root;

/// Runs a command, which must either pass or find a bug. Returns its exit code and its standard output.
fn dst(line: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dst"));
    let output = command.current_dir(root()).args(line.split_whitespace()).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_noticed_mutation_replays() {
    let (_, out) = dst("sweep scenarios/journal/power-loss.toml --seeds 1 --planted world.sync-does-nothing --json");
    let summary: Value = serde_json::from_str(out.lines().last().unwrap()).unwrap();
    let search = &summary["planted"][0];
    assert_eq!(search["found"], true, "{summary}");

    // The command that the summary offers must reproduce the failure.
    let failure = &search["first"];
    let replay = failure["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap();
    let (code, out) = dst(replay);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains(failure["signature"].as_str().unwrap()), "{out}");
}
