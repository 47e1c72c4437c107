//! Tests an application with its own test suite, which is the command of the client.
//!
//! A run uses it in one of two ways. With ordinary faults, the suite must pass in the setup, provides the load during
//! the faults, and must pass again after the heal. An *attempt* executes it with one fault, and compares the result
//! with that of the *baseline*, which is an execution without faults. Whatever happens in the baseline is *usual*.
//!
//! | file | contents |
//! |---|---|
//! | `execution`, `junit` | one execution of the suite, and the parser of its report |
//! | `traffic` | the requests of the suite, and the calls between services that they cause |
//! | `status`, `content`, `http` | the parts of a reply that an attempt compares; their syntax |
//! | `marks` | the pytest plugin, which reports tests and requests within the suite's process |
//! | `verdict` | the failures of tests and of the application |
//! | `workloads` | the runs with ordinary faults |
//! | `baseline`, `points` | the execution without faults, and the faults to try at its calls |
//! | `effects`, `outgoing` | the changes that a request makes to the dumps; the calls that count as such changes |
//! | `reads`, `resend` | the reads that follow a request; how a request is sent again |
//! | `experiment`, `wait` | the continuations of a run from the beginning of a request; how time passes in them |
//! | `control` | those continuations that have no fault |
//! | `attempt`, `judge` | the course of an attempt, and the rules that it checks |
//! | `race` | the attempts that run two requests at once |

mod attempt;
mod baseline;
mod content;
mod control;
mod effects;
mod execution;
mod experiment;
mod http;
mod judge;
mod junit;
mod marks;
mod outgoing;
mod points;
mod race;
mod reads;
mod resend;
mod status;
mod traffic;
mod verdict;
mod wait;
mod workloads;

use std::rc::Rc;
use std::time::Duration;

use seedbed::time;

use crate::servers::base::PAUSE;
use crate::servers::base::template::CLIENT;
use crate::servers::config::params::Params;
use crate::servers::config::suite::Suite;
use crate::servers::setup;
use crate::servers::wire::stream::get_accepted;
pub(crate) use execution::Tests;
pub(crate) use workloads::{after_heal, during_faults};

/// The default of `points` in `[swarm]`. A mix of faults that costs as much as five attempts then gets a quarter of
/// the time.
pub(crate) const POINTS_PER_SWARM: u8 = 15;

/// The time that services get to finish their start, since a worker has no port that shows when it is ready. The calls
/// of its start must not be taken for points.
const START_UP: Duration = Duration::from_secs(5);

/// The job of a request is expected to make its calls within this time.
const JOB_DELAY: Duration = Duration::from_secs(4);

/// No test runner gives up on a test sooner than this.
const SHORTEST_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the tests wait for the ports of the services without `ready`. A service need not open any, so they then run
/// anyway.
const PORTS_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

fn suite(params: &Params) -> &Suite {
    params.roles[CLIENT].tests.as_ref().expect("the workload is declared only for a test suite")
}

/// The last part of the setup, when all servers are ready.
pub(crate) async fn end_setup(params: &Rc<Params>) {
    // Half of the time that is left is kept for the tests.
    let limit = PORTS_TIMEOUT.min(setup::deadline().saturating_duration_since(time::now()) / 2);
    _ = time::timeout(limit, wait_for_ports(params)).await;

    if seedbed::attempt::is_wanted() {
        let params = params.clone();
        seedbed::attempt::direct(move |run| _ = attempt::direct(run, &params));
        return;
    }

    if params.roles.iter().any(|(name, role)| name != CLIENT && role.image.is_some() && role.ready.is_none()) {
        time::sleep(START_UP).await;
    }
    workloads::try_without_faults(params).await;
}

/// Waits until each server without `ready` accepts connections on one of its published or forwarded ports.
async fn wait_for_ports(params: &Params) {
    for node in params.nodes().iter().filter(|node| node.role != CLIENT) {
        let role = &params.roles[&node.role];
        let forwarded = suite(params).forward.get(&node.role).into_iter().flatten().map(|port| port.remote());
        let ports = Vec::from_iter(role.publish.iter().copied().chain(forwarded));
        for port in ports.iter().cycle().take_while(|_| role.ready.is_none()) {
            if get_accepted(node.id, *port, CONNECT_TIMEOUT).await.is_ok() {
                break;
            }
            time::sleep(PAUSE).await;
        }
    }
}
