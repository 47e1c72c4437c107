//! The crash state: the contents of a node's disk if it lost power now.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fmt;

use crate::base::NodeId;
use crate::devices::disk::{Loss, Pages, Tree};
use crate::world;

/// [`crash_states`] examines at most this many outcomes of a crash for each state that it may return. Exponentially
/// many outcomes may lead to the same state, such as those of the files in a directory that is lost.
const OUTCOMES_PER_STATE: usize = 100;

/// The files on a disk after a power loss.
///
/// A file with several hard links appears under each of its names. A symbolic link is not followed: it appears as a
/// file that contains the link's target.
#[derive(Clone, Default)]
pub struct CrashState {
    /// In the order of their paths.
    files: Vec<SurvivingFile>,
    directories: Vec<String>,
}

/// Shares the pages of the disk, and copies them when a check first reads the file.
#[derive(Clone)]
struct SurvivingFile {
    path: String,
    pages: Pages,
    bytes: OnceCell<Vec<u8>>,
}

impl SurvivingFile {
    fn bytes(&self) -> &[u8] {
        self.bytes.get_or_init(|| self.pages.to_vec())
    }
}

impl CrashState {
    fn new(Tree { files, directories }: Tree<Pages>) -> CrashState {
        let files = files.into_iter().map(|(path, pages)| SurvivingFile { path, pages, bytes: OnceCell::new() });
        CrashState { files: files.collect(), directories }
    }

    /// Returns the contents of a file, or `None` if it does not exist. Unreadable sectors appear as zeros; see
    /// [`damaged`].
    pub fn read(&self, path: &str) -> Option<&[u8]> {
        self.files.binary_search_by_key(&path, |file| &file.path).ok().map(|at| self.files[at].bytes())
    }

    /// Returns the path and contents of every file, sorted by path.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.files.iter().map(|file| (file.path.as_str(), file.bytes()))
    }

    /// Returns the paths of all files in sorted order. Unlike [`CrashState::files`], this method does not copy their
    /// contents.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|file| file.path.as_str())
    }

    /// Returns the paths of all directories except the root, in sorted order. Directories are ignored when states are
    /// compared.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        self.directories.iter().map(String::as_str)
    }
}

impl PartialEq for CrashState {
    fn eq(&self, other: &Self) -> bool {
        self.files().eq(other.files())
    }
}

impl Eq for CrashState {}

impl fmt::Debug for CrashState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.files()).finish()
    }
}

/// Returns the files that the node's disk would contain if it lost power now. This function is intended for checks, and
/// does not affect the run.
pub fn crash_state(node: NodeId, loss: Loss) -> CrashState {
    CrashState::new(world::with(|world| world.disk_of(node).files_after_loss(loss)))
}

/// Returns every state in which a power loss could leave the node's disk now, assuming that no 4 KiB block is torn and
/// that unwritten blocks read as zeros. The call does not affect the run.
///
/// Each block can hold any of the versions that it has had since it was last synced. States that differ only in their
/// directories compare as equal.
///
/// Returns `None` if there are more than `limit` states, or if they cannot all be enumerated. Enumeration fails if the
/// unsynced changes include at least 64 directory operations, more than 20 changes to the length of one file or more
/// than 9 changes to one sector, or if there are more than 100 times `limit` outcomes to examine.
///
/// ```
/// use std::time::Duration;
/// use seedbed::{fs, simulate};
///
/// let run = simulate(1, |sim| {
///     let node = sim.node("a", || async { fs::write("f", b"new").await.unwrap() });
///     sim.run_for(Duration::from_secs(1));
///     let states = fs::crash_states(node, 100).unwrap();
///     let found: Vec<_> = states.iter().map(|state| state.read("f")).collect();
///     assert_eq!(found, [None, Some(&b""[..]), Some(b"\0\0\0"), Some(b"new")]);
/// });
/// assert_eq!(run.unwrap().failures, []);
/// ```
pub fn crash_states(node: NodeId, limit: usize) -> Option<Vec<CrashState>> {
    world::with(|world| {
        let disk = &*world.disk_of(node);
        let enumeration = disk.crash_states();
        let max_outcomes = limit.saturating_mul(OUTCOMES_PER_STATE);

        let mut seen = BTreeSet::new();
        let mut states = Vec::new();
        for (examined, state) in enumeration.all().enumerate() {
            let is_new = seen.insert(state.hash);
            if is_new {
                states.push(state);
            }
            if examined == max_outcomes || states.len() > limit {
                return None;
            }
        }

        if enumeration.is_incomplete() {
            return None;
        }
        Some(states.iter().map(|state| CrashState::new(disk.files_in_state(state))).collect())
    })
}

/// Returns the durable bytes `from..to` of a file, as [`Loss::Everything`] would leave them, or `None` if a crash could
/// lose the file or the end of the range. Use it to check a few bytes frequently, because building a crash state visits
/// the whole disk.
pub fn durable_bytes(node: NodeId, path: &str, from: u64, to: u64) -> Option<Vec<u8>> {
    world::with(|world| world.disk_of(node).durable(path, from, to))
}

/// Returns whether the bytes `from..to` of a file would survive any power loss now, unchanged and under this path. Use
/// it to check that acknowledged data is durable; the call does not copy any data. See [`damaged`] for bytes that an
/// earlier fault has destroyed.
pub fn survives(node: NodeId, path: &str, from: u64, to: u64) -> bool {
    world::with(|world| world.disk_of(node).survives(path, from, to))
}

/// Returns whether a fault has destroyed any of the bytes `from..to` of a file, and no durable write has replaced them
/// since. This covers bit rot, unreadable sectors and misdirected writes. It also covers a wipe, until the file has
/// grown to that length again. After `restore_disk`, it covers missing bytes in the same way, but not outdated ones,
/// for which there is [`damaged_disk`]. A check can treat any other data loss as a bug in the system.
pub fn damaged(node: NodeId, path: &str, from: u64, to: u64) -> bool {
    world::with(|world| world.disk_of(node).is_damaged_at(path, from, to))
}

/// Like [`damaged`], for the whole file. Also returns true if the disk was wiped and the file is now missing or shorter
/// than before.
pub fn damaged_file(node: NodeId, path: &str) -> bool {
    world::with(|world| world.disk_of(node).is_file_damaged(path))
}

/// Returns whether a fault may have destroyed any data on the disk. This is the case if a sector is [`damaged`], a sync
/// has falsely reported success, nothing has been synced since a wipe, a snapshot was restored, or the settings allow
/// lying syncs or misdirected writes. Use it in checks that cannot tell which bytes are missing.
pub fn damaged_disk(node: NodeId) -> bool {
    world::with(|world| world.disk_of(node).is_damaged())
}
