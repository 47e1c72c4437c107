//! The timers that send signals: those of setitimer(2) and of timer_create(2).
//!
//! A periodic timer is armed again only when its signal is dequeued. So a timer whose signal is blocked or ignored
//! costs nothing. Linux does the same for `ITIMER_REAL` and for POSIX timers, but it reloads `ITIMER_VIRTUAL` and
//! `ITIMER_PROF` as soon as they expire.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use libc::{ITIMER_PROF, ITIMER_REAL, ITIMER_VIRTUAL};

use crate::abi::errno::{EAGAIN, EINVAL};
use crate::abi::signal::{SigEvent, SigInfo};
use crate::abi::{Result, require};
use crate::process::Process;
use crate::time::{Clock, Timer};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimerId {
    /// One of the `ITIMER_` constants.
    Interval(i32),
    Posix(i32),
}

pub(crate) struct SignalTimer {
    pub countdown: Timer,
    pub clock: Clock,
    signal: i32,
    /// The expirations that came while its last signal was pending.
    pub overrun: Cell<u32>,
}

impl SignalTimer {
    /// Lets the timer fire again, by resetting its count of expirations. Returns that count.
    fn rearm(&self) -> u64 {
        self.countdown.expirations.take()
    }
}

/// The timers of a process.
#[derive(Default)]
pub(crate) struct Timers {
    all: RefCell<BTreeMap<TimerId, Rc<SignalTimer>>>,
    /// The id of the next POSIX timer.
    next_id: Cell<i32>,
}

impl Timers {
    fn add(&self, id: TimerId, clock: Clock, signal: i32, countdown: Timer) -> Rc<SignalTimer> {
        let timer = Rc::new(SignalTimer { countdown, clock, signal, overrun: Cell::new(0) });
        self.all.borrow_mut().insert(id, timer.clone());
        timer
    }

    pub(crate) fn posix(&self, id: i32) -> Result<Rc<SignalTimer>> {
        self.all.borrow().get(&TimerId::Posix(id)).cloned().ok_or(EINVAL)
    }

    pub(crate) fn delete(&self, id: i32) -> Result<()> {
        self.all.borrow_mut().remove(&TimerId::Posix(id)).map(drop).ok_or(EINVAL)
    }

    pub(crate) fn delete_all(&self) {
        self.all.take();
    }

    /// Whether any timer will expire even if no thread runs.
    pub(crate) fn any_is_running(&self) -> bool {
        self.all.borrow().values().any(|timer| timer.countdown.is_running())
    }

    /// Lets the timers of a signal that has just been dequeued fire again. The signal of a POSIX timer also gets that
    /// timer's overrun.
    pub(super) fn rearm_for_dequeued(&self, info: &mut SigInfo) {
        if let Some(id) = info.timer_id()
            && let Some(timer) = self.fired(TimerId::Posix(id))
        {
            let expirations = timer.rearm();
            // The signal itself stands for the first expiration. The overrun is capped at `DELAYTIMER_MAX`: see
            // timer_getoverrun(2).
            timer.overrun.set(expirations.saturating_sub(1).min(i32::MAX as u64) as u32);
            info.set_overrun(timer.overrun.get());
        }

        // The signal of an interval timer is dropped if the same signal is pending already. So any instance of that
        // signal arms the timer again, whoever has sent it.
        let which = match info.signal {
            libc::SIGALRM => ITIMER_REAL,
            libc::SIGVTALRM => ITIMER_VIRTUAL,
            libc::SIGPROF => ITIMER_PROF,
            _ => return,
        };
        if let Some(timer) = self.fired(TimerId::Interval(which)) {
            timer.rearm();
        }
    }

    /// The timer with an id, if it has fired and has not been armed again.
    fn fired(&self, id: TimerId) -> Option<Rc<SignalTimer>> {
        self.all.borrow().get(&id).filter(|timer| timer.countdown.has_fired()).cloned()
    }

    /// Lets the timers of a signal that has been ignored until now fire again.
    pub(super) fn rearm_ignored(&self, signal: i32) {
        for timer in self.all.borrow().values().filter(|timer| timer.signal == signal && timer.countdown.has_fired()) {
            timer.rearm();
        }
    }
}

impl Process {
    /// The timer of setitimer(2) with this number, which is created at its first use. Processes use no system time, so
    /// `ITIMER_VIRTUAL` and `ITIMER_PROF` have the same clock.
    pub(crate) fn interval_timer(self: &Rc<Self>, which: i32) -> Result<Rc<SignalTimer>> {
        if let Some(known) = self.timers.all.borrow().get(&TimerId::Interval(which)) {
            return Ok(known.clone());
        }
        let (clock, signal) = match which {
            ITIMER_REAL => (Clock::Monotonic, libc::SIGALRM),
            ITIMER_VIRTUAL => (Clock::Cpu(self.clocks.steps.clone()), libc::SIGVTALRM),
            ITIMER_PROF => (Clock::Cpu(self.clocks.steps.clone()), libc::SIGPROF),
            _ => return Err(EINVAL),
        };
        let process = Rc::downgrade(self);
        let timer = Timer::new(move || {
            if let Some(process) = process.upgrade() {
                process.send(SigInfo::from_kernel(signal));
            }
        });
        Ok(self.timers.add(TimerId::Interval(which), clock, signal, timer))
    }

    /// timer_create(2). Without an event the timer sends `SIGALRM` with its id. Returns that id.
    pub(crate) fn create_timer(self: &Rc<Self>, clock: Clock, event: Option<SigEvent>) -> Result<i32> {
        // Linux reserves a queued signal for each POSIX timer, so `RLIMIT_SIGPENDING` limits their number. Here the
        // limit applies to each process, and counts its interval timers too.
        require((self.timers.all.borrow().len() as u64) < self.limits.soft(libc::RLIMIT_SIGPENDING), EAGAIN)?;
        let id = self.timers.next_id.get();
        self.timers.next_id.set(id + 1);
        let event = event.unwrap_or(SigEvent {
            value: id as u64,
            signal: libc::SIGALRM,
            notify: libc::SIGEV_SIGNAL,
            thread: 0,
            padding: [0; _],
        });

        let process = Rc::downgrade(self);
        let timer = Timer::new(move || {
            let Some(process) = process.upgrade() else { return };
            match event.notify {
                libc::SIGEV_NONE => {}
                libc::SIGEV_THREAD_ID => {
                    if let Ok(thread) = process.thread(event.thread) {
                        thread.send(SigInfo::from_timer(&event, id));
                    }
                }
                _ => process.send(SigInfo::from_timer(&event, id)),
            }
        });
        self.timers.add(TimerId::Posix(id), clock, event.signal, timer);
        Ok(id)
    }

    /// Deletes the timers that execve(2) does not keep, with their pending signals.
    pub(crate) fn delete_posix_timers(&self) {
        self.timers.all.borrow_mut().retain(|id, _| matches!(id, TimerId::Interval(_)));
        self.discard_signals(&|info| info.code == libc::SI_TIMER);
    }

    /// Sends the signals that the processor time of the process has made due: those of timers, and of `RLIMIT_CPU`.
    pub(crate) fn tick(&self) {
        self.timers.all.borrow().values().for_each(|timer| timer.countdown.tick());
        if let Some(signal) = self.limits.charge_cpu(self.clocks.cpu_time()) {
            self.send(SigInfo::from_kernel(signal));
        }
    }
}
