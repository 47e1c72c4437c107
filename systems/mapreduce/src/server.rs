//! The servers of the scheduler, and the machines.

use std::rc::Rc;

use kit::tasks::Tasks;
use rsm::{PORT, Replica, service};
use seedbed::{GroupId, group, metric, node, task};

use crate::scheduler::Scheduler;
use crate::{Params, commit, worker};

/// The role of the scheduler's servers, and their group.
pub const SCHEDULER: &str = "scheduler";
/// The role of the machines, and their group.
pub const MACHINE: &str = "machine";

/// The scheduler's servers.
pub fn schedulers() -> GroupId {
    group::lookup(SCHEDULER).expect("the system has a scheduler")
}

/// A client of the scheduler.
pub fn scheduler_client(params: &Params) -> rsm::Client<Scheduler> {
    rsm::Client::new(schedulers(), params.dfs.timeouts())
}

/// Runs a server of the file system's master.
pub async fn boot_master(params: Rc<Params>) {
    dfs::server::boot(Rc::new(params.dfs.clone())).await;
}

/// Runs a server of the scheduler. The leader gives outputs their final names.
pub async fn boot_scheduler(params: Rc<Params>) {
    let initial = Scheduler::new(params.policy());
    let started = |replica: &Replica<Scheduler>| {
        task::spawn(commit::rename_outputs(params.clone(), replica.clone()));
    };
    service::run(params.dfs.options("scheduler"), initial, PORT, started).await;
}

/// Runs a machine: a chunkserver, a worker, or both.
pub async fn boot_machine(params: Rc<Params>) {
    let machines = group::home().nodes();
    let nth = machines.iter().position(|machine| *machine == node::this()).unwrap_or(0);
    // A machine that is only a chunkserver is not expected to run tasks.
    metric::set_members(&machines, &machines[params.machines.saturating_sub(params.workers)..]);
    let mut services = Tasks::default();
    if nth < params.dfs.chunkservers {
        services.spawn(dfs::chunkserver::boot(Rc::new(params.dfs.clone())));
    }
    if nth + params.workers >= params.machines {
        services.spawn(worker::boot(params.clone()));
    }
    services.join().await;
    // The machine has neither.
    std::future::pending::<()>().await;
}
