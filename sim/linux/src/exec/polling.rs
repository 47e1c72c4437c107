//! Detects that a thread polls (busy-waits): it repeats a loop that changes nothing, and that only another thread or
//! the clock can end.
//!
//! One round of such a loop takes little virtual time, so polling for a virtual second would cost more than a real
//! second. The thread is therefore [put to sleep](super::slices) between rounds. A thread that computes looks the same
//! from outside, but must not be slowed down. A *probe* distinguishes the two. It stops the thread at each of its
//! steps, while virtual time and all other threads stand still, and hashes the thread's *state*: its registers and the
//! top of its stack. A thread that polls goes through the same states again and again.
//!
//! An interpreter that computes also repeats its states, because it keeps its variables on the heap. So from time to
//! time a probe also checks that a round leaves all of the process's memory unchanged. That check is expensive, so the
//! interval between checks doubles whenever one passes. A loop that fails the check is never taken for polling again.
//!
//! A loop that reads the clock never repeats a state, since no two readings are equal. During a probe they differ by
//! [a step](STEP_IN_PROBE) that leaves their lowest byte as it is. So once the thread has read the clock, the probe
//! compares only the lowest byte of every four, which still shows a counter.

use std::collections::BTreeSet;

use loader::PAGE;
use seedbed_core::trace::digest::hash_bytes;

use crate::abi::errno::EAGAIN;
use crate::abi::{Result, Sysno};
use crate::process::Thread;
use crate::process::clocks::STEP_IN_PROBE;

// The following limits are heuristics, and not properties of Linux. Each trades the cost of a probe against the risk of
// a wrong verdict. Verdicts decide when threads sleep, so changing a limit changes digests.

/// How many bytes at the top of the stack are part of a state. They are copied and hashed at each step of a probe.
/// Changes in older frames are noticed only by the check of the memory.
const STACK_BYTES: usize = 8 << 10;

/// A probe that has seen more distinct states than this concludes that the thread computes. So this is the longest
/// polling loop that can be detected, and also the cost in steps of probing a thread whose states never repeat.
const MAX_STATES: usize = 128;

/// The least number of consecutive steps that must repeat known states, however short the loop is.
const MIN_REPEATS: usize = 8;

/// The check of the memory passes if the memory matches its fingerprint after any of this many rounds. Each round may
/// hash all resident pages again.
const MAX_ROUNDS: usize = 4;

/// The first and the longest interval between two checks of the memory, in probes. Each probe ends in a sleep of up to
/// a millisecond, so these bound the virtual time that a thread can lose if it is wrongly taken for a poller: about
/// 16 ms at first, and about a second after it has polled for long.
const FIRST_CHECK_INTERVAL: u32 = 16;
const MAX_CHECK_INTERVAL: u32 = 1024;

/// What a system call has done for its thread.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallEffect {
    /// It has changed something, or brought new data.
    Progress,
    /// It has asked for something that is not there yet.
    FailedPoll,
    /// It has only looked at something, or has failed.
    Nothing,
}

impl CallEffect {
    #[inline]
    pub(super) fn of(call: Sysno, result: Result) -> CallEffect {
        use Sysno::*;
        match (call, result) {
            // This arm comes first, because the `EAGAIN` of a futex means that the word has changed already.
            (futex, Err(_) | Ok(0)) => CallEffect::Nothing,
            (_, Err(EAGAIN)) | (sched_yield, _) | (wait4, Ok(0)) => CallEffect::FailedPoll,
            (poll | ppoll | select | pselect6 | epoll_wait | epoll_pwait | epoll_pwait2, Ok(0)) => {
                CallEffect::FailedPoll
            }
            (poll | ppoll | select | pselect6 | epoll_wait | epoll_pwait | epoll_pwait2, _)
            | (clock_gettime | gettimeofday | time | getpid | gettid | rt_sigprocmask | rt_sigpending, _)
            | (getppid | getuid | geteuid | getcpu | getrusage | times | sysinfo | getsockopt | ioctl, _)
            | (getitimer | timer_gettime | timerfd_gettime | getsockname | getpeername | readlink | kill | fcntl, _)
            | (stat | lstat | fstat | newfstatat | statx | access | faccessat | faccessat2 | waitid, _)
            | (read | pread64 | recvfrom, Ok(0))
            | (_, Err(_)) => CallEffect::Nothing,
            _ => CallEffect::Progress,
        }
    }
}

/// What a probe has found.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Polls,
    Computes,
}

/// The hashed memory of a process in one state of a loop. It is compared with the memory whenever that state recurs.
struct Fingerprint {
    /// The hash of the state in which it was taken.
    state: u64,
    /// The address and the hash of each resident page.
    pages: Vec<(usize, u64)>,
    /// The rounds of the loop, and the steps, since it was taken.
    rounds: usize,
    steps: usize,
}

/// A point in a loop, regardless of the data there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    instruction: usize,
    stack_pointer: usize,
}

/// The current probe of a thread, and what its earlier probes have found.
#[derive(Default)]
pub(super) struct Probe {
    /// The hashes of the distinct states that this probe has seen.
    states: Vec<u64>,
    /// Where the thread was in each of these states.
    places: Vec<Place>,
    /// The number of steps since the last new state.
    repeats: usize,
    /// Chooses the place in the loop at which the thread goes to sleep. That place must vary, because the thread may
    /// hold a lock at some of them.
    random: usize,
    /// Present while the memory is being checked.
    fingerprint: Option<Fingerprint>,
    /// The number of probes that have found a loop since the last check of the memory.
    probes_since_check: u32,
    /// The next check is due after this many, but not before [`FIRST_CHECK_INTERVAL`].
    check_interval: u32,
    /// The places of all loops that have failed the check of the memory.
    computing_places: BTreeSet<Place>,
    /// The state of the monotonic clock when the probe began, or `None` once the thread has read it.
    unread_clock: Option<u64>,
    /// A buffer for the bytes that are hashed.
    scratch: Vec<u8>,
}

impl Probe {
    /// Begins a new probe. The results of earlier checks of the memory are kept.
    pub(super) fn restart(&mut self, thread: &Thread, random: u64) {
        self.random = random as usize;
        self.unread_clock = Some(thread.process.clocks.before_next_reading());
        self.forget_states();
    }

    fn forget_states(&mut self) {
        self.states.clear();
        self.places.clear();
        self.repeats = 0;
        self.fingerprint = None;
    }

    /// Records the state of the thread after one more step. Returns `None` if the probe needs further steps.
    pub(super) fn observe(&mut self, thread: &Thread) -> Option<Verdict> {
        let clock = thread.process.clocks.before_next_reading();
        if self.unread_clock.take_if(|before| clock >= *before + STEP_IN_PROBE).is_some() {
            // They were hashed in the other way.
            self.forget_states();
        }
        let state = self.hash_state(thread);
        if let Some(fingerprint) = self.fingerprint.take() {
            return self.check_memory(thread, state, fingerprint);
        }

        if !self.states.contains(&state) {
            let context = thread.context();
            self.repeats = 0;
            self.states.push(state);
            self.places.push(Place { instruction: context.instruction(), stack_pointer: context.stack() });
            return (self.states.len() > MAX_STATES).then_some(Verdict::Computes);
        }

        // The thread must repeat one whole round, and a random part of a second one.
        self.repeats += 1;
        let round = self.states.len().max(MIN_REPEATS);
        if self.repeats < round + self.random % round {
            return None;
        }

        if self.places.iter().all(|place| self.computing_places.contains(place)) {
            return Some(Verdict::Computes);
        }
        self.probes_since_check += 1;
        if self.probes_since_check < self.check_interval.max(FIRST_CHECK_INTERVAL) {
            return Some(Verdict::Polls);
        }

        // A check of the memory is due. It takes the following steps.
        let resident = thread.process.memory().space().map_or(Vec::new(), |space| space.resident_pages());
        let pages = resident.into_iter().map(|page| (page, self.hash_page(thread, page))).collect();
        self.fingerprint = Some(Fingerprint { state, pages, rounds: 0, steps: 0 });
        None
    }

    /// Performs one step of the check of the memory.
    ///
    /// Only the pages of the fingerprint are compared. Which other pages have become resident depends on the host, and
    /// a loop that moves on to new pages also changes its pointer to them.
    fn check_memory(&mut self, thread: &Thread, state: u64, mut fingerprint: Fingerprint) -> Option<Verdict> {
        fingerprint.steps += 1;
        if state == fingerprint.state {
            let is_unchanged = fingerprint.pages.iter().all(|(page, hash)| self.hash_page(thread, *page) == *hash);
            if is_unchanged {
                self.check_interval = (2 * self.probes_since_check).min(MAX_CHECK_INTERVAL);
                self.probes_since_check = 0;
                return Some(Verdict::Polls);
            }
            fingerprint.rounds += 1;
        }

        // The limit on the steps ends the check if the state of the fingerprint never recurs.
        if fingerprint.rounds < MAX_ROUNDS && fingerprint.steps < MAX_ROUNDS * MAX_STATES {
            self.fingerprint = Some(fingerprint);
            return None;
        }

        self.computing_places.extend(&self.places);
        self.probes_since_check = 0;
        self.check_interval = 0;
        Some(Verdict::Computes)
    }

    fn hash_scratch(&mut self) -> u64 {
        if self.unread_clock.is_none() {
            for word in self.scratch.as_chunks_mut::<4>().0 {
                *word = (u32::from_le_bytes(*word) % STEP_IN_PROBE as u32).to_le_bytes();
            }
        }
        hash_bytes(&self.scratch)
    }

    fn hash_page(&mut self, thread: &Thread, page: usize) -> u64 {
        self.scratch.clear();
        // A page beyond the end of its file cannot be read.
        _ = thread.memory.read_bytes(page, PAGE, &mut self.scratch);
        self.hash_scratch()
    }

    fn hash_state(&mut self, thread: &Thread) -> u64 {
        let context = thread.context();
        let stack = context.stack();
        let memory = thread.process.memory();
        let stack_end = memory.space().and_then(|space| space.area_at(stack).map(|(range, _)| range.end));
        let stack_len = (stack_end.unwrap_or(stack) - stack).min(STACK_BYTES);

        self.scratch.clear();
        context.append_live_registers(&mut self.scratch);
        // A stack that cannot be read adds nothing.
        _ = thread.memory.read_bytes(stack, stack_len, &mut self.scratch);
        self.hash_scratch()
    }
}
