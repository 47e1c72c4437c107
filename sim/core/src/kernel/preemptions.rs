//! The preemptions of threads at breakpoints and system calls.
//!
//! A *site* is an instruction with a breakpoint, or a kind of system call. Each time that a thread of a node reaches a
//! site is a *hit*. A site and the number of a hit name a moment of a run, and that name mostly survives changes to
//! other parts of the run. So the preemptions of a run can be written as a list, from which the shrinker removes those
//! that a failure does not need.
//!
//! A race is a matter of one or two ill-timed preemptions, and rarely executed code is the least tested. So the chance
//! of a preemption falls with the number of hits, as in LiteRace (Marino et al., PLDI 2009, section 3.4).

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Poll, Waker};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::policy::{Policy, log_uniform};
use crate::base::seed::{Draw, Key, Probability, Purpose, Seed};
use crate::base::{NodeId, Time};
use crate::trace::digest::hash_bytes;

/// The threads of a node are preempted for at most this long in total, plus this fraction of the time that has passed.
/// More would break the timing that correct programs may expect of a busy host.
const FREE_NS: u64 = 32_000_000;
const SHARE_DIVISOR: u64 = 8;

/// A run with more preemptions does not list them.
const MAX_LISTED: usize = 1 << 16;

/// The entity of the draws that hold for a whole run.
const RUN: u64 = 0;

/// One preemption of a thread in a program, as written by `dst shrink`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListedPreemption {
    /// The name of the node.
    pub on: String,
    /// The site of the preemption: an instruction such as `main.vote+0x4a`, or a system call such as `write`.
    pub at: String,
    /// The number of times that the node's threads have reached the site, including this time.
    #[schemars(range(min = 1))]
    pub hit: u64,
    /// How long the thread is suspended.
    #[serde(rename = "for")]
    pub lasts: Time,
}

/// Where the threads of programs can be preempted: the keys of the same names in `[run]`.
#[derive(Clone, Debug, Default)]
pub struct PreemptionPlan {
    /// The share of the synchronizing instructions that get a breakpoint, from 0 to 1.
    pub breakpoints: f64,
    /// The only preemptions of the run. Without a list, the seed draws them.
    pub preemptions: Option<Vec<ListedPreemption>>,
    /// The names of instructions in spin loops, which get a breakpoint in any case.
    pub spin_loops: Vec<String>,
}

/// The active faults of the kind `preempt`, by their nodes and ids. Each has the waker of its thread, once it has one.
#[derive(Default)]
pub struct Forced(BTreeMap<(NodeId, u32), Option<Waker>>);

impl Forced {
    pub(crate) fn begin(&mut self, node: NodeId, fault: u32) {
        self.0.insert((node, fault), None);
    }

    /// Returns the waker of the thread that was preempted, if any was.
    pub(crate) fn end(&mut self, node: NodeId, fault: u32) -> Option<Waker> {
        self.0.remove(&(node, fault)).flatten()
    }

    /// A fault that still waits for a thread of this node.
    #[inline]
    pub fn pending(&self, node: NodeId) -> Option<u32> {
        self.0.iter().find(|((on, _), thread)| *on == node && thread.is_none()).map(|((_, fault), _)| *fault)
    }

    /// Holds the thread that has this waker until the fault has ended.
    pub fn poll_end(&mut self, node: NodeId, fault: u32, waker: &Waker) -> Poll<()> {
        let Some(thread) = self.0.get_mut(&(node, fault)) else { return Poll::Ready(()) };
        *thread = Some(waker.clone());
        Poll::Pending
    }
}

/// The plan of a run, and the preemptions that it has had.
pub struct Preemptions {
    /// The plan.
    pub plan: PreemptionPlan,
    /// The preemptions that faults ask for. They are not listed, since the faults are.
    pub forced: Forced,
    policy: Policy,
    /// The keys that choose the breakpoints and the preemptions. Only the second can be reseeded.
    breakpoints: Key,
    key: Key,
    /// The hits by node and by the hash of the site.
    hits: BTreeMap<(NodeId, u64), u64>,
    /// The listed preemptions that are still to come, by the hash of their site and by their hit.
    due: BTreeMap<(u64, u64), Vec<ListedPreemption>>,
    /// The sum of the preemptions of each node, in nanoseconds.
    spent: BTreeMap<NodeId, u64>,
    happened: Vec<ListedPreemption>,
}

impl Preemptions {
    pub(crate) fn new(seed: Seed, policy: Policy, plan: PreemptionPlan) -> Preemptions {
        let mut due: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for listed in plan.preemptions.iter().flatten() {
            due.entry((hash_bytes(listed.at.as_bytes()), listed.hit)).or_default().push(listed.clone());
        }
        let [breakpoints, key] = ["breakpoints", "preemptions"].map(|name| seed.key(Purpose::Schedule, name));
        let (forced, hits, spent) = Default::default();
        Preemptions { plan, forced, policy, breakpoints, key, hits, due, spent, happened: Vec::new() }
    }

    /// Draws all further preemptions from another seed.
    pub fn reseed(&mut self, seed: Seed) {
        self.key = seed.key(Purpose::Schedule, "preemptions");
    }

    /// Whether threads are preempted at sites. Otherwise they are preempted after a drawn number of steps.
    #[inline]
    pub fn are_at_sites(&self) -> bool {
        self.plan.breakpoints > 0.0 || self.plan.preemptions.is_some()
    }

    /// Tells by its name whether a synchronizing instruction gets a breakpoint. The choice is the same on all nodes.
    pub fn choice_of_breakpoints(&self) -> impl Fn(&str) -> bool + use<> {
        let (key, share) = (self.breakpoints, Probability::new(self.plan.breakpoints));
        let listed = self.plan.preemptions.iter().flatten().map(|listed| hash_bytes(listed.at.as_bytes()));
        let listed = BTreeSet::from_iter(listed);
        move |name| {
            let site = hash_bytes(name.as_bytes());
            key.draw(site, 0).chance(share) || listed.contains(&site)
        }
    }

    /// Counts a hit of a site at the time `now`. Returns the nanoseconds for which the thread is preempted, if it is.
    pub fn hit(&mut self, node: NodeId, node_name: &str, name: &str, now: u64) -> Option<u64> {
        let site = hash_bytes(name.as_bytes());
        let hit = *self.hits.entry((node, site)).and_modify(|hits| *hits += 1).or_insert(1);
        let lasts = if self.plan.preemptions.is_some() {
            let due = self.due.get_mut(&(site, hit))?;
            due.swap_remove(due.iter().position(|listed| listed.on == node_name)?).lasts.nanos()
        } else {
            let lasts = self.draw(site, self.key.draw(site ^ hash_bytes(node_name.as_bytes()), hit), hit)?;
            let spent = self.spent.entry(node).or_default();
            *spent = Some(*spent + lasts).filter(|sum| *sum <= FREE_NS + now / SHARE_DIVISOR)?;
            lasts
        };
        if self.happened.len() <= MAX_LISTED {
            let (on, at) = (node_name.to_owned(), name.to_owned());
            self.happened.push(ListedPreemption { on, at, hit, lasts: Time::from_nanos(lasts) });
        }
        Some(lasts)
    }

    /// Decides on one hit. Each run favours some sites, at which more of the hits are preempted.
    fn draw(&self, site: u64, draw: Draw, hit: u64) -> Option<u64> {
        // The bounds of its length in nanoseconds, as powers of two.
        let (shortest, longest) = match self.policy {
            Policy::Fifo => return None,
            Policy::Random => (9, 21),
            Policy::Pct => (13, 23),
        };
        // About half of the first `favour / 16` hits are preempted, and the chance falls as 1/n after them.
        let favour = log_uniform(self.key.draw(site, 0), 0, self.key.draw(RUN, 0).between(6, 18));
        let is_preempted = draw.below(hit.saturating_mul(16).saturating_add(2 * favour)) < favour;
        is_preempted.then(|| log_uniform(draw.again(), shortest, longest).next_multiple_of(1_000))
    }

    /// The preemptions of the run in their order, or none if there were too many to list.
    pub fn take_happened(&mut self) -> Vec<ListedPreemption> {
        Some(std::mem::take(&mut self.happened)).filter(|all| all.len() <= MAX_LISTED).unwrap_or_default()
    }

    /// The listed preemptions that have not happened.
    pub fn missed(&self) -> impl Iterator<Item = &ListedPreemption> {
        self.due.values().flatten()
    }
}
