//! A copy of a node's disk, which other runs can begin with.

use std::io;

use seedbed_core::api::fs;
use seedbed_core::devices::disk::{Caller, Follow, ROOT};
use seedbed_core::world::{self, host::HostFiles};

/// A copy of the files, directories and symbolic links on a node's disk, with their modes and modification times. Use
/// it to perform an expensive setup step, such as `initdb`, only once in a separate simulation, and to start other runs
/// from the result.
///
/// A file with several hard links becomes several files, holes are filled with zeros, and FIFOs and sockets are
/// omitted.
///
/// ```
/// use std::time::Duration;
/// use seedbed::{fs, program::DiskImage, simulate};
///
/// let second = Duration::from_secs(1);
/// let prepare = || async { fs::write("settings", "fast").await.and(DiskImage::capture().await) };
/// let image = simulate(0, |sim| sim.wait(sim.client("a", prepare()), second))?.value??;
/// let read = || async move { image.restore().await.and(fs::read("settings").await) };
/// assert_eq!(simulate(7, |sim| sim.wait(sim.client("b", read()), second))?.value??, b"fast");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct DiskImage {
    /// Each directory comes before its entries.
    entries: Vec<Entry>,
    /// What the programs that have prepared the disk have used of the host.
    host_files: HostFiles,
}

struct Entry {
    path: String,
    mode: u32,
    modified: i64,
    contents: Contents,
}

enum Contents {
    Directory,
    File(Vec<u8>),
    Link(std::path::PathBuf),
}

impl DiskImage {
    /// Captures the disk of the current node, including its unsynced data.
    ///
    /// # Errors
    ///
    /// Fails if a read fails.
    pub async fn capture() -> io::Result<DiskImage> {
        let (mut entries, mut directories) = (Vec::new(), vec![String::new()]);
        while let Some(directory) = directories.pop() {
            for name in fs::read_dir(format!("{directory}/")).await? {
                let path = format!("{directory}/{name}");
                let metadata = fs::symlink_metadata(&path).await?;
                let contents = if metadata.is_dir() {
                    directories.push(path.clone());
                    Contents::Directory
                } else if metadata.is_file() {
                    Contents::File(fs::read(&path).await?)
                } else if metadata.is_symlink() {
                    Contents::Link(fs::read_link(&path).await?)
                } else {
                    continue;
                };
                let (mode, modified) = (metadata.attributes.mode & 0o7777, metadata.attributes.mtime);
                entries.push(Entry { path, mode, modified, contents });
            }
        }
        Ok(DiskImage { entries, host_files: world::with(|world| std::mem::take(&mut world.host.files)) })
    }

    /// Writes the image to the current node's disk, which should be empty. Files and directories are durable
    /// immediately, and symbolic links become durable after a sync. From then on, the run depends on the host files
    /// that were used to create the image.
    ///
    /// # Errors
    ///
    /// Fails if the disk is too small, or if one of the image's paths already exists on it.
    pub async fn restore(&self) -> io::Result<()> {
        world::with(|world| world.host.files.include(&self.host_files));
        for Entry { path, mode, modified, contents } in &self.entries {
            let caller = Caller { now: *modified, is_unprivileged: false };
            let at = world::with(|world| world.disk().namespace().walk(ROOT, path, Follow::Never, caller))?;
            let at = at.complete()?;
            let is_new = at.entry()?.is_none()
                && match contents {
                    Contents::Directory => world::with(|world| world.disk().provide_directory(&at, *mode, *modified)),
                    Contents::File(bytes) => {
                        world::with(|world| world.disk().provide_file(&at, bytes, *mode, *modified)).map(|_| true)?
                    }
                    Contents::Link(target) => fs::symlink(target, path).await.map(|()| true)?,
                };
            if !is_new {
                return Err(io::Error::from_raw_os_error(libc::EEXIST));
            }
        }
        Ok(())
    }
}
