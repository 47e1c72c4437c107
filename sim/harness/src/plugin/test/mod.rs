//! What the tally and an explanation must know about existing tests: how a run reports that one has failed, the events
//! that mark its parts, and which lines of output are its own.

pub mod output;
pub mod suite;
pub mod variables;

use seedbed_core::base::FailureKind;

/// The name of the system whose scenarios `dst test` writes, and of its oracle.
pub const NAME: &str = "test";

/// The workload with which seeds share the start of a test, in the setup phase.
pub const START: &str = "start";

/// The last part of the signature `test:failed`.
pub const FAILED: &str = "failed";
/// The last part of the signature `test:panic`.
pub const PANICKED: &str = "panic";
/// The last part of the signature `test:timeout`.
pub const TIMED_OUT: &str = "timeout";

/// The last part of the signature `test:hang`, which only a cluster test can have.
pub const HUNG: &str = "hang";
/// The last part of the signature `test:leak`.
pub const LEAKED: &str = "leak";

/// The version of the protocol between `dst` and the crate `seedbed-test`.
pub const CLUSTER_PROTOCOL: u32 = 5;

/// The event with which a cluster test begins.
pub const CLUSTER_BEGAN: &str = "test.cluster";

/// The event with which a cluster test ends the part that its seeds can share.
pub const SETUP_ENDED: &str = "test.setup_ended";

/// The event with which a cluster test begins a part with fault points.
pub const FAULT_POINTS_BEGAN: &str = "test.fault_points";

/// The event at each await of a cancellable future.
pub const AWAIT: &str = "test.await";

/// The event that precedes a hang which may only be the wait for a long job.
pub const PATIENCE_ENDED: &str = "test.patience_ended";

/// The events that mark places in a cluster test, and say nothing about the system under test.
pub const MARKS: [&str; 5] = [CLUSTER_BEGAN, SETUP_ENDED, FAULT_POINTS_BEGAN, AWAIT, PATIENCE_ENDED];

/// The error for a test whose crate `seedbed-test` has another version of the protocol.
pub fn protocol_mismatch(found: u32) -> String {
    format!(
        "this `dst` has version {CLUSTER_PROTOCOL} of the protocol of cluster tests, but the test has version {found}"
    )
}

/// Whether the runner of a test has reported an ordinary failure, as opposed to a panic or a timeout.
pub fn is_test_failure(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && about == FAILED)
}

/// Whether the runner of a test has ended it at its own time limit.
pub fn is_test_timeout(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && (about == TIMED_OUT || about == HUNG))
}

/// Whether a cluster test has waited for something that did not come.
pub fn is_test_hang(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && about == HUNG)
}

/// Whether a test has passed, but has left goroutines blocked.
pub fn is_test_leak(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && about == LEAKED)
}

/// Returns the name under which reports show the tests of one run.
pub fn name_of_tests(tests: &[String]) -> String {
    match tests {
        [test] => test.clone(),
        tests => format!("{} tests together", tests.len()),
    }
}
