//! The workloads, the checks and the selector.

use std::collections::BTreeMap;

use seedbed::check::{Invariant, Linearizable};
use seedbed::event::On;
use seedbed::models::{Kv, KvOp};
use seedbed::system::Selector;
use seedbed::{Manifest, NodeId, Phase, ensure, key_value};

use crate::IsrLog;
use crate::client::Client;
use crate::events::{BecameLeader, Committed, Elected};
use crate::messages::{Control, Replication, Store};

/// Declares everything that scenarios and commands can refer to by name.
pub(crate) fn declare(m: &mut Manifest<IsrLog>) {
    m.workload("first-write", key_value::first_write::<Client>).suggest(Phase::Setup, "first-write");
    m.workload("mixed", key_value::mixed::<Client>).suggest(Phase::Main, "mixed");
    m.workload("read-all", key_value::read_all::<Client>).suggest(Phase::Final, "read-all");
    m.ops::<KvOp>().service::<Control>().service::<Replication>().service::<Store>().events_in_module_of::<Elected>();
    m.check::<Linearizable<Kv>>().invariant::<LeaderCompleteness>().selector::<Leaders>();
}

/// Checks that a new leader has at least as many records as the leaders of earlier epochs have committed.
#[derive(Default)]
struct LeaderCompleteness {
    /// By partition and epoch.
    committed: BTreeMap<(usize, u64), usize>,
}

impl Invariant for LeaderCompleteness {
    const NAME: &'static str = "leader-completeness";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Committed>(|this, _, event| _ = this.committed.insert((event.partition, event.epoch), event.end));
        on.event::<BecameLeader>(|this, _, &BecameLeader { partition, epoch, end }| {
            let earlier = this.committed.range((partition, 0)..(partition, epoch));
            let committed = earlier.map(|(_, end)| *end).max().unwrap_or(0);
            ensure!(
                end >= committed,
                partition,
                "leads epoch {epoch} of partition {partition} with {end} records, but {committed} are committed"
            );
            Ok(())
        });
    }
}

/// Selects the brokers that the controller has last elected, one for each partition.
#[derive(Default)]
struct Leaders(BTreeMap<usize, NodeId>);

impl Selector for Leaders {
    const NAME: &'static str = "leader";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Elected>(|this, _, event| _ = this.0.insert(event.partition, event.leader));
    }

    fn nodes(&self) -> Vec<NodeId> {
        let mut leaders = Vec::from_iter(self.0.values().copied());
        leaders.sort();
        leaders.dedup();
        leaders
    }
}
