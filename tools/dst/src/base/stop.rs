//! Tells the threads of a command when to stop making runs: after Ctrl-C, SIGTERM or SIGHUP (the terminal was closed),
//! or when the command has enough results.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

/// How long a run that is under way may take to end after an interruption.
const GRACE: Duration = Duration::from_secs(1);

/// How much later than its workers a sweep may get a signal that is meant for all.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);

/// The time within which two signals are one Ctrl-C. A wrapper such as timeout(1) or npm forwards the signal that its
/// whole process group has got.
const ECHO: Duration = Duration::from_millis(250);

/// Recognizes the second Ctrl-C, with which the user gives up the results. No other signal means that, since a
/// supervisor or a CI runner may send several, in any order.
#[derive(Default)]
pub(super) struct CtrlC {
    first: Option<Instant>,
}

impl CtrlC {
    /// Notes a SIGINT, and returns whether it comes from a further Ctrl-C.
    pub(super) fn is_repeated(&mut self) -> bool {
        self.first.get_or_insert_with(Instant::now).elapsed() > ECHO
    }
}

/// A request to stop, which is shared among threads.
#[derive(Default)]
pub struct Stop {
    /// Set by the signal handlers.
    interrupted: Arc<AtomicBool>,
    /// When [`Stop::drops_runs`] first saw the interruption, which is the start of the [`GRACE`] period.
    noticed_at: OnceLock<Instant>,
    /// Set by [`Stop::end`].
    over: AtomicBool,
}

impl Stop {
    /// Installs signal handlers. SIGINT, SIGTERM or SIGHUP interrupts the work, and a second [`CtrlC`] kills the
    /// process. If SIGHUP is ignored, as under nohup(1), it stays ignored.
    ///
    /// # Errors
    ///
    /// If the signals cannot be caught.
    pub(crate) fn on_signals() -> Result<Stop> {
        let stop = Stop::default();
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            if signal == SIGHUP && is_ignored(signal) {
                continue;
            }
            flag::register(signal, stop.interrupted.clone()).context("cannot install signal handlers")?;
        }

        let mut signals = Signals::new([SIGINT]).context("cannot install signal handlers")?;
        let watch = move || {
            let mut ctrl_c = CtrlC::default();
            if signals.forever().any(|_| ctrl_c.is_repeated()) {
                _ = emulate_default_handler(SIGINT);
            }
        };
        std::thread::Builder::new().spawn(watch).context("cannot start a thread")?;
        Ok(stop)
    }

    /// Whether a signal has arrived, after which no new run begins.
    pub fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Like [`Stop::is_interrupted`], but waits for [`SIGNAL_DELAY`] if no signal has arrived yet. A cluster scheduler
    /// signals the processes of a task one by one, so a worker may die before its parent gets the same signal.
    pub(crate) fn is_interrupted_soon(&self) -> bool {
        if !self.is_interrupted() {
            std::thread::sleep(SIGNAL_DELAY);
        }
        self.is_interrupted()
    }

    /// A fresh `Stop` for the remaining work, which reacts only to the next signal.
    pub fn renewed(&self) -> Stop {
        let interrupted = if self.is_interrupted() { Arc::default() } else { self.interrupted.clone() };
        Stop { interrupted, ..Stop::default() }
    }

    /// A `Stop` for one part of the work. It has the same interruptions, but can be ended on its own.
    pub(crate) fn for_part(&self) -> Stop {
        Stop { interrupted: self.interrupted.clone(), ..Stop::default() }
    }

    /// Stops the sweep: no more results are wanted.
    pub(crate) fn end(&self) {
        self.over.store(true, Ordering::Relaxed);
    }

    /// Whether no more results are wanted.
    pub(crate) fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Whether runs that are under way should be abandoned: no more results are wanted, or the grace period after an
    /// interruption has expired.
    pub(crate) fn drops_runs(&self) -> bool {
        if self.is_over() {
            return true;
        }
        if !self.is_interrupted() {
            return false;
        }
        let noticed_at = self.noticed_at.get_or_init(Instant::now);
        noticed_at.elapsed() >= GRACE
    }
}

/// Whether this process ignores the signal, a disposition that it may have inherited from its parent. The answer comes
/// from the `SigIgn` mask of proc_pid_status(5), and is false on a host without that file.
pub(super) fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal - 1) & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_ignored_is_known() {
        // Rust's runtime ignores SIGPIPE, and no process can ignore SIGKILL.
        assert!(is_ignored(signal_hook::consts::SIGPIPE));
        assert!(!is_ignored(signal_hook::consts::SIGKILL));
    }
}
