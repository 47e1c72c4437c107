//! The output that the README shows for `explain`, `shrink`, `mutate`, `bugs` and the debugger is real. A line `...`
//! stands for omitted lines.

use std::fs;
use std::io::{Write, stderr};
use std::process::Command;

use crate::root;

/// Runs the console block that contains `marker`, and looks for the shown lines in the output, in order.
fn assert_real(marker: &str, normalize: fn(&str) -> String) {
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let mut blocks = readme.split("```console").skip(1).filter_map(|rest| rest.split("```").next());
    let block = blocks.find(|block| block.contains(marker)).unwrap();
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(root().join("scenarios"), folder.path().join("scenarios")).unwrap();
    for step in block.split("\n$ ").skip(1) {
        let (command, shown) = step.split_once('\n').unwrap();
        let script = command.replace("cargo dst", "\"$0\"").replace("target/debug/dst", "\"$0\"") + " 2>&1";
        let output =
            Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_dst")]).current_dir(&folder).output().unwrap();
        let output = String::from_utf8_lossy(&output.stdout).replace(&format!("{}/", root().display()), "");
        let mut printed = output.lines().map(normalize);
        for line in shown.lines().filter(|line| *line != "...") {
            assert!(
                printed.any(|printed| printed == normalize(line)),
                "`{command}` does not print\n{line}\nbut\n{output}"
            );
        }
    }
}

#[test]
fn the_way_from_sweep_to_cause() {
    assert_real("--text", str::to_owned);
}

#[test]
fn the_shrunk_scenario() {
    assert_real("$ cat small.toml", str::to_owned);
}

#[test]
fn the_tables_of_mutations_and_bugs() {
    assert_real("dst mutate", str::to_owned);
    // The sixth column is CPU time.
    assert_real("dst bugs", |line| line.split_whitespace().take(5).collect());
}

#[test]
fn the_debugger_session() {
    if Command::new("gdb").arg("--version").output().is_err() {
        // The test harness would capture `eprintln`.
        return stderr().write_all(b"the_debugger_session: skipped, because no gdb is installed\n").unwrap();
    }
    // Line numbers change with every edit of the system, and the alignment changes with them.
    assert_real("$ gdb", |line| line.replace(|c: char| c.is_ascii_digit() || c == ' ', ""));
}
