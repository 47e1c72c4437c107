//! What the system declares to the simulator, besides its roles and nodes.

use seedbed::check::Linearizable;
use seedbed::models::{self, StoreOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::checks::{
    Balanced, ChangedOnce, ClientRules, ControllerModel, ExecutedOnce, Handover, HeldOnce, InOrder, LoadCountedOnce,
    MovesBounded, OneOwner, ServedByOwner, ShardModel,
};
use super::metrics::{ExecutedByOwners, NotSeen, NotServed};
use super::workload::skewed;
use super::{bugs, operator, workload};
use crate::events::{ReadServed, Served};
use crate::{Params, ShardKv, groups};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(ShardKv)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<ShardKv>) {
    m.ops::<StoreOp>().events_in_module_of::<Served>();
    m.workload("mixed", workload::mixed)
        .workload("steady", workload::steady)
        .workload("skewed", skewed::skewed)
        .workload("settle", workload::settle)
        .action("shardkv.join", operator::join)
        .action("shardkv.leave", operator::leave)
        .action("shardkv.move", operator::move_shard)
        .action("shardkv.weigh", operator::weigh)
        .action("shardkv.blind", operator::blind)
        .precondition("mixed", workload::Mixed::fits)
        .precondition("steady", workload::Steady::fits)
        .precondition("skewed", skewed::Skewed::fits)
        .precondition("shardkv.join", operator::Groups::fits)
        .precondition("shardkv.leave", operator::Groups::fits)
        .precondition("shardkv.move", operator::Move::fits)
        .precondition("shardkv.weigh", operator::Weight::fits)
        .suggest(Phase::Main, "mixed")
        .suggest(Phase::Final, "settle");
    rsm::testing::operator::declare(m, "shardkv", &[groups::CONTROLLER, groups::SHARD]);
    m.service::<rsm::service::Service<crate::controller::Controller>>()
        .service::<rsm::service::Service<crate::group::Group>>();
    rsm::testing::checks::declare(m);
    m.check::<Linearizable<models::Store>>()
        .invariant::<OneOwner>()
        .invariant::<ServedByOwner>()
        .invariant::<ExecutedOnce>()
        .invariant::<Handover>()
        .invariant::<InOrder>()
        .invariant::<Balanced>()
        .invariant::<LoadCountedOnce>()
        .invariant::<MovesBounded>()
        .invariant::<ShardModel>()
        .invariant::<ControllerModel>()
        .invariant::<ClientRules>()
        .invariant::<ChangedOnce>()
        .invariant::<HeldOnce>()
        .consistency::<ExecutedByOwners>()
        .recovery::<NotServed>("move")
        .recovery::<NotSeen>("move-gap")
        .work::<Served>()
        .work::<ReadServed>();
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    rsm::testing::swarm(&params.raft)
}
