//! Consistent hashing: who owns which part of the key space.
//!
//! Each node has many positions on a circle (virtual nodes: Karger et al., STOC 1997). The key space is divided into
//! fixed partitions of equal size. A partition's *preference list* is the nodes that follow its beginning on the
//! circle, and the first N of them are its owners (Dynamo, section 6.2, strategy 3). A node that joins or leaves moves
//! only the partitions that it gains or loses.
//!
//! Owners are in different zones if there are enough zones. With a load bound a node that owns its share of partitions
//! is skipped (Mirrokni, Thorup, Zadimoghaddam, "Consistent Hashing with Bounded Loads", SODA 2018). A layout has zones
//! or a load bound, not both: the nodes of a small zone must own more than others.

use seedbed::{NodeId, planted};

/// The parameters of a ring.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Layout {
    /// The number of virtual nodes (tokens) of each node.
    pub virtual_nodes: u32,
    /// The number of partitions: a power of two.
    pub partitions: u32,
    /// The number of owners of a partition.
    pub replicas: usize,
    /// The n-th node is in zone n modulo this number.
    pub zones: u16,
    /// By how much a node may own more than the average, as a share of it; 0 is without a bound.
    pub load_bound: f64,
}

impl Layout {
    /// The partition of a position on the circle.
    pub fn partition_at(&self, position: u64) -> u32 {
        ((u128::from(position) * u128::from(self.partitions)) >> 64) as u32
    }

    /// The partition of a key.
    pub fn partition_of(&self, key: &str) -> u32 {
        self.partition_at(position_of(key))
    }

    /// The first position of a partition.
    pub fn start(&self, partition: u32) -> u64 {
        ((u128::from(partition) << 64) / u128::from(self.partitions)) as u64
    }

    fn zone(&self, node: NodeId) -> usize {
        node.index() % usize::from(self.zones.max(1))
    }
}

/// The position of a key on the circle.
pub fn position_of(key: &str) -> u64 {
    kit::hash::of(key.as_bytes())
}

/// The positions of all nodes on a circle, and the owners of each partition.
#[derive(Clone, Debug, PartialEq)]
pub struct HashRing {
    layout: Layout,
    /// Positions in order, each with its node.
    positions: Vec<(u64, NodeId)>,
    nodes: usize,
    owners: Vec<Vec<NodeId>>,
}

impl HashRing {
    /// The ring of these nodes.
    pub fn new(nodes: &[NodeId], layout: Layout) -> HashRing {
        let position = |node: NodeId, nth: u32| kit::hash::with_seed(node.index() as u64, &nth.to_le_bytes());
        let of_node =
            |node: &NodeId| (0..layout.virtual_nodes.max(1)).map(|nth| (position(*node, nth), *node)).collect();
        let mut positions: Vec<(u64, NodeId)> = nodes.iter().flat_map::<Vec<_>, _>(of_node).collect();
        positions.sort_unstable();
        let mut ring = HashRing { layout, positions, nodes: nodes.len(), owners: Vec::new() };
        let mut loads = Loads::new(nodes, layout);
        ring.owners = (0..layout.partitions).map(|partition| ring.choose(partition, &mut loads)).collect();
        ring
    }

    /// The positions of all nodes, in order.
    pub fn positions(&self) -> &[(u64, NodeId)] {
        &self.positions
    }

    /// The owners of a partition: as many as there are replicas, or all nodes if there are fewer.
    pub fn owners(&self, partition: u32) -> &[NodeId] {
        &self.owners[partition as usize]
    }

    /// The rest of the preference list: the fallback nodes of a partition, in order.
    pub fn fallbacks(&self, partition: u32) -> Vec<NodeId> {
        let owners = self.owners(partition);
        let mut others = Vec::with_capacity(self.nodes - owners.len());
        for node in self.clockwise(partition) {
            if others.len() + owners.len() >= self.nodes {
                break;
            }
            if !owners.contains(&node) && !others.contains(&node) {
                others.push(node);
            }
        }
        others
    }

    /// The nodes that follow the beginning of a partition, each as often as it has positions.
    fn clockwise(&self, partition: u32) -> impl Iterator<Item = NodeId> {
        let start = self.layout.start(partition);
        let first = self.positions.partition_point(|(position, _)| *position < start);
        self.positions[first..].iter().chain(&self.positions[..first]).map(|(_, node)| *node)
    }

    fn choose(&self, partition: u32, loads: &mut Loads) -> Vec<NodeId> {
        let count = self.layout.replicas.min(self.nodes);
        let zone = |node| self.layout.zone(node);
        let left = self.layout.partitions - partition;
        let mut reserved = loads.reserved(left, count);
        if planted!("ring.load-bound-exceeded") {
            reserved = 0;
        }
        // Those that are in the zone of another owner come only if there are no others.
        let mut owners = Vec::with_capacity(count);
        let mut passed = Vec::new();
        for node in self.clockwise(partition) {
            if owners.len() == count || owners.len() + passed.len() == self.nodes {
                break;
            }
            let mut is_repeated = owners.contains(&node) || passed.contains(&node);
            if is_repeated && planted!("ring.virtual-nodes-counted") {
                is_repeated = false;
            }
            if is_repeated {
                continue;
            }
            let is_zone_taken = self.layout.zones > 1 && owners.iter().any(|owner| zone(*owner) == zone(node));
            let room = loads.room(node);
            if is_zone_taken || room == 0 || room < left && owners.len() + reserved >= count {
                passed.push(node);
            } else {
                reserved = reserved.saturating_sub(usize::from(room >= left));
                owners.push(node);
            }
        }
        owners.extend(passed.into_iter().take(count - owners.len()));
        owners.iter().for_each(|owner| loads.add(*owner));
        owners
    }
}

/// How many partitions each node owns.
struct Loads<'n> {
    nodes: &'n [NodeId],
    owned: Vec<u32>,
    most: u32,
}

impl<'n> Loads<'n> {
    fn new(nodes: &'n [NodeId], layout: Layout) -> Loads<'n> {
        let all = f64::from(layout.partitions) * layout.replicas.min(nodes.len()) as f64;
        let average = all / nodes.len().max(1) as f64;
        let most = if layout.load_bound > 0.0 { (average * (1.0 + layout.load_bound)).ceil() as u32 } else { u32::MAX };
        let last = nodes.iter().map(|node| node.index()).max().unwrap_or(0);
        Loads { nodes, owned: vec![0; last + 1], most }
    }

    /// How many more partitions a node may own.
    fn room(&self, node: NodeId) -> u32 {
        self.most.saturating_sub(self.owned[node.index()])
    }

    /// How many of the next partition's `count` owners must have room for all `left` partitions. A node owns a
    /// partition only once, so room beyond that is lost whenever such a node is passed. If too much is lost, the last
    /// partitions find too few nodes with room.
    fn reserved(&self, left: u32, count: usize) -> usize {
        if self.most == u32::MAX {
            return 0;
        }
        let usable = || self.nodes.iter().map(|node| self.room(*node).min(left) as usize);
        let slack = usable().sum::<usize>().saturating_sub(count * left as usize);
        usable().filter(|room| *room == left as usize).count().saturating_sub(slack)
    }

    fn add(&mut self, node: NodeId) {
        self.owned[node.index()] += 1;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use seedbed::collections::Set;

    use super::*;

    const LAYOUT: Layout = Layout { virtual_nodes: 64, partitions: 1_024, replicas: 3, zones: 1, load_bound: 0.0 };

    fn nodes(of: impl IntoIterator<Item = u16>) -> Vec<NodeId> {
        of.into_iter().map(NodeId::new).collect()
    }

    fn in_run<T: Send + 'static>(code: impl FnOnce() -> T + Send + 'static) -> T {
        let run = seedbed::simulate(1, |sim| {
            sim.wait(sim.client("client", async { code() }), std::time::Duration::from_secs(1))
        });
        run.unwrap().value.unwrap()
    }

    /// How many partitions each node owns.
    fn loads(ring: &HashRing, nodes: &[NodeId]) -> Vec<usize> {
        let all = || (0..ring.layout.partitions).flat_map(|partition| ring.owners(partition));
        nodes.iter().map(|node| all().filter(|owner| *owner == node).count()).collect()
    }

    #[seedbed::test]
    fn a_new_node_takes_its_share_and_nothing_else_moves() {
        let new = NodeId::new(4);
        let others: Vec<NodeId> = nodes(0..11).into_iter().filter(|node| *node != new).collect();
        let before = HashRing::new(&others, LAYOUT);
        let after = HashRing::new(&nodes(0..11), LAYOUT);
        let mut gained = 0;
        for partition in 0..LAYOUT.partitions {
            let of = |ring: &HashRing| ring.owners(partition).iter().copied().collect::<Set<_>>();
            let come: Vec<NodeId> = of(&after).difference(&of(&before)).copied().collect();
            assert!(come.is_empty() || come == [new], "partition {partition} moves to {come:?}");
            gained += come.len();
        }
        let share = 1_024 * 3 / 11;
        assert!((share * 2 / 3..share * 3 / 2).contains(&gained), "{gained} partitions, a fair share is {share}");
    }

    #[seedbed::test]
    fn a_bound_evens_the_loads_and_moves_little() {
        let all = nodes(0..10);
        let few = Layout { virtual_nodes: 4, ..LAYOUT };
        let bounded = Layout { load_bound: 0.1, ..few };
        let average = 1_024 * 3 / 10;
        let most = |layout| *loads(&HashRing::new(&all, layout), &all).iter().max().unwrap();
        assert!(most(few) > average * 13 / 10, "{} without a bound", most(few));
        assert!(most(bounded) <= average * 11 / 10 + 1, "{} with a bound", most(bounded));
        let before = HashRing::new(&all, bounded);
        let after = HashRing::new(&nodes(0..11), bounded);
        let moved = (0..1_024).flat_map(|partition| {
            let before = before.owners(partition);
            after.owners(partition).iter().filter(move |owner| !before.contains(owner))
        });
        let moved = moved.count();
        assert!(moved < 3 * average, "{moved} copies move, and {average} must");
    }

    proptest! {
        #![proptest_config(seeds::cases(10, 200))]

        /// For any layout: owners are distinct, in distinct zones while there are zones, and all other nodes are
        /// fallbacks. No node exceeds the load bound.
        #[test]
        fn owners_are_different(
            members in prop::collection::btree_set(0..40_u16, 1..20),
            virtual_nodes in 1..10_u32,
            replicas in 1..5_usize,
            zones in 1..5_u16,
            is_bounded in any::<bool>(),
        ) {
            let (zones, load_bound) = if is_bounded { (1, 0.01) } else { (zones, 0.0) };
            let layout = Layout { virtual_nodes, partitions: 16, replicas, zones, load_bound };
            in_run(move || {
                let nodes = nodes(members);
                let ring = HashRing::new(&nodes, layout);
                let zones_of = |of: &[NodeId]| of.iter().map(|node| layout.zone(*node)).collect::<Set<_>>().len();
                for partition in 0..16 {
                    let owners = ring.owners(partition);
                    let others = ring.fallbacks(partition);
                    assert_eq!(owners.len(), replicas.min(nodes.len()));
                    let all: Set<NodeId> = owners.iter().chain(&others).copied().collect();
                    assert_eq!((all.len(), owners.len() + others.len()), (nodes.len(), nodes.len()));
                    assert_eq!(zones_of(owners), replicas.min(zones_of(&nodes)));
                }
                let most = (16.0 * replicas.min(nodes.len()) as f64 / nodes.len() as f64 * 1.01).ceil() as usize;
                assert!(!is_bounded || loads(&ring, &nodes).iter().all(|load| *load <= most));
            });
        }

        /// A key belongs to the partition that its position is in.
        #[test]
        fn partitions_cover_the_circle(position: u64, power in 0..16_u32) {
            let layout = Layout { partitions: 1 << power, ..LAYOUT };
            let partition = layout.partition_at(position);
            prop_assert!(layout.start(partition) <= position);
            prop_assert!(partition + 1 == layout.partitions || position < layout.start(partition + 1));
        }
    }
}
