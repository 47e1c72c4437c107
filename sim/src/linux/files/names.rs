//! The calls that open, create, remove and move names.

use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_FOLLOW, AT_SYMLINK_NOFOLLOW, R_OK};
use libc::{O_ACCMODE, O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_PATH, O_RDONLY, O_TMPFILE, O_TRUNC, O_WRONLY};

use super::paths::{OWN_EXECUTABLE, Target, descriptor_in};
use super::{Directory, Regular};
use crate::api::fs::{OpenOptions, names};
use crate::devices::disk::{Dentry, Follow, Rename};
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// The kernel's value, which it adds to the flags of each file. In the C library it is 0.
const O_LARGEFILE: i32 = 0o100_000;

impl Thread {
    pub(crate) async fn openat(&self, at: i32, address: usize, flags: i32, mode: u32) -> Result {
        let flags = match flags & O_PATH {
            0 => flags | O_LARGEFILE,
            _ => flags & (O_PATH | O_DIRECTORY | O_NOFOLLOW | libc::O_CLOEXEC),
        };
        let has = |flag| flags & flag == flag;
        require(!has(O_CREAT | O_DIRECTORY) && (!has(O_TMPFILE) || flags & O_ACCMODE != O_RDONLY), EINVAL)?;
        let options = OpenOptions::new().read(flags & O_ACCMODE != O_WRONLY && !has(O_PATH));
        let options = options.write(flags & O_ACCMODE != O_RDONLY).truncate(has(O_TRUNC));
        let options = options.create(has(O_CREAT)).create_new(has(O_CREAT | O_EXCL));
        let (follow, mode) = (options.follow(!has(O_NOFOLLOW)), mode & 0o7777 & !self.process.umask.get());
        let writes = flags & O_ACCMODE != O_RDONLY || has(O_TRUNC);
        let object = match self.resolve(at, address, follow) {
            Ok(Target::Disk(at)) if has(O_TMPFILE) => {
                Object::Regular(Regular { file: options.open_unnamed(&at, mode, !has(O_EXCL)).await? })
            }
            Ok(Target::Disk(at)) if has(O_DIRECTORY) || !has(O_CREAT) && at.directory().is_ok() => {
                let directory = Directory::on_disk(at.directory()?);
                require(!writes, EISDIR)?;
                at.caller.may(if has(O_PATH) { 0 } else { R_OK }, directory.metadata().attributes)?;
                Object::Directory(directory)
            }
            Ok(Target::Disk(at)) => Object::Regular(Regular { file: options.open_at(&at, mode).await? }),
            Ok(_) if has(O_CREAT | O_EXCL) => return Err(EEXIST),
            Ok(Target::Mounted(..)) if writes => return Err(if has(O_TMPFILE) { EROFS } else { EISDIR }),
            Ok(Target::Mounted(real, path)) => Object::Directory(Directory::mounted(real, path)),
            Ok(_) if has(O_DIRECTORY) => return Err(ENOTDIR),
            Ok(Target::Device(device)) => Object::Stream(Box::new(device)),
            Ok(Target::ReadOnly(_)) if writes => return Err(EROFS),
            Ok(Target::ReadOnly(file)) => Object::ReadOnly(file),
            Err(ENOENT) if has(O_CREAT) => return self.changeable(at, address, follow, EROFS).and(Err(ENOENT)),
            Err(error) => return Err(error),
        };
        self.install(object, flags)
    }

    pub(crate) fn readlinkat(&self, at: i32, address: usize, into: usize, size: i32) -> Result {
        require(size > 0, EINVAL)?;
        let path = self.path(address)?;
        let own = (path == OWN_EXECUTABLE).then_some(&self.process.program);
        let target = match (own, descriptor_in(&path)) {
            // It looks for libraries beside the executable.
            (Some(program), _) if self.is_in_linker() => program.path.to_string_lossy().into_owned(),
            (Some(program), _) => format!("/bin/{}", program.name),
            (None, Some(number)) => format!("/{}", self.current_path(number)?),
            (None, None) => match self.resolve(at, address, Follow::BeforeSlash)? {
                Target::Disk(dentry) => dentry.read_link()?.to_owned(),
                _ => return Err(EINVAL),
            },
        };
        let bytes = &target.as_bytes()[..target.len().min(size as usize)];
        Ok(self.memory.write_bytes(into, bytes).map(|()| bytes.len())?)
    }

    /// The target of `/proc/self/fd/N`, for a file or a directory on the disk.
    fn current_path(&self, number: i32) -> Result<String> {
        match &self.file(number).map_err(|_| ENOENT)?.object {
            Object::Regular(regular) => Ok(regular.file.current_path()),
            Object::Directory(directory) => directory.path(),
            Object::ReadOnly(_) | Object::Stream(_) => Err(ENOENT),
        }
    }

    fn new_name(&self, at: i32, address: usize) -> Result<Dentry> {
        self.changeable(at, address, Follow::Never, EEXIST)
    }

    pub(crate) async fn mkdirat(&self, at: i32, address: usize, mode: u32) -> Result {
        names::mkdir(&self.new_name(at, address)?, mode & 0o1777 & !self.process.umask.get()).await?;
        Ok(0)
    }

    pub(crate) async fn symlinkat(&self, target: usize, at: i32, address: usize) -> Result {
        names::symlink(&self.path(target)?, &self.new_name(at, address)?).await?;
        Ok(0)
    }

    /// Any caller may use `AT_EMPTY_PATH`, as since Linux 6.10.
    pub(crate) async fn linkat(&self, [from, to]: [(i32, usize); 2], flags: i32) -> Result {
        require(flags & !(AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) == 0, EINVAL)?;
        let flags = if flags & AT_SYMLINK_FOLLOW == 0 { flags | AT_SYMLINK_NOFOLLOW } else { flags };
        let original = self.existing(from.0, from.1, flags).map_err(|error| if error == EROFS { EXDEV } else { error });
        names::link(&original?.ok_or(EXDEV)?, &self.new_name(to.0, to.1)?).await?;
        Ok(0)
    }

    pub(crate) async fn unlinkat(&self, at: i32, address: usize, flags: i32) -> Result {
        require(flags & !libc::AT_REMOVEDIR == 0, EINVAL)?;
        let dentry = self.changeable(at, address, Follow::Never, EROFS)?;
        dentry.directory().into_iter().for_each(|dir| self.copy_entries(dir, 1));
        if flags == 0 { names::unlink(&dentry).await } else { names::rmdir(&dentry).await }?;
        Ok(0)
    }

    pub(crate) async fn renameat(&self, paths: [(i32, usize); 2], flags: u32) -> Result {
        let how = match flags {
            0 => Rename::Replace,
            libc::RENAME_NOREPLACE => Rename::NoReplace,
            libc::RENAME_EXCHANGE => Rename::Exchange,
            // As a file system without whiteouts.
            _ => return Err(EINVAL),
        };
        let [from, to] = paths.map(|(at, address)| self.changeable(at, address, Follow::Never, EROFS));
        let (from, to) = (from?, to?);
        [&from, &to].into_iter().flat_map(Dentry::directory).for_each(|dir| self.copy_entries(dir, usize::MAX));
        names::rename(&from, &to, how).await?;
        Ok(0)
    }

    pub(crate) async fn truncate(&self, address: usize, len: i64) -> Result {
        let len = u64::try_from(len).map_err(|_| EINVAL)?;
        let dentry = self.existing(AT_FDCWD, address, 0)?.ok_or(EINVAL)?;
        OpenOptions::new().write(true).open_at(&dentry, 0).await?.set_len(len).await?;
        Ok(0)
    }
}
