//! The checks: of file contents and of the namespace as clients see them, and of the protocol between the servers.

mod contents;
mod names;
mod protocol;

pub use contents::{FileOp, FileRet, RecordsStay, RegularReads};
pub use names::{NameOp, NameRet, Names};
pub use protocol::{DamageHasACause, LastReplica, NothingStaleServed, OnAllMembers, OnePrimary};
