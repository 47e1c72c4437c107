//! A client whose command is a test suite.
//!
//! A run uses it in one of two ways. With ordinary faults, the suite must pass in the setup, provides the load during
//! the faults, and must pass again after the heal. An attempt executes it with one fault, and compares the result with
//! that of an execution without.
//!
//! | file | contents |
//! |---|---|
//! | `execution`, `junit` | one execution; its report |
//! | `traffic`, `protocols`, `marks` | its requests and their calls; what their bytes mean; what the plugin for pytest adds |
//! | `verdict` | the failures of tests and of the application |
//! | `workloads` | the runs with ordinary faults |
//! | `baseline`, `points` | the execution without faults; the faults that are tried at its calls, and their order |
//! | `effects` | what a request has changed in the dumps, and which changes are allowed |
//! | `experiment`, `attempt` | one way in which a request can go on; the run that compares several |

mod attempt;
mod baseline;
mod effects;
mod execution;
mod experiment;
mod junit;
mod marks;
mod points;
mod protocols;
mod traffic;
mod verdict;
mod workloads;

use std::rc::Rc;
use std::time::Duration;

use crate::programs::base::template::CLIENT;
use crate::programs::config::params::Params;
use crate::programs::config::suite::Suite;
pub(crate) use execution::Tests;
pub(crate) use workloads::{after_heal, during_faults};

/// The default of `points` in `[swarm]`.  A mix of faults that costs as much as five attempts then gets a quarter of
/// the time.
pub(crate) const POINTS_PER_SWARM: u8 = 15;

/// A service without a health check counts as ready at once. The tests must not meet it while it starts, and the calls
/// of its start must not be taken for points.
const START_UP: Duration = Duration::from_secs(5);

fn suite(params: &Params) -> &Suite {
    params.roles[CLIENT].tests.as_ref().expect("the workload is declared only for a test suite")
}

/// The last part of the setup, when all servers are ready.
pub(crate) async fn end_setup(params: &Rc<Params>) {
    if seedbed::attempt::is_wanted() {
        let params = params.clone();
        return seedbed::attempt::direct(move |run| _ = attempt::direct(run, &params));
    }
    if params.roles.iter().any(|(name, role)| name != CLIENT && role.image.is_some() && role.ready.is_none()) {
        seedbed::time::sleep(START_UP).await;
    }
    workloads::try_without_faults(params).await;
}
