//! System calls that `seedbed::fs` has no function for. A program makes them on the disk of the calling node.

use std::sync::OnceLock;

use seedbed_linux::program::Program;

use crate::programs::subject;

static PROGRAM: OnceLock<Program> = OnceLock::new();

/// Builds the program. Call it outside of a run, before [`calls`].
pub(super) fn prepare() {
    PROGRAM.get_or_init(|| subject("calls-in-root"));
}

/// Makes calls that are separated by `; `, and expects each to succeed. `recorded/calls.rs` defines them.
pub(super) async fn calls(calls: &str) {
    let mut child = PROGRAM.get().expect("`prepare` was called").clone().spawn();
    for call in calls.split("; ") {
        child.write_line(call);
        assert_eq!(child.next_line().await.as_deref(), Some("ok"), "{call}");
    }
}
