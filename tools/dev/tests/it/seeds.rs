//! The kept runs of this repository pass. They may have drifted, which only `.ci/run scenarios` rejects.

use crate::in_repository;

#[test]
fn every_kept_run_passes() {
    let summary = in_repository().dst("sweep seeds --json").summary();
    let verdict = summary["verdict"].as_str().unwrap();
    assert!(["pass", "drifted"].contains(&verdict), "{verdict}: {} {}", summary["failures"], summary["unmet"]);
    let files = summary["scenarios"].as_array().unwrap().len();
    assert!(files >= 9, "{files}");
    assert_eq!(summary["passed"], summary["runs"]);
    assert!(summary["runs"].as_u64() > Some(files as u64), "a regression scenario has several runs");
}
