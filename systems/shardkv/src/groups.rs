//! The replica groups: their names and ports, and the clients of each.

use seedbed::{GroupId, group};

use crate::controller::Controller;
use crate::group::Group;
use crate::{Gid, Params};

/// The role of the controller's servers, and their group.
pub const CONTROLLER: &str = "controller";
/// The role of the servers of all groups that own shards.
pub const SHARD: &str = "shard";

/// The nodes of the controller.
pub fn controller() -> GroupId {
    group::lookup(CONTROLLER).expect("the system has a controller")
}

/// The nodes of a replica group, if the cluster has it.
pub fn nodes_of(gid: Gid) -> Option<GroupId> {
    group::lookup(&format!("{}-{gid}", SHARD))
}

/// A client of the controller.
pub fn controller_client(params: &Params) -> rsm::Client<Controller> {
    rsm::Client::new(controller(), params.timeouts()).round_robin()
}

/// A client of a group; none if the cluster does not have the group.
pub fn group_client(params: &Params, gid: Gid) -> Option<rsm::Client<Group>> {
    Some(rsm::Client::new(nodes_of(gid)?, params.timeouts()).round_robin())
}
