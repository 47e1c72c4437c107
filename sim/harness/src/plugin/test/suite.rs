//! How a run reports a failure in the test suite of an application. Its signature is `program:test:NAME`.

use seedbed_core::base::FailureKind;

/// The oracle that reports what programs have done wrong.
pub const ORACLE: &str = "program";

/// What precedes the name of the test in the signature.
pub const TEST: &str = "test:";

/// The check that compares the effect of a request with its usual one.
pub const EFFECT: &str = "effect";

/// What precedes the name of the request in the signature of a failure of that check.
pub const WRONG_EFFECT: &str = "wrong-effect:";

/// Whether a test in the JUnit report of a client has failed.
pub fn is_suite_failure(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == ORACLE && about.starts_with(TEST))
}
