//! How far a run has got, and where its CPU time has gone. It explains a run that a watchdog ends at a limit.
//!
//! The profile is sampled without a timer or a signal. At each of its ticks the watchdog adds the CPU time since the
//! last tick to a balance, and the run charges that balance to whatever it has just been doing when it next takes a
//! step. A step that finds no tick costs nothing more, and nothing here feeds back into the run.
//!
//! Like the signs of [progress](super::progress), the profile belongs to the process.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::runaway::Traffic;
use super::{Passthrough, World};
use crate::base::Phase;

/// Without a watchdog nothing is written, so runs on parallel threads do not contend for these statics.
static IS_ENABLED: AtomicBool = AtomicBool::new(false);

static NOW_NS: AtomicU64 = AtomicU64::new(0);
static UNCHARGED_NS: AtomicU64 = AtomicU64::new(0);
static SAMPLES: AtomicUsize = AtomicUsize::new(0);
static PROFILE: Mutex<Profile> = Mutex::new(Profile::EMPTY);

/// The number of links that a sample may examine on average. A cluster with more links has them examined less often,
/// since the profile would otherwise take most of its CPU time.
const LINKS_PER_SAMPLE: usize = 4096;

/// What a run has done so far.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Profile {
    /// The virtual time at which a task last ran, in nanoseconds.
    pub virtual_ns: u64,
    /// The phase of the scenario, once one has begun. All that follows the heal counts as final.
    pub phase: Option<Phase>,
    /// The sampled CPU time.
    pub cpu: BTreeMap<Consumer, Duration>,
    /// The links that had carried the most datagrams at a recent sample, the busiest first.
    pub links: Vec<Traffic>,
}

/// What uses CPU time in a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Consumer {
    /// The native tasks of the node with this name, including their calls of the simulator.
    Node(String),
    /// The instructions of a program.
    Program {
        /// The name of the executable.
        name: String,
        /// The node that it runs on.
        node: String,
    },
    /// The simulator.
    Simulator {
        /// The system call that it was answering, if any.
        call: Option<String>,
    },
    /// The checks of the history.
    Checks,
    /// The step that has not ended yet.
    LastStep,
}

impl Profile {
    const EMPTY: Profile = Profile { virtual_ns: 0, phase: None, cpu: BTreeMap::new(), links: Vec::new() };

    /// Makes the runs of this process keep a profile. They must be made one at a time.
    pub fn enable() {
        IS_ENABLED.store(true, Relaxed);
    }

    /// The profile of the run that began last.
    pub fn current() -> Profile {
        let mut profile = PROFILE.lock().unwrap_or_else(PoisonError::into_inner).clone();
        profile.virtual_ns = NOW_NS.load(Relaxed);
        profile.cpu.insert(Consumer::LastStep, Duration::from_nanos(UNCHARGED_NS.load(Relaxed)));
        profile
    }
}

fn update(change: impl FnOnce(&mut Profile)) {
    if IS_ENABLED.load(Relaxed) {
        // The watchdog may hold the lock, and waiting for it is a call that the boundary would examine.
        let _passthrough = Passthrough::begin();
        change(&mut PROFILE.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Discards the profile of the previous run.
pub(crate) fn reset() {
    update(|profile| {
        *profile = Profile::EMPTY;
        NOW_NS.store(0, Relaxed);
        UNCHARGED_NS.store(0, Relaxed);
        SAMPLES.store(0, Relaxed);
    });
}

/// Publishes the virtual time. A sample would not do, since a run may get stuck before its first one.
#[inline(always)]
pub(super) fn set_time(now_ns: u64) {
    if IS_ENABLED.load(Relaxed) {
        NOW_NS.store(now_ns, Relaxed);
    }
}

pub(super) fn set_phase(phase: Phase) {
    update(|profile| profile.phase = Some(phase));
}

/// Adds the CPU time of one tick of the watchdog. Without a `consumer`, the run's next step names one.
pub(crate) fn add(time: Duration, consumer: Option<Consumer>) {
    match consumer {
        Some(consumer) => update(|profile| *profile.cpu.entry(consumer).or_default() += time),
        None => _ = UNCHARGED_NS.fetch_add(time.as_nanos() as u64, Relaxed),
    }
}

impl World {
    /// Charges the time of the latest ticks to the work that has just ended, and updates the traffic.
    #[cold]
    pub fn sample(&self, consumer: Consumer) {
        update(|profile| {
            *profile.cpu.entry(consumer).or_default() += Duration::from_nanos(UNCHARGED_NS.swap(0, Relaxed));
            let samples = SAMPLES.fetch_add(1, Relaxed) + 1;
            let period = self.nodes.len().pow(2).div_ceil(LINKS_PER_SAMPLE);
            if samples.is_multiple_of(period) {
                profile.links = self.busiest_links(&[]);
            }
        });
    }
}
