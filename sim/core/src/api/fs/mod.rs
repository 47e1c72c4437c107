//! Files on a simulated disk, with an interface modelled on `tokio::fs` and positioned I/O.
//!
//! Writes go to the page cache, where later reads see them. Only synced data is guaranteed to survive a crash.
//! [`File::sync_all`] (fsync) makes a file's contents and length durable, but not its directory entry. Creations,
//! renames and removals become durable after [`sync_dir`], which is an fsync of the directory.
//!
//! Any part of the unsynced data may also survive a crash, so writes can be torn and reordered. Each 512-byte sector
//! may hold any version written since the last sync, and a new length or a rename may survive without the file's data.
//! The seed determines the outcome. Real file systems differ in which outcomes they allow. By default the disk allows
//! all of them, and [`DiskConfig::model`] restricts it to the behaviour of one file system.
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
//! Operations fail as they do on a real file system, with an [`io::Error`] that carries an `errno` value. The following
//! table compares this module with tokio.
//!
//! | tokio 1.54 | Seedbed |
//! |---|---|
//! | `read`, `write`, `metadata`, `try_exists`, `rename`, `remove_file`, `create_dir`, `create_dir_all`, `remove_dir` | the same |
//! | `hard_link`, `symlink`, `read_link`, `symlink_metadata` | the same |
//! | `File::open`, `create`, `set_len`, `metadata`; `OpenOptions`, including contradictory options | the same |
//! | a `File` has a position, for `AsyncRead`, `AsyncWrite` and `AsyncSeek` | each call takes an offset: [`File::read_at`], [`File::write_at`], [`File::append`] |
//! | writes are buffered, and an error is reported by the next call or by `flush` | a write returns its own error, and there is no `flush` |
//! | a cancelled write may still take effect | a cancelled write has no effect |
//! | `sync_all` or `sync_data` on an open directory | use [`sync_dir`], because directories cannot be opened |
//! | `read_dir` returns entries in an unspecified order | it returns all names, in an order drawn from the seed |
//! | `try_clone` | `clone` |
//! | `read_to_string`, `copy`, `remove_dir_all`, `canonicalize`; permissions, times | not available; a program can use all of `std::fs` |
//!
//! Paths are `/`-separated and relative to the node's own disk. The directory `""` is the disk's root and always
//! exists. Paths that are not UTF-8 are not supported (`InvalidInput`).

mod crash_state;
mod failed;
mod file;
#[doc(hidden)]
pub mod names;
mod open;
mod request;

pub use crash_state::{
    CrashState, crash_state, crash_states, damaged, damaged_disk, damaged_file, durable_bytes, survives,
};
pub use failed::{aborted, evictions, failed_operations, failed_syncs};
pub use file::File;
pub use open::OpenOptions;

use std::io;
use std::path::{Path, PathBuf};
use std::task::Poll;

use crate::devices::disk::{DIRECTORY_MODE, Follow, Rename, path};
pub use crate::devices::disk::{DiskConfig, DiskPatch, FileSystem, Loss, Metadata};
use crate::world::{self, World};
use check::sort;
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

/// Creates or truncates a file, and writes `contents` to it. The file is not synced, so a crash may leave any part of
/// the data. To replace a file atomically, write a temporary file, sync it, and [`rename`] it.
pub async fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    File::create(path).await?.write_all_at(contents.as_ref(), 0).await
}

/// Returns the metadata of a file or directory.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    names::stat(path, Follow::Always).await
}

/// Like [`metadata`], but does not follow a symbolic link at the end of the path.
pub async fn symlink_metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    names::stat(path, Follow::BeforeSlash).await
}

/// Returns whether a file or directory exists at the path.
///
/// # Errors
///
/// Fails if the path cannot be resolved, for example with `NotADirectory` if it leads through a file.
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match metadata(path).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Renames a file or directory, replacing an existing file or empty directory at `to`.
///
/// The rename is atomic with respect to crashes, and becomes durable after a [`sync_dir`] of the old directory. If a
/// file moves between directories, a crash before that sync may leave it with both names.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    names::rename(&find(from, Follow::Never).await?, &find(to, Follow::Never).await?, Rename::Replace).await
}

/// Creates a hard link to a file. The link becomes durable after a [`sync_dir`] of its directory. Until then, a crash
/// may lose the link, even if a later removal of the original name survives.
///
/// # Errors
///
/// Fails like link(2): with `AlreadyExists` if `link` exists, and with `PermissionDenied` if `original` is a directory.
pub async fn hard_link(original: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    let original = find(original, Follow::BeforeSlash).await?;
    original.found()?;
    names::link(&original, &find(link, Follow::Never).await?).await
}

/// Creates a symbolic link to `target`, which need not exist. A relative target is resolved from the directory that
/// contains the link. The link becomes durable after a [`sync_dir`] of that directory, and a crash never leaves a
/// partial link.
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

/// Returns the target of a symbolic link. Fails with `InvalidInput` if the path is not a symbolic link.
pub async fn read_link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    find(path, Follow::BeforeSlash).await?.read_link().map(PathBuf::from)
}

/// Unlinks a file. The removal becomes durable after a [`sync_dir`] of the file's directory. Open handles remain valid.
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    names::unlink(&find(path, Follow::Never).await?).await
}

/// Creates a directory. Its entry is durable after a [`sync_dir`] of its parent.
pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    names::mkdir(&find(path, Follow::Never).await?, DIRECTORY_MODE).await
}

/// Creates a directory and its missing ancestors. Each entry is durable after a [`sync_dir`] of its parent.
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path::text(&path)?;
    if !try_exists(path).await.unwrap_or(true) {
        request::journal(path).await;
    }
    let caller = on_disk(names::root).await;
    names::change("create_dir_all", path, "", |disk| disk.create_dir_all(path, &caller)).await
}

/// Removes an empty directory.
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    names::rmdir(&find(path, Follow::Never).await?).await
}

/// Returns the names in a directory.
///
/// Real file systems list names in hash order, so the order here is drawn from the seed. Sort the names if their order
/// matters. Any two names in a directory keep their relative order for the whole run.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<String>> {
    let dir = find(path, Follow::Always).await?.directory()?;
    on_disk(|world| {
        let disk = world.disk();
        let names = disk.namespace().entries(dir).map(|(name, _)| name).filter(|name| !matches!(*name, "." | ".."));
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        sort::by_key(&mut names, |name| disk.rank(dir, name));
        Ok(names)
    })
    .await
}

/// Syncs a directory, which makes all earlier creations, renames and removals in it durable. A file that was moved out
/// of the directory is then durable in its new directory. To make the directory's own entry durable, sync its parent.
///
/// # Errors
///
/// Returns EIO if the device fails. In that case nothing is guaranteed to be durable, but a retry may succeed.
pub async fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let at = find(path, Follow::Always).await?;
    names::sync_dir(Some(at.directory()?), &at.path).await
}
