//! Stops a thread that spins on plain loads, at a point that does not depend on real time.
//!
//! Such a loop makes no system call and meets no breakpoint, so only a timer can interrupt it, and the timer is not
//! deterministic. But while no other thread runs, the loop goes through the same states for ever. So it does not matter
//! how many rounds it has made when the timer expires. The thread is single-stepped through one round, which proves
//! that the registers and the memory repeat, and then on to one distinguished state of that round. The result is the
//! same wherever the timer has struck.
//!
//! A thread that computes never repeats a state, and continues as if it had not been interrupted. So does a loop that
//! counts its rounds, which therefore needs a [breakpoint](crate::loader::Selection::spin_loops).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use iced_x86::Mnemonic;
use twox_hash::XxHash3_64;

use super::Context;
use crate::arch::registers::{RIP, RSP};
use crate::arch::{self, Counters, Fault};
use crate::base::PAGE;
use crate::elf::go::FunctionTable;
use crate::patch::Original;
use crate::space::AddressSpace;

/// The most instructions in one round. Unoptimised code takes a few thousand to poll a channel.
const MAX_ROUND: usize = 1 << 14;

/// How often the memory is compared in one attempt. A round may have the same registers at several places.
const MAX_COMPARISONS: usize = 4;

/// The most samples that are kept.
const MAX_SAMPLES: usize = 1 << 12;

/// The general registers and the flags.
type State = [usize; 18];

/// What has become of a thread that the timer has interrupted.
pub(crate) enum Finding {
    /// It spins, and is now in the distinguished state of its loop.
    Spins,
    /// It is not known to spin, and is to continue.
    Runs,
    /// It has returned to the simulator while it was being stepped, with this result of [`arch::switch`].
    Stopped(Option<Fault>),
}

/// What the timer has seen of a thread since it was resumed.
#[derive(Default)]
pub(crate) struct Samples {
    states: BTreeSet<State>,
    /// The attempts that have failed, and the repeated states to ignore before the next one.
    failures: u32,
    ignored: u64,
}

impl Samples {
    /// Examines a thread that the timer has interrupted. Stepping is slow, so it begins only once two samples agree.
    pub(crate) fn examine(&mut self, thread: &mut Context, space: &AddressSpace, counters: &mut Counters) -> Finding {
        if self.states.len() == MAX_SAMPLES {
            self.states.clear();
        }
        if self.states.insert(thread.registers.state()) {
            return Finding::Runs;
        }
        if self.ignored > 0 {
            self.ignored -= 1;
            return Finding::Runs;
        }
        self.failures += 1;
        self.ignored = 4u64.saturating_pow(self.failures);
        Stepper { thread, space, counters }.stop_in_loop().err().unwrap_or(Finding::Spins)
    }
}

impl Context {
    /// Names an instruction of the loop in which a signal has stopped this thread, for
    /// [`Selection::spin_loops`](crate::loader::Selection::spin_loops). The thread runs on for some rounds, so that the
    /// name does not depend on where it was stopped. It must not be resumed afterwards.
    pub fn name_loop(&mut self, space: &AddressSpace) -> Option<String> {
        space.enter();
        let mut stepper = Stepper { thread: self, space, counters: &mut Counters { budget: i64::MAX, clock: 0 } };
        let states = Vec::from_iter(
            (0..MAX_ROUND / 4).map_while(|_| stepper.step().ok().map(|()| stepper.thread.registers.state())),
        );
        let (file, address) = space.locate(stepper.best_for_breakpoint(states.into_iter())?[RIP])?;
        file.functions().iter().find(|function| function.addresses.contains(&address)).map(|it| it.name_of(address))
    }
}

/// Runs a thread one instruction at a time. Each method fails with the finding that ends the attempt.
struct Stepper<'a> {
    thread: &'a mut Context,
    space: &'a AddressSpace,
    counters: &'a mut Counters,
}

impl Stepper<'_> {
    fn stop_in_loop(&mut self) -> Result<(), Finding> {
        let mut round = self.round()?;
        round.sort_unstable();
        let unique = round.chunk_by(State::eq).filter(|equal| equal.len() == 1).map(|equal| equal[0]);
        let chosen = self.best_for_breakpoint(unique).ok_or(Finding::Runs)?;
        for _ in 0..round.len() {
            if self.thread.registers.state() == chosen {
                return Ok(());
            }
            self.step()?;
        }
        Err(Finding::Runs)
    }

    /// The state of a loop whose instruction is best suited for a breakpoint, whatever the order of the states.
    ///
    /// Signals will arrive only at that instruction, so Go must be able to preempt its goroutine there. And the
    /// outermost function of the loop is the least likely to have other callers, which a breakpoint slows down.
    fn best_for_breakpoint(&self, states: impl Iterator<Item = State>) -> Option<State> {
        let executable = self.space.texts.first().map(|text| &*text.file);
        let table = executable.and_then(FunctionTable::of);
        let is_unsafe = |state: &State| match (&table, self.space.locate(state[RIP])) {
            (Some(table), Some((file, address))) if executable.is_some_and(|it| std::ptr::eq(it, file)) => {
                table.is_unsafe_point(address)
            }
            _ => false,
        };
        let can_break = |state: &State| self.instruction(state[RIP]).is_some_and(|it| it.can_be_displaced());
        states.filter(can_break).min_by_key(|state| (is_unsafe(state), Reverse(state[RSP]), state[RIP], *state))
    }

    /// Steps until the registers and the memory are as they are now, and returns the states on the way.
    fn round(&mut self) -> Result<Vec<State>, Finding> {
        let (mut round, memory) = (vec![self.thread.registers.state()], self.hash_memory());
        let mut comparisons = 0;
        while round.len() <= MAX_ROUND && comparisons < MAX_COMPARISONS {
            self.step()?;
            let state = self.thread.registers.state();
            if state == round[0] {
                if self.hash_memory() == memory {
                    return Ok(round);
                }
                comparisons += 1;
            }
            round.push(state);
        }
        Err(Finding::Runs)
    }

    /// The instruction at an address of the program. The gate is not one.
    fn instruction(&self, address: usize) -> Option<Original> {
        Original::at(self.space, address)
    }

    fn step(&mut self) -> Result<(), Finding> {
        let next = self.instruction(self.thread.instruction()).ok_or(Finding::Runs)?;
        // These would show the program the trap flag.
        if matches!(next.instruction.mnemonic(), Mnemonic::Syscall | Mnemonic::Pushf | Mnemonic::Pushfq) {
            return Err(Finding::Runs);
        }
        loop {
            // SAFETY: an address space proves that this thread is prepared, and a signal has saved all registers.
            return match unsafe { arch::step(&mut self.thread.registers, self.counters) } {
                Some(Fault { signal: libc::SIGTRAP, code: libc::TRAP_TRACE, .. }) => Ok(()),
                Some(Fault { signal: arch::TICK, .. }) => continue,
                other => Err(Finding::Stopped(other)),
            };
        }
    }

    /// A hash of all that the thread can change, apart from its general registers.
    fn hash_memory(&self) -> u64 {
        let mut bytes = self.thread.saved_vectors().0.to_vec();
        bytes.extend(self.counters.budget.to_ne_bytes().into_iter().chain(self.counters.clock.to_ne_bytes()));
        let mut hash = XxHash3_64::oneshot(&bytes);
        for page in self.space.resident_pages() {
            bytes.clear();
            // A page beyond the end of its file cannot be read, and so cannot be changed.
            _ = self.space.memory().read_bytes(page, PAGE, &mut bytes);
            bytes.extend(hash.to_ne_bytes());
            hash = XxHash3_64::oneshot(&bytes);
        }
        hash
    }
}
