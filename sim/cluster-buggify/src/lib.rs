//! Failpoints and randomised knobs, which let a short test reach the rare paths of code that ships.
//!
//! A seed of a cluster test makes perhaps a hundred operations, so a snapshot after 5,000 entries never happens.
//! [`knob!`] lowers such a threshold in some seeds, and [`buggify!`] takes an unusual path now and then. Both ideas
//! come from FoundationDB (Zhou et al., "FoundationDB: A Distributed Unbundled Transactional Key Value Store",
//! SIGMOD 2021, section 4).
//!
//! ```
//! use seedbed_buggify::{buggify, knob};
//!
//! fn needs_snapshot(entries: usize) -> bool {
//!     entries >= knob!("log.snapshot-after", 5_000, 1..=50) || buggify!("log.early-snapshot")
//! }
//!
//! // Outside a cluster test, a knob has its default and a failpoint never fires.
//! assert!(!needs_snapshot(4_999) && needs_snapshot(5_000));
//! ```
//!
//! # Setup
//!
//! Make this crate an ordinary dependency, and keep `seedbed-test` a dev-dependency:
//!
//! ```text
//! cargo add seedbed-buggify --path SEEDBED/sim/cluster-buggify
//! ```
//!
//! It has no dependencies. In `cargo build`, the macros compile to the default and to `false`. A build with tests also
//! has `seedbed-test`, which makes each macro look for the simulator once, and do the same if there is none.
//!
//! # When they are on
//!
//! Half of the seeds run the code as it ships, and seed 0 is one of them. Each other seed turns on a random half of the
//! knobs and the failpoints. The report of a failure lists those, and `dst shrink` turns off the ones that it does not
//! need. See "Thresholds and rare paths" in the Seedbed book.

mod site;
mod value;

#[doc(hidden)]
pub use site::Site;
pub use value::Value;

/// Declares a failpoint, as in `buggify!("name")`, and returns true when it fires.
///
/// Use it for behaviour that is legal but unusual, such as a short batch, a needless retry or a refusal. The code must
/// keep its guarantees however often the failpoint fires, and although it fires independently on each node.
///
/// A failpoint is enabled in a quarter of the runs of a cluster test, and then fires a quarter of the time. It may
/// prevent progress, so it stops firing once the test has healed its swarm. It never fires in a test with fault points,
/// whose runs have one fault each.
///
/// ```
/// # let mut batch = vec![1, 2, 3];
/// if seedbed_buggify::buggify!("log.short-batch") {
///     batch.truncate(1);
/// }
/// ```
///
/// A name consists of ASCII letters, digits, `.`, `-` and `_`. Any other does not compile:
///
/// ```compile_fail
/// seedbed_buggify::buggify!("short batch");
/// ```
#[macro_export]
macro_rules! buggify {
    ($name:literal) => {{
        static SEEDBED_SITE: $crate::Site = $crate::Site::new($name);
        SEEDBED_SITE.fires()
    }};
}

/// Returns a setting that cluster tests vary, as in `knob!("name", default, low..=high)`.
///
/// The result is the default, except in a quarter of the runs of a cluster test. There it is drawn from the range, with
/// a preference for small values. A knob has the same value on all nodes and after each restart. The code must be
/// correct for every value in the range.
///
/// The default may be any expression of an unsigned integer type or a `Duration`, such as a field of a configuration.
/// The range must be constant. Names are as for [`buggify!`], and places with the same name share a value.
///
/// # Panics
///
/// In a cluster test, if the range is empty, or if another place has the same name with another range.
///
/// ```
/// use std::time::Duration;
///
/// use seedbed_buggify::knob;
///
/// let segment_bytes: u64 = knob!("log.segment-bytes", 64 << 20, 100..=4_096);
/// let lease = knob!("session.lease", Duration::from_secs(600), Duration::from_secs(1)..=Duration::from_secs(5));
/// assert_eq!((segment_bytes, lease.as_secs()), (64 << 20, 600));
/// ```
#[macro_export]
macro_rules! knob {
    ($name:literal, $default:expr, $range:expr $(,)?) => {{
        static SEEDBED_SITE: $crate::Site = $crate::Site::new($name);
        SEEDBED_SITE.knob($default, const { $range })
    }};
}
