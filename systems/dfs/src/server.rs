//! The servers of the master.

use std::rc::Rc;

use rsm::{PORT, service};
use seedbed::{GroupId, group};

use crate::Params;
use crate::master::Master;

/// The role of the master's servers, and their group.
pub const MASTER: &str = "master";
/// The role of the chunkservers.
pub const CHUNKSERVER: &str = "chunkserver";

/// The master's servers.
pub fn masters() -> GroupId {
    group::lookup(MASTER).expect("the system has a master")
}

/// Runs a server of the master.
pub async fn boot(params: Rc<Params>) {
    service::run(params.options("master"), Master::new(params.policy()), PORT, |_| ()).await;
}
