//! A server that hangs in its start ends the process of its run, so only the sweep can see that it always does.

use std::fs;
use std::process::Command;

use super::test::{assert_has, command, run};

const SCENARIO: &str = r#"
[system]
name = "programs"
roles.server = { command = "./server", ready.port = 80 }
roles.client.connect.port = 80
"#;

#[test]
fn a_server_that_hangs_in_every_start_is_an_error_and_not_a_bug() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("server.c"), "int main(void) { for (volatile long n = 0;; n++); }").unwrap();
    fs::write(directory.path().join("hangs.toml"), SCENARIO).unwrap();
    run(Command::new("cc").args(["server.c", "-o", "server"]).current_dir(&directory), 0);
    let printed = run(command("sweep hangs.toml --seeds 3 --timeout 1s").current_dir(&directory), 2);
    assert_has(&printed, &["the server did not start", "does not return to the simulator"]);
    assert!(!printed.contains("distinct bug"), "{printed}");
}
