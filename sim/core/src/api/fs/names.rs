//! Directory operations on resolved paths, shared by native code and system calls.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use super::{File, on_disk, request};
use crate::devices::disk::{Attributes, Caller, Dentry, DirNo, Disk, Follow, Metadata, Rename, Synced, os_error, path};
use crate::trace::digest::hash_bytes;
use crate::world::wall_clock;
use crate::world::{DataChange, Mutation, World};

/// Native code runs as root.
pub(super) fn root(world: &mut World) -> Caller {
    Caller { now: wall_clock(world), ..Caller::default() }
}

/// Resolves a path of native code.
pub(super) async fn find(path: impl AsRef<Path>, follow: Follow) -> io::Result<Dentry> {
    let path = path::text(&path)?;
    on_disk(|world| {
        let caller = root(world);
        world.disk().namespace().lookup(path, follow, caller)
    })
    .await
}

pub(super) async fn stat(path: impl AsRef<Path>, follow: Follow) -> io::Result<Metadata> {
    let at = find(path, follow).await?;
    on_disk(|world| Ok(world.disk().namespace().metadata(at.found()?))).await
}

/// Waits for a stalled disk if a call `changes` something, and returns its name as it is then. A call that only finds
/// that the name exists, or that it does not, needs no journal.
pub(super) async fn after_stall(at: &Dentry, changes: bool) -> io::Result<Cow<'_, Dentry>> {
    if changes && request::journal(&at.path).await { refresh(at).await.map(Cow::Owned) } else { Ok(Cow::Borrowed(at)) }
}

async fn refresh(at: &Dentry) -> io::Result<Dentry> {
    on_disk(|world| world.disk().namespace().refresh(at)).await
}

pub(super) fn is_free(at: &Dentry) -> bool {
    matches!(at.entry(), Ok(None))
}

/// Performs a directory operation, and records it.
pub(super) async fn change(
    op: &'static str,
    path: &str,
    to: &str,
    change: impl FnOnce(&mut Disk) -> io::Result<()>,
) -> io::Result<()> {
    change_replacing(op, path, to, None, change).await
}

/// The same for an operation that removes or replaces the entry `replaced`, which may be the last name of a file.
async fn change_replacing(
    op: &'static str,
    path: &str,
    to: &str,
    replaced: Option<&Dentry>,
    change: impl FnOnce(&mut Disk) -> io::Result<()>,
) -> io::Result<()> {
    on_disk(|world| {
        change(world.disk()).inspect_err(|error| world.record_refusal(op, path, error))?;
        let which = hash_bytes(path.as_bytes()) ^ hash_bytes(to.as_bytes()).rotate_left(1);
        let effect = match replaced.map(Dentry::file) {
            Some(Ok(file)) if file.links.get() == 0 => DataChange::Discarded { inode: file.number },
            _ => DataChange::None,
        };
        let text = || if to.is_empty() { path.to_owned() } else { format!("{path} to {to}") };
        world.record_disk_op_with(op, which, 0, effect, text);
        Ok(())
    })
    .await
}

pub async fn mkdir(at: &Dentry, mode: u32) -> io::Result<()> {
    let at = &*after_stall(at, is_free(at)).await?;
    change("create_dir", &at.path, "", |disk| disk.create_dir(at, mode)).await
}

/// mknod(2). Returns the number of the new inode.
pub async fn mknod(at: &Dentry, mode: u32) -> io::Result<u64> {
    let at = &*after_stall(at, is_free(at)).await?;
    let mut number = 0;
    let create = |disk: &mut Disk| {
        number = disk.create_node(at, mode)?;
        Ok(())
    };
    change("create", &at.path, "", create).await?;
    Ok(number)
}

pub async fn rmdir(at: &Dentry) -> io::Result<()> {
    let at = &*after_stall(at, at.found().is_ok()).await?;
    change("remove_dir", &at.path, "", |disk| disk.remove_dir(at)).await
}

pub async fn unlink(at: &Dentry) -> io::Result<()> {
    let at = &*after_stall(at, at.found().is_ok()).await?;
    change_replacing("remove", &at.path, "", Some(at), |disk| disk.remove_file(at)).await
}

pub async fn link(original: &Dentry, at: &Dentry) -> io::Result<()> {
    let at = &*after_stall(at, is_free(at)).await?;
    change("link", &at.path, &original.path, |disk| disk.link(original, at)).await
}

pub async fn symlink(target: &str, at: &Dentry) -> io::Result<()> {
    let at = &*after_stall(at, is_free(at)).await?;
    change("symlink", &at.path, target, |disk| disk.symlink(target, at)).await
}

pub async fn rename(from: &Dentry, to: &Dentry, how: Rename) -> io::Result<()> {
    if from.found().is_ok() && request::journal(&from.path).await {
        return rename_now(&refresh(from).await?, &refresh(to).await?, how).await;
    }
    rename_now(from, to, how).await
}

async fn rename_now(from: &Dentry, to: &Dentry, how: Rename) -> io::Result<()> {
    let is_mutated = |world: &World| how == Rename::Replace && world.mutations.is_on(Mutation::RenameInTwoSteps);
    let emptied = on_disk(|world| if is_mutated(world) { remove_target(world, from, to) } else { Ok(None) }).await?;
    let op = if how == Rename::Exchange { "exchange" } else { "rename" };
    let to = emptied.as_ref().unwrap_or(to);
    change_replacing(op, &from.path, &to.path, Some(to), |disk| disk.rename(from, to, how)).await
}

/// The first step of [`Mutation::RenameInTwoSteps`]. Returns the name that it has removed.
#[cold]
fn remove_target(world: &mut World, from: &Dentry, to: &Dentry) -> io::Result<Option<Dentry>> {
    let replaces = matches!((from.file(), to.file()), (Ok(new), Ok(old)) if new.number != old.number);
    if !replaces || !world.mutates(Mutation::RenameInTwoSteps) {
        return Ok(None);
    }
    let disk = world.disk();
    disk.remove_file(to)?;
    disk.sync_dir(Some(to.parent()), disk.written());
    disk.namespace().lookup(&to.path, Follow::Never, to.caller.clone()).map(Some)
}

/// Replaces the permissions of the file at a path.
pub async fn chmod(path: &str, permissions: u32) -> io::Result<()> {
    let file = find(path, Follow::Always).await?;
    set_attributes("chmod", &file, &|old| Attributes { mode: old.file_type() | permissions, ..old }).await
}

/// Changes the mode, the owner or the times of a file, which sets its ctime.
pub async fn set_attributes(op: &'static str, of: &Dentry, new: &dyn Fn(Attributes) -> Attributes) -> io::Result<()> {
    change(op, &of.path, "", |disk| {
        disk.begin_change()?;
        if let Some(attributes) = disk.namespace().attributes(of.found()?) {
            attributes.set(Attributes { ctime: of.caller.now, ..new(attributes.get()) });
        }
        Ok(())
    })
    .await
}

/// Syncs the entries of a directory, or of all directories if `dir` is `None`.
pub async fn sync_dir(dir: Option<DirNo>, path: &str) -> io::Result<()> {
    let begun = on_disk(|world| match world.disk().sync_after_abort() {
        Some(answer) => answer.map(|()| None).inspect_err(|error| world.record_refusal("sync_dir", path, error)),
        None => Ok(Some(world.disk().stamp().seq)),
    });
    let Some(since) = begun.await? else { return Ok(()) };
    let synced = request::sync(path, None, 0).await;
    on_disk(|world| {
        let (what, result) = match synced {
            Synced::Done(_) if world.mutates(Mutation::DirSyncDoesNothing) => (0, Ok(())),
            // Directories have no sectors that could be misdirected.
            Synced::Done(_) => (1 + world.disk().sync_dir(dir, since), Ok(())),
            Synced::Failed(..) => (0, Err(os_error(libc::EIO))),
            Synced::Lied => (0, Ok(())),
        };
        world.record_disk_op("sync_dir", hash_bytes(path.as_bytes()), what, || path.to_owned());
        result
    })
    .await
}

/// syncfs(2): syncs each dirty file, and then all directories. It continues after an error, and returns the first one.
pub async fn syncfs() -> io::Result<()> {
    let mut result = Ok(());
    for (path, inode) in on_disk(|world| world.disk().dirty_files()).await {
        let file = on_disk(|world| File::new(inode, Default::default(), path.into(), world)).await;
        result = result.and(file.sync_data().await);
    }
    result.and(sync_dir(None, "(all)").await)
}
