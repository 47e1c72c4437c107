//! A server that hangs in its start ends the process of its run, so only the sweep can see that it always does.

use std::fs;
use std::process::Command;

use super::test::{run, run_until_hang};
use crate::dst::assert_has;

const SCENARIO: &str = r#"
[system]
name = "programs"
roles.server = { command = "./server", ready.port = 80 }
roles.client.connect.port = 80
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_server_that_hangs_in_every_start_is_an_error_and_not_a_bug() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("server.c"), "int main(void) { for (volatile long n = 0;; n++); }").unwrap();
    fs::write(directory.path().join("hangs.toml"), SCENARIO).unwrap();
    run(Command::new("cc").args(["server.c", "-o", "server"]).current_dir(&directory), 0);
    let printed = run_until_hang(&directory, "sweep hangs.toml --seeds 3", 2);
    assert_has(&printed, &["the server did not start", "does not return to the simulator"]);
    assert!(!printed.contains("distinct bug"), "{printed}");
}
