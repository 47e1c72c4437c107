//! The preemptions of threads at breakpoints and system calls.
//!
//! A *site* is an instruction with a breakpoint, a counted atomic, or a kind of system call. Each time that a thread of
//! a node reaches a site is a *hit*. A site and the number of a hit name a moment of a run, and that name mostly
//! survives changes to other parts of the run. So the preemptions of a run can be written as a list, from which the
//! shrinker removes those that a failure does not need.
//!
//! The seed draws the preemptions of a run by a [`Strategy`]. In addition it may choose one hit for a *stall*, which is
//! a preemption that lasts much longer than the others.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::task::{Poll, Waker};

use rustc_hash::FxBuildHasher;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::policy::Policy;
use super::strategy::{Hit, Strategy};
use crate::base::seed::{Draw, Key, Probability, Purpose, Seed};
use crate::base::{NodeId, Time};
use crate::trace::digest::hash_bytes;

/// A node's *allowance* limits the time during which it has a preempted thread to `FREE_NS + now / SHARE_DIVISOR`. More
/// would break the timing that correct programs may expect of a busy host.
const FREE_NS: u64 = 32_000_000;
const SHARE_DIVISOR: u64 = 8;

/// Preemptions between bytecodes have this much time of their own, which is enough for more than a hundred.
const FREE_BYTECODE_NS: u64 = 12_000_000;

/// A run with more preemptions does not list them.
const MAX_LISTED: usize = 1 << 16;

/// The most loads and stores of one executable that get a breakpoint, on average. Each costs CPU time in every process.
const MAX_ACCESSES: f64 = 512.0;

/// A draw is selected by two numbers, of which the first is usually the hash of a site. The draws that set the chance
/// of the stall use this number in its place.
const STALL: u64 = 2;

/// The first hit of a site is the stall with a chance of one in 2^n. Each run draws n from 1 to this number.
const MAX_STALL_EXPONENT: u64 = 13;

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
    /// The share of the plain loads and stores that get one, from 0 to 1.
    pub memory_breakpoints: f64,
    /// How long one thread is stalled, or zero.
    pub stall: Time,
    /// The only preemptions of the run. Without a list, the seed draws them.
    pub preemptions: Option<Vec<ListedPreemption>>,
    /// The names of instructions in spin loops, which get a breakpoint in any case.
    pub spin_loops: Vec<String>,
}

/// A place at which a thread can be preempted.
#[derive(Clone, Copy)]
pub struct Site<'a> {
    /// The name of the instruction or the system call.
    pub name: &'a str,
    /// What kind of code it is in.
    pub kind: SiteKind,
}

/// The kinds of site, which the seed treats differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SiteKind {
    /// It is in the program's own code, or not known to be anywhere else.
    Own,
    /// It is in a library. A small test has far more hits there than in its own code, so the rare decisions, which are
    /// stalls and changes of a thread's priority, leave these hits out.
    Library,
    /// CPython jumps to its next bytecode there. A preemption makes it pass its global lock to another thread, however
    /// short that preemption is.
    Bytecode,
}

/// A preemption that begins now.
#[derive(Clone, Copy)]
pub struct Preempted {
    /// Its length in nanoseconds.
    pub lasts: u64,
    /// Whether it is the stall that the seed has drawn.
    pub is_stall: bool,
}

/// The time during which a node has had a preempted thread.
#[derive(Clone, Copy, Default)]
struct Spent {
    total_ns: u64,
    /// The end of its latest preemption.
    until_ns: u64,
}

/// The active faults of the kind `preempt`, by their nodes and ids.
///
/// A fault begins without a thread, and has `None` here. The next thread of its node that finds it
/// [pending](Forced::pending) waits in [`Forced::poll_end`], which stores the waker. The end of the fault wakes that
/// thread.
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
        for (&(target, fault), thread) in &self.0 {
            if target == node && thread.is_none() {
                return Some(fault);
            }
        }
        None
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
    strategy: Strategy,
    /// The key of the draws that choose the breakpoints. It is never reseeded.
    breakpoints: Key,
    /// The key of the draws that choose the preemptions.
    key: Key,
    /// The hits by node and by the hash of the site.
    hits: HashMap<(NodeId, u64), u64, FxBuildHasher>,
    /// The listed preemptions that are still to come, by the hash of their site and by their hit.
    due: BTreeMap<(u64, u64), Vec<ListedPreemption>>,
    /// How much of its allowance each node has used.
    spent: BTreeMap<NodeId, Spent>,
    /// Preemptions between bytecodes have a separate allowance, because those at the interpreter's locks would use up
    /// a shared one.
    spent_in_bytecode: BTreeMap<NodeId, Spent>,
    has_stalled: bool,
    happened: Vec<ListedPreemption>,
}

impl Preemptions {
    pub(crate) fn new(seed: Seed, policy: Policy, plan: PreemptionPlan) -> Preemptions {
        let mut due: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for listed in plan.preemptions.iter().flatten() {
            due.entry((hash_bytes(listed.at.as_bytes()), listed.hit)).or_default().push(listed.clone());
        }

        let breakpoints = seed.key(Purpose::Schedule, "breakpoints");
        let key = seed.key(Purpose::Schedule, "preemptions");
        Preemptions {
            plan,
            forced: Forced::default(),
            policy,
            strategy: Strategy::draw(policy, key),
            breakpoints,
            key,
            hits: HashMap::default(),
            due,
            spent: BTreeMap::new(),
            spent_in_bytecode: BTreeMap::new(),
            has_stalled: false,
            happened: Vec::new(),
        }
    }

    /// Draws all further preemptions from another seed.
    pub fn reseed(&mut self, seed: Seed) {
        self.key = seed.key(Purpose::Schedule, "preemptions");
        self.strategy = Strategy::draw(self.policy, self.key);
    }

    /// Whether threads are preempted at sites. Otherwise they are preempted after a drawn number of steps.
    #[inline]
    pub fn are_at_sites(&self) -> bool {
        self.plan.breakpoints > 0.0 || self.plan.memory_breakpoints > 0.0 || self.plan.preemptions.is_some()
    }

    /// Whether [`Preemptions::hit`] can ever preempt a thread.
    pub fn need_hits(&self) -> bool {
        self.are_at_sites() || self.plan.stall.nanos() > 0
    }

    /// Tells by its name whether a synchronizing instruction gets a breakpoint. The choice is the same on all nodes.
    pub fn choice_of_breakpoints(&self) -> impl Fn(&str) -> bool + use<> {
        let key = self.breakpoints;
        let share = Probability::new(self.plan.breakpoints);
        let listed = self.plan.preemptions.iter().flatten().map(|listed| hash_bytes(listed.at.as_bytes()));
        let listed = BTreeSet::from_iter(listed);
        move |name| {
            let site = hash_bytes(name.as_bytes());
            key.draw(site, 0).chance(share) || listed.contains(&site)
        }
    }

    /// Tells whether a plain load or store gets a breakpoint, given its address and the number of all of them.
    pub fn choice_of_accesses(&self) -> impl Fn(u64, usize) -> bool + use<> {
        let key = self.breakpoints;
        let share = self.plan.memory_breakpoints;
        move |address, count| key.draw(address, 1).unit() < share.min(MAX_ACCESSES / count as f64)
    }

    /// Renews a node's allowance for preemptions between bytecodes, because a process that had one thread starts
    /// another. Computation takes no virtual time, so the first tests of a suite would otherwise use up all of it.
    pub fn renew_bytecode_allowance(&mut self, node: NodeId) {
        self.spent_in_bytecode.remove(&node);
    }

    /// How often the threads of a node have hit the site with this name.
    pub fn hits_of(&self, node: NodeId, site: &str) -> u64 {
        self.hits.get(&(node, hash_bytes(site.as_bytes()))).copied().unwrap_or(0)
    }

    /// Counts a hit of a site at the time `now`, and decides whether the thread with this id is preempted there.
    pub fn hit(&mut self, node: NodeId, node_name: &str, thread: i32, site: Site<'_>, now: u64) -> Option<Preempted> {
        let hash = hash_bytes(site.name.as_bytes());
        let count = self.hits.entry((node, hash)).or_default();
        *count += 1;
        let number = *count;

        let preempted = if self.plan.preemptions.is_some() {
            self.take_listed(node_name, hash, number)
        } else {
            let draw = self.key.draw(hash ^ hash_bytes(node_name.as_bytes()), number);
            let hit = Hit { thread: (node, thread), site: hash, kind: site.kind, number, draw };
            self.draw_preemption(node, hit, now)
        };

        // The list may exceed its limit by one, which marks it as incomplete.
        if let Some(Preempted { lasts, .. }) = preempted
            && self.happened.len() <= MAX_LISTED
        {
            let on = node_name.to_owned();
            let at = site.name.to_owned();
            self.happened.push(ListedPreemption { on, at, hit: number, lasts: Time::from_nanos(lasts) });
        }
        preempted
    }

    /// Removes and returns the preemption that the plan lists for a hit of the site with this hash.
    fn take_listed(&mut self, node_name: &str, site: u64, hit: u64) -> Option<Preempted> {
        let due = self.due.get_mut(&(site, hit))?;
        let index = due.iter().position(|listed| listed.on == node_name)?;
        let listed = due.swap_remove(index);
        Some(Preempted { lasts: listed.lasts.nanos(), is_stall: false })
    }

    /// Lets the seed decide whether a hit is the stall, an ordinary preemption, or neither.
    fn draw_preemption(&mut self, node: NodeId, hit: Hit, now: u64) -> Option<Preempted> {
        let kind = hit.kind;
        if kind != SiteKind::Library && self.stalls(hit.draw, hit.number) {
            self.has_stalled = true;
            return Some(Preempted { lasts: self.plan.stall.nanos(), is_stall: true });
        }

        let lasts = self.strategy.decide(self.key, hit)?;
        // A run without breakpoints counts hits only to place its stall, and has no ordinary preemptions at sites.
        if !self.are_at_sites() {
            return None;
        }
        let is_allowed = self.try_charge(node, kind, now, lasts);
        is_allowed.then_some(Preempted { lasts, is_stall: false })
    }

    /// Whether the stall of the run is at this hit. That does not depend on the length of the stall, so a search for
    /// the shortest one can keep the seed.
    fn stalls(&self, draw: Draw, hit: u64) -> bool {
        if self.has_stalled || self.plan.stall.nanos() == 0 {
            return false;
        }
        // A small test needs a high chance for each hit, and a large one a low chance, or else it would always stall
        // at its start. Taking the lesser of two draws favours the small tests, which have few hits to choose from.
        let first = self.key.draw(STALL, 0).between(1, MAX_STALL_EXPONENT);
        let second = self.key.draw(STALL, 1).between(1, MAX_STALL_EXPONENT);
        let rarity = 1 << first.min(second);

        // The chance is one in `hit * rarity`, so it falls with each further hit of the site. `again` derives a new
        // draw, since the strategy decides by the draw of this hit too.
        draw.again().again().below(hit.saturating_mul(rarity)) == 0
    }

    /// Charges a preemption to its node's allowance. Returns false, and charges nothing, if too little is left.
    /// Preemptions that overlap count once, since they delay no thread further.
    fn try_charge(&mut self, node: NodeId, kind: SiteKind, now: u64, lasts: u64) -> bool {
        let (account, free_ns) = match kind {
            SiteKind::Own | SiteKind::Library => (&mut self.spent, FREE_NS),
            SiteKind::Bytecode => (&mut self.spent_in_bytecode, FREE_BYTECODE_NS),
        };
        let spent = account.entry(node).or_default();

        // Only the part that outlasts the earlier preemptions is charged. If these end at 10 ms, a new one from 8 ms to
        // 13 ms costs 3 ms.
        let until_ns = spent.until_ns.max(now + lasts);
        let uncharged_from = spent.until_ns.max(now);
        let total_ns = spent.total_ns + (until_ns - uncharged_from);
        if total_ns > free_ns + now / SHARE_DIVISOR {
            return false;
        }
        *spent = Spent { total_ns, until_ns };
        true
    }

    /// The preemptions of the run in their order, or none if there were too many to list.
    pub fn take_happened(&mut self) -> Vec<ListedPreemption> {
        let all = std::mem::take(&mut self.happened);
        if all.len() <= MAX_LISTED { all } else { Vec::new() }
    }

    /// The listed preemptions that have not happened.
    pub fn missed(&self) -> impl Iterator<Item = &ListedPreemption> {
        self.due.values().flatten()
    }
}
