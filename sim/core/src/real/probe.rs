//! Probes on a real node. A failed `always!` ends the process, and the others have no effect.
//!
//! Arguments are evaluated exactly when they are in the simulator, since they may have side effects.

use crate::base::Violation;

#[doc(hidden)]
#[track_caller]
#[inline]
pub fn always(name: &str, holds: bool, details: impl FnOnce() -> Violation) {
    assert!(holds, "`{name}` does not hold: {}", details().explanation);
}

#[doc(hidden)]
#[inline]
pub fn sometimes(_: bool) {}

/// A function rather than a literal, so that lints do not complain about the conditions in which it occurs.
#[doc(hidden)]
#[inline]
pub fn is_on() -> bool {
    false
}

/// Panics unless a condition holds, which ends the process.
#[macro_export]
macro_rules! always {
    ($holds:expr, $name:literal $(, $($details:tt)*)?) => {
        $crate::api::probe::always($name, $holds, || $crate::violation!($($($details)*)?))
    };
}

/// Evaluates a condition, and ignores the result.
#[macro_export]
macro_rules! sometimes {
    ($holds:expr, $name:literal) => {
        $crate::api::probe::sometimes($holds)
    };
}

/// Does nothing.
#[macro_export]
macro_rules! reachable {
    ($name:literal) => {
        $crate::api::probe::sometimes(true)
    };
}

/// Returns false, since no failpoint fires on a real node.
#[macro_export]
macro_rules! buggify {
    ($name:literal) => {
        $crate::api::probe::is_on()
    };
}

/// Returns false, since no planted bug can be enabled on a real node.
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        $crate::api::probe::is_on()
    };
}
