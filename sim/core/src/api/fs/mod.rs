//! Files on a simulated disk, shaped like `tokio::fs` plus positioned I/O.
//!
//! Writes go to the page cache, and later reads see them. Only synced data is sure to survive a crash.
//! [`File::sync_all`] (fsync) makes a file's bytes and length durable, but not its directory entry: creations, renames
//! and removals are durable after [`sync_dir`], an fsync of the directory.
//!
//! Any part of the unsynced data may survive a crash too, so writes are torn and reordered: each sector of 512 bytes
//! may have any version since the last sync, a length may survive without its data, and so may a rename. The outcome is
//! drawn from the seed. File systems differ: by default the disk does all that any of them does, and
//! [`DiskConfig::model`] restricts it to one.
//!
//! ```
//! use std::time::Duration;
//! use seedbed::{fs, node, simulate};
//!
//! let run = simulate(1, |sim| {
//!     let node = sim.node("a", || async {
//!         if node::incarnation() == 1 {
//!             let file = fs::File::create("synced").await.unwrap();
//!             file.write_all_at(b"survives", 0).await.unwrap();
//!             file.sync_all().await.unwrap();
//!             fs::sync_dir("").await.unwrap();
//!             fs::write("not-synced", b"may be lost").await.unwrap();
//!         } else {
//!             assert_eq!(fs::read("synced").await.unwrap(), b"survives");
//!         }
//!     });
//!     sim.run_for(Duration::from_secs(1));
//!     sim.crash(node);
//!     sim.boot(node);
//!     sim.run_for(Duration::from_secs(1));
//! });
//! assert_eq!(run.unwrap().failures, []);
//! ```
//!
//! Errors are those of a real file system: [`io::Error`]s with `errno` values.
//!
//! | tokio 1.54 | here |
//! |---|---|
//! | `read`, `write`, `metadata`, `try_exists`, `rename`, `remove_file`, `create_dir`, `create_dir_all`, `remove_dir` | the same |
//! | `hard_link`, `symlink`, `read_link`, `symlink_metadata` | the same |
//! | `File::open`, `create`, `set_len`, `metadata`; `OpenOptions`, also with options that contradict each other | the same |
//! | a `File` has a position, for `AsyncRead`, `AsyncWrite` and `AsyncSeek` | each call takes an offset: [`File::read_at`], [`File::write_at`], [`File::append`] |
//! | a write is buffered: its error comes with the next call or with `flush` | a write returns its own error, and there is no `flush` |
//! | a write that is cancelled may still happen | it does not happen |
//! | `sync_all`, `sync_data` of a directory that was opened | [`sync_dir`]: directories cannot be opened |
//! | `read_dir` returns entries in any order | it returns all names, in an order that the seed draws |
//! | `try_clone` | `clone` |
//! | `read_to_string`, `copy`, `remove_dir_all`, `canonicalize`; permissions, times | none: a program has all of `std::fs` |
//!
//! Paths are `/`-separated and relative to the node's own disk. The directory `""` is the disk's root and always
//! exists. Paths that are not UTF-8 are not supported (`InvalidInput`).

mod failed;
mod file;
mod image;
#[doc(hidden)]
pub mod names;
mod open;
mod request;

pub use failed::{aborted, failed_operations, failed_syncs};
pub use file::File;
pub use image::{CrashImage, crash_image, crash_images, damaged, damaged_disk, damaged_file, durable_bytes, survives};
pub use open::OpenOptions;

use std::io;
use std::path::{Path, PathBuf};
use std::task::Poll;

use crate::devices::disk::{DIRECTORY_MODE, Follow, Rename, path};
pub use crate::devices::disk::{DiskConfig, DiskPatch, FileSystem, Loss, Metadata};
use crate::world::{self, World};
use names::find;

/// Runs `op` on the running node's disk. An operation of a crashed node has no effect and never completes.
async fn on_disk<R>(op: impl FnOnce(&mut World) -> R) -> R {
    let mut op = Some(op);
    let result = std::future::poll_fn(|_| {
        world::with(|world| {
            if !world.kernel.current.alive {
                return Poll::Pending;
            }
            let op = op.take().expect("polled after completion");
            Poll::Ready(op(world))
        })
    })
    .await;
    if !world::announce_disk_change() {
        // A program would otherwise go on, with mappings of files that the crash has changed.
        std::future::pending::<()>().await;
    }
    result
}

/// Reads a whole file.
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let file = File::open(path).await?;
    let mut bytes = vec![0; file.metadata().await?.len() as usize];
    let n = file.read_at(&mut bytes, 0).await?;
    bytes.truncate(n);
    Ok(bytes)
}

/// Creates or truncates a file, and writes these bytes. Nothing is synced, and a crash may leave any part: to replace a
/// file atomically, write another one, sync it, and [`rename`] it.
pub async fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    File::create(path).await?.write_all_at(contents.as_ref(), 0).await
}

/// The metadata of a file or directory.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    names::stat(path, Follow::Always).await
}

/// As [`metadata`], but of a symbolic link itself if the path ends in one.
pub async fn symlink_metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    names::stat(path, Follow::BeforeSlash).await
}

/// Whether a file or a directory exists at that path.
///
/// # Errors
///
/// The errors of path resolution: `NotADirectory` if the path leads through a file.
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match metadata(path).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Renames a file or a directory, replacing an existing file or empty directory. The rename is atomic in a crash, and
/// durable after a [`sync_dir`] of the old directory. Until then a file that moves between directories may keep both
/// names.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    names::rename(&find(from, Follow::Never).await?, &find(to, Follow::Never).await?, Rename::Replace).await
}

/// Gives a file one more name. That is durable after a [`sync_dir`] of its directory. Until then a crash may lose it,
/// even if it keeps a later removal of the original name.
///
/// # Errors
///
/// Those of link(2): `AlreadyExists` if `link` exists, `PermissionDenied` for a directory.
pub async fn hard_link(original: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    let original = find(original, Follow::BeforeSlash).await?;
    original.found()?;
    names::link(&original, &find(link, Follow::Never).await?).await
}

/// Creates a symbolic link to `target`, which need not exist. A relative target begins at the directory of the link.
/// The link is durable after a [`sync_dir`] of that directory, and a crash leaves all or nothing of it.
///
/// ```
/// use seedbed::{fs, simulate};
///
/// let run = simulate(1, |sim| {
///     sim.node("a", || async {
///         fs::write("manifest-7", "levels").await.unwrap();
///         fs::symlink("manifest-7", "current").await.unwrap();
///         assert_eq!(fs::read("current").await.unwrap(), b"levels");
///     });
///     sim.run_until_idle();
/// });
/// assert_eq!(run.unwrap().failures, []);
/// ```
pub async fn symlink(target: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    names::symlink(path::text(&target)?, &find(link, Follow::Never).await?).await
}

/// The target of a symbolic link. Fails with `InvalidInput` if the path names anything else.
pub async fn read_link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    find(path, Follow::BeforeSlash).await?.read_link().map(PathBuf::from)
}

/// Unlinks a file. Durable after a [`sync_dir`] of its directory. Open handles stay valid.
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    names::unlink(&find(path, Follow::Never).await?).await
}

/// Creates a directory. Its entry is durable after a [`sync_dir`] of its parent.
pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    names::mkdir(&find(path, Follow::Never).await?, DIRECTORY_MODE).await
}

/// Creates a directory and its missing ancestors. Each entry is durable after a [`sync_dir`] of its parent.
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let (path, caller) = (path::text(&path)?, on_disk(names::root).await);
    names::change("create_dir_all", path, "", |disk| disk.create_dir_all(path, caller)).await
}

/// Removes an empty directory.
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    names::rmdir(&find(path, Follow::Never).await?).await
}

/// The names in a directory. Their order is drawn from the seed, as that of a real file system is one of hashes: sort
/// them if it matters. Two names of one directory keep their order for the whole run.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<String>> {
    let dir = find(path, Follow::Always).await?.directory()?;
    on_disk(|world| {
        let disk = world.disk();
        let names = disk.namespace().entries(dir).map(|(name, _)| name).filter(|name| !matches!(*name, "." | ".."));
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort_unstable_by_key(|name| disk.rank(dir, name));
        Ok(names)
    })
    .await
}

/// An fsync of a directory: makes all earlier creations, renames and removals in it durable. A file that moved out
/// of it is then durable in its new directory. The directory's own entry belongs to its parent.
///
/// # Errors
///
/// EIO if the device fails. Nothing is guaranteed to be durable then, and a retry may succeed.
pub async fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let at = find(path, Follow::Always).await?;
    names::sync_dir(Some(at.directory()?), &at.path).await
}
