//! The requests and replies of all three roles.

use crate::codec::{enum_codec, struct_codec};
use crate::store::{Append, Entry, Store};

/// The replicas of one epoch, by address.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View {
    pub epoch: u64,
    /// The primary, and then the backups in the order in which they joined.
    pub members: Vec<String>,
    /// The members that are known to have every acknowledged write. Only these may become primary.
    pub in_sync: Vec<String>,
}
struct_codec!(View { epoch, members, in_sync });

#[derive(Debug)]
pub enum Request {
    /// From a client to the coordinator.
    Lookup,
    /// From a replica to the coordinator. `synced` is the last epoch in which it brought all its backups up to date.
    Heartbeat { replica: String, synced: u64 },
    /// From a client to the primary.
    Get { key: String },
    /// From a client to the primary.
    Append { append: Append },
    /// From the primary to a backup: enter my epoch, with my state.
    Install { snapshot: Store },
    /// From the primary to a backup: log and apply the next entry.
    Replicate { entry: Entry },
    /// From the primary to a backup: are you still in my epoch?
    Confirm { epoch: u64 },
}
enum_codec!(Request {
    1 => Lookup {},
    2 => Heartbeat { replica, synced },
    3 => Get { key },
    4 => Append { append },
    5 => Install { snapshot },
    6 => Replicate { entry },
    7 => Confirm { epoch },
});

#[derive(Debug)]
pub enum Reply {
    Done,
    Value { value: String },
    View { view: View },
    Refused,
}
enum_codec!(Reply { 129 => Done {}, 130 => Value { value }, 131 => View { view }, 132 => Refused {} });
