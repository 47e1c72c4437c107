//! Anti-entropy: see [`AntiEntropy`].

use seedbed::check::Invariant;
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::{NodeId, violation};

use super::replicas::Replicas;
use crate::anti_entropy::Direction;
use crate::notes::{Applied, ExchangeBegan, ExchangeEnded, Restored};
use crate::store::{Place, Record};
use crate::version::Context;

/// When anti-entropy or a transfer says that it is complete, each of its two nodes has received all that the other one
/// had of its partitions at the start, and has kept. So Merkle trees hide no difference. In a catch-up, this holds for
/// the node that fetches.
#[derive(Default)]
pub struct AntiEntropy {
    replicas: Replicas,
    /// What each open exchange has to move.
    due: Map<(NodeId, u64), Vec<Due>>,
}

struct Due {
    from: NodeId,
    to: NodeId,
    place: Place,
    dots: Context,
}

impl AntiEntropy {
    /// Forgets what a node no longer has.
    fn has_lost_copies(&mut self, node: NodeId) {
        let has = |due: &Due| self.replicas.copy(node, &due.place).is_some_and(|has| has.context().covers(&due.dots));
        self.due.values_mut().for_each(|all| all.retain(|due| due.from != node || has(due)));
    }
}

impl Invariant for AntiEntropy {
    const NAME: &'static str = "anti-entropy";

    fn subscribe(on: &mut On<Self>) {
        Replicas::watch(on, |this| &mut this.replicas);
        on.note::<Restored>(|this, moment, _| {
            this.has_lost_copies(moment.node);
            Ok(())
        });
        on.note::<Applied>(|this, moment, Applied(records)| {
            if records.iter().any(|record| matches!(record, Record::Remove(_) | Record::Clear)) {
                this.has_lost_copies(moment.node);
            }
            Ok(())
        });
        on.note::<ExchangeBegan>(|this, moment, ExchangeBegan { id, other, partitions, direction }| {
            let layout = this.replicas.of(moment.node).params.layout();
            let mut due = Vec::new();
            for (from, to) in [(moment.node, *other), (*other, moment.node)] {
                for (place, versions) in this.replicas.copies(from) {
                    let dots = versions.context();
                    if partitions.contains(&layout.partition_at(place.0)) && !this.replicas.has_had(to, place, dots) {
                        due.push(Due { from, to, place: place.clone(), dots: dots.clone() });
                    }
                }
            }
            due.retain(|due| *direction == Direction::Both || due.to == moment.node);
            this.due.insert((moment.node, *id), due);
            Ok(())
        });
        on.note::<ExchangeEnded>(|this, moment, &ExchangeEnded { id, is_complete }| {
            let due = this.due.remove(&(moment.node, id)).filter(|_| is_complete).unwrap_or_default();
            let Some(Due { from, to, place: (_, key), .. }) =
                due.iter().find(|due| !this.replicas.has_had(due.to, &due.place, &due.dots))
            else {
                return Ok(());
            };
            Err(violation!(
                key,
                "ends an exchange, and {} lacks versions of {key} that {} had before",
                to.name(),
                from.name()
            ))
        });
    }
}
