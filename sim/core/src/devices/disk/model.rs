//! The file systems that a disk can stand for: one model, and a table of the behaviours that each of them has.
//!
//! The columns of ext4, XFS and Btrfs were measured on Linux 7.3 with default options. `.ci/run filesystems` repeats
//! that with random sequences of calls.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::draws::split;
use crate::base::seed::Draw;

/// The file system that a disk models, selected by `model` in `[disk]`. It determines the possible effects of a power
/// loss, a failed sync and a full disk.
///
/// The models of ext4, XFS and Btrfs allow everything that the real file system was observed to do on Linux 7.3, and
/// somewhat more. For a table of the differences, see "Disk" in the Seedbed book.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FileSystem {
    /// Allows every behaviour of the other models, and further behaviour that POSIX permits.
    #[default]
    Posix,
    /// ext4 with `data=ordered`.
    Ext4,
    /// XFS.
    Xfs,
    /// Btrfs.
    Btrfs,
}

/// A behaviour that only some file systems have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Behaviour {
    /// Unsynced data reads as garbage or as bytes of another file after a power loss, and not only as zeros.
    Garbage,
    /// The sync of a file does not save its name.
    SyncedFileLosesName,
    /// A directory operation survives although an earlier one is lost.
    NamesOutOfOrder,
    /// A file that moves between directories keeps both names.
    BothNames,
    /// Any sync of a file saves its present names, and not what it did to the names that it had in between.
    SyncSkipsFormerNames,
    /// The block in which an undone truncation ends has the zeros of the cut, or what was appended after it.
    TruncationTraces,
    /// A write with `O_DSYNC` syncs only its own blocks.
    RangeSync,
    /// A write to a block that a failed sync dropped does not save the block's other sectors.
    DroppedSectorsStayLost,
    /// A new block that a failed sync dropped is unreadable after its eviction, until a write to it or a reboot.
    DroppedBlockUnreadable,
    /// The sync of a directory fails, and the file system goes on.
    DirectorySyncFails,
    /// After a failed commit of the journal, changes fail with EROFS.
    AbortToReadOnly,
    /// After a failed commit of the journal, reads and changes fail with EIO.
    AbortToShutdown,
    /// On a file system that has become read-only, a sync succeeds although it saves nothing.
    ReadOnlySyncSucceeds,
    /// On a file system that has become read-only, a read or a change fails with EIO.
    ReadOnlyFailsWithEio,
    /// A write fails with ENOSPC as a whole, although a part fits.
    FullFailsWholeWrite,
    /// On a full disk an overwrite fails, since it is a copy on write. So does growth within the last block.
    FullFailsOverwrite,
    /// On a full disk `mkdir` fails.
    FullFailsMkdir,
    /// On a full disk the creation of an empty file fails.
    FullFailsCreate,
    /// On a full disk a store to a mapped page fails if there are holes nearby, although the page has its block.
    FullFailsStoreNearHole,
    /// A write in a later block makes a truncation durable without the zeros in the block of the cut.
    CutBytesReturn,
    /// A sync of a range does not save a change of the length that the range does not need.
    RangeSyncSkipsLength,
    /// The sync of a directory does not save the changes elsewhere that keep its moved entries reachable.
    SyncOrphansEntries,
    /// A sync of a range does not extend the file within its last durable block, if a write has skipped the rest of it.
    RangeSyncMissesGap,
    /// A `set_len` or a directory operation is lost, although a sync has saved a later change of a name or of a length.
    SetLenOutOfOrder,
    /// The sync of a directory does not commit the whole journal.
    DirectorySyncSkipsJournal,
    /// fdatasync(2) does not save a rename of its file, as fsync(2) does.
    DataSyncSkipsRename,
}

impl FileSystem {
    /// All models.
    #[doc(hidden)]
    pub const ALL: [FileSystem; 4] = [FileSystem::Posix, FileSystem::Ext4, FileSystem::Xfs, FileSystem::Btrfs];

    /// The name in scenario files.
    pub fn name(self) -> &'static str {
        match self {
            FileSystem::Posix => "posix",
            FileSystem::Ext4 => "ext4",
            FileSystem::Xfs => "xfs",
            FileSystem::Btrfs => "btrfs",
        }
    }

    /// Whether the file system may behave so. `posix` may do everything.
    pub(super) fn allows(self, behaviour: Behaviour) -> bool {
        use Behaviour::*;
        use FileSystem::*;
        let named: &[FileSystem] = match behaviour {
            Garbage | SyncedFileLosesName | DroppedSectorsStayLost | DirectorySyncFails => &[],
            RangeSyncSkipsLength | SyncOrphansEntries => &[],
            NamesOutOfOrder | BothNames | ReadOnlyFailsWithEio | FullFailsOverwrite => &[Btrfs],
            TruncationTraces | RangeSync | FullFailsWholeWrite | FullFailsMkdir | FullFailsStoreNearHole => {
                &[Ext4, Xfs]
            }
            DataSyncSkipsRename => &[Ext4, Xfs],
            AbortToReadOnly | ReadOnlySyncSucceeds => &[Ext4, Btrfs],
            DroppedBlockUnreadable | RangeSyncMissesGap => &[Ext4],
            SyncSkipsFormerNames | SetLenOutOfOrder => &[Btrfs],
            DirectorySyncSkipsJournal => &[Xfs, Btrfs],
            AbortToShutdown | FullFailsCreate | CutBytesReturn => &[Xfs],
        };
        self == Posix || named.contains(&self)
    }

    /// Whether it behaves so in the operation with this draw: every second time, if it may.
    pub(super) fn does(self, behaviour: Behaviour, draw: Draw) -> bool {
        self.allows(behaviour) && split(draw, !(behaviour as u64)).below(2) == 0
    }
}
