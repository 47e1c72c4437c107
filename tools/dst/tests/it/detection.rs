//! `dst mutate`.

use std::process::Command;

use serde_json::{Value, json};

use crate::root;

/// The exit code and the output of a command that is not refused.
fn dst(line: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dst"));
    let output = command.current_dir(root()).args(line.split_whitespace()).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

fn rows(line: &str) -> Vec<Value> {
    dst(line).1.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

#[test]
fn a_noticed_mutation_replays() {
    let rows = rows("mutate scenarios/journal/power-loss.toml --seeds 1 --json");
    assert_eq!(json!([rows[0]["mutation"], rows[0]["verdict"]]), json!(["world.sync-does-nothing", "noticed"]));
    let (code, out) = dst(rows[0]["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap());
    assert!(code == 1 && out.contains(rows[0]["signature"].as_str().unwrap()), "{out}");
}
