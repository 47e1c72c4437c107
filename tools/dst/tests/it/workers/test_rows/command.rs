//! Commands. The code of a row is a script for `sh`, which may use the functions of [`PRELUDE`].

use super::Status::*;
use super::{Defect, Oddity, Row, check, rows};
use crate::workers::test::empty_project;

const PRELUDE: &str = r#"
is_simulated() { [ "$(uname -n)" = test-0 ]; }
# True with about one seed in three, and never on the host.
sometimes() { is_simulated && [ $(od -An -N1 -tu1 /dev/urandom) -lt 85 ]; }
# The simulator does not provide this file.
read_hidden_file() { read -r line </proc/self/sched; }
"#;

#[rustfmt::skip]
const DEFECTS: &[Defect] = &[
    ("fails_at_times", Fails("exited with code 3"), "if sometimes; then exit 3; fi"),
    ("claims_to_pass", Fails("exited with code 1"), "echo 'test result: ok. 1 passed'; echo PASS; exit 1"),
    ("hangs_mostly_after_an_excuse", Fails("FAILED"),
        "read_hidden_file; if is_simulated && ! sometimes; then sleep 100000; fi"),
    ("waits_for_a_fifo", Fails("FAILED"), "if sometimes; then mkfifo fifo; cat fifo; fi"),
    ("kills_itself", Fails("FAILED"), "kill -KILL $$"),
    ("stops_itself", Fails("FAILED"), "if sometimes; then kill -STOP $$; fi"),
    ("fails_and_leaves_a_child_that_succeeds", Fails("exited with code 1"), "(sleep 1; exit 0) & exit 1"),
    ("runs_a_missing_command", Fails("exited with code 127"), "no-such-command"),
    ("needs_a_hidden_file", Unknown("/proc/self/sched"), "read_hidden_file"),
];

#[rustfmt::skip]
const ODDITIES: &[Oddity] = &[
    ("prints_nothing", ":"),
    ("claims_to_fail", "echo FAIL; echo 'panic: test timed out after 1s' >&2; printf 'test result: FAILED.'"),
    ("has_a_child_that_fails", "! sh -c 'exit 1'"),
    ("has_a_child_that_crashes", "! sh -c 'kill -SEGV $$'"),
    ("has_a_broken_pipe", "yes | head -n 1"),
    ("kills_a_child", "sleep 100 & kill $!; wait; :"),
    ("leaves_a_child", "if is_simulated; then sleep 100000 & fi"),
    ("closes_its_descriptors", "exec <&- >&- 2>&-"),
    ("replaces_itself", "exec true"),
    ("survives_an_excuse", "read_hidden_file; echo 'not yet valid'"),
];

#[test]
fn the_status_is_right_in_each_row() {
    let project = empty_project();
    let rows = Vec::from_iter(seeds::rows(rows(DEFECTS, ODDITIES), 6));
    for Row { name, code, .. } in &rows {
        project.write(name, format!("{PRELUDE}{code}\n"));
    }
    check(&project, &rows, "-- sh ROW");
}
