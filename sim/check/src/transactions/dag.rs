//! A directed acyclic graph that keeps a topological order while edges are added (Pearce and Kelly, "A Dynamic
//! Topological Sort Algorithm for Directed Acyclic Graphs", 2006).

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::graph::Kind;

/// The number of a vertex.
pub(super) type Vertex = u32;

/// Why an edge exists.
#[derive(Clone, Copy)]
pub(super) struct Label {
    pub kind: Kind,
    /// The choice of the search that added the edge; `None` if the history shows it.
    pub choice: Option<u32>,
}

/// The vertices of a cycle, each with the label of its edge to the next.
pub(super) type Cycle = Vec<(Vertex, Label)>;

pub(super) struct Dag {
    successors: Vec<Vec<(Vertex, Label)>>,
    predecessors: Vec<Vec<Vertex>>,
    /// The position of each vertex in the topological order.
    positions: Vec<u32>,
    /// The edges since [`Dag::new`], oldest first.
    added: Vec<(Vertex, Vertex)>,
    /// All false between two calls.
    is_reached: Vec<bool>,
    /// The number of vertices and edges that searches have visited.
    pub steps: u64,
}

impl Dag {
    /// A graph with these edges, which have no cycle. Where they leave a choice, the vertex of lower rank comes first.
    pub(super) fn new(successors: Vec<Vec<(Vertex, Label)>>, rank: &dyn Fn(Vertex) -> u64) -> Dag {
        let len = successors.len();
        let mut predecessors = vec![Vec::new(); len];
        for (from, edges) in (0..).zip(&successors) {
            for (to, _) in edges {
                predecessors[*to as usize].push(from);
            }
        }
        let mut waiting: Vec<usize> = predecessors.iter().map(Vec::len).collect();
        let ranked = |vertex| Reverse((rank(vertex), vertex));
        let mut ready: BinaryHeap<_> = (0..len as Vertex).filter(|v| waiting[*v as usize] == 0).map(ranked).collect();
        let mut positions = vec![0; len];
        for position in 0..len as u32 {
            let Reverse((_, vertex)) = ready.pop().expect("the edges have no cycle");
            positions[vertex as usize] = position;
            for (to, _) in &successors[vertex as usize] {
                waiting[*to as usize] -= 1;
                if waiting[*to as usize] == 0 {
                    ready.push(ranked(*to));
                }
            }
        }
        Dag { successors, predecessors, positions, added: Vec::new(), is_reached: vec![false; len], steps: 0 }
    }

    pub(super) fn position(&self, vertex: Vertex) -> u32 {
        self.positions[vertex as usize]
    }

    /// Adds an edge between two different vertices, unless it closes a cycle. That cycle is a shortest one.
    pub(super) fn add(&mut self, from: Vertex, to: Vertex, label: Label) -> Result<(), Cycle> {
        if self.position(from) > self.position(to) {
            let after = self.descendants(to, from, label)?;
            let before = self.ancestors(from, to);
            self.reorder(before, after);
        }
        self.successors[from as usize].push((to, label));
        self.predecessors[to as usize].push(from);
        self.added.push((from, to));
        Ok(())
    }

    /// The number of edges that were added.
    pub(super) fn mark(&self) -> usize {
        self.added.len()
    }

    /// Removes the edges since a [mark](Dag::mark). The order stays, as it is still topological.
    pub(super) fn undo(&mut self, mark: usize) {
        for (from, to) in self.added.drain(mark..) {
            self.successors[from as usize].pop();
            self.predecessors[to as usize].pop();
        }
    }

    /// What `start` reaches before the position of `end`, breadth first. If it reaches `end`, the cycle that an edge
    /// with this label from `end` to `start` would close.
    fn descendants(&mut self, start: Vertex, end: Vertex, label: Label) -> Result<Vec<Vertex>, Cycle> {
        // Each vertex with the index of its parent, and the label of the edge from it.
        let mut reached = vec![(start, 0, label)];
        let mut next = 0;
        while let Some(&(vertex, ..)) = reached.get(next).filter(|(vertex, ..)| *vertex != end) {
            for &(to, label) in &self.successors[vertex as usize] {
                self.steps += 1;
                if self.position(to) <= self.position(end) && !self.is_reached[to as usize] {
                    self.is_reached[to as usize] = true;
                    reached.push((to, next, label));
                }
            }
            next += 1;
        }
        reached.iter().for_each(|(vertex, ..)| self.is_reached[*vertex as usize] = false);
        if next == reached.len() {
            return Ok(reached.into_iter().map(|(vertex, ..)| vertex).collect());
        }
        let mut cycle = Vec::new();
        while next > 0 {
            let (_, parent, label) = reached[next];
            cycle.push((reached[parent].0, label));
            next = parent;
        }
        cycle.push((end, label));
        cycle.reverse();
        Err(cycle)
    }

    /// What reaches `start` from after the position of `end`.
    fn ancestors(&mut self, start: Vertex, end: Vertex) -> Vec<Vertex> {
        let mut reached = vec![start];
        let mut next = 0;
        while let Some(&vertex) = reached.get(next) {
            for &from in &self.predecessors[vertex as usize] {
                self.steps += 1;
                if self.position(from) > self.position(end) && !self.is_reached[from as usize] {
                    self.is_reached[from as usize] = true;
                    reached.push(from);
                }
            }
            next += 1;
        }
        reached.iter().for_each(|vertex| self.is_reached[*vertex as usize] = false);
        reached
    }

    /// Gives the lower positions of all these vertices to the first group. Each group keeps its order.
    fn reorder(&mut self, before: Vec<Vertex>, after: Vec<Vertex>) {
        let group = |vertices: Vec<Vertex>, is_after| vertices.into_iter().map(move |vertex| (is_after, vertex));
        let all = group(before, false).chain(group(after, true));
        let mut moved: Vec<_> = all.map(|(is_after, vertex)| (is_after, self.position(vertex), vertex)).collect();
        let mut positions: Vec<u32> = moved.iter().map(|(_, position, _)| *position).collect();
        moved.sort_unstable();
        positions.sort_unstable();
        self.steps += moved.len() as u64;
        for ((.., vertex), position) in moved.into_iter().zip(positions) {
            self.positions[vertex as usize] = position;
        }
    }
}
