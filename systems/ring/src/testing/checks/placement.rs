//! The owners of partitions: see [`Placement`].

use std::rc::Rc;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, ensure};

use crate::hashing::{HashRing, Layout};
use crate::members::Status;
use crate::notes::Viewed;
use crate::view::Rings;

/// The most partitions of a ring whose preference lists are computed again, from the distances of all positions.
const SAMPLE: u32 = 64;

/// In each ring of each view, every member has its virtual nodes (`members`). A partition has N distinct owners
/// (`owners`), in as many zones as possible (`zones`), and no node exceeds the load bound (`load`). Owners and fallback
/// nodes are those that follow the partition on the circle (`order`). Nodes with the same members compute the same ring
/// (`agreement`).
#[derive(Default)]
pub struct Placement {
    /// The first view that had a ring of these nodes.
    checked: Map<Vec<NodeId>, Rc<Rings>>,
}

fn nodes_of(ring: &HashRing) -> Vec<NodeId> {
    ring.positions().iter().map(|(_, node)| *node).collect::<Set<_>>().into_iter().collect()
}

fn check(ring: &HashRing, nodes: &[NodeId], layout: Layout) -> Result<(), Violation> {
    let positions = ring.positions().iter().map(|(position, _)| *position).collect::<Set<_>>().len();
    let due = nodes.len() * layout.virtual_nodes as usize;
    ensure!(
        positions == due,
        about = "members",
        expected = due,
        actual = positions,
        "{nodes:?} have the wrong number of positions"
    );
    let zone = |node: &NodeId| node.index() % usize::from(layout.zones);
    let zones = |of: &[NodeId]| of.iter().map(zone).collect::<Set<_>>().len();
    let count = layout.replicas.min(nodes.len());
    let mut loads = Map::<NodeId, u32>::new();
    for partition in 0..layout.partitions {
        let owners = ring.owners(partition);
        ensure!(
            owners.len() == count && owners.iter().collect::<Set<_>>().len() == count,
            about = "owners",
            partition,
            "{owners:?} own partition {partition}, which needs {count} different owners among {nodes:?}"
        );
        let due = zones(nodes).min(count);
        ensure!(
            zones(owners) == due,
            about = "zones",
            partition,
            expected = due,
            actual = zones(owners),
            "the owners {owners:?} of partition {partition} are in the wrong number of zones"
        );
        for owner in owners {
            *loads.entry(*owner).or_default() += 1;
        }

        /// Checks the owners and the fallbacks of a partition against a walk around the ring, which prefers new zones.
        fn check_order(ring: &HashRing, nodes: &[NodeId], layout: Layout, partition: u32) -> Result<(), Violation> {
            let owners = ring.owners(partition);
            // The nodes in the order in which the walk meets them.
            let mut distances: Map<NodeId, u64> = Map::new();
            for (position, node) in ring.positions() {
                let distance = distances.entry(*node).or_insert(u64::MAX);
                *distance = position.wrapping_sub(layout.start(partition)).min(*distance);
            }
            let mut order = nodes.to_vec();
            order.sort_by_key(|node| distances.get(node));

            let mut zones = Set::new();
            let (first_of_zone, rest): (Vec<NodeId>, Vec<NodeId>) =
                order.iter().partition(|node| zones.insert(node.index() % usize::from(layout.zones)));
            // A bound on the load may skip any node.
            let is_expected = layout.load_bound > 0.0 || *owners == [first_of_zone, rest].concat()[..owners.len()];
            ensure!(
                is_expected,
                about = "order",
                partition,
                "{owners:?} own partition {partition}, from which the ring has the order {order:?}"
            );

            order.retain(|node| !owners.contains(node));
            ensure!(
                ring.fallbacks(partition) == order,
                about = "order",
                partition,
                "{order:?} are not the fallbacks of {owners:?}"
            );
            Ok(())
        }
        // The order takes longest to check.
        if partition.is_multiple_of(layout.partitions.div_ceil(SAMPLE)) {
            check_order(ring, nodes, layout, partition)?;
        }
    }
    let average = f64::from(layout.partitions) * count as f64 / nodes.len() as f64;
    let most = (average * (1.0 + layout.load_bound)).ceil();
    let is_bounded = layout.load_bound == 0.0 || loads.values().all(|load| f64::from(*load) <= most);
    ensure!(is_bounded, about = "load", "a node may own {most} partitions, and they own {loads:?}");
    Ok(())
}

impl Invariant for Placement {
    const NAME: &'static str = "placement";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Viewed>(|this, _, Viewed(rings)| {
            let now = rings.members.with(&[Status::Up, Status::Leaving, Status::Removing]);
            let changing = rings.members.with(&[Status::Joining, Status::Leaving, Status::Removing]);
            let next = rings.next.as_ref().map_or(now.clone(), nodes_of);
            let all = rings.members.iter().map(|(node, _)| node);
            let changed: Vec<NodeId> = all.filter(|node| now.contains(node) != next.contains(node)).collect();
            // The next ring has all changes, or the first. There is none if it would be empty.
            let is_first =
                changed.len() == 1 && changing.contains(&changed[0]) && changed.first() == rings.changes.first();
            let is_next = changed == changing || is_first || changing == now;
            ensure!(
                nodes_of(&rings.now) == now && is_next,
                about = "members",
                "the ring goes from {:?} to {next:?}, with {:?}",
                nodes_of(&rings.now),
                rings.members
            );
            for (ring, nodes) in [(&rings.now, now)].into_iter().chain(rings.next.as_ref().map(|ring| (ring, next))) {
                if let Some(first) = this.checked.get(&nodes).filter(|first| first.layout == rings.layout) {
                    let is_same = first.now == *ring || first.next.as_ref() == Some(ring);
                    ensure!(is_same, about = "agreement", "has another ring of {nodes:?} than an earlier view");
                } else {
                    check(ring, &nodes, rings.layout)?;
                    this.checked.insert(nodes, rings.clone());
                }
            }
            Ok(())
        });
    }
}
