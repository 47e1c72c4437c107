//! The search for a version order where reads do not show it: among the writes of a register, and among the last
//! appends to a list, which nobody read.
//!
//! To put one version before another adds dependencies: the second writer follows the first, and also all who read the
//! first. A level holds exactly if some order of all versions adds no cycle that it forbids (a polygraph: Papadimitriou,
//! "The Serializability of Concurrent Database Updates", 1979). So reads within a transaction, sessions and real time
//! all order versions, each as far as the level forbids its cycles.
//!
//! The problem is NP-complete, but the times of a history are a good guess. So the search keeps a topological order of
//! the known dependencies, which begins close to the order in time, and decides only those pairs of versions that do
//! not fit it. At a dead end it reverses the latest guess that had a part in the cycles (conflict-directed backjumping:
//! Prosser, "Hybrid Algorithms for the Constraint Satisfaction Problem", 1993).

use std::collections::BTreeSet;

use super::anomaly::{Found, Inferred, Phenomenon, Step};
use super::cycles;
use super::dag::{Dag, Label, Vertex};
use super::graph::{Graph, Kind, Node, Walks, place};
use super::index::{Index, KeyId};
use super::level::{Isolation, Level};
use super::{Access, Status, Value};

/// What a search has found out about a level.
enum Outcome {
    Holds,
    Violated(Found),
    /// The budget is spent.
    Undecided,
}

/// The last write of a committed transaction to a key.
struct Version {
    value: Value,
    writer: Node,
    /// The other transactions that read it.
    readers: Vec<Node>,
}

/// For each key, the versions whose order no read shows, in the order of their values.
struct Unordered(Vec<Vec<Version>>);

impl Unordered {
    fn of(index: &Index) -> Unordered {
        let version = |(value, writer)| Version { value, writer, readers: Vec::new() };
        let of_key = |key| index.unordered_writes(key).map(version).collect();
        let mut all = Unordered((0..index.orders.len() as KeyId).map(of_key).collect());
        if !index.has_registers {
            return all;
        }
        for (reader, transaction) in index.committed() {
            for access in &transaction.accesses {
                let Some((key, nth)) = all.read_by(index, access) else { continue };
                let version = &mut all.0[key as usize][nth];
                if reader != version.writer && version.readers.last() != Some(&reader) {
                    version.readers.push(reader);
                }
            }
        }
        all
    }

    fn find(&self, key: KeyId, value: Value) -> Option<usize> {
        self.0[key as usize].binary_search_by_key(&value, |version| version.value).ok()
    }

    /// The version of a register that an access has read.
    fn read_by(&self, index: &Index, access: &Access) -> Option<(KeyId, usize)> {
        let &Access::Read { key, found: Some(Some(value)) } = access else { return None };
        let key = index.id(key);
        self.find(key, value).map(|nth| (key, nth))
    }

    fn versions(&self, Pair { key, earlier, later }: Pair) -> [&Version; 2] {
        [earlier, later].map(|nth| &self.0[key as usize][nth])
    }

    /// Whether the order of these versions may decide about a level. If it does not, they can follow any topological
    /// order of the known dependencies.
    fn matter_to(&self, isolation: Isolation) -> bool {
        let mut contended = self.0.iter().filter(|versions| versions.len() > 1).flatten();
        match isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => false,
            Isolation::SnapshotIsolation => contended.next().is_some(),
            _ => contended.any(|version| !version.readers.is_empty()),
        }
    }
}

/// Decides the levels that the anomalies `found` in `graph` do not violate, each within about `budget` steps. Returns
/// the strongest levels that hold, and an anomaly for each of the weakest that no version order satisfies.
pub(super) fn decide_all(index: &Index, graph: &Graph, found: &[Found], budget: u64) -> (Vec<Level>, Vec<Found>) {
    let mut witnessed = Vec::<Level>::new();
    let mut inferred = Vec::<Found>::new();
    // Only read uncommitted allows this, but the version order that the graph has is then arbitrary.
    if found.iter().any(|found| found.phenomenon == Phenomenon::IncompatibleOrder) {
        return (witnessed, inferred);
    }
    let unordered = Unordered::of(index);
    let strongest_first = Level::all().collect::<Vec<_>>().into_iter().rev();
    for level in strongest_first.filter(|level| found.iter().all(|found| !found.is_forbidden_by(*level))) {
        if witnessed.iter().any(|stronger| stronger.implies(level)) {
            continue;
        }
        match decide(index, graph, &unordered, level, budget) {
            Outcome::Holds => witnessed.push(level),
            Outcome::Violated(found) => {
                inferred.retain(|before| !violated_by(before).iter().all(|stronger| stronger.implies(level)));
                // Repeatable read and snapshot isolation are incomparable, and mostly fail by the same anomaly.
                match inferred.last_mut().filter(|before| before.rank() == found.rank()) {
                    Some(Found { inferred: Some(before), .. }) => before.violates.push(level),
                    _ => inferred.push(found),
                }
            }
            Outcome::Undecided => {}
        }
    }
    (witnessed, inferred)
}

fn violated_by(found: &Found) -> &[Level] {
    found.inferred.as_ref().map_or(&[], |inferred| &inferred.violates)
}

fn decide(index: &Index, graph: &Graph, unordered: &Unordered, level: Level, budget: u64) -> Outcome {
    if !unordered.matter_to(level.isolation) {
        return Outcome::Holds;
    }
    let walks = cycles::walks(level);
    let mut search = Search { index, unordered, level, walks, dag: known(index, graph, walks), choices: Vec::new() };
    match level.isolation {
        Isolation::MonotonicAtomicView => search.follow_observations().map_or(Outcome::Holds, Outcome::Violated),
        _ => search.complete(budget),
    }
}

/// The known dependencies, as a graph of the states of `walks`: it has a cycle exactly if the level is violated.
fn known(index: &Index, graph: &Graph, walks: Walks) -> Dag {
    let mut successors = vec![Vec::new(); 2 * graph.nodes()];
    for from in 0..graph.nodes() as Node {
        for &(to, kind) in graph.edges_of(from) {
            for (from, to) in edges(walks, from, to, kind) {
                successors[from as usize].push((to, Label { kind, choice: None }));
            }
        }
    }
    // Under snapshot isolation, a transaction's first state is its start, and its second one its commit.
    let time = |vertex: Vertex| {
        let Some(transaction) = index.history.get(vertex as usize / 2) else { return 0 };
        match transaction.status {
            Status::Committed { at } if walks.adjacent || vertex % 2 == 1 => at,
            _ => transaction.invoked,
        }
    };
    Dag::new(successors, &time)
}

/// The edges between states that a dependency makes.
fn edges(walks: Walks, from: Node, to: Node, kind: Kind) -> impl Iterator<Item = (Vertex, Vertex)> {
    let states = [(from, false), (from, true)].into_iter().take(if walks.adjacent { 1 } else { 2 });
    let vertex = |state| place(state) as Vertex;
    states.filter_map(move |from| walks.step(from, (to, kind)).map(|to| (vertex(from), vertex(to))))
}

/// Two versions of a key, in an order.
#[derive(Clone, Copy)]
struct Pair {
    key: KeyId,
    earlier: usize,
    later: usize,
}

impl Pair {
    fn reversed(self) -> Pair {
        Pair { key: self.key, earlier: self.later, later: self.earlier }
    }
}

/// The numbers of choices that were guesses.
type Guesses = BTreeSet<u32>;

/// An order of two versions whose dependencies are in the graph.
struct Choice {
    pair: Pair,
    /// The guesses that force it; its own number if it is a guess.
    rests_on: Guesses,
    /// The graph's mark before it.
    mark: usize,
}

/// Why a choice is impossible.
struct Conflict {
    cycle: Found,
    rests_on: Guesses,
    /// Whether the cycle has no edge of another choice.
    is_direct: bool,
}

struct Search<'a> {
    index: &'a Index<'a>,
    unordered: &'a Unordered,
    level: Level,
    walks: Walks,
    dag: Dag,
    choices: Vec<Choice>,
}

impl<'a> Search<'a> {
    /// Orders versions until each one fits the topological order together with the next one of its key.
    fn complete(&mut self, budget: u64) -> Outcome {
        loop {
            let mut is_complete = true;
            for (key, versions) in (0..).zip(&self.unordered.0) {
                let position = |search: &Self, nth: usize| search.dag.position(2 * versions[nth].writer);
                let mut order: Vec<(u32, usize)> = (0..versions.len()).map(|nth| (position(self, nth), nth)).collect();
                order.sort_unstable();
                for neighbours in order.windows(2) {
                    let pair = Pair { key, earlier: neighbours[0].1, later: neighbours[1].1 };
                    // A choice for the pair before may have moved these two.
                    let is_swapped = position(self, pair.earlier) > position(self, pair.later);
                    let pair = if is_swapped { pair.reversed() } else { pair };
                    if self.edges(pair).all(|(from, to, _)| self.dag.position(from) < self.dag.position(to)) {
                        continue;
                    }
                    if self.dag.steps >= budget {
                        return Outcome::Undecided;
                    }
                    is_complete = false;
                    if let Err(found) = self.guess(pair) {
                        return Outcome::Violated(found);
                    }
                }
            }
            if is_complete {
                return Outcome::Holds;
            }
            self.dag.steps += self.index.history.len() as u64;
        }
    }

    /// Orders two versions, in this order if possible. If both orders close a cycle, reverses an earlier guess instead.
    ///
    /// # Errors
    ///
    /// If no guess is left to reverse: then no version order is free of forbidden cycles.
    fn guess(&mut self, mut pair: Pair) -> Result<(), Found> {
        let Err(mut first) = self.choose(pair, Guesses::from([self.choices.len() as u32])) else { return Ok(()) };
        loop {
            let Err(mut second) = self.choose(pair.reversed(), first.rests_on) else { return Ok(()) };
            // One order often contradicts real time or a read at once. The cycle of the other one is the anomaly.
            let is_direct = first.is_direct && second.is_direct;
            let (assumed, cycle, otherwise) = match first.cycle.phenomenon >= second.cycle.phenomenon {
                true => (pair, first.cycle, second.cycle),
                false => (pair.reversed(), second.cycle, first.cycle),
            };
            let Some(latest) = second.rests_on.pop_last() else {
                return Err(self.inferred(cycle, assumed, otherwise, is_direct));
            };
            pair = self.undo(latest);
            first = Conflict { cycle, rests_on: second.rests_on, is_direct: false };
        }
    }

    /// Adds the dependencies of an order of two versions, unless they close a cycle.
    fn choose(&mut self, pair: Pair, rests_on: Guesses) -> Result<(), Conflict> {
        let number = self.choices.len() as u32;
        self.choices.push(Choice { pair, rests_on, mark: self.dag.mark() });
        let choice = Some(number);
        let Err(cycle) =
            self.edges(pair).try_for_each(|(from, to, kind)| self.dag.add(from, to, Label { kind, choice }))
        else {
            return Ok(());
        };
        let choice = |label: &Label| label.choice.map(|number| &self.choices[number as usize]);
        let guesses = cycle.iter().filter_map(|(_, label)| choice(label)).flat_map(|choice| &choice.rests_on);
        let rests_on = guesses.copied().filter(|guess| *guess != number).collect();
        let steps = cycle.iter().filter(|(_, label)| label.kind != Kind::Auxiliary).map(|(vertex, label)| Step {
            node: vertex / 2,
            kind: label.kind,
            assumed: choice(label).map(|choice| self.index.key(choice.pair.key)),
        });
        let is_direct = cycle.iter().all(|(_, label)| label.choice.is_none_or(|choice| choice == number));
        let conflict = Conflict { cycle: cycles::classified(steps.collect(), self.level.order), rests_on, is_direct };
        self.undo(number);
        Err(conflict)
    }

    /// Takes back a choice and all later ones, and returns its pair.
    fn undo(&mut self, number: u32) -> Pair {
        let Choice { pair, mark, .. } = self.choices[number as usize];
        self.dag.undo(mark);
        self.choices.truncate(number as usize);
        pair
    }

    /// The dependencies that an order of two versions implies.
    fn edges(&self, pair: Pair) -> impl Iterator<Item = (Vertex, Vertex, Kind)> + use<'a> {
        let [earlier, later] = self.unordered.versions(pair);
        let walks = self.walks;
        let readers = earlier.readers.iter().filter(|reader| **reader != later.writer);
        let sources = [(earlier.writer, Kind::WriteWrite)].into_iter().chain(readers.map(|by| (*by, Kind::ReadWrite)));
        sources.flat_map(move |(from, kind)| edges(walks, from, later.writer, kind).map(move |(a, b)| (a, b, kind)))
    }

    /// Monotonic atomic view needs no guesses (Biswas and Enea, "On the Complexity of Checking Transactional
    /// Consistency", OOPSLA 2019): what a transaction reads of a key follows the write of each one that it has observed.
    fn follow_observations(&mut self) -> Option<Found> {
        let index = self.index;
        let unordered = self.unordered;
        for (reader, transaction) in index.committed() {
            let mut observed: Vec<Node> = Vec::new();
            for (key, later) in transaction.accesses.iter().filter_map(|access| unordered.read_by(index, access)) {
                for &writer in &observed {
                    let last_write = index.transaction(writer).writes().rfind(|(of, _)| *of == index.key(key));
                    let Some((_, value)) = last_write else { continue };
                    let Some(earlier) = unordered.find(key, value).filter(|nth| *nth != later) else { continue };
                    let pair = Pair { key, earlier, later };
                    if let Err(conflict) = self.choose(pair, Guesses::new()) {
                        let found = Found::plain(Phenomenon::Vanished, &[reader, writer], index.key(key), value);
                        return Some(self.inferred(found, pair.reversed(), conflict.cycle, conflict.is_direct));
                    }
                }
                let writer = unordered.0[key as usize][later].writer;
                if writer != reader {
                    observed.push(writer);
                }
            }
        }
        None
    }

    /// The anomaly of one order of two versions, with that of the other order.
    fn inferred(&self, found: Found, assumed: Pair, otherwise: Found, is_direct: bool) -> Found {
        let key = self.index.key(assumed.key);
        let values = self.unordered.versions(assumed).map(|version| version.value);
        let inferred = Inferred { violates: vec![self.level], key, values, otherwise, is_direct };
        Found { order: self.level.order, inferred: Some(Box::new(inferred)), ..found }
    }
}
