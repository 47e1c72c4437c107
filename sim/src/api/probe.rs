//! Probes: the places in a system's code that report to the harness or are steered by it.
//!
//! | probe | says |
//! |---|---|
//! | [`crate::observe!`] | this happened |
//! | [`crate::always!`] | this must hold whenever the line is reached |
//! | [`crate::sometimes!`] | this must have held at least once in a sweep |
//! | [`crate::reachable!`] | this line must be reached at least once in a sweep |
//! | [`crate::buggify!`] | misbehave here, legally, in some runs |
//! | [`crate::planted!`] | a known bug, off unless asked for by name |
//!
//! Outside of a simulation, in a unit test of a pure core say, they are inert, but for `always!`, which panics.
//!
//! Each site is registered in a static catalogue when the program is linked, so that a `sometimes!` on a line that was
//! never even reached is reported too.

use crate::base::{Failure, NodeId};
pub use crate::observation::probe::{PROBES, Probe, ProbeKind};
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::record::Kind;
use crate::world::{self, context};

#[doc(hidden)]
#[macro_export]
macro_rules! probe {
    ($kind:ident, $name:literal) => {{
        #[allow(unsafe_code, reason = "the linker section that collects the entries")]
        #[$crate::private::linkme::distributed_slice($crate::probe::PROBES)]
        #[linkme(crate = $crate::private::linkme)]
        static SITE: $crate::probe::Probe = $crate::probe::Probe {
            kind: $crate::probe::ProbeKind::$kind,
            name: $name,
            module: module_path!(),
            file: file!(),
            line: line!(),
        };
        &SITE
    }};
}

/// `always!(cond, "name")` or `always!(cond, "name", "details {}", x)`: a failure of the run whenever `cond` is false.
#[macro_export]
macro_rules! always {
    ($cond:expr, $name:literal $(,)?) => {
        $crate::probe::always($crate::probe!(Always, $name), $cond, || String::new())
    };
    ($cond:expr, $name:literal, $($details:tt)+) => {
        $crate::probe::always($crate::probe!(Always, $name), $cond, || format!($($details)+))
    };
}

/// `sometimes!(cond, "name")`: a sweep in which `cond` was never true here reports it. Evaluates to nothing.
#[macro_export]
macro_rules! sometimes {
    ($cond:expr, $name:literal) => {
        $crate::probe::sometimes($crate::probe!(Sometimes, $name), $cond)
    };
}

/// `reachable!("name")`: a sweep that never got here reports it.
#[macro_export]
macro_rules! reachable {
    ($name:literal) => {
        $crate::probe::sometimes($crate::probe!(Reachable, $name), true)
    };
}

/// `buggify!("name")`: true now and then, in the runs in which the point is enabled: a quarter of them, if the scenario
/// allows buggify at all. For faults that code may commit without being wrong: a short batch, a needless delay. Like
/// all faults it ends with the heal, so that it may cost progress but never safety.
///
/// A point keeps every promise of its module however often it fires. It leaves replicated state alone, because replicas
/// do not draw alike. (FoundationDB's `BUGGIFY`; Zhou et al., "FoundationDB: A Distributed Unbundled Transactional Key
/// Value Store", SIGMOD 2021, section 4.)
#[macro_export]
macro_rules! buggify {
    ($name:literal) => {
        $crate::probe::buggify($crate::probe!(Buggify, $name))
    };
}

/// `planted!("raft.forget-vote")`: true if the run asked for this known bug. They prove that the harness finds bugs.
///
/// The site is half of a known bug; the other half is its declaration, [`Manifest::planted`](crate::Manifest::planted),
/// which names the oracles that it breaks and the scenarios that find it.
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        $crate::probe::planted($crate::probe!(Planted, $name))
    };
}

#[doc(hidden)]
#[track_caller]
#[inline]
pub fn always(site: &'static Probe, holds: bool, details: impl FnOnce() -> String) {
    if !holds {
        violated(site, Box::new(details));
    }
}

#[cold]
#[track_caller]
fn violated(site: &'static Probe, details: Box<dyn FnOnce() -> String + '_>) {
    let alive = world::try_with(|world| {
        // The host is no node, and cannot crash.
        world.kernel.current.alive || world.kernel.current.node == NodeId::HOST
    });
    assert!(alive.is_some(), "`{}` does not hold: {}", site.name, details());
    if alive == Some(true) && world::with(|world| world.is_checked("always")) {
        let details = details();
        world::with(|world| {
            let node = world.name_of(world.kernel.current.node);
            let text = format!("{node}: `{}` does not hold at {}:{} {details}", site.name, site.file, site.line);
            let failure = Failure::new(format!("always:{}", site.name), world.kernel.now, text.trim_end().to_owned());
            world.object(failure);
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
pub fn buggify(site: &'static Probe) -> bool {
    world::try_with(|world| world.probes.is_on(site)) == Some(true) && fires(site)
}

fn fires(site: &'static Probe) -> bool {
    let fired = world::try_with(|world| {
        let node = world.kernel.current.node;
        let fired = world.probes.draw_buggify(site, node);
        if fired && world.kernel.current.alive {
            world.probes.hit(site);
            world.effects.buggified += 1;
            world.kernel.hash(Tag::Buggify, u64::from(node.0), hash_bytes(site.name.as_bytes()));
            world.record(node, Kind::Fault, |_| format!("buggify {}", site.name));
        }
        fired
    });
    fired.unwrap_or(false)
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
