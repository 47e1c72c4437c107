//! Snapshots, with which a cluster of programs is booted once for many runs.
//!
//! A snapshot is a [fork](seedbed_core::world::snapshot) of the worker's process, which waits in the middle of a run.
//! For each later run that begins in the same way, it forks once more, and that child, the *continuation*, becomes the
//! later run.
//!
//! The [`Origin`] of a snapshot is the moment at which it waits, with a *key* that hashes all that the run has read by
//! then. There are three such moments:
//!
//! - The beginning of the main phase, for runs with the same setup. They may differ in their faults, their workloads
//!   and the length of that phase. A cluster test instead ends its setup at a [mark](super::mark), and its runs differ
//!   only in their seeds.
//! - Just before a [reseeding](super::reseed), for runs with the same scenario and seed. They differ in when they
//!   switch to new random draws, and to which.
//! - After a test suite has run without faults, for [attempts](super::attempt) with the same setup. They differ in the
//!   fault that they inject into the suite.
//!
//! **A snapshot is only a cache.** A continuation reports exactly what its run would report without one. So if anything
//! goes wrong, from a failed fork to a child that hangs, the run is simply made from its start, which also diagnoses
//! it.
//!
//! This file has the worker's side. `origin` says which runs begin in the same way, and `process` has the code that
//! runs on the thread of a run. Crash states [fork](super::crash_states::restart) too, but keep no process between
//! runs. Neither does a `lookahead`.

mod lookahead;
mod origin;
mod process;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::Options;
pub use lookahead::note_progress;
pub(in crate::run) use lookahead::{Lookahead, ON_PROGRESS, end_lookahead};
use origin::Moment;
pub(in crate::run) use origin::Origin;
pub(in crate::run) use process::{
    AtRequest, after_baseline, at_end_of_setup, at_request, at_reseeding, become_continuation, end_if_child, take_at,
};
use seedbed_core::world::snapshot::Child;
pub use seedbed_core::world::snapshot::Usage;
use serde::{Deserialize, Serialize};

use super::reseed::Reseed;
use crate::run::options::Capture;
use crate::run::prepare::Run;
use crate::run::{Executed, RunError};
use crate::scenario::Source;

/// The number of setups that a worker remembers having made. The shrinker tries that many candidates at a time.
const REMEMBERED_SETUPS: usize = 16;

/// How long the worker waits for a snapshot to exit by itself, before it kills the process.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// The snapshot of a process that makes one run at a time. It is meant for the workers of `dst`, and must not be used
/// in a process whose other threads make runs, or hold locks that a run needs.
pub struct Snapshots {
    may_continue: Box<dyn Fn(Usage) -> bool + Send + Sync>,
    is_cancelled: AtomicBool,
    is_enabled: bool,
    /// At most one for attempts and one for other runs, since a sweep alternates between them.
    kept: Mutex<Vec<Snapshot>>,
    /// The keys of the latest runs that began without a snapshot.
    seen: Mutex<VecDeque<u128>>,
}

/// A process that waits in a run.
#[derive(Clone)]
struct Snapshot {
    origin: Origin,
    process: Arc<Child>,
}

/// The run that the worker asks a snapshot to make.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::run) struct Assignment {
    pub source: Source,
    pub seed: u64,
    pub reseed: Option<Reseed>,
    /// The number of its point, if it is an attempt.
    pub point: Option<u64>,
}

/// What a snapshot or a continuation tells its parent.
#[derive(Serialize, Deserialize)]
enum Reply {
    /// The process with this id now executes the run, so the limits apply to it.
    Forked(u32),
    /// The run has ended.
    Ended(Box<Executed>),
    /// The run must be made from its start.
    Failed,
}

/// How a run begins.
pub(in crate::run) enum Beginning {
    /// A continuation of a snapshot has made the run, with this result.
    Continued(Box<Executed>),
    /// The run must be made from its start. If there is an origin, it leaves a snapshot there.
    Booted(Option<Origin>),
}

impl Snapshots {
    /// Begins without a snapshot. While a child makes a run, `may_continue` is asked twenty times a second. If it
    /// returns false, the child is killed, and the run is made from its start.
    pub fn new(may_continue: impl Fn(Usage) -> bool + Send + Sync + 'static) -> Snapshots {
        Snapshots {
            may_continue: Box::new(may_continue),
            is_cancelled: AtomicBool::new(false),
            is_enabled: true,
            kept: Mutex::default(),
            seen: Mutex::default(),
        }
    }

    /// Makes each run from its start. The limits still apply to the children that a run cannot do without.
    pub fn disabled(self) -> Snapshots {
        Snapshots { is_enabled: false, ..self }
    }

    pub(in crate::run) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// While this is set, a run that a child makes ends with [`RunError::Cancelled`]. The snapshot stays.
    pub fn set_cancelled(&self, is_cancelled: bool) {
        self.is_cancelled.store(is_cancelled, Ordering::Relaxed);
    }

    /// Whether runs are [cancelled](Snapshots::set_cancelled).
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    /// Ends the processes of the snapshots, and adds their CPU time to that of this process's children.
    pub fn clear(&self) {
        self.end_if(|_| true);
    }

    /// Ends the processes of the snapshots whose origins satisfy a condition.
    fn end_if(&self, must_end: impl Fn(&Origin) -> bool) {
        let ended = Vec::from_iter(lock(&self.kept).extract_if(.., |snapshot| must_end(&snapshot.origin)));
        for Snapshot { origin, process } in ended {
            if origin.is_attempt {
                // Only the snapshot can reap the child that it keeps, which has the CPU time of the attempts.
                process.send(process::EXIT);
                process.await_exit(EXIT_TIMEOUT);
            }
            process.end();
        }
    }

    /// Makes a run from a snapshot if one fits. Otherwise decides whether the run should leave one.
    fn begin(&self, run: &Run<'_>) -> Result<Beginning, RunError> {
        let Some(origin) = Origin::of(run) else { return Ok(Beginning::Booted(None)) };
        let fitting = lock(&self.kept).iter().find(|snapshot| snapshot.origin.leads_to(&origin)).cloned();
        if let Some(Snapshot { process, .. }) = fitting {
            let source = run.scenario.draft().source().clone();
            let point = run.plan.run.point.as_ref().map(|point| point.number);
            process.send(&encode(&Assignment { source, seed: run.seed, reseed: run.variant.reseed, point }));

            if let Moment::Reseeding(_) = origin.moment
                && let Some(snapshot) = lock(&self.kept).iter_mut().find(|kept| kept.origin.key == origin.key)
            {
                // The snapshot advances to the time of this reseeding, and can no longer serve earlier ones.
                snapshot.origin = origin.clone();
            }

            match self.await_report(&process) {
                Some(executed) => return Ok(Beginning::Continued(executed)),
                None if self.is_cancelled() => return Err(RunError::Cancelled),
                // The continuation has failed, so the run is made from its start.
                None => {}
            }
        }

        // Most runs of a sweep have a setup of their own, and a snapshot of it would replace one that may be of use.
        let is_repeated = self.remember_setup(origin.key);
        let is_worthwhile = is_repeated || run.variant.reseed.is_some() || run.shares_setup();
        let snapshot_to_leave = is_worthwhile.then(|| origin.for_all_seeds_of(run));
        Ok(Beginning::Booted(snapshot_to_leave))
    }

    /// Records the key of a run that begins without a snapshot. Returns whether a recent run had the same key.
    fn remember_setup(&self, key: u128) -> bool {
        let mut seen = lock(&self.seen);
        let is_repeated = seen.contains(&key);
        seen.push_front(key);
        seen.truncate(REMEMBERED_SETUPS);
        is_repeated
    }

    /// Whether a child that has used these resources may continue.
    fn permits(&self, usage: Usage) -> bool {
        !self.is_cancelled() && (self.may_continue)(usage)
    }

    /// Waits for the report of a child, or of the child that it forks.
    pub(in crate::run) fn await_report(&self, child: &Child) -> Option<Box<Executed>> {
        let mut working = child.pid();
        loop {
            let reply = child.receive(working, &|usage| self.permits(usage))?;
            match bincode::deserialize(&reply).ok()? {
                Reply::Forked(pid) => working = pid,
                Reply::Ended(executed) => return Some(executed),
                Reply::Failed => return None,
            }
        }
    }
}

impl Run<'_> {
    /// Whether a snapshot could replace the setup of this run.
    pub(in crate::run) fn has_snapshots(&self) -> bool {
        self.description.allows_snapshots && self.worker.snapshots.is_some() && self.plan.crash_states.is_none()
    }

    /// Makes the run from a snapshot, if there is one that fits.
    pub(in crate::run) fn try_snapshot(&self, capture: &Capture) -> Result<Beginning, RunError> {
        // A trace, a history or the code coverage would be collected in the child, and lost with it.
        let can_fork = self.description.allows_snapshots && capture.is_empty() && self.worker.code_meter.is_none();
        match &self.worker.snapshots {
            Some(snapshots) if can_fork => snapshots.begin(self),
            _ => Ok(Beginning::Booted(None)),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn encode(message: &impl Serialize) -> Vec<u8> {
    try_encode(message).expect("a message has no value that bincode refuses")
}

/// The same as `bincode::serialize`, which would compile three serializers for each type.
pub(in crate::run) fn try_encode(message: &impl Serialize) -> bincode::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    message.serialize(&mut bincode::Serializer::new(&mut bytes, bincode::options().with_fixint_encoding()))?;
    Ok(bytes)
}
