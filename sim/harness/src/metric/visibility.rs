//! The two usual definitions of "visible everywhere": each node has seen the operation, or has reached its position in
//! a total order.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;

use seedbed_core::api::event::{Event, Moment};
use seedbed_core::api::node;
use seedbed_core::base::NodeId;

use super::{Consistency, Spans, Watch};

/// An event that refers to one operation.
pub trait Keyed: Event {
    /// Returns the identifier of the operation, which must be the same in all its events.
    fn key(&self) -> u64;
}

/// The most common [`Consistency`]: an operation is visible when every node of a role has reported it.
///
/// A client observes the event `B` when it begins an operation, and each node observes `S` when it has the operation.
/// The required nodes are all nodes with the same role as those that observe `S`. A node that was down must catch up,
/// but a node that later loses the operation still counts.
pub struct OnEach<B, S> {
    /// The required nodes.
    required: Vec<NodeId>,
    has: BTreeMap<u64, BTreeSet<NodeId>>,
    events: PhantomData<fn(B, S)>,
}

impl<B, S> Default for OnEach<B, S> {
    fn default() -> Self {
        OnEach { required: Vec::new(), has: BTreeMap::new(), events: PhantomData }
    }
}

impl<B: Keyed, S: Keyed> Consistency for OnEach<B, S> {
    fn subscribe(on: &mut Watch<Self>) {
        on.event::<B>(|_, spans, moment, event| spans.begin(moment, event.key()));
        on.event::<S>(|this, spans, moment, event| {
            let key = event.key();
            if !spans.is_open(key) {
                return;
            }
            spans.confirm(key);
            if this.required.is_empty() {
                this.required = node::peers_of(moment.node);
            }
            let has = this.has.entry(key).or_default();
            has.insert(moment.node);
            if this.required.iter().all(|node| has.contains(node)) {
                this.has.remove(&key);
                spans.end(moment, key);
            }
        });
    }
}

/// A helper for implementing [`Consistency`] in systems with a total order, such as a replicated log. Each operation
/// has a position, and is visible when every required node has reached that position, by replication or from a
/// snapshot.
#[derive(Default)]
pub struct InOrder {
    required: Vec<NodeId>,
    /// The position of each node, by node index.
    reached: Vec<u64>,
    /// The position of each operation that is not visible yet.
    positions: BTreeMap<u64, u64>,
    waiting: BTreeSet<(u64, u64)>,
}

impl InOrder {
    /// Replaces the set of required nodes.
    pub fn require(&mut self, spans: &mut Spans, moment: &Moment, nodes: impl IntoIterator<Item = NodeId>) {
        self.required = nodes.into_iter().collect();
        self.settle(spans, moment);
    }

    /// Records the position of an operation. If a retried operation has several positions, the first counts.
    pub fn placed(&mut self, spans: &mut Spans, key: u64, position: u64) {
        if spans.is_open(key) && !self.positions.contains_key(&key) {
            spans.confirm(key);
            self.positions.insert(key, position);
            self.waiting.insert((position, key));
        }
    }

    /// Records that a node has everything up to a position.
    pub fn reached(&mut self, spans: &mut Spans, moment: &Moment, position: u64) {
        let at = moment.node.index();
        if self.reached.len() <= at {
            self.reached.resize(at + 1, 0);
        }
        if position > self.reached[at] {
            self.reached[at] = position;
            self.settle(spans, moment);
        }
    }

    /// Records that a node has lost its state.
    pub fn lost(&mut self, node: NodeId) {
        if let Some(reached) = self.reached.get_mut(node.index()) {
            *reached = 0;
        }
    }

    fn settle(&mut self, spans: &mut Spans, moment: &Moment) {
        let reached = |node: &NodeId| self.reached.get(node.index()).copied().unwrap_or(0);
        let Some(all) = self.required.iter().map(reached).min() else { return };
        while let Some(&(position, key)) = self.waiting.first()
            && position <= all
        {
            self.waiting.pop_first();
            self.positions.remove(&key);
            spans.end(moment, key);
        }
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::api::history::History;

    use super::*;

    fn moment(node: u16, at_ns: u64) -> Moment {
        Moment::new(at_ns, NodeId(node))
    }

    /// Which of these operations are not visible.
    fn open(spans: &Spans, keys: &[u64]) -> Vec<u64> {
        keys.iter().copied().filter(|key| spans.is_open(*key)).collect()
    }

    #[test]
    fn what_is_in_order_is_visible_when_the_last_one_has_come_so_far() {
        let mut log = InOrder::default();
        let mut spans = Spans::default();
        for key in [7, 8, 9] {
            spans.begin(&moment(3, 100), key);
        }
        log.require(&mut spans, &moment(0, 100), [NodeId(0), NodeId(1)]);
        log.placed(&mut spans, 7, 1);
        log.placed(&mut spans, 8, 2);
        log.reached(&mut spans, &moment(0, 110), 2);
        assert_eq!(open(&spans, &[7, 8, 9]), [7, 8, 9]);
        log.reached(&mut spans, &moment(1, 150), 1);
        assert_eq!(open(&spans, &[7, 8, 9]), [8, 9]);
        // A snapshot takes the node to the end at once.
        log.reached(&mut spans, &moment(1, 300), 5);
        assert_eq!(open(&spans, &[7, 8, 9]), [9]);
        let outcome = spans.outcome(&History::default(), 1000);
        assert_eq!((outcome.time_ns.count(), outcome.open), (3, 1));
        assert_eq!((outcome.time_ns.percentile(30), outcome.time_ns.max()), (Some(50), Some(900)));
    }

    #[test]
    fn who_must_have_it_may_change() {
        let mut log = InOrder::default();
        let mut spans = Spans::default();
        spans.begin(&moment(3, 0), 7);
        log.placed(&mut spans, 7, 1);
        log.reached(&mut spans, &moment(0, 10), 1);
        assert!(spans.is_open(7), "the nodes that must have it are not known yet");
        log.require(&mut spans, &moment(0, 20), [NodeId(0), NodeId(1), NodeId(2)]);
        log.reached(&mut spans, &moment(1, 30), 1);
        assert!(spans.is_open(7));
        log.require(&mut spans, &moment(0, 40), [NodeId(0), NodeId(1)]);
        assert_eq!(spans.outcome(&History::default(), 1000).time_ns.max(), Some(40));
    }

    #[test]
    fn who_has_lost_it_does_not_have_it() {
        let mut log = InOrder::default();
        let mut spans = Spans::default();
        spans.begin(&moment(3, 0), 7);
        log.require(&mut spans, &moment(0, 0), [NodeId(0), NodeId(1)]);
        log.placed(&mut spans, 7, 1);
        log.reached(&mut spans, &moment(0, 10), 1);
        log.lost(NodeId(0));
        log.reached(&mut spans, &moment(1, 20), 1);
        assert!(spans.is_open(7));
        log.reached(&mut spans, &moment(0, 90), 1);
        assert_eq!(spans.outcome(&History::default(), 1000).time_ns.max(), Some(90));
    }

    #[test]
    fn what_is_sent_again_has_its_first_position() {
        let mut log = InOrder::default();
        let mut spans = Spans::default();
        spans.begin(&moment(3, 0), 7);
        log.require(&mut spans, &moment(0, 0), [NodeId(0)]);
        log.placed(&mut spans, 7, 1);
        log.placed(&mut spans, 7, 5);
        log.reached(&mut spans, &moment(0, 10), 1);
        assert!(!spans.is_open(7));
        // A later position of the same operation changes nothing.
        log.placed(&mut spans, 7, 9);
        log.reached(&mut spans, &moment(0, 99), 9);
        let outcome = spans.outcome(&History::default(), 1000);
        assert_eq!((outcome.time_ns.count(), outcome.time_ns.max(), outcome.open), (1, Some(10), 0));
    }
}
