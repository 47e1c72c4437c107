//! What happens on a server before its first start, and again after its disk was wiped.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::pending;
use std::rc::Rc;

use seedbed::scenario::Diagnostic;
use seedbed::system::{refuse, setup_time_left};
use seedbed::{NodeId, fs, node, time};

use super::cache::Recipe;
use super::steps::Steps;
use super::{MARGIN, disk};
use crate::programs::base::PAUSE;
use crate::programs::config::params::Params;

thread_local! {
    // Each run has a thread of its own. A mark on the disk could be lost to a fault, and the node would then erase data
    // that the server still has.
    static PREPARED: RefCell<BTreeSet<NodeId>> = RefCell::default();
}

pub(super) fn is_prepared(node: NodeId) -> bool {
    PREPARED.with_borrow(|prepared| prepared.contains(&node))
}

/// Writes the `disk` of the running server and runs its `init`, unless that has been done. The result is durable.
///
/// A failure at the first boot is an error in the scenario. After a fault, the node begins again on an empty disk until
/// it succeeds.
pub(crate) async fn prepare(params: &Rc<Params>) {
    let this = node::this();
    let is_wiped = async || fs::read_dir("/").await.is_ok_and(|names| names.is_empty());
    if !params.roles[&params.this().role].needs_preparation() || is_prepared(this) && !is_wiped().await {
        return;
    }
    PREPARED.with_borrow_mut(|prepared| prepared.remove(&this));
    let is_first = node::incarnation() == 1 && setup_time_left().is_some();
    while let Err(error) = attempt(params, is_first).await {
        if is_first {
            refuse(error);
            return pending().await;
        }
        time::sleep(10 * PAUSE).await;
    }
    PREPARED.with_borrow_mut(|prepared| prepared.insert(this));
}

async fn attempt(params: &Rc<Params>, is_first: bool) -> Result<(), Diagnostic> {
    let this = params.this();
    let of_disk = |why: String| {
        let title = format!("the disk of {} cannot be prepared", this.name);
        Diagnostic::error(title).help(why).key(format!("roles.{}", this.role))
    };
    disk::clear().await.map_err(|error| of_disk(error.to_string()))?;
    let recipe = Recipe::of(params, this);
    // Only for the first boot is it certain that the cache has the image, whatever else this process has run.
    let done = match recipe.image().filter(|_| is_first) {
        Some(image) => image.restore().await.map(|()| recipe.steps()).map_err(|error| of_disk(error.to_string()))?,
        None => recipe.write_files().await.map(|()| 0).map_err(of_disk)?,
    };
    // A step's error is more informative than the timeout of the wait for the servers, so it must occur first.
    let deadline = is_first.then(|| super::deadline().checked_sub(MARGIN)).flatten();
    let steps = Steps { params, table: format!("roles.{}.init", this.role), deadline };
    steps.run(&params.roles[&this.role].init, done).await.map_err(|failed| failed.error)?;
    // Only a wipe may leave the disk empty. Programs find this directory in any case.
    fs::create_dir_all("/tmp").await.map_err(|error| of_disk(error.to_string()))?;
    fs::names::syncfs().await.map_err(|error| of_disk(error.to_string()))
}
