//! How the seed chooses the hits at which the threads of programs are preempted.
//!
//! There are three ways: scattered preemptions, barriers, and the change points of PCT. On SCTBench, each of them finds
//! bugs that the other two miss or find far less often.

use std::collections::BTreeMap;

use super::policy::{Policy, log_uniform};
use super::preemptions::SiteKind;
use crate::base::NodeId;
use crate::base::seed::{Draw, Key};

/// The entities of the draws that hold for a whole run. No hash of a site is that small.
const RUN: u64 = 0;
const CHANGE_POINTS: u64 = 1;

/// The longest preemption is 2 to this power, in nanoseconds. That is about 8 ms, or a time slice of Linux.
const LONGEST: u64 = 23;

/// A barrier is at one of the first hits that a thread has of a site. All locks of the C library share one site, so the
/// first hit alone would not reach the second lock of a function.
const BARRIER_HITS: u64 = 3;

/// The steps for which barriers last. That is enough for a hundred threads that each run a short function.
const BARRIER_STEPS: u64 = 2048;

/// The length of a preemption between bytecodes, in which another thread must wake up and ask for the global lock.
const SWITCH_NS: u64 = 100_000;

/// A thread, by its node and its id.
type Thread = (NodeId, i32);

/// A hit of a site.
pub(super) struct Hit {
    pub thread: Thread,
    /// The hash of the site.
    pub site: u64,
    pub kind: SiteKind,
    /// The number of the hit among those of its site and its node, from 1.
    pub number: u64,
    /// A draw for this hit alone.
    pub draw: Draw,
}

/// The strategy of one run. It is made of an opening for short runs, which may be absent, and of scattered preemptions
/// for all that follows, so that no long run goes without any.
pub(super) struct Strategy {
    is_fifo: bool,
    opening: Option<Opening>,
    /// The number of steps that the opening lasts, and the number so far. A step is a hit in the program's own code.
    length: u64,
    steps: u64,
    /// The bytecodes until an interpreter next switches threads.
    bytecodes_left: u64,
}

/// A few preemptions that are aimed at one kind of bug, and that others would only disturb.
enum Opening {
    /// A few places hold every thread that gets there. This finds the bugs for which all threads of a kind must be
    /// caught in the same window.
    Barriers {
        /// One place in this many is a barrier.
        one_in: u64,
        /// The hits of each thread at each site.
        hits: BTreeMap<(Thread, u64), u64>,
        /// The thread of the first hit. It is never held, since it usually has to start the others.
        first: Option<Thread>,
    },
    /// The steps of the change points of PCT (Burckhardt et al., ASPLOS 2010, section 2.4), at which the running thread
    /// drops below all others. It is also suspended, so that the threads which wait for timers can overtake it too.
    ChangePoints(Vec<u64>),
}

impl Strategy {
    /// Draws the strategy of a run with a policy.
    pub(super) fn draw(policy: Policy, key: Key) -> Strategy {
        let (opening, length) = match policy {
            Policy::Random if key.draw(RUN, 1).below(3) == 0 => {
                let one_in = 1 << key.draw(RUN, 2).between(2, 5);
                (Some(Opening::Barriers { one_in, hits: BTreeMap::new(), first: None }), BARRIER_STEPS)
            }
            Policy::Random | Policy::Fifo => (None, 0),
            Policy::Pct => {
                // PCT needs the number of steps in advance, so it is guessed. The lesser of two draws favours short
                // runs, in which a change point has the best chance.
                let length = 1 << key.draw(RUN, 1).between(4, 12).min(key.draw(RUN, 3).between(4, 12));
                // These are for bugs of the depths 2 to 4.
                let count = key.draw(RUN, 2).between(1, 3);
                let steps = (0..count).map(|index| 1 + key.draw(CHANGE_POINTS, index).below(length));
                (Some(Opening::ChangePoints(steps.collect())), length)
            }
        };
        Strategy {
            is_fifo: policy == Policy::Fifo,
            opening,
            length,
            steps: 0,
            bytecodes_left: key.draw(RUN, 6).below(64),
        }
    }

    /// Returns the length of the preemption at a hit in nanoseconds, if there is one. It is a whole number of
    /// microseconds.
    pub(super) fn decide(&mut self, key: Key, hit: Hit) -> Option<u64> {
        self.steps += u64::from(hit.kind == SiteKind::Own);
        let lasts = match self.opening.as_mut().filter(|_| self.steps <= self.length) {
            None if self.is_fifo => None,
            _ if hit.kind == SiteKind::Bytecode => switch_threads(key, &hit, &mut self.bytecodes_left),
            None => scatter(key, &hit),
            Some(_) if hit.kind == SiteKind::Library => None,
            Some(Opening::Barriers { one_in, hits, first }) => {
                if *first.get_or_insert(hit.thread) == hit.thread {
                    return None;
                }
                let of_thread = *hits.entry((hit.thread, hit.site)).and_modify(|hits| *hits += 1).or_insert(1);
                let of_place = key.draw(hit.site, of_thread);
                // All threads wait about equally long, so that they are in the window together.
                let lasts = || log_uniform(of_place.again(), 18, LONGEST) + hit.draw.below(20_000);
                (of_thread <= BARRIER_HITS && of_place.below(*one_in) == 0).then(lasts)
            }
            Some(Opening::ChangePoints(steps)) => {
                steps.contains(&self.steps).then(|| log_uniform(hit.draw, 16, LONGEST))
            }
        };
        lasts.map(|lasts| lasts.next_multiple_of(1_000))
    }
}

/// Preempts many hits, mostly at the sites that the run favours. Rarely executed code is the least tested, so the
/// chance falls with the number of hits, as in LiteRace (Marino et al., PLDI 2009, section 3.4).
fn scatter(key: Key, hit: &Hit) -> Option<u64> {
    // About half of the first `favour / 16` hits are preempted, and the chance falls as 1/n after them.
    let favour = log_uniform(key.draw(hit.site, 0), 0, key.draw(RUN, 0).between(6, 18));
    let is_preempted = hit.draw.below(hit.number.saturating_mul(16).saturating_add(2 * favour)) < favour;
    // Half of the runs have short preemptions, of which a node can afford more.
    let (shortest, longest) = if key.draw(RUN, 4).below(2) == 0 { (9, LONGEST - 2) } else { (13, LONGEST) };
    is_preempted.then(|| log_uniform(hit.draw.again(), shortest, longest))
}

/// Preempts an interpreter at the end of each time slice, which is counted in bytecodes. Each of its sites serves all
/// uses of one opcode, so the number of a hit does not tell how well the interpreted code has been tested.
///
/// The slices of a run have similar lengths. With a chance for each hit, the next switch would often come before the
/// other thread has reached the window that this one has opened.
fn switch_threads(key: Key, hit: &Hit, bytecodes_left: &mut u64) -> Option<u64> {
    if *bytecodes_left > 0 {
        *bytecodes_left -= 1;
        return None;
    }
    let shortest = 1 << key.draw(RUN, 5).between(4, 7);
    *bytecodes_left = shortest + hit.draw.below(2 * shortest);
    Some(SWITCH_NS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::seed::{Purpose, Seed};

    /// The steps among the first 64 at which a thread that reaches a new site each time is preempted.
    fn preempted_steps(policy: Policy, seed: u64) -> (Strategy, Vec<u64>) {
        let key = Seed(seed).key(Purpose::Schedule, "");
        let mut strategy = Strategy::draw(policy, key);
        let hit = |step: u64| {
            let thread = (NodeId(0), 100);
            let site = 1000 + step;
            Hit { thread, site, kind: SiteKind::Own, number: 1, draw: key.draw(site, 1) }
        };
        let steps = (1..=64).filter(|step| strategy.decide(key, hit(*step)).is_some()).collect();
        (strategy, steps)
    }

    #[test]
    fn pct_has_up_to_three_change_points_at_any_of_its_steps() {
        let mut seen = [false; 16];
        for seed in 0..500 {
            let (strategy, mut steps) = preempted_steps(Policy::Pct, seed);
            steps.retain(|step| *step <= strategy.length);
            assert!(steps.len() <= 3 && (strategy.length > 64 || !steps.is_empty()), "seed {seed}: {steps:?}");
            steps.iter().filter(|step| **step <= 16).for_each(|step| seen[*step as usize - 1] = true);
        }
        assert_eq!(seen, [true; 16]);
    }

    #[test]
    fn fifo_preempts_nothing() {
        assert!((0..50).all(|seed| preempted_steps(Policy::Fifo, seed).1.is_empty()));
    }
}
