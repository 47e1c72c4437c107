//! Cycles of dependencies: no order of the transactions explains them.
//!
//! Each isolation level forbids cycles of a certain [`Form`]. Strongly connected components detect each form in linear
//! time. A search then finds a short cycle for the explanation.

use std::collections::VecDeque;

use super::anomaly::{Found, Phenomenon, Step};
use super::graph::{Components, Graph, Kind, Kinds, Node, State, Walks, place};
use super::index::Index;
use super::level::{Isolation, Level, Order};
use super::pairs;

/// The cycles that an isolation level forbids.
#[derive(Clone, Copy)]
struct Form {
    level: Isolation,
    kinds: &'static [Kind],
    adjacent: bool,
}

use Kind::{Auxiliary, Predicate, ReadWrite, WriteRead, WriteWrite};

/// From the most severe to the least.
const FORMS: [Form; 5] = [
    Form { level: Isolation::ReadUncommitted, kinds: &[WriteWrite, Auxiliary], adjacent: true },
    Form { level: Isolation::ReadCommitted, kinds: &[WriteWrite, WriteRead, Auxiliary], adjacent: true },
    // Cerone and Gotsman 2018, theorem 4.1.
    Form {
        level: Isolation::SnapshotIsolation,
        kinds: &[WriteWrite, WriteRead, ReadWrite, Predicate, Auxiliary],
        adjacent: false,
    },
    Form { level: Isolation::RepeatableRead, kinds: &[WriteWrite, WriteRead, ReadWrite, Auxiliary], adjacent: true },
    Form {
        level: Isolation::Serializable,
        kinds: &[WriteWrite, WriteRead, ReadWrite, Predicate, Auxiliary],
        adjacent: true,
    },
];

impl Form {
    fn walks(self, order: Order) -> Walks {
        let mut kinds = Kinds::of(self.kinds);
        if order >= Order::Session {
            kinds = kinds.with(Kind::Session);
        }
        if order >= Order::RealTime {
            kinds = kinds.with(Kind::RealTime);
        }
        Walks { kinds, adjacent: self.adjacent }
    }
}

/// The walks whose cycles a level forbids. Monotonic atomic view forbids those of read committed.
pub(super) fn walks(level: Level) -> Walks {
    let isolation = match level.isolation {
        Isolation::MonotonicAtomicView => Isolation::ReadCommitted,
        other => other,
    };
    FORMS.into_iter().find(|form| form.level == isolation).expect("each other level has a form").walks(level.order)
}

/// Finds a forbidden cycle for each violated level, and the further kinds of cycle among other transactions.
///
/// A severe cycle violates all stronger levels too. If it were their only evidence, a scenario that knows it would
/// overlook a milder anomaly with another cause.
pub(super) fn find(index: &Index, graph: &Graph, budget: u64) -> Vec<Found> {
    let widest = walks(Isolation::Serializable.with(Order::RealTime));
    let suspects = Components::find(graph, widest, &|_| true);
    if suspects.count == 0 {
        return Vec::new();
    }
    let is_suspect = |node| suspects.has(node);
    let mut found = pairs::find(index, &is_suspect);
    let mut earlier: Vec<Components> = Vec::new();
    for order in [Order::Any, Order::Session, Order::RealTime] {
        for form in FORMS {
            let walks = form.walks(order);
            let components = Components::find(graph, walks, &is_suspect);
            if components.count == 0 {
                continue;
            }
            if !found.iter().any(|found| found.is_forbidden_by(form.level.with(order))) {
                found.push(shortest(index, graph, walks, &components, order, budget));
            } else if !earlier.is_empty() {
                // The auxiliary nodes stay, since they also connect transactions that have no part in those cycles.
                let is_explained =
                    |node| (node as usize) < index.history.len() && earlier.iter().any(|it| it.has(node));
                let rest = Components::find(graph, walks, &|node| is_suspect(node) && !is_explained(node));
                if rest.count > 0 {
                    let cycle = shortest(index, graph, walks, &rest, order, budget);
                    if found.iter().all(|known| known.phenomenon != cycle.phenomenon) {
                        found.push(cycle);
                    }
                }
            }
            earlier.push(components);
        }
    }
    found
}

/// A short cycle of such walks. The caller knows that a cycle exists.
fn shortest(index: &Index, graph: &Graph, walks: Walks, components: &Components, order: Order, budget: u64) -> Found {
    let mut search =
        Search { graph, walks, components, steps: 0, before: vec![None; 2 * graph.nodes()], reached: Vec::new() };
    let mut best: Option<Vec<Step>> = None;
    for node in (0..index.history.len() as Node).filter(|node| components.has(*node)) {
        for start in [(node, false), (node, true)].into_iter().filter(|start| components.of(*start).is_some()) {
            let cycle = search.from(start);
            if best.as_ref().is_none_or(|best| cycle.len() < best.len()) {
                best = Some(cycle);
            }
        }
        let is_short = best.as_ref().is_some_and(|best| best.len() <= 2);
        if is_short || search.steps > budget {
            break;
        }
    }
    classified(best.expect("a component has a transaction, and each of its states is on a cycle"), order)
}

/// A cycle as an anomaly.
pub(super) fn classified(steps: Vec<Step>, order: Order) -> Found {
    let is_phantom = steps.iter().any(|step| step.kind == Predicate);
    Found { phenomenon: classify(&steps), order, steps, key: 0, value: 0, is_phantom, inferred: None }
}

/// The cycle's name (Adya 1999; Elle, section 3.3).
fn classify(cycle: &[Step]) -> Phenomenon {
    let anti: Vec<bool> = cycle.iter().map(|step| step.kind.is_anti()).collect();
    let is_adjacent = (0..anti.len()).any(|i| anti[i] && anti[(i + 1) % anti.len()]);
    match anti.iter().filter(|anti| **anti).count() {
        0 if cycle.iter().any(|step| step.kind == WriteRead) => Phenomenon::G1c,
        0 => Phenomenon::G0,
        _ if cycle.iter().any(|step| step.kind == Predicate) && is_adjacent => Phenomenon::G2,
        1 => Phenomenon::GSingle,
        _ if !is_adjacent => Phenomenon::GNonadjacent,
        _ => Phenomenon::G2Item,
    }
}

/// A breadth-first search for a path from a state back to itself.
struct Search<'g> {
    graph: &'g Graph,
    walks: Walks,
    components: &'g Components,
    steps: u64,
    /// The predecessor of each reached state, with the edge from it.
    before: Vec<Option<(State, Kind)>>,
    reached: Vec<State>,
}

impl Search<'_> {
    fn from(&mut self, start: State) -> Vec<Step> {
        self.reached.drain(..).for_each(|state| self.before[place(state)] = None);
        let mut next = VecDeque::from([start]);
        while let Some(state) = next.pop_front() {
            for edge in self.graph.edges_of(state.0) {
                self.steps += 1;
                let Some(to) = self.walks.step(state, *edge) else { continue };
                if self.components.of(to) != self.components.of(start) || self.before[place(to)].is_some() {
                    continue;
                }
                self.before[place(to)] = Some((state, edge.1));
                self.reached.push(to);
                if to == start {
                    return self.trace_back(start);
                }
                // The rest of a dependency costs nothing.
                if edge.1 == Auxiliary { next.push_front(to) } else { next.push_back(to) }
            }
        }
        unreachable!("each state of a component is on a cycle")
    }

    /// The transactions of the cycle that was found, each with the kind of its dependency to the next.
    fn trace_back(&self, start: State) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut state = start;
        loop {
            let (before, kind) = self.before[place(state)].expect("it was reached");
            if kind != Auxiliary {
                steps.push(Step { node: before.0, kind, assumed: None });
            }
            state = before;
            if state == start {
                steps.reverse();
                return steps;
            }
        }
    }
}
