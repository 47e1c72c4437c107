//! Nemeses: patterns that produce several faults in sequence, or draw one fault.
//!
//! A nemesis is never applied itself. Its nodes are resolved once, when its rule fires. Then it produces [`Fault`]s,
//! which are counted, budgeted, undone and frozen like all others.

use check::sort;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Fault, InFlight};
use crate::base::seed::Draw;
use crate::base::{NodeId, Time};

/// A pattern that generates one or more faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Nemesis<N> {
    /// Partitions the nodes into two random halves. All other nodes can reach both halves.
    Halves(N),
    /// Partitions the nodes into two random halves, except for one bridge node that can reach both.
    Bridge(N),
    /// Crashes and restarts the nodes repeatedly, until the nemesis ends.
    CrashLoop {
        /// The affected nodes.
        nodes: N,
        /// How long the nodes stay up in each cycle.
        up: Time,
        /// How long the nodes stay down in each cycle.
        down: Time,
        /// Whether the nodes crash one after another, and each only once. `up` is then the time from the restart of one
        /// node to the crash of the next.
        #[serde(default)]
        rolling: bool,
    },
    /// Clogs the nodes' links one node at a time in random order, and then releases them in a different random order.
    /// FoundationDB calls this swizzle-clogging.
    Swizzle(N),
}

impl<N> Nemesis<N> {
    /// Returns the nemesis's key under `do`.
    pub fn name(&self) -> &'static str {
        match self {
            Nemesis::Halves(_) => "halves",
            Nemesis::Bridge(_) => "bridge",
            Nemesis::CrashLoop { .. } => "crash_loop",
            Nemesis::Swizzle(_) => "swizzle",
        }
    }

    /// The names of all nemeses.
    pub const NAMES: [&'static str; 4] = ["halves", "bridge", "crash_loop", "swizzle"];

    /// The affected nodes.
    #[doc(hidden)]
    pub fn nodes(&self) -> &N {
        match self {
            Nemesis::Halves(nodes) | Nemesis::Bridge(nodes) | Nemesis::Swizzle(nodes) => nodes,
            Nemesis::CrashLoop { nodes, .. } => nodes,
        }
    }

    /// Maps the targets of the nemesis.
    #[doc(hidden)]
    pub fn map<M>(self, rename: impl FnOnce(N) -> M) -> Nemesis<M> {
        match self {
            Nemesis::Halves(nodes) => Nemesis::Halves(rename(nodes)),
            Nemesis::Bridge(nodes) => Nemesis::Bridge(rename(nodes)),
            Nemesis::CrashLoop { nodes, up, down, rolling } => {
                Nemesis::CrashLoop { nodes: rename(nodes), up, down, rolling }
            }
            Nemesis::Swizzle(nodes) => Nemesis::Swizzle(rename(nodes)),
        }
    }

    /// Whether `for` sets the duration. Otherwise the nemesis ends after its last step.
    #[doc(hidden)]
    pub fn takes_time(&self) -> bool {
        !matches!(self, Nemesis::CrashLoop { rolling: true, .. })
    }

    /// The kind of fault that the nemesis produces.
    #[doc(hidden)]
    pub fn fault_name(&self) -> &'static str {
        match self {
            Nemesis::Halves(_) | Nemesis::Bridge(_) => "partition",
            Nemesis::CrashLoop { .. } => "crash",
            Nemesis::Swizzle(_) => "clog",
        }
    }
}

/// One fault of a nemesis.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub fault: Fault<Vec<NodeId>>,
    /// The longest duration. No fault outlasts its nemesis.
    pub lasts: u64,
    /// The delay until the next step; `None` after the last.
    pub then: Option<u64>,
}

/// A running nemesis: its resolved nodes and its progress.
#[derive(Clone, Debug)]
pub struct NemesisRun {
    nemesis: Nemesis<Vec<NodeId>>,
    /// The remaining steps of a swizzle, last first: time, fault and duration.
    clogs: Vec<(u64, Fault<Vec<NodeId>>, u64)>,
    step: usize,
}

impl NemesisRun {
    /// Starts a nemesis that lasts `span` nanoseconds. `all` is the number of nodes in the cluster; `draw` gives a new
    /// draw at each call. `None` if the nemesis has too few nodes.
    pub fn new(
        nemesis: Nemesis<Vec<NodeId>>,
        span: u64,
        all: usize,
        draw: &mut dyn FnMut() -> Draw,
    ) -> Option<NemesisRun> {
        let enough = match &nemesis {
            Nemesis::Halves(nodes) => nodes.len() >= 2,
            Nemesis::Bridge(nodes) => nodes.len() >= 3,
            other => !other.nodes().is_empty(),
        };
        if !enough {
            return None;
        }
        let mut clogs = Vec::new();
        let nemesis = match nemesis {
            Nemesis::Halves(nodes) => Nemesis::Halves(shuffled(nodes, draw)),
            // The last node is the bridge.
            Nemesis::Bridge(nodes) => Nemesis::Bridge(shuffled(nodes, draw)),
            Nemesis::Swizzle(nodes) => {
                for &node in &nodes {
                    // Clogged in the first half, released in the second: each in an order of its own.
                    let from = draw().below(span / 2 + 1);
                    let until = span / 2 + draw().below(span / 2 + 1);
                    let others = || (0..all as u16).map(NodeId::new).filter(|other| *other != node).collect();
                    for fault in
                        [Fault::Clog { from: vec![node], to: others() }, Fault::Clog { from: others(), to: vec![node] }]
                    {
                        clogs.push((from, fault, until - from));
                    }
                }
                sort::by_key(&mut clogs, |(from, ..)| std::cmp::Reverse(*from));
                Nemesis::Swizzle(nodes)
            }
            other => other,
        };
        Some(NemesisRun { nemesis, clogs, step: 0 })
    }

    /// Whether the nemesis is one fault for its whole duration.
    pub fn is_one_fault(&self) -> bool {
        matches!(self.nemesis, Nemesis::Halves(_) | Nemesis::Bridge(_))
    }

    /// The node that reaches both sides, if the nemesis is a bridge partition.
    pub fn bridge(&self) -> Option<NodeId> {
        match &self.nemesis {
            Nemesis::Bridge(nodes) => nodes.last().copied(),
            _ => None,
        }
    }

    /// The delay until the first step.
    pub fn first(&self) -> u64 {
        self.clogs.last().map_or(0, |(from, ..)| *from)
    }

    /// The next step.
    pub fn next_step(&mut self) -> Step {
        self.step += 1;
        match &self.nemesis {
            Nemesis::Halves(nodes) => {
                let (a, b) = nodes.split_at(nodes.len() / 2);
                Step { fault: partition(a, b), lasts: u64::MAX, then: None }
            }
            Nemesis::Bridge(nodes) => {
                let (a, b) = nodes[..nodes.len() - 1].split_at(nodes.len() / 2);
                Step { fault: partition(a, b), lasts: u64::MAX, then: None }
            }
            Nemesis::CrashLoop { nodes, up, down, rolling: false } => Step {
                fault: Fault::Crash(nodes.clone()),
                lasts: down.nanos(),
                then: Some(down.nanos().saturating_add(up.nanos())),
            },
            Nemesis::CrashLoop { nodes, up, down, rolling: true } => Step {
                fault: Fault::Crash(vec![nodes[self.step - 1]]),
                lasts: down.nanos(),
                then: (self.step < nodes.len()).then(|| down.nanos().saturating_add(up.nanos())),
            },
            Nemesis::Swizzle(_) => {
                let (from, fault, lasts) = self.clogs.pop().expect("asked only while there is a next step");
                Step { fault, lasts, then: self.clogs.last().map(|(next, ..)| next - from) }
            }
        }
    }
}

fn partition(a: &[NodeId], b: &[NodeId]) -> Fault<Vec<NodeId>> {
    let sorted = |side: &[NodeId]| {
        let mut side = side.to_vec();
        sort::ascending(&mut side);
        side
    };
    Fault::Partition { groups: vec![sorted(a), sorted(b)], in_flight: InFlight::Drop }
}

/// The Fisher–Yates shuffle.
pub fn shuffled(mut nodes: Vec<NodeId>, draw: &mut dyn FnMut() -> Draw) -> Vec<NodeId> {
    for i in (1..nodes.len()).rev() {
        nodes.swap(i, draw().below(i as u64 + 1) as usize);
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::seed::{Purpose, Seed};

    fn nodes(n: u16) -> Vec<NodeId> {
        (0..n).map(NodeId::new).collect()
    }

    fn course(nemesis: Nemesis<Vec<NodeId>>, seed: u64) -> Option<NemesisRun> {
        let key = Seed(seed).key(Purpose::Nemesis, "test");
        let mut i = 0;
        NemesisRun::new(nemesis, 1_000, 9, &mut || {
            i += 1;
            key.draw(0, i)
        })
    }

    /// At most `most` steps: time, fault and duration.
    fn steps(mut course: NemesisRun, most: usize) -> Vec<(u64, Fault<Vec<NodeId>>, u64)> {
        let mut at = course.first();
        let mut all = Vec::new();
        while all.len() < most {
            let step = course.next_step();
            all.push((at, step.fault, step.lasts));
            match step.then {
                Some(then) => at += then,
                None => break,
            }
        }
        all
    }

    #[test]
    fn halves_are_drawn_and_have_everybody() {
        let halves = |seed| match &steps(course(Nemesis::Halves(nodes(5)), seed).unwrap(), 9)[..] {
            [(0, Fault::Partition { groups, .. }, u64::MAX)] => groups.clone(),
            other => panic!("{other:?}"),
        };
        let drawn: std::collections::BTreeSet<_> = (0..200).map(halves).collect();
        assert_eq!(drawn.len(), 10, "two of five");
        assert!(drawn.iter().all(|groups| groups[0].len() == 2 && groups[1].len() == 3));
        assert!(course(Nemesis::Halves(nodes(1)), 0).is_none());
    }

    #[test]
    fn a_bridge_leaves_one_node_out_of_two_equal_sides() {
        for (n, sides) in [(3, [1, 1]), (4, [2, 1]), (5, [2, 2])] {
            match &steps(course(Nemesis::Bridge(nodes(n)), 1).unwrap(), 9)[..] {
                [(0, Fault::Partition { groups, .. }, u64::MAX)] => {
                    assert_eq!([groups[0].len(), groups[1].len()], sides, "{n}");
                }
                other => panic!("{other:?}"),
            }
        }
        assert!(course(Nemesis::Bridge(nodes(2)), 0).is_none());
    }

    #[test]
    fn a_crash_loop_goes_on_and_a_rolling_one_takes_each_once() {
        let up = Time::from_nanos(70);
        let down = Time::from_nanos(30);
        let all = steps(course(Nemesis::CrashLoop { nodes: nodes(2), up, down, rolling: false }, 1).unwrap(), 4);
        assert_eq!(all.iter().map(|step| step.0).collect::<Vec<_>>(), [0, 100, 200, 300]);
        assert!(all.iter().all(|step| step.1 == Fault::Crash(nodes(2)) && step.2 == 30));

        let all = steps(course(Nemesis::CrashLoop { nodes: nodes(3), up, down, rolling: true }, 1).unwrap(), 9);
        let expected = [0, 1, 2].map(|i| (u64::from(i) * 100, Fault::Crash(vec![NodeId::new(i)]), 30));
        assert_eq!(all, expected);
    }

    #[test]
    fn a_swizzle_clogs_each_node_both_ways_in_the_first_half_and_releases_it_in_the_second() {
        let mut orders = std::collections::BTreeSet::new();
        for seed in 0..50 {
            let all = steps(course(Nemesis::Swizzle(nodes(3)), seed).unwrap(), 99);
            assert_eq!(all.len(), 6);
            assert!(all.is_sorted_by_key(|step| step.0));
            let mut clogged = Vec::new();
            let mut released = Vec::new();
            for (at, fault, lasts) in all {
                let end = at + lasts;
                assert!(at <= 500 && (500..=1_000).contains(&end), "{at} {end}");
                if let Fault::Clog { from, to } = &fault
                    && from.len() == 1
                {
                    assert_eq!(to.len(), 8);
                    clogged.push(from[0]);
                    released.push((end, from[0]));
                }
            }
            released.sort();
            orders.insert((clogged, released.into_iter().map(|(_, node)| node).collect::<Vec<_>>()));
        }
        assert!(orders.len() > 20, "{}", orders.len());
    }
}
