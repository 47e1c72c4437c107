//! The neighbours that the workload `broadcast` suggests.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The shape of the graph of neighbouring nodes.
#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Topology {
    #[default]
    Grid,
    Line,
    Total,
    Tree,
    Tree2,
    Tree3,
    Tree4,
}

impl Topology {
    /// The neighbours of a node among `count`. A grid and a tree are filled row by row.
    pub(super) fn neighbours(self, node: usize, count: usize) -> impl Iterator<Item = usize> {
        // The side of the smallest square that holds all nodes.
        let side = (count - 1).isqrt() + 1;
        let are_linked = move |low: usize, high: usize| match self {
            Topology::Grid => high == low + side || (high == low + 1 && !high.is_multiple_of(side)),
            Topology::Line => high == low + 1,
            Topology::Total => true,
            Topology::Tree | Topology::Tree2 => (high - 1) / 2 == low,
            Topology::Tree3 => (high - 1) / 3 == low,
            Topology::Tree4 => (high - 1) / 4 == low,
        };
        (0..count).filter(move |&other| other != node && are_linked(node.min(other), node.max(other)))
    }
}

#[test]
fn each_topology_has_its_shape() {
    let shape = |topology: Topology, count| {
        let of = |node| topology.neighbours(node, count).map(|other| other.to_string()).collect::<String>();
        (0..count).map(of).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(shape(Topology::Grid, 5), "13 024 1 04 13");
    assert_eq!(shape(Topology::Grid, 4), "12 03 03 12");
    assert_eq!(shape(Topology::Grid, 1), "");
    assert_eq!(shape(Topology::Line, 3), "1 02 1");
    assert_eq!(shape(Topology::Total, 3), "12 02 01");
    assert_eq!(shape(Topology::Tree, 6), "12 034 05 1 1 2");
    assert_eq!(shape(Topology::Tree3, 6), "123 045 0 0 1 1");
    assert_eq!(shape(Topology::Tree4, 6), "1234 05 0 0 0 1");
}
