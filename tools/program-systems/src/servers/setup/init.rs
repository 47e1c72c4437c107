//! Prepares a server's disk from the keys `files` and `init`: before its first start, and again after a wipe. Also
//! runs `before_restart`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use seedbed::scenario::Diagnostic;
use seedbed::system::{Excuse, boot_count, note_excuse, note_hint, refuse, setup_time_left};
use seedbed::{NodeId, fs, node, time};

use super::cache::Recipe;
use super::steps::Steps;
use super::{deadline_on_server, disk};
use crate::servers::config::params::Params;

/// The pause before a preparation that has failed begins again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

thread_local! {
    // The nodes whose disks are prepared. Each run has a thread of its own. A marker file would not do: a fault could
    // destroy it, and the node would then erase data that the server still has.
    static PREPARED: RefCell<BTreeSet<NodeId>> = RefCell::default();
}

pub(super) fn is_prepared(node: NodeId) -> bool {
    PREPARED.with_borrow(|prepared| prepared.contains(&node))
}

/// Writes the writable `files` of the running server and runs its `init`, unless that has been done. The result is
/// durable.
///
/// A failure at the first boot is an error in the scenario. After a fault, the node begins again on an empty disk until
/// it succeeds.
pub(crate) async fn prepare(params: &Rc<Params>) {
    let this = node::this();
    if !params.roles[&params.this().role].needs_preparation() {
        return;
    }
    if is_prepared(this) && !is_wiped().await {
        return;
    }

    PREPARED.with_borrow_mut(|prepared| prepared.remove(&this));
    let is_first_boot = boot_count() == 1 && setup_time_left().is_some();
    while let Err(error) = try_prepare(params, is_first_boot).await {
        if is_first_boot {
            refuse(error);
            // The run is about to end, and the server must not start in the meantime.
            return pending().await;
        }
        note_excuse(Excuse::RetriedStep);
        time::sleep(RETRY_PAUSE).await;
    }
    PREPARED.with_borrow_mut(|prepared| prepared.insert(this));
}

/// Runs the steps of `before_restart` on the running server until they succeed, unless this is its first boot.
pub(crate) async fn prepare_restart(params: &Rc<Params>) {
    if boot_count() == 1 {
        return;
    }
    let role = &params.this().role;
    let steps = Steps { params, table: format!("roles.{role}.before_restart"), deadline: None, recorded: None };
    while let Err(failed) = steps.run(&params.roles[role].before_restart).await {
        note_excuse(Excuse::RetriedStep);
        note_hint(format!("`before_restart` has failed on {}: {}", params.this().name, failed.problem));
        time::sleep(RETRY_PAUSE).await;
    }
}

async fn is_wiped() -> bool {
    fs::read_dir("/").await.is_ok_and(|names| names.is_empty())
}

/// Erases the disk of the running server, and prepares it.
async fn try_prepare(params: &Rc<Params>, is_first_boot: bool) -> Result<(), Diagnostic> {
    let this = params.this();
    let disk_error = |why: String| {
        let title = format!("the disk of {} cannot be prepared", this.name);
        Diagnostic::error(title).help(why).key(format!("roles.{}", this.role))
    };
    disk::clear().await.map_err(|error| disk_error(error.to_string()))?;

    let recipe = Recipe::new(params, this);
    // The cache is sure to have the disk only at the first boot. Later, a hit could depend on the earlier runs of this
    // process, so the steps are run again to keep the run deterministic.
    let cached_steps = match recipe.cached_disk() {
        Some(disk) if is_first_boot => {
            disk.restore().await.map_err(|error| disk_error(error.to_string()))?;
            recipe.step_count()
        }
        _ => {
            recipe.write_files().await.map_err(disk_error)?;
            0
        }
    };

    let deadline = if is_first_boot { deadline_on_server() } else { None };
    let steps = Steps { params, table: format!("roles.{}.init", this.role), deadline, recorded: None };
    steps.run_from(&params.roles[&this.role].init, cached_steps).await.map_err(|failed| failed.error)?;

    // An empty disk would look wiped at the next boot. Programs see `/tmp` in any case, so creating it is harmless.
    fs::create_dir_all("/tmp").await.map_err(|error| disk_error(error.to_string()))?;
    fs::names::syncfs().await.map_err(|error| disk_error(error.to_string()))
}
