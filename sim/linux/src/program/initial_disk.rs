//! A copy of a node's disk, which other runs can begin with.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use seedbed_core::api::fs;
use seedbed_core::devices::disk::{Attributes, Caller, Disk, Follow, ROOT};
use seedbed_core::programs::HostFiles;
use seedbed_core::world;

use crate::host::files::to_text;

/// A copy of the files, directories and symbolic links on a node's disk, with their modes, owners and modification
/// times. Use it to perform an expensive setup step, such as `initdb`, only once in a separate simulation, and to start
/// other runs from the result.
///
/// Hard links, FIFOs and sockets are kept. Holes are filled with zeros.
///
/// ```
/// use std::time::Duration;
/// use seedbed::{fs, simulate};
/// use seedbed_programs::program::InitialDisk;
///
/// let second = Duration::from_secs(1);
///
/// // One simulation writes a file, and captures its disk.
/// let prepare = || async { fs::write("settings", "fast").await.and(InitialDisk::capture().await) };
/// let disk = simulate(0, |sim| sim.wait(sim.client("a", prepare()), second))?.value??;
///
/// // Another simulation begins with that disk, and finds the file.
/// let read = || async move { disk.restore().await.and(fs::read("settings").await) };
/// assert_eq!(simulate(7, |sim| sim.wait(sim.client("b", read()), second))?.value??, b"fast");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct InitialDisk {
    /// Each directory comes before its entries.
    entries: Vec<Entry>,
    /// The paths of the host's files that programs have removed from their view, and that must stay hidden.
    whiteouts: BTreeSet<String>,
    /// The files of the host that were used to prepare the disk.
    host_files: HostFiles,
}

struct Entry {
    path: String,
    attributes: Attributes,
    contents: Contents,
}

enum Contents {
    Directory,
    File(Vec<u8>),
    /// A further name of the file at this path.
    HardLink(String),
    /// A symbolic link with its target.
    Symlink(String),
    /// The mode in the attributes says which of the two it is.
    FifoOrSocket,
}

impl InitialDisk {
    /// Captures the disk of the current node, including its unsynced data.
    ///
    /// # Errors
    ///
    /// Fails if a read fails.
    pub async fn capture() -> io::Result<InitialDisk> {
        let mut entries = Vec::new();
        let mut directories = vec![String::new()];
        // The first path that was found for each inode. Any further path is a hard link.
        let mut first_names = BTreeMap::new();
        while let Some(directory) = directories.pop() {
            for name in fs::read_dir(format!("{directory}/")).await? {
                let path = format!("{directory}/{name}");
                let metadata = fs::symlink_metadata(&path).await?;
                let contents = if metadata.is_dir() {
                    directories.push(path.clone());
                    Contents::Directory
                } else if let Some(first) = first_names.get(&metadata.inode) {
                    Contents::HardLink(String::clone(first))
                } else if metadata.is_file() {
                    Contents::File(fs::read(&path).await?)
                } else if metadata.is_symlink() {
                    let target = fs::read_link(&path).await?;
                    Contents::Symlink(to_text(&target))
                } else {
                    Contents::FifoOrSocket
                };
                first_names.entry(metadata.inode).or_insert_with(|| path.clone());

                let Attributes { mode, owner, mtime, .. } = metadata.attributes;
                let attributes = Attributes { owner, ..Attributes::new(mode, mtime) };
                entries.push(Entry { path, attributes, contents });
            }
        }

        world::with(|world| {
            let whiteouts = world.disk().whiteouts.clone();
            let host_files = std::mem::take(&mut world.host.files);
            Ok(InitialDisk { entries, whiteouts, host_files })
        })
    }

    /// Writes the copy to the current node's disk, which should be empty. Everything is durable immediately. From then
    /// on, the run depends on the host files that were used to prepare the disk.
    ///
    /// # Errors
    ///
    /// Fails if the disk is too small, or if one of the copy's paths already exists on it.
    pub async fn restore(&self) -> io::Result<()> {
        world::with(|world| {
            world.host.files.include(&self.host_files);
            world.disk().whiteouts.extend(self.whiteouts.iter().cloned());
            self.entries.iter().try_for_each(|entry| entry.restore(world.disk()))
        })
    }
}

impl Entry {
    fn restore(&self, disk: &mut Disk) -> io::Result<()> {
        let Entry { path, attributes, contents } = self;
        let find = |path| disk.namespace().walk(ROOT, path, Follow::Never, Caller::default())?.complete();
        let exists = || io::Error::from_raw_os_error(libc::EEXIST);
        let at = find(path)?;
        if at.entry()?.is_some() {
            return Err(exists());
        }
        match contents {
            Contents::Directory => {
                let is_created = disk.provide_directory(&at, *attributes, None);
                if is_created { Ok(()) } else { Err(exists()) }
            }
            Contents::File(bytes) => disk.provide_file(&at, bytes, *attributes).map(drop),
            Contents::HardLink(first) => disk.provide_link(&find(first)?, &at),
            Contents::Symlink(target) => {
                disk.provide_special(&at, Some(target.as_str()), *attributes);
                Ok(())
            }
            Contents::FifoOrSocket => {
                disk.provide_special(&at, None, *attributes);
                Ok(())
            }
        }
    }
}
