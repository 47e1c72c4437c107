//! The kept runs of this repository pass. They may have drifted, which only `.ci/run scenarios` rejects.

use std::process::Command;

use serde_json::Value;

#[test]
fn every_kept_run_passes() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dst"));
    let output = command.current_dir(crate::root()).args(["sweep", "seeds", "--json"]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let last = text.lines().last().unwrap_or_else(|| panic!("{}", String::from_utf8_lossy(&output.stderr)));
    let summary: Value = serde_json::from_str(last).unwrap();
    let verdict = summary["verdict"].as_str().unwrap();
    assert!(["pass", "drifted"].contains(&verdict), "{verdict}: {} {}", summary["failures"], summary["unmet"]);
    let files = summary["scenarios"].as_array().unwrap().len();
    assert!(files >= 9, "{files}");
    assert_eq!(summary["passed"], files, "each file is one run");
}
