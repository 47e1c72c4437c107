//! stat(2), statfs(2) and access(2), and the calls that change the mode, the owner and the times of a file.

use libc::{
    AT_EMPTY_PATH, AT_NO_AUTOMOUNT, AT_SYMLINK_NOFOLLOW, S_IFMT, S_ISGID, S_ISUID, S_IXGRP, UTIME_NOW, UTIME_OMIT, W_OK,
};
use seedbed_core::api::fs::{Metadata, names};
use seedbed_core::devices::disk::{Attributes, Owner};

use super::credentials::optional_id;
use crate::abi::capability::{CAP_CHOWN, CAP_FOWNER, CAP_FSETID};
use crate::abi::errno::*;
use crate::abi::stat::{BLOCK, SECOND, Stat, Statfs, Statx};
use crate::abi::time::{Timespec, Timeval};
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::fd::file_systems::FileSystem;
use crate::fd::tmpfs::{MemoryFile, Tmpfs};
use crate::paths::copy_up::writable;
use crate::paths::{PathArg, Resolved, of_descriptor};
use crate::process::Thread;

/// The flags that say which file a path names.
const LOOKUP_FLAGS: i32 = AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH;

/// The metadata of the file that a path and the flags of fstatat(2) select.
async fn status(thread: &Thread, name: PathArg, flags: i32) -> Result<Metadata> {
    require(flags & !(LOOKUP_FLAGS | AT_NO_AUTOMOUNT | libc::AT_STATX_SYNC_TYPE) == 0, EINVAL)?;
    // With an empty path the call is fstat(2). That asks the open file, which fails if its disk has failed.
    if name.at != Fd::CWD && flags & AT_EMPTY_PATH != 0 && (name.path.is_null() || thread.read(name.path)? == 0) {
        return thread.file(name.at)?.metadata().await;
    }
    name.existing(thread, flags)?.metadata().await
}

pub(super) async fn fstatat(thread: &Thread, name: PathArg, into: Ptr<Stat>, flags: i32) -> Result<()> {
    let metadata = status(thread, name, flags).await?;
    thread.write(into, Stat::new(&metadata, &thread.caller()))
}

pub(super) async fn statx(thread: &Thread, name: PathArg, flags: i32, into: Ptr<Statx>) -> Result<()> {
    let metadata = status(thread, name, flags).await?;
    thread.write(into, Statx::new(&metadata, &thread.caller()))
}

pub(super) async fn fstat(thread: &Thread, fd: Fd, into: Ptr<Stat>) -> Result<()> {
    let metadata = thread.file(fd)?.metadata().await?;
    thread.write(into, Stat::new(&metadata, &thread.caller()))
}

pub(super) async fn faccessat(thread: &Thread, name: PathArg, wanted: i32, flags: i32) -> Result<()> {
    require(wanted & !0o7 == 0 && flags & !(LOOKUP_FLAGS | libc::AT_EACCESS) == 0, EINVAL)?;

    // Without `AT_EACCESS`, the lookup and the check use the real ids. The thread gets its own credentials back before
    // an error is returned.
    let own = thread.credentials().clone();
    if flags & libc::AT_EACCESS == 0 {
        thread.set_credentials(own.of_real_user());
    }
    let file = name.existing(thread, flags);
    let caller = thread.caller();
    thread.set_credentials(own);

    let file = file?;
    caller.may(wanted, file.metadata().await?.attributes)?;
    require(wanted & W_OK == 0 || !file.is_mounted(thread), EROFS)
}

/// The file that a call such as fchmod(2) acts on. A descriptor with `O_PATH` fails with `EBADF`.
pub(super) fn open_file(thread: &Thread, fd: Fd) -> Result<Resolved> {
    thread.open_file(fd)?;
    of_descriptor(thread, fd)
}

/// The file that a call such as fchownat(2) acts on, given its path and its `AT_` flags.
pub(super) fn named_file(thread: &Thread, name: PathArg, flags: i32) -> Result<Resolved> {
    require(flags & !LOOKUP_FLAGS == 0, EINVAL)?;
    name.existing(thread, flags)
}

/// Changes the attributes of a file. For a pipe, a socket or a device the call succeeds, but nothing is stored.
/// `op` names the operation for the disk, and `new` computes the new attributes from the old ones.
async fn change_attributes(
    thread: &Thread,
    file: Resolved,
    op: &'static str,
    new: &dyn Fn(Attributes) -> Attributes,
) -> Result<()> {
    let in_memory = |file: &MemoryFile| {
        file.attributes.set(Attributes { ctime: thread.caller().now, ..new(file.attributes.get()) })
    };
    // `writable` first copies a file of the host's software to the disk. A file that it does not copy is read-only.
    match writable(thread, file)? {
        Resolved::Disk(dentry) => names::set_attributes(op, &dentry, new).await?,
        Resolved::SharedMemory(name) => in_memory(&*Tmpfs::of_node().get(&name)?),
        Resolved::Open(open) => {
            if let Object::Memory(file) = &open.object {
                in_memory(file);
            }
        }
        // On Linux the devices belong to root.
        Resolved::Device(_) => require(thread.is_capable(CAP_FOWNER), EPERM)?,
        Resolved::File(_) | Resolved::Directory(_) | Resolved::Link { .. } => return Err(EROFS),
    }
    Ok(())
}

/// Whether a file of this group keeps its set-group-ID bit when the thread changes its mode.
fn may_set_group_id(thread: &Thread, group: u32) -> bool {
    thread.caller().is_in_group(group) || thread.is_capable(CAP_FSETID)
}

pub(super) async fn chmod(thread: &Thread, file: Resolved, mut mode: u32) -> Result<()> {
    let metadata = file.metadata().await?;
    let caller = thread.caller();
    // The mode of a symbolic link cannot be changed.
    require(!metadata.is_symlink(), EOPNOTSUPP)?;
    require(caller.acts_as_owner(metadata.attributes), EPERM)?;
    if !may_set_group_id(thread, caller.owner_of(metadata.attributes).group) {
        mode &= !S_ISGID;
    }
    let set = |old: Attributes| Attributes { mode: (old.mode & S_IFMT) | (mode & 0o7777), ..old };
    change_attributes(thread, file, "chmod", &set).await
}

/// chown(2). Without `CAP_CHOWN`, the owner of a file can only give it to one of its own groups.
pub(super) async fn chown(thread: &Thread, file: Resolved, user: i32, group: i32) -> Result<()> {
    let metadata = file.metadata().await?;
    let caller = thread.caller();
    let old = caller.owner_of(metadata.attributes);
    let new = Owner { user: optional_id(user).unwrap_or(old.user), group: optional_id(group).unwrap_or(old.group) };

    let changes_nothing = user == -1 && group == -1;
    let stays_with_caller = old.user == caller.ids.user && new.user == caller.ids.user;
    let may_have_group = new.group == old.group || caller.is_in_group(new.group);
    require(changes_nothing || (stays_with_caller && may_have_group) || thread.is_capable(CAP_CHOWN), EPERM)?;
    // A program that was given no user stores no owners.
    if caller.is_anonymous {
        return Ok(());
    }

    // Linux clears the set-user-ID bit of a file. The set-group-ID bit can stay if the group may not execute the file.
    let mut mode = metadata.attributes.mode;
    if !metadata.is_dir() {
        let keeps_group_bit = mode & S_IXGRP == 0 && may_set_group_id(thread, old.group);
        mode &= if keeps_group_bit { !S_ISUID } else { !(S_ISUID | S_ISGID) };
    }
    // Clearing a bit changes the mode, which only the owner may do.
    require(mode == metadata.attributes.mode || caller.acts_as_owner(metadata.attributes), EPERM)?;
    change_attributes(thread, file, "chown", &|old| Attributes { mode, owner: Some(new), ..old }).await
}

/// utimensat(2). With a null path it acts on the descriptor, as futimens(3) does. Without `times` it sets both times to
/// the present.
pub(super) async fn utimensat(thread: &Thread, name: PathArg, times: Option<[Timespec; 2]>, flags: i32) -> Result<()> {
    let times = times.unwrap_or([Timespec { seconds: 0, nanos: UTIME_NOW }; 2]);
    // With nothing to change, Linux succeeds without even looking up the file.
    if times.iter().all(|time| time.nanos == UTIME_OMIT) {
        return Ok(());
    }
    let file = if name.path.is_null() && name.at != Fd::CWD {
        require(flags == 0, EINVAL)?;
        open_file(thread, name.at)?
    } else {
        named_file(thread, name, flags)?
    };

    let atime = requested_time(thread, times[0])?;
    let mtime = requested_time(thread, times[1])?;
    let attributes = file.metadata().await?.attributes;
    let caller = thread.caller();
    if !caller.acts_as_owner(attributes) {
        // Whoever may write to a file may set both of its times to the present.
        require(times.iter().all(|time| time.nanos == UTIME_NOW), EPERM)?;
        caller.may(W_OK, attributes)?;
    }
    let set =
        |old: Attributes| Attributes { atime: atime.unwrap_or(old.atime), mtime: mtime.unwrap_or(old.mtime), ..old };
    change_attributes(thread, file, "set_times", &set).await
}

/// Converts a time of utimensat(2) to nanoseconds since 1970. Returns `None` if the time is to stay unchanged.
fn requested_time(thread: &Thread, Timespec { seconds, nanos }: Timespec) -> Result<Option<i64>> {
    match nanos {
        UTIME_OMIT => Ok(None),
        UTIME_NOW => Ok(Some(thread.caller().now)),
        0..SECOND => Ok(Some(seconds.saturating_mul(SECOND).saturating_add(nanos))),
        _ => Err(EINVAL),
    }
}

pub(super) async fn futimesat(thread: &Thread, name: PathArg, times: Ptr<[Timeval; 2]>) -> Result<()> {
    let times = thread.read_optional(times)?;
    require(times.iter().flatten().all(|time| (0..1_000_000).contains(&time.micros)), EINVAL)?;
    let times = times.map(|times| times.map(|time| Timespec { seconds: time.seconds, nanos: time.micros * 1000 }));
    utimensat(thread, name, times, 0).await
}

pub(super) async fn utime(thread: &Thread, name: PathArg, times: Ptr<[i64; 2]>) -> Result<()> {
    let times = thread.read_optional(times)?.map(|times| times.map(|seconds| Timespec { seconds, nanos: 0 }));
    utimensat(thread, name, times, 0).await
}

/// statfs(2).
pub(super) fn statfs(thread: &Thread, file: Resolved, into: Ptr<Statfs>) -> Result<()> {
    /// `ST_VALID` and `ST_NOATIME`.
    const FLAGS: u64 = 0x20 | 0x400;
    /// Inodes are not counted, so this fixed number of them is always free.
    const INODES: u64 = 1 << 26;

    let path = match &file {
        Resolved::SharedMemory(_) => "dev/shm".to_owned(),
        // A file in memory without a name, such as a memfd, which Linux also keeps in a tmpfs.
        Resolved::Open(open) if open.is_file() => "dev/shm".to_owned(),
        Resolved::File(file) => file.path.clone(),
        Resolved::Directory(directory) => directory.path()?,
        // Everything else is reported like the root, whose normalized path is empty.
        _ => String::new(),
    };
    let FileSystem { magic, size, free, .. } = FileSystem::at(&path);

    let status = Statfs {
        magic: magic as u64,
        block_size: BLOCK,
        blocks: size / BLOCK,
        free_blocks: free / BLOCK,
        available_blocks: free / BLOCK,
        inodes: INODES,
        free_inodes: INODES,
        longest_name: 255,
        fragment_size: BLOCK,
        flags: FLAGS,
        ..Statfs::default()
    };
    thread.write(into, status)
}
