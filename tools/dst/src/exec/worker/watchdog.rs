//! Enforces `--timeout` and `--memory` from a thread in the process that makes the runs.
//!
//! The time limit applies to CPU time, so neither a busy host nor a stopped process brings a run closer to it. A run
//! that has used up its time is ended at its next sign of progress, and has no verdict. It hangs only if it gives no
//! such sign for as long as the whole limit, and is then found in the code under test rather than in the simulator. A
//! run can therefore take up to twice its limit.
//!
//! The memory limit applies to the pages in use. It is checked ten times a second, so a run can exceed it briefly.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::time::{ClockId, clock_gettime};
use seedbed::boundary::{self, Activity};
use serde::{Deserialize, Serialize};

use super::limits::memory_in_use;

/// A shorter computation is not a hang, however short the limit is.
static SHORTEST_HANG: OnceLock<Duration> = OnceLock::new();
const DEFAULT_SHORTEST_HANG: Duration = Duration::from_secs(3);

/// The bounds of the interval at which the watchdog looks at the run.
const MIN_INTERVAL: Duration = Duration::from_millis(1);
const MAX_INTERVAL: Duration = Duration::from_millis(100);

/// The time that a run uses between two heartbeats, which tell the parent that the run is not blocked.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(20);

static IS_RESTART_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Resets the time that the current run has used. It is called for each crash state, which has a time limit of its own,
/// and while the run waits for a forked child, which is limited separately.
pub(super) fn restart_account() {
    IS_RESTART_REQUESTED.store(true, Ordering::Relaxed);
}

/// Why a run was ended: its memory, or what it was doing when its time was over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Overrun {
    /// It used more memory than its limit.
    Memory,
    /// It was still making progress.
    Slow,
    /// It had ended, and a check was reading its history.
    SlowCheck,
    /// It was computing, and made no progress.
    Spinning,
    /// It was waiting for a lock.
    Locked,
}

/// Replaces the least time without progress that counts as a hang. The tests of this crate provoke dozens of hangs, and
/// would otherwise spend most of their time in them.
#[doc(hidden)]
pub fn set_shortest_hang(time: Duration) {
    SHORTEST_HANG.get_or_init(|| time);
}

/// The time without progress after which a run with this limit hangs.
pub(super) fn hang_after(limit: Duration) -> Duration {
    limit.max(SHORTEST_HANG.get().copied().unwrap_or(DEFAULT_SHORTEST_HANG))
}

/// The time that one run has used.
#[derive(Default)]
struct Account {
    limit: Duration,
    /// The further time for which the run may make progress.
    allowance: Duration,
    used: Duration,
    without_progress: Duration,
    /// Whether the watchdog has woken up during this run. The interval before the first time is not charged, because it
    /// partly belongs to earlier runs.
    is_open: bool,
}

impl Account {
    fn charge(&mut self, time: Duration, activity: Activity) -> Option<Overrun> {
        self.used += time;
        let is_stuck = matches!(activity, Activity::Stuck | Activity::Locked);
        self.without_progress = if is_stuck { self.without_progress + time } else { Duration::ZERO };
        let is_over = self.used >= self.limit.saturating_add(self.allowance);
        let hangs = self.without_progress >= hang_after(self.limit);
        match activity {
            Activity::Advancing => is_over.then_some(Overrun::Slow),
            Activity::Checking => is_over.then_some(Overrun::SlowCheck),
            Activity::Stuck => hangs.then_some(Overrun::Spinning),
            Activity::Locked => hangs.then_some(Overrun::Locked),
        }
    }
}

/// The handle of the watchdog's thread.
#[derive(Clone, Default)]
pub(crate) struct Watchdog(Arc<Mutex<Option<Account>>>);

impl Watchdog {
    /// Starts the thread for time limits of at least `timeout`, and a limit of `memory` bytes. It calls `report` with
    /// `None` now and then while a long run is not blocked, and once with the overrun. After that [`Watchdog::end`]
    /// never returns, so that no other run begins before the process is ended.
    ///
    /// # Errors
    ///
    /// If the CPU time cannot be read, or a thread cannot be started.
    pub(crate) fn start(
        timeout: Duration,
        memory: Option<u64>,
        report: impl Fn(Option<Overrun>) + Send + 'static,
    ) -> Result<Watchdog> {
        cpu_of_other_threads().context("cannot read the CPU time with clock_gettime")?;
        let watchdog = Watchdog::default();
        let own = watchdog.clone();
        let interval = (timeout / 4).clamp(MIN_INTERVAL, MAX_INTERVAL);
        thread::Builder::new().spawn(move || own.watch(interval, memory, &report)).context("cannot start a thread")?;
        Ok(watchdog)
    }

    /// Begins to count the time of a run, which may make progress for `factor` times the limit.
    pub(crate) fn begin(&self, limit: Duration, factor: u32) {
        let allowance = limit.saturating_mul(factor - 1);
        *self.account() = Some(Account { limit, allowance, ..Account::default() });
    }

    /// Stops counting.
    pub(crate) fn end(&self) {
        *self.account() = None;
    }

    fn account(&self) -> MutexGuard<'_, Option<Account>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn watch(&self, interval: Duration, memory: Option<u64>, report: &dyn Fn(Option<Overrun>)) {
        let mut cpu = Duration::ZERO;
        let mut unreported = Duration::ZERO;
        loop {
            thread::sleep(interval);
            let mut guard = self.account();
            let Some(account) = guard.as_mut() else { continue };
            let before = cpu;
            cpu = cpu_of_other_threads().expect("the clocks were read before").max(before);
            let cpu_used = cpu - before;
            let activity = boundary::activity(if account.is_open { cpu_used } else { Duration::ZERO });
            // A deadlock uses no CPU time, so it is charged real time. Taking the nominal interval leaves out any time
            // for which the process was stopped.
            let time = if activity == Activity::Locked { interval } else { cpu_used };

            let overrun = if memory.is_some_and(|limit| memory_in_use(std::process::id()) > Some(limit)) {
                Some(Overrun::Memory)
            } else if IS_RESTART_REQUESTED.swap(false, Ordering::Relaxed) || !account.is_open {
                *account =
                    Account { limit: account.limit, allowance: account.allowance, is_open: true, ..Account::default() };
                // A run that waits for a child uses no CPU time here, but is not blocked.
                unreported += interval;
                None
            } else {
                account.charge(time, activity)
            };
            if overrun.is_some() {
                report(overrun);
                // `guard` stays locked, so that `end` blocks and no other run begins.
                loop {
                    thread::park();
                }
            }
            unreported += time;
            if unreported >= HEARTBEAT_INTERVAL {
                unreported = Duration::ZERO;
                report(None);
            }
        }
    }
}

/// The CPU time of the process without that of the calling thread. If the watchdog counted its own time, a blocked run
/// would seem to be running.
fn cpu_of_other_threads() -> nix::Result<Duration> {
    let read = |clock| clock_gettime(clock).map(Duration::from);
    Ok(read(ClockId::CLOCK_PROCESS_CPUTIME_ID)?.saturating_sub(read(ClockId::CLOCK_THREAD_CPUTIME_ID)?))
}

#[cfg(test)]
mod tests {
    use super::Activity::*;
    use super::*;

    /// Returns the second in which a run first overruns its limit, and that overrun. `spans` has the seconds that the
    /// run spends on each activity.
    fn overrun(limit: u64, spans: &[(usize, Activity)]) -> Option<(u64, Overrun)> {
        let mut account = Account { limit: Duration::from_secs(limit), ..Account::default() };
        let seconds = spans.iter().flat_map(|&(seconds, activity)| std::iter::repeat_n(activity, seconds));
        (1..).zip(seconds).find_map(|(at, activity)| Some((at, account.charge(Duration::from_secs(1), activity)?)))
    }

    #[test]
    fn only_a_whole_limit_without_progress_is_a_hang() {
        assert_eq!(overrun(10, &[(9, Advancing)]), None);
        assert_eq!(overrun(10, &[(30, Advancing)]), Some((10, Overrun::Slow)));
        assert_eq!(overrun(10, &[(2, Advancing), (30, Checking)]), Some((10, Overrun::SlowCheck)));
        assert_eq!(overrun(10, &[(8, Advancing), (9, Stuck), (1, Advancing)]), Some((18, Overrun::Slow)));
        assert_eq!(overrun(10, &[(8, Advancing), (30, Stuck)]), Some((18, Overrun::Spinning)));
        assert_eq!(overrun(10, &[(30, Locked)]), Some((10, Overrun::Locked)));
        assert_eq!(overrun(1, &[(2, Stuck), (1, Advancing)]), Some((3, Overrun::Slow)));
    }
}
