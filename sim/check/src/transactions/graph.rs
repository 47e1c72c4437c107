//! The direct serialization graph (Adya 1999), and its strongly connected components.

use std::num::NonZeroU32;

/// Why the first of two transactions comes before the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// A write dependency (ww): the target overwrites a write of the source.
    WriteWrite,
    /// A read dependency (wr): the target reads a write of the source.
    WriteRead,
    /// An anti-dependency (rw): the target overwrites a version that the source read.
    ReadWrite,
    /// A predicate anti-dependency: the target writes a key that a scan of the source did not find.
    Predicate,
    /// One process executed both.
    Session,
    /// The source committed before the target began.
    RealTime,
    /// An edge from an auxiliary node: it continues a dependency that is spread over several edges.
    Auxiliary,
}

impl Kind {
    /// Whether the edge is an anti-dependency.
    pub(super) fn is_anti(self) -> bool {
        matches!(self, Kind::ReadWrite | Kind::Predicate)
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// A set of kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Kinds(u8);

impl Kinds {
    pub(super) fn of(kinds: &[Kind]) -> Kinds {
        Kinds(kinds.iter().fold(0, |set, kind| set | kind.bit()))
    }

    pub(super) fn with(self, kind: Kind) -> Kinds {
        Kinds(self.0 | kind.bit())
    }

    pub(super) fn has(self, kind: Kind) -> bool {
        self.0 & kind.bit() != 0
    }
}

/// The number of a node: a transaction's index in the history, or a higher one for an auxiliary node.
pub(super) type Node = u32;

/// The edges of a graph under construction.
pub(super) struct Edges {
    nodes: Node,
    edges: Vec<(Node, Node, Kind)>,
}

impl Edges {
    pub(super) fn of(nodes: usize) -> Edges {
        Edges { nodes: nodes as Node, edges: Vec::new() }
    }

    /// Adds an auxiliary node.
    pub(super) fn node(&mut self) -> Node {
        self.nodes += 1;
        self.nodes - 1
    }

    pub(super) fn add(&mut self, from: Node, to: Node, kind: Kind) {
        if from != to {
            self.edges.push((from, to, kind));
        }
    }

    /// An edge from each source to each target but itself, in space that is linear in their numbers. Targets ascend.
    pub(super) fn add_all(&mut self, sources: &[(Node, Kind)], targets: &[Node]) {
        if sources.len() * targets.len() <= 4 * (sources.len() + targets.len()) {
            for (from, kind) in sources {
                targets.iter().for_each(|to| self.add(*from, *to, *kind));
            }
            return;
        }
        // From `up[i]` all targets before the i-th can be reached, from `down[i]` the i-th and all after it.
        let up: Vec<Node> = (0..=targets.len()).map(|_| self.node()).collect();
        let down: Vec<Node> = (0..=targets.len()).map(|_| self.node()).collect();
        for (i, target) in targets.iter().enumerate() {
            self.add(up[i + 1], *target, Kind::Auxiliary);
            self.add(up[i + 1], up[i], Kind::Auxiliary);
            self.add(down[i], *target, Kind::Auxiliary);
            self.add(down[i], down[i + 1], Kind::Auxiliary);
        }
        for (from, kind) in sources {
            match targets.binary_search(from) {
                Ok(i) => {
                    self.add(*from, up[i], *kind);
                    self.add(*from, down[i + 1], *kind);
                }
                Err(_) => self.add(*from, down[0], *kind),
            }
        }
    }

    pub(super) fn finish(self) -> Graph {
        let mut offsets = vec![0; self.nodes as usize + 1];
        for (from, ..) in &self.edges {
            offsets[*from as usize + 1] += 1;
        }
        for node in 1..offsets.len() {
            offsets[node] += offsets[node - 1];
        }
        let mut next = offsets.clone();
        let mut edges = vec![(0, Kind::Auxiliary); self.edges.len()];
        for (from, to, kind) in self.edges {
            let at = &mut next[from as usize];
            edges[*at] = (to, kind);
            *at += 1;
        }
        Graph { offsets, edges }
    }
}

/// A graph with numbered nodes.
pub(super) struct Graph {
    /// Where the edges of each node begin, and the end of the last.
    offsets: Vec<usize>,
    edges: Vec<(Node, Kind)>,
}

impl Graph {
    pub(super) fn nodes(&self) -> usize {
        self.offsets.len() - 1
    }

    pub(super) fn edges_of(&self, node: Node) -> &[(Node, Kind)] {
        &self.edges[self.offsets[node as usize]..self.offsets[node as usize + 1]]
    }
}

/// The walks through a graph that a search follows.
#[derive(Clone, Copy)]
pub(super) struct Walks {
    /// The kinds of edges that they may have.
    pub kinds: Kinds,
    /// Whether two anti-dependencies may follow each other.
    pub adjacent: bool,
}

/// A node, and whether the walk reached it by an anti-dependency. Only some forms track the flag.
pub(super) type State = (Node, bool);

impl Walks {
    /// Where an edge leads from a state.
    pub(super) fn step(self, (_, after_anti): State, (to, kind): (Node, Kind)) -> Option<State> {
        match kind {
            _ if !self.kinds.has(kind) => None,
            _ if self.adjacent => Some((to, false)),
            Kind::Auxiliary => Some((to, after_anti)),
            _ if kind.is_anti() && after_anti => None,
            _ => Some((to, kind.is_anti())),
        }
    }
}

/// The component of each state that is on a cycle of such walks. `within` selects the nodes.
///
/// Tarjan, "Depth-First Search and Linear Graph Algorithms", 1972, without recursion.
pub(super) struct Components {
    of: Vec<Option<NonZeroU32>>,
    /// The number of components with a cycle.
    pub count: u32,
}

impl Components {
    pub(super) fn of(&self, state: State) -> Option<NonZeroU32> {
        self.of[place(state)]
    }

    /// Whether some state of the node is on a cycle.
    pub(super) fn has(&self, node: Node) -> bool {
        self.of((node, false)).is_some() || self.of((node, true)).is_some()
    }

    pub(super) fn find(graph: &Graph, walks: Walks, within: &dyn Fn(Node) -> bool) -> Components {
        let mut search = Tarjan {
            graph,
            walks,
            order: vec![0; 2 * graph.nodes()],
            low: vec![0; 2 * graph.nodes()],
            next: 1,
            open: Vec::new(),
            found: Components { of: vec![None; 2 * graph.nodes()], count: 0 },
        };
        for node in (0..graph.nodes() as Node).filter(|node| within(*node)) {
            search.visit((node, false), within);
        }
        search.found
    }
}

struct Tarjan<'g> {
    graph: &'g Graph,
    walks: Walks,
    /// When each state was reached, from 1; 0 if it was not.
    order: Vec<u32>,
    /// Tarjan's lowlink of each state; `CLOSED` when the state's component is known.
    low: Vec<u32>,
    next: u32,
    open: Vec<State>,
    found: Components,
}

const CLOSED: u32 = u32::MAX;

/// The number of a state.
pub(super) fn place((node, after_anti): State) -> usize {
    2 * node as usize + usize::from(after_anti)
}

impl Tarjan<'_> {
    fn visit(&mut self, root: State, within: &dyn Fn(Node) -> bool) {
        if self.order[place(root)] > 0 {
            return;
        }
        // States on the path, each with the next of its edges.
        let mut path = vec![(self.enter(root), 0)];
        while let Some((state, edge)) = path.last_mut() {
            let state = *state;
            let edges = self.graph.edges_of(state.0);
            if let Some(taken) = edges.get(*edge) {
                *edge += 1;
                let Some(to) = self.walks.step(state, *taken).filter(|to| within(to.0)) else { continue };
                if self.order[place(to)] == 0 {
                    path.push((self.enter(to), 0));
                } else if self.low[place(to)] != CLOSED {
                    self.low[place(state)] = self.low[place(state)].min(self.order[place(to)]);
                }
                continue;
            }
            path.pop();
            if let Some((before, _)) = path.last() {
                self.low[place(*before)] = self.low[place(*before)].min(self.low[place(state)]);
            }
            if self.low[place(state)] == self.order[place(state)] {
                self.close(state);
            }
        }
    }

    fn enter(&mut self, state: State) -> State {
        self.order[place(state)] = self.next;
        self.low[place(state)] = self.next;
        self.next += 1;
        self.open.push(state);
        state
    }

    /// All open states since `root` are a component. A single one has no cycle, since no edge leads from a node to
    /// itself.
    fn close(&mut self, root: State) {
        let is_cycle = self.open.last() != Some(&root);
        self.found.count += u32::from(is_cycle);
        while let Some(state) = self.open.pop() {
            self.low[place(state)] = CLOSED;
            self.found.of[place(state)] = if is_cycle { NonZeroU32::new(self.found.count) } else { None };
            if state == root {
                break;
            }
        }
    }
}
