//! What the system declares to the simulator, besides its roles and nodes.

use rsm::testing::operator;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::checks::{MutualExclusion, TokensAscend};
use super::workload::Acquire;
use super::{bugs, workload};
use crate::events::Acquired;
use crate::table::Table;
use crate::{Lock, Params};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Lock)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<Lock>) {
    m.ops::<Acquire>().events_in_module_of::<Acquired>();
    m.workload("mixed", workload::mixed).suggest(Phase::Main, "mixed");
    m.workload("each", workload::each).suggest(Phase::Final, "each");
    operator::declare(m, "lock", &[rsm::SERVER]);
    rsm::testing::declare::<_, Table>(m);
    m.invariant::<MutualExclusion>().check::<TokensAscend>();
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    rsm::testing::swarm(&params.raft)
}
