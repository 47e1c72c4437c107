//! A copy of a node's disk, which other runs can begin with.

use std::io;

use seedbed_core::api::fs;
use seedbed_core::devices::disk::{Caller, Follow, ROOT};
use seedbed_core::world::{self, machine::MachineFiles};

/// The files, directories and symbolic links of a node's disk, with their modes and modification times. It is for an
/// expensive preparation, such as `initdb`, that is done once in a simulation of its own.
///
/// A file with several names becomes several files, holes become zeros, and FIFOs and sockets are left out.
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
    machine_files: MachineFiles,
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
    /// Reads the disk of the running node, including its unsynced data.
    ///
    /// # Errors
    ///
    /// If a read fails.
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
        Ok(DiskImage { entries, machine_files: world::with(|world| std::mem::take(&mut world.machine.files)) })
    }

    /// Writes the image to the empty disk of the running node. Files and directories are durable at once, and symbolic
    /// links after a sync. The run now depends on the files of the host from which the image was made.
    ///
    /// # Errors
    ///
    /// If the disk is too small, or has one of the names already.
    pub async fn restore(&self) -> io::Result<()> {
        world::with(|world| world.machine.files.include(&self.machine_files));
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
