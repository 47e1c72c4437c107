//! The time slices of a thread.
//!
//! A thread runs in steps: a counted atomic is one, and a system call is `CALL_STEPS`. The scheduler grants it a slice
//! of steps. At the end of the slice the thread sleeps for the time that the steps took, so other threads run meanwhile
//! as on other processors, and a loop on a flag or on the clock ends.
//!
//! In a run with breakpoints, the scheduler grants the longest slices, and a thread is instead
//! [preempted at sites](seedbed_core::kernel::Preemptions), which can be listed.
//!
//! A loop that waits must not cost as much real time as it lets pass. So time passes faster for a thread that does not
//! wait:
//!
//! | the thread | effect |
//! |---|---|
//! | [polls](super::polling), as a probe has shown | It sleeps between two probes, for up to a millisecond. |
//! | makes mostly calls that find nothing | Each of them takes longer than the last, up to 128 µs. |
//! | has run for more than a second | Its steps take longer, up to 16 times. |

use std::time::Duration;

use seedbed_core::api::time;
use seedbed_core::base::Time;
use seedbed_core::kernel::{CALL_STEPS, Preempted, Site, Slice};
use seedbed_core::world;

use super::polling::{CallEffect, Probe, Verdict};
use crate::monitor::{backtraces, failures};
use crate::process::{Process, Thread};
use crate::time::cpu_time;

/// The slices of a thread that does not wait double after each this many, up to [`Slice::LONGEST`].
const SLICES_TO_DOUBLE: u32 = 32;

/// This many failed polls take no longer than other calls. Each further one takes a step more, up to the second number.
const FREE_POLLS: u32 = 256;
const MAX_POLL_STEPS: u32 = 4096;

/// A call with an effect makes up for this many failed polls.
const POLLS_PER_PROGRESS: u32 = 4;

/// The steps without progress after which a thread is probed: a millisecond, and less if it is known to poll.
const PROBE_AFTER: u64 = Slice::LONGEST.steps as u64;
const PROBE_POLLER_AFTER: u64 = 256;

/// The sleep of a polling thread is this fraction of the time for which it has polled, within these bounds in steps.
const SLEEP_DIVISOR: u64 = 16;
const SLEEP_STEPS: std::ops::RangeInclusive<u64> = 1024..=Slice::LONGEST.steps as u64;

const MAX_SLOWDOWN: u64 = 16;

/// No policy draws a longer preemption, so anything longer is a stall.
const LONGEST_PREEMPTION_NS: u64 = 10_000_000;

/// A stall ends early once the other threads have done this much work, which takes about 0.2 s of CPU time. A second
/// beside a thread that never waits would take forty times as long.
const MAX_WORK_IN_STALL: u64 = 50_000;

/// What a thread has done since it last waited.
#[derive(Default)]
struct Burst {
    /// The steps whose time has not passed yet.
    steps: u64,
    slices: u32,
    time: Duration,
    /// The steps since its last progress or probe.
    idle_steps: u64,
    /// How long it has spun since the process last made progress, and the count of that progress.
    stuck: Duration,
    progress: u64,
}

/// Decides how long a thread runs, and how much time that takes.
#[derive(Default)]
pub(super) struct Slices {
    /// Whether the run preempts threads at sites.
    pub are_at_sites: bool,
    /// Whether it does that, or stalls a thread at one.
    pub counts_hits: bool,
    /// Whether the thread has read a clock since its last other system call.
    pub is_timing: bool,
    /// The number of polls of the kernel when the thread was last seen running. If that has changed, it has waited.
    polls: u64,
    /// How long it stays off the processor after the current slice, in nanoseconds.
    stall: u64,
    burst: Burst,
    /// These two only fade when the thread waits, since a poller also waits for a lock or the disk now and then.
    failed_polls: u32,
    polled_steps: u64,
    probe: Probe,
}

impl Slices {
    pub(super) fn new() -> Slices {
        let (are_at_sites, counts_hits) =
            world::with(|world| (world.preemptions.are_at_sites(), world.preemptions.need_hits()));
        Slices { are_at_sites, counts_hits, ..Slices::default() }
    }

    /// Counts the hit of a site, and ends the slice if the thread is to be preempted there.
    pub(super) fn hit(&mut self, thread: &Thread, site: Site<'_>) {
        if thread.cpu.is_probed.get() || thread.task.has_exited() || is_alone(thread) {
            return;
        }
        let preempted = world::with(|world| {
            let node = &world.nodes[world.kernel.here().index()];
            let Preempted { lasts, is_stall } =
                world.preemptions.hit(node.id, &node.name, thread.id, site, world.kernel.now)?;
            world.effects.threads_stalled += u64::from(is_stall);
            world.kernel.preempt_at_site();
            Some(lasts)
        });
        if let Some(lasts) = preempted {
            self.stall = lasts;
            thread.cpu.end_slice();
            backtraces::record_preemption(thread, Time::from_nanos(lasts), Some(site.name));
        }
    }

    /// Ends the slice of a thread that is known to poll, without a probe.
    pub(super) fn end_as_poller(&mut self, thread: &Thread) {
        self.end_probe(thread, Verdict::Polls);
        thread.cpu.end_slice();
    }

    /// Charges steps to the thread and its process.
    #[inline(always)]
    pub(super) fn spend(&mut self, thread: &Thread, steps: u32) {
        thread.cpu.budget.update(|budget| budget - i64::from(steps));
        charge(thread, steps.into());
        self.burst.steps += u64::from(steps);
        self.burst.idle_steps += u64::from(steps);
    }

    /// Charges a system call. `polls` is the kernel's number of polls after it.
    #[inline(always)]
    pub(super) fn spend_on_call(&mut self, thread: &Thread, effect: CallEffect, polls: u64) {
        let has_waited = polls != self.polls;
        if has_waited {
            (self.polls, self.burst) = (polls, Burst::default());
            (self.failed_polls, self.polled_steps) = (self.failed_polls / 2, self.polled_steps / 2);
        }
        if has_waited || effect == CallEffect::Progress {
            thread.process.tree.progress.update(|progress| progress + 1);
            self.failed_polls = self.failed_polls.saturating_sub(POLLS_PER_PROGRESS);
            self.burst.idle_steps = 0;
            thread.cpu.is_probed.set(false);
            thread.cpu.is_polling.set(false);
        } else if effect == CallEffect::FailedPoll && !thread.cpu.is_probed.get() {
            self.failed_polls = (self.failed_polls + 1).min(FREE_POLLS + MAX_POLL_STEPS);
            self.spend(thread, self.failed_polls.saturating_sub(FREE_POLLS));
        }
        self.spend(thread, CALL_STEPS);
    }

    /// Continues the burst after other tasks have run, although the thread has not waited for anything.
    pub(super) fn resume(&mut self) {
        self.polls = world::with(|world| world.kernel.polls);
    }

    /// Gives the thread its next slice.
    pub(super) fn begin(&mut self, thread: &Thread) {
        self.resume();
        let patience = if self.polled_steps > 0 { PROBE_POLLER_AFTER } else { PROBE_AFTER };
        if thread.cpu.is_polling.get() || self.burst.idle_steps >= patience {
            self.probe.restart(random_word(thread));
            self.stall = 0;
            thread.cpu.is_probed.set(true);
            return thread.cpu.budget.set(1);
        }
        let is_alone = is_alone(thread);
        let is_drawn = !is_alone && !self.are_at_sites;
        let slice = if is_drawn { world::with(|world| world.kernel.next_slice()) } else { Slice::LONGEST };
        let doublings = (self.burst.slices / SLICES_TO_DOUBLE).min(31);
        let steps = (u64::from(slice.steps) << doublings).min(patience);
        // Doubled slices are even. They would always end a loop at one place, and starve the waiters for a lock there.
        // So the slice of a thread that spins is one step shorter half of the time.
        let spins = !is_alone && doublings > 0 && self.burst.time >= Duration::from_millis(1);
        let is_shortened = spins && toss_coin(thread);
        thread.cpu.budget.set(steps as i64 - i64::from(is_shortened));
        self.stall = slice.stall;
    }

    /// Goes on after the thread has spent its budget: with the next step of a probe, or else after a sleep.
    pub(super) async fn renew(&mut self, thread: &Thread) {
        if thread.cpu.is_probed.get() {
            let Some(verdict) = self.probe.observe(thread) else { return thread.cpu.budget.set(1) };
            self.end_probe(thread, verdict);
        }
        self.sleep(thread).await;
        self.begin(thread);
    }

    fn end_probe(&mut self, thread: &Thread, verdict: Verdict) {
        thread.cpu.is_probed.set(false);
        thread.cpu.is_polling.set(verdict == Verdict::Polls);
        self.burst.idle_steps = 0;
        if verdict == Verdict::Computes {
            self.polled_steps /= 16;
            return;
        }
        let steps = (self.polled_steps / SLEEP_DIVISOR).clamp(*SLEEP_STEPS.start(), *SLEEP_STEPS.end());
        // The jitter keeps pollers from falling into step with a timer.
        let steps = steps - random_word(thread) % (steps / 4);
        self.polled_steps = (self.polled_steps + steps).min(4 * SLEEP_DIVISOR * SLEEP_STEPS.end());
        self.burst.steps += steps;
        charge(thread, steps);
    }

    /// Ends a slice, and sleeps for the time that its steps took.
    async fn sleep(&mut self, thread: &Thread) {
        let (process, is_polling) = (&thread.process, thread.cpu.is_polling.get());
        let steps = std::mem::take(&mut self.burst.steps);
        self.burst.slices = self.burst.slices.saturating_add(1);
        if let Some(limit) = process.program().livelock
            && self.is_stuck_for(thread, cpu_time(steps), limit)
        {
            return failures::fail_livelock(thread, limit);
        }
        process.tick();

        let is_slowed_down =
            !is_polling && self.failed_polls <= FREE_POLLS && process.tree.progress.get() == self.burst.progress;
        let slowdown = if is_slowed_down { self.burst.time.as_secs().clamp(1, MAX_SLOWDOWN) } else { 1 };
        self.burst.progress = process.tree.progress.get();
        self.burst.time += cpu_time(if is_polling { 0 } else { steps * slowdown });
        let away = world::with(|world| world.kernel.time_of_steps(steps * slowdown)).saturating_add(self.stall);
        if self.stall > LONGEST_PREEMPTION_NS {
            return stall(Duration::from_nanos(away)).await;
        }
        let steps_before = process.clocks.steps.get();
        time::sleep(Duration::from_nanos(away)).await;
        let have_others_run = process.clocks.steps.get() != steps_before;
        if have_others_run && !is_polling && !self.are_at_sites {
            backtraces::record_preemption(thread, Time::from_nanos(away), None);
        }
    }

    /// Adds the time of a slice. Returns whether the process has now gone without progress for longer than a limit.
    fn is_stuck_for(&mut self, thread: &Thread, slice: Duration, limit: Duration) -> bool {
        let process = &thread.process;
        self.burst.stuck =
            if process.tree.progress.get() == self.burst.progress { self.burst.stuck + slice } else { slice };
        let waits_for_timer = |other: &Thread| other.call.number.get().is_some() && other.call.has_deadline.get();
        let has_timer = |it: &Process| it.timers.any_is_running() || it.threads().iter().any(|it| waits_for_timer(it));
        self.burst.stuck > limit && !process.tree.processes().iter().any(|process| has_timer(process))
    }
}

/// Waits until a stall is over.
async fn stall(duration: Duration) {
    let work = || world::with(|world| world.work());
    let (began, work_before) = (time::now(), work());
    while time::now() < began + duration && work() - work_before < MAX_WORK_IN_STALL {
        let interval = ((time::now() - began) / 2).max(Duration::from_millis(1));
        time::sleep_until((time::now() + interval).min(began + duration)).await;
    }
}

/// Whether its program has no other thread that could run during a preemption.
fn is_alone(thread: &Thread) -> bool {
    thread.process.thread_count() == 1 && thread.process.tree.process_count() == 1
}

/// Adds steps to the processor time of a thread and its process.
#[inline(always)]
fn charge(thread: &Thread, steps: u64) {
    thread.cpu.steps.update(|sum| sum + steps);
    thread.process.clocks.steps.update(|sum| sum + steps);
}

/// A random word from the far end of the thread's stream, so that the program's own draws stay as they are.
fn random_word(thread: &Thread) -> u64 {
    thread.random_words(!thread.cpu.steps.get()).next().expect("the stream has a last word")
}

fn toss_coin(thread: &Thread) -> bool {
    random_word(thread) % 2 == 1
}
