//! A server that hangs in its start ends the process of its run, so only the sweep can see that it always does.

use e2e::{Exit, assert_has};

use super::test::{empty_project, run_until_hang};

const SCENARIO: &str = r#"
[system]
name = "programs"
roles.server = { command = "./server", ready.port = 80 }
roles.client.connect.port = 80
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_server_that_hangs_in_every_start_is_an_error_and_not_a_bug() {
    let project = empty_project();
    project.write("server.c", "int main(void) { for (volatile long n = 0;; n++); }");
    project.write("hangs.toml", SCENARIO);
    project.shell("cc server.c -o server");
    let printed = run_until_hang(&project, "sweep hangs.toml --seeds 3", Exit::BadInput).text();
    assert_has(&printed, &["the server did not start", "does not return to the simulator"]);
    assert!(!printed.contains("distinct bug"), "{printed}");
}
