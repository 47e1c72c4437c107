//! A client whose command is a test suite.
//!
//! A run uses it in one of two ways. With ordinary faults, the suite must pass in the setup, provides the load during
//! the faults, and must pass again after the heal. An *attempt* executes it with one fault, and compares the result
//! with that of the *baseline*, which is an execution without faults. Whatever happens in the baseline is *usual*.
//!
//! | file | contents |
//! |---|---|
//! | `execution`, `junit` | one execution of the suite, and the parser of its report |
//! | `traffic` | the requests of the suite, and the calls between services that they cause |
//! | `status` | the part of a reply that an attempt compares with the baseline |
//! | `marks` | the plugin for pytest, which reports tests and requests within the suite's process |
//! | `verdict` | the failures of tests and of the application |
//! | `workloads` | the runs with ordinary faults |
//! | `baseline`, `points` | the execution without faults, and the faults to try at its calls |
//! | `effects` | the changes that a request makes to the dumps |
//! | `experiment` | the continuations of a run from the beginning of a request |
//! | `attempt`, `judge` | the course of an attempt, and the rules that it checks |

mod attempt;
mod baseline;
mod effects;
mod execution;
mod experiment;
mod judge;
mod junit;
mod marks;
mod points;
mod status;
mod traffic;
mod verdict;
mod workloads;

use std::rc::Rc;
use std::time::Duration;

use crate::programs::base::template::CLIENT;
use crate::programs::config::params::Params;
use crate::programs::config::suite::Suite;
pub(crate) use execution::Tests;
pub(super) use workloads::Progress;
pub(crate) use workloads::{after_heal, during_faults};

/// The default of `points` in `[swarm]`. A mix of faults that costs as much as five attempts then gets a quarter of
/// the time.
pub(crate) const POINTS_PER_SWARM: u8 = 15;

/// The time that services get to start, since one without a health check counts as ready at once. The tests must not
/// reach it while it starts, and the calls of its start must not be taken for points.
const START_UP: Duration = Duration::from_secs(5);

fn suite(params: &Params) -> &Suite {
    params.roles[CLIENT].tests.as_ref().expect("the workload is declared only for a test suite")
}

/// The last part of the setup, when all servers are ready.
pub(crate) async fn end_setup(params: &Rc<Params>) {
    if seedbed::attempt::is_wanted() {
        let params = params.clone();
        seedbed::attempt::direct(move |run| _ = attempt::direct(run, &params));
        return;
    }

    if params.roles.iter().any(|(name, role)| name != CLIENT && role.image.is_some() && role.ready.is_none()) {
        seedbed::time::sleep(START_UP).await;
    }
    workloads::try_without_faults(params).await;
}
