//! Probes: events, assertions, failpoints and planted bugs in the code of a system.
//!
//! | macro | meaning |
//! |---|---|
//! | [`crate::observe!`] | reports an event |
//! | [`crate::always!`] | an assertion that must hold whenever it is reached |
//! | [`crate::sometimes!`] | an assertion that must hold at least once in a sweep |
//! | [`crate::reachable!`] | a line that must be reached at least once in a sweep |
//! | [`crate::buggify!`] | a failpoint that enables legal but unusual behaviour in some runs |
//! | [`crate::planted!`] | a planted bug, which is off unless it is enabled by name |
//!
//! Outside a simulation, for example in a unit test, these macros do nothing, except that a failed `always!` panics.
//!
//! Each use of a macro is registered in a static catalogue at link time, so a sweep can also report a `sometimes!` that
//! was never reached.

use check::Violation;

use crate::base::{Failure, FailureKind, NodeId};
pub use crate::observation::assertion::MissedProbe;
pub use crate::observation::probe::{PROBES, Probe, ProbeKind};
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::record::Kind;
use crate::world::{self, context};

#[doc(hidden)]
#[macro_export]
macro_rules! probe {
    ($kind:ident, $name:literal) => {{
        #[allow(unsafe_code, reason = "the linker section that collects the entries")]
        #[$crate::private::linkme::distributed_slice($crate::api::probe::PROBES)]
        #[linkme(crate = $crate::private::linkme)]
        static SITE: $crate::api::probe::Probe = $crate::api::probe::Probe {
            kind: $crate::api::probe::ProbeKind::$kind,
            name: $name,
            module: module_path!(),
            file: file!(),
            line: line!(),
        };
        &SITE
    }};
}

/// Asserts a condition, and fails the run whenever it is false. The name is the failure's signature. The subjects,
/// values and format string of [`violation!`](crate::violation) may follow it, and are evaluated only for a failure.
///
/// ```
/// let (shard, owners) = (3, 1);
/// seedbed::always!(owners > 0, "shards-are-served");
/// seedbed::always!(owners == 1, "one-owner", shard, expected = 1, actual = owners, "the owners of shard {shard}");
/// ```
#[macro_export]
macro_rules! always {
    // This form marks code that must not be reached, so no run is expected to evaluate it.
    (false, $name:literal $(, $($details:tt)*)?) => {
        $crate::api::probe::violated($crate::probe!(Always, $name), Box::new(|| $crate::violation!($($($details)*)?)))
    };
    ($cond:expr, $name:literal $(, $($details:tt)*)?) => {
        $crate::api::probe::always($crate::probe!(Always, $name), $cond, || $crate::violation!($($($details)*)?))
    };
}

/// Asserts that a condition is true at least once in a sweep, as in `sometimes!(cond, "name")`. The sweep reports the
/// assertion if `cond` was never true.
#[macro_export]
macro_rules! sometimes {
    ($cond:expr, $name:literal) => {
        $crate::api::probe::sometimes($crate::probe!(Sometimes, $name), $cond)
    };
}

/// Asserts that a line is reached at least once in a sweep, as in `reachable!("name")`. The sweep reports the assertion
/// if it was never reached.
#[macro_export]
macro_rules! reachable {
    ($name:literal) => {
        $crate::api::probe::sometimes($crate::probe!(Reachable, $name), true)
    };
}

/// Declares a failpoint, as in `buggify!("name")`, and returns true when the failpoint fires.
///
/// Use failpoints for legal but unusual behaviour, such as a short batch or a needless delay. If the scenario sets
/// `failpoints`, each failpoint is enabled in a quarter of the runs, and an enabled failpoint fires a quarter of the
/// time. Like all faults, failpoints are disabled when the run heals, so they may prevent progress until then. They
/// must never violate safety.
///
/// A failpoint must preserve all guarantees of its module, however often it fires. It must not change replicated state,
/// because it fires independently on each replica. The idea comes from FoundationDB's `BUGGIFY` (Zhou et al.,
/// "FoundationDB: A Distributed Unbundled Transactional Key Value Store", SIGMOD 2021, section 4).
#[macro_export]
macro_rules! buggify {
    ($name:literal) => {
        $crate::api::probe::failpoint($crate::probe!(Failpoint, $name))
    };
}

/// Returns true if the named planted bug is enabled in this run, as in `planted!("raft.forget-vote")`. A planted bug is
/// a deliberate defect that shows whether the scenarios and oracles can find such a bug.
///
/// Each planted bug must also be declared with `Manifest::planted`, which lists the oracles that the bug violates and
/// the scenarios that find it.
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        $crate::api::probe::planted($crate::probe!(Planted, $name))
    };
}

#[doc(hidden)]
#[track_caller]
#[inline]
pub fn always(site: &'static Probe, holds: bool, details: impl FnOnce() -> Violation) {
    world::with_if_released(|world| world.probes.hit(site));
    if !holds {
        violated(site, Box::new(details));
    }
}

#[doc(hidden)]
#[cold]
#[track_caller]
pub fn violated(site: &'static Probe, details: Box<dyn FnOnce() -> Violation + '_>) {
    let alive = world::try_with(|world| {
        // The test driver is not a node, and cannot crash.
        world.kernel.current.alive || world.kernel.current.node == NodeId::HOST
    });
    assert!(alive.is_some(), "`{}` does not hold: {}", site.name, details().explanation);
    if alive == Some(true) && world::with(|world| world.is_checked("always")) {
        let violation = details();
        let details = if violation.explanation.is_empty() { "" } else { &format!(": {}", violation.explanation) };
        world::with(|world| {
            let node = world.name_of(world.kernel.current.node);
            let text = format!("{node}: `{}` does not hold at {}:{}{details}", site.name, site.file, site.line);
            let kind = FailureKind::Assertion { name: site.name.to_owned(), about: violation.about.clone() };
            let failure = Failure::new(kind, world.kernel.now, text.trim_end()).with_mentions_of(&violation);
            world.report_violation(failure.reported_at(site.file, site.line));
        });
    }
}

#[doc(hidden)]
#[inline]
pub fn sometimes(site: &'static Probe, holds: bool) {
    if holds {
        world::try_with(|world| {
            if world.kernel.current.alive {
                world.probes.hit(site);
            }
        });
    }
}

#[doc(hidden)]
#[inline]
pub fn failpoint(site: &'static Probe) -> bool {
    world::try_with(|world| world.probes.is_on(site)) == Some(true) && fires(site)
}

fn fires(site: &'static Probe) -> bool {
    world::with(|world| {
        let node = world.kernel.current.node;
        let fired = world.probes.draw_failpoint(site, node);
        if fired && world.kernel.current.alive {
            world.probes.hit(site);
            world.effects.failpoints_fired += 1;
            world.kernel.hash(Tag::Failpoint, u64::from(node.0), hash_bytes(site.name.as_bytes()));
            world.record(node, Kind::Fault, |_| format!("failpoint {}", site.name));
        }
        fired
    })
}

#[doc(hidden)]
#[inline]
pub fn planted(site: &'static Probe) -> bool {
    context(|context| context.any_planted.get()) && is_planted(site)
}

#[cold]
fn is_planted(site: &'static Probe) -> bool {
    world::try_with(|world| world.probes.is_planted(site)).unwrap_or(false)
}
