//! Files in the node's data directory. The simulator's module of the same name documents each item.
//!
//! The API promises that a cancelled write has no effect, and that only reads, writes and syncs let other tasks run.
//! `tokio::fs` would break both promises, so every call except a sync is made on the node's own thread. If such a call
//! blocks, the whole node pauses.

#![allow(missing_docs, reason = "the simulator's module documents the items")]

pub use std::fs::Metadata;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use tokio::task::yield_now;

use super::{RESERVED_PREFIX, world};

/// The most syncs that run at the same time.
pub(super) const SYNC_THREADS: usize = 16;

/// Maps a path on the node's disk to a path on the host. As at the root of a real disk, `..` leads no higher.
fn on_host(path: impl AsRef<Path>) -> PathBuf {
    let mut inside = PathBuf::new();
    for component in path.as_ref().components() {
        match component {
            Component::Normal(name) => inside.push(name),
            Component::ParentDir => _ = inside.pop(),
            Component::CurDir | Component::RootDir | Component::Prefix(_) => {}
        }
    }
    world::with(|world| world.files.join(inside))
}

pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path).await?.read_into(&mut bytes, usize::MAX, 0).await?;
    Ok(bytes)
}

pub async fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    File::create(path).await?.write_all_at(contents.as_ref(), 0).await
}

pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    on_host(path).metadata()
}

pub async fn symlink_metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    on_host(path).symlink_metadata()
}

pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    on_host(path).try_exists()
}

pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    std::fs::rename(on_host(from), on_host(to))
}

pub async fn hard_link(original: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    std::fs::hard_link(on_host(original), on_host(link))
}

pub async fn symlink(target: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    let target = target.as_ref();
    let target = if target.is_absolute() { on_host(target) } else { target.to_owned() };
    std::os::unix::fs::symlink(target, on_host(link))
}

pub async fn read_link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    let target = on_host(path).read_link()?;
    Ok(target.strip_prefix(on_host("")).map_or_else(|_| target.clone(), |inside| Path::new("/").join(inside)))
}

pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    std::fs::remove_file(on_host(path))
}

pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    std::fs::create_dir(on_host(path))
}

pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    std::fs::create_dir_all(on_host(path))
}

pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    std::fs::remove_dir(on_host(path))
}

pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<String>> {
    let directory = on_host(path);
    let names = directory.read_dir()?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<String> = names.collect::<io::Result<_>>()?;
    if directory == on_host("") {
        names.retain(|name| !name.starts_with(RESERVED_PREFIX));
    }
    Ok(names)
}

pub async fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    // The last component makes the call fail for anything but a directory.
    File(Arc::new(std::fs::File::open(on_host(path).join("."))?)).sync_all().await
}

#[derive(Clone, Copy, Debug, Default)]
pub struct OpenOptions {
    read: bool,
    write: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
}

impl OpenOptions {
    pub fn new() -> OpenOptions {
        OpenOptions::default()
    }

    pub fn read(self, read: bool) -> Self {
        OpenOptions { read, ..self }
    }

    pub fn write(self, write: bool) -> Self {
        OpenOptions { write, ..self }
    }

    pub fn truncate(self, truncate: bool) -> Self {
        OpenOptions { truncate, ..self }
    }

    pub fn create(self, create: bool) -> Self {
        OpenOptions { create, ..self }
    }

    pub fn create_new(self, create_new: bool) -> Self {
        OpenOptions { create_new, ..self }
    }

    pub async fn open(self, path: impl AsRef<Path>) -> io::Result<File> {
        let mut options = std::fs::OpenOptions::new();
        options.read(self.read).write(self.write).truncate(self.truncate).create(self.create);
        let file = options.create_new(self.create_new).open(on_host(path))?;
        if file.metadata()?.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        Ok(File(Arc::new(file)))
    }
}

#[derive(Clone, Debug)]
pub struct File(Arc<std::fs::File>);

impl File {
    pub async fn open(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().read(true).open(path).await
    }

    pub async fn create(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().write(true).create(true).truncate(true).open(path).await
    }

    pub async fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        yield_now().await;
        let len = self.readable(buf.len(), offset)?;
        self.0.read_exact_at(&mut buf[..len], offset)?;
        Ok(len)
    }

    pub async fn read_into(&self, buf: &mut Vec<u8>, limit: usize, offset: u64) -> io::Result<usize> {
        yield_now().await;
        let before = buf.len();
        let len = self.readable(limit, offset)?;
        buf.resize(before + len, 0);
        self.0.read_exact_at(&mut buf[before..], offset).inspect_err(|_| buf.truncate(before))?;
        Ok(len)
    }

    /// How many of `limit` bytes from an offset on are in the file.
    fn readable(&self, limit: usize, offset: u64) -> io::Result<usize> {
        Ok(self.0.metadata()?.len().saturating_sub(offset).min(limit as u64) as usize)
    }

    pub async fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        yield_now().await;
        self.0.read_exact_at(buf, offset)
    }

    pub async fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        yield_now().await;
        self.0.write_at(data, offset)
    }

    pub async fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        yield_now().await;
        self.0.write_all_at(data, offset)
    }

    pub async fn append(&self, data: &[u8]) -> io::Result<u64> {
        yield_now().await;
        let end = self.0.metadata()?.len();
        self.0.write_all_at(data, end)?;
        Ok(end)
    }

    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    pub async fn metadata(&self) -> io::Result<Metadata> {
        self.0.metadata()
    }

    pub async fn sync_data(&self) -> io::Result<()> {
        self.sync(std::fs::File::sync_data).await
    }

    pub async fn sync_all(&self) -> io::Result<()> {
        self.sync(std::fs::File::sync_all).await
    }

    /// On macOS, std makes both kinds of sync with `F_FULLFSYNC`, which also flushes the drive's cache.
    async fn sync(&self, sync: fn(&std::fs::File) -> io::Result<()>) -> io::Result<()> {
        let file = self.0.clone();
        tokio::task::spawn_blocking(move || sync(&file)).await?
    }
}
