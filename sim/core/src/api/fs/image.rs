//! The crash image: the contents of a node's disk if it lost power now.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fmt;

use crate::base::NodeId;
use crate::devices::disk::{Loss, Pages, Tree};
use crate::world;

/// The files of a disk after a crash. A file appears under each of its names. A symbolic link is not followed: it
/// appears as a file whose bytes are its target.
#[derive(Clone, Default)]
pub struct CrashImage {
    /// In the order of their paths.
    files: Vec<ImageFile>,
    directories: Vec<String>,
}

/// Shares the pages of the disk, and copies them when a check first reads the file.
#[derive(Clone)]
struct ImageFile {
    path: String,
    pages: Pages,
    bytes: OnceCell<Vec<u8>>,
}

impl ImageFile {
    fn bytes(&self) -> &[u8] {
        self.bytes.get_or_init(|| self.pages.to_vec())
    }
}

impl CrashImage {
    fn new(Tree { files, directories }: Tree<Pages>) -> CrashImage {
        let files = files.into_iter().map(|(path, pages)| ImageFile { path, pages, bytes: OnceCell::new() });
        CrashImage { files: files.collect(), directories }
    }

    /// The bytes of a file, if it exists. Unreadable sectors are zeros here: see [`damaged`].
    pub fn read(&self, path: &str) -> Option<&[u8]> {
        self.files.binary_search_by_key(&path, |file| &file.path).ok().map(|at| self.files[at].bytes())
    }

    /// All files, by path.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.files.iter().map(|file| (file.path.as_str(), file.bytes()))
    }

    /// The paths of all files, in order. Unlike [`CrashImage::files`], this copies no file.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|file| file.path.as_str())
    }

    /// The paths of all directories but the root, in order. Images are equal if their files are.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        self.directories.iter().map(String::as_str)
    }
}

impl PartialEq for CrashImage {
    fn eq(&self, other: &Self) -> bool {
        self.files().eq(other.files())
    }
}

impl Eq for CrashImage {}

impl fmt::Debug for CrashImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.files()).finish()
    }
}

/// The files of the node's disk if it lost power now. For checks: the call changes nothing.
pub fn crash_image(node: NodeId, loss: Loss) -> CrashImage {
    CrashImage::new(world::with(|world| world.disk_of(node).image(loss)))
}

/// Each state in which a power loss now may leave the node's disk, if no block of 4 KiB is torn and unwritten blocks
/// read as zeros. The call changes nothing.
///
/// `None` if there are more than `limit`, or if they cannot all be listed: 64 changes of names, more than 20 of one
/// file's length or more than 9 of one sector were unsynced, or the first 100 times `limit` outcomes were not all.
///
/// A block may have any of the versions that it had since its sync. States that differ only in directories give equal
/// images.
///
/// ```
/// use std::time::Duration;
/// use seedbed::{fs, simulate};
///
/// let run = simulate(1, |sim| {
///     let node = sim.node("a", || async { fs::write("f", b"new").await.unwrap() });
///     sim.run_for(Duration::from_secs(1));
///     let images = fs::crash_images(node, 100).unwrap();
///     let found: Vec<_> = images.iter().map(|image| image.read("f")).collect();
///     assert_eq!(found, [None, Some(&b""[..]), Some(b"\0\0\0"), Some(b"new")]);
/// });
/// assert_eq!(run.unwrap().failures, []);
/// ```
pub fn crash_images(node: NodeId, limit: usize) -> Option<Vec<CrashImage>> {
    world::with(|world| {
        let (disk, mut seen) = (&*world.disk_of(node), BTreeSet::new());
        // Exponentially many outcomes may be equal, such as those of the files in a directory that is lost.
        let mut all = disk.states();
        let distinct = all.by_ref().take(limit.saturating_mul(100)).filter(|state| seen.insert(state.hash));
        let states: Vec<_> = distinct.take(limit.saturating_add(1)).collect();
        let is_all = states.len() <= limit && all.next().is_none() && !disk.has_forgotten_states();
        is_all.then(|| states.iter().map(|state| CrashImage::new(disk.image_of(state))).collect())
    })
}

/// The durable bytes `from..to` of a file, as [`Loss::Everything`] leaves them. `None` if a crash could lose the file
/// or the end of the range. For frequent checks of a few bytes: an image visits the whole disk.
pub fn durable_bytes(node: NodeId, path: &str, from: u64, to: u64) -> Option<Vec<u8>> {
    world::with(|world| world.disk_of(node).durable(path, from, to))
}

/// Whether every power failure now leaves the bytes `from..to` of a file unchanged and under this path. For checks of
/// promised durability: the call copies nothing. See [`damaged`] for bytes that an earlier fault has destroyed.
pub fn survives(node: NodeId, path: &str, from: u64, to: u64) -> bool {
    world::with(|world| world.disk_of(node).survives(path, from, to))
}

/// Whether a fault destroyed any of the bytes `from..to` of a file, and no durable write has replaced them: bit rot, an
/// unreadable sector, a misdirected write. Also true if a wipe destroyed these bytes and the file has not regrown to
/// that length. For checks: any other loss is a bug of the system.
pub fn damaged(node: NodeId, path: &str, from: u64, to: u64) -> bool {
    world::with(|world| world.disk_of(node).is_damaged_at(path, from, to))
}

/// As [`damaged`], for any byte of a file. Also true if the disk was wiped, and the file is now missing or shorter than
/// before.
pub fn damaged_file(node: NodeId, path: &str) -> bool {
    world::with(|world| world.disk_of(node).is_file_damaged(path))
}

/// Whether a fault may have destroyed data on a disk: a sector is [`damaged`], a sync lied, nothing was synced since a
/// wipe, or the settings allow lying syncs or misdirected writes. For checks that cannot name the missing bytes.
pub fn damaged_disk(node: NodeId) -> bool {
    world::with(|world| world.disk_of(node).is_damaged())
}
