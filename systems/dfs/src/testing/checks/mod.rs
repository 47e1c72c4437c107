//! The checks: of file contents and of the namespace as clients see them, of the protocol between the servers,
//! and of what their disks hold.

mod contents;
mod loss;
mod names;
mod placement;
mod protocol;
mod recovery;

pub use contents::{FileOp, FileRet, RecordsStay, RegularReads};
pub use loss::{ChunksStay, LastReplica};
pub use names::{NameOp, NameRet, Names};
pub(crate) use placement::Audit;
pub use placement::Placement;
pub use protocol::{DamageHasACause, NothingStaleServed, OnAllMembers, OnePrimary};
pub use recovery::ReplicasRecover;
