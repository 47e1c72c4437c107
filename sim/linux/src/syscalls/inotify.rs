//! The calls of inotify(7), and the events that the other calls cause.
//!
//! The other handlers do not know about inotify. Instead, once a node has an instance, each call is wrapped in an
//! [`Observed`]. That looks up the files which the arguments name before the call, and derives the events if the call
//! succeeds.

use std::rc::Rc;

use libc::{
    IN_ACCESS, IN_ATTRIB, IN_CLOSE_NOWRITE, IN_CLOSE_WRITE, IN_CREATE, IN_DELETE, IN_DONT_FOLLOW, IN_MASK_ADD,
    IN_MASK_CREATE, IN_MODIFY, IN_MOVE_SELF, IN_MOVED_FROM, IN_MOVED_TO, IN_ONLYDIR, IN_OPEN,
};
use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::Follow;

use super::events::DESCRIPTOR_FLAGS;
use super::table::files_in;
use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, Sysno, require};
use crate::fd::Object;
use crate::fd::inotify::{AffectedFile, CloseNotice, Inotify};
use crate::paths::copy_up::writable;
use crate::paths::{self, PathArg, Resolved};
use crate::process::Thread;

pub(super) fn init(thread: &Thread, flags: i32) -> Result<Fd> {
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    thread.process.install(Object::stream(thread.process.inotify.create()), flags | libc::O_RDONLY)
}

pub(super) async fn add_watch(thread: &Thread, fd: Fd, name: PathArg, mask: u32) -> Result<i32> {
    require(mask != 0, EINVAL)?;
    let file = thread.open_file(fd)?;
    // inotify_add_watch(2) forbids this combination.
    require(mask & (IN_MASK_ADD | IN_MASK_CREATE) != IN_MASK_ADD | IN_MASK_CREATE, EINVAL)?;
    let instance: &Rc<Inotify> = file.downcast().ok_or(EINVAL)?;

    let flags = if mask & IN_DONT_FOLLOW == 0 { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
    // A file of the lower layer is copied to the disk now. Otherwise its first change would give it another inode, and
    // the watch would miss that change.
    let status = writable(thread, name.existing(thread, flags)?)?.metadata().await?;
    require(mask & IN_ONLYDIR == 0 || status.is_dir(), ENOTDIR)?;
    thread.caller().may(libc::R_OK, status.attributes)?;
    instance.add_watch(status.inode, mask)
}

pub(super) fn rm_watch(thread: &Thread, fd: Fd, descriptor: i32) -> Result<()> {
    thread.open_file(fd)?.downcast::<Rc<Inotify>>().ok_or(EINVAL)?.remove_watch(descriptor)
}

/// What a successful call does to the files that it names.
#[derive(Clone, Copy)]
enum Effect {
    /// Opens a file with these flags.
    Open(i32),
    /// Reads from one descriptor, writes to one, or both. The numbers are the indices of those arguments.
    Transfer {
        from: Option<usize>,
        to: Option<usize>,
    },
    /// Causes this event on one file.
    Change(u32),
    /// Creates a file at its last path. The first string of symlink(2) is only the target.
    Create,
    Link,
    Remove,
    /// Renames a file, with these flags of renameat2(2).
    Rename(u32),
}

impl Effect {
    fn of(thread: &Thread, call: Sysno, args: [usize; 6]) -> Option<Effect> {
        use Sysno::*;
        Some(match call {
            open => Effect::Open(args[1] as i32),
            openat => Effect::Open(args[2] as i32),
            // The flags are the first field of `struct open_how`.
            openat2 => Effect::Open(thread.read(Ptr::new(args[2])).ok()?),
            creat => Effect::Open(libc::O_CREAT | libc::O_TRUNC),
            read | pread64 | readv | preadv | preadv2 | getdents64 => Effect::Transfer { from: Some(0), to: None },
            write | pwrite64 | writev | pwritev | pwritev2 => Effect::Transfer { from: None, to: Some(0) },
            sendfile => Effect::Transfer { from: Some(1), to: Some(0) },
            splice | copy_file_range => Effect::Transfer { from: Some(0), to: Some(2) },
            truncate | ftruncate | fallocate => Effect::Change(IN_MODIFY),
            chmod | fchmod | fchmodat | fchmodat2 | utime | utimes | futimesat | utimensat => Effect::Change(IN_ATTRIB),
            chown | fchown | fchownat => Effect::Change(IN_ATTRIB),
            mkdir | mkdirat | mknod | mknodat | symlink | symlinkat => Effect::Create,
            link | linkat => Effect::Link,
            unlink | unlinkat | rmdir => Effect::Remove,
            rename | renameat => Effect::Rename(0),
            renameat2 => Effect::Rename(args[4] as u32),
            _ => return None,
        })
    }
}

/// A call that may cause events.
pub(crate) struct Observed {
    effect: Effect,
    args: [usize; 6],
    /// The absolute paths that it names, each with what was there before the call.
    named: Vec<(String, Option<Named>)>,
}

/// A file under one of its names, with its number of hard links.
struct Named {
    subject: AffectedFile,
    links: u32,
}

/// Looks up the file that is at an absolute path now, and the directory that contains it.
fn look_up(thread: &Thread, path: &str, follow: Follow) -> Option<Named> {
    let status_of = |resolved: Resolved| -> Option<Metadata> {
        match resolved {
            // A link in `/proc/self/fd` has led to a file without a name.
            Resolved::Open(_) => None,
            resolved => resolved.metadata_of_name().ok(),
        }
    };
    let resolved = paths::resolve(thread, Fd::CWD, path, follow).ok()?;
    // A link may have led to another directory.
    let path = if let Resolved::Disk(dentry) = &resolved { format!("/{}", dentry.path) } else { path.to_owned() };
    let status = status_of(resolved)?;
    let entry = path.rsplit_once('/').filter(|(_, name)| !name.is_empty()).and_then(|(parent, name)| {
        let parent = paths::resolve(thread, Fd::CWD, &format!("{parent}/"), Follow::Always).ok()?;
        Some((status_of(parent)?.inode, name.to_owned()))
    });
    let subject = AffectedFile { inode: status.inode, is_directory: status.is_dir(), entry };
    Some(Named { subject, links: status.links })
}

impl Observed {
    /// Looks at a call before it is made. `None` if it causes no events.
    pub(crate) fn before(thread: &Thread, call: Sysno, args: [usize; 6]) -> Option<Observed> {
        let effect = Effect::of(thread, call, args)?;
        if thread.is_in_linker() {
            return None;
        }
        // The calls that create, remove or move a name act on a symbolic link itself.
        let follow = match effect {
            Effect::Open(_) | Effect::Change(_) => Follow::Always,
            _ => Follow::BeforeSlash,
        };
        let paths = match effect {
            Effect::Transfer { .. } => Vec::new(),
            _ => files_in(call, args).into_iter().filter_map(|file| paths::absolute(thread, file)).collect(),
        };
        let named = paths.into_iter().map(|path| (path.clone(), look_up(thread, &path, follow))).collect();
        Some(Observed { effect, args, named })
    }

    /// Reports the events of a call that has succeeded with this result, in the order in which Linux reports them.
    pub(crate) fn report(self, thread: &Thread, result: usize) {
        let instances = &thread.process.inotify;
        let now = |path: &str| look_up(thread, path, Follow::BeforeSlash).map(|named| named.subject);
        match (self.effect, &self.named[..]) {
            (Effect::Open(flags), [(_, before)]) if flags & libc::O_PATH == 0 => {
                let Some(subject) = open_file(thread, Fd(result as i32)) else { return };
                if before.is_none() {
                    instances.notify_directory(&subject, IN_CREATE, 0);
                }
                instances.notify(&subject, IN_OPEN);
                // `O_TRUNC` does not modify a file that the call has just created.
                if before.is_some() && flags & libc::O_TRUNC != 0 {
                    instances.notify(&subject, IN_MODIFY);
                }
            }
            (Effect::Transfer { from, to }, _) if result > 0 => {
                for (index, mask) in [(from, IN_ACCESS), (to, IN_MODIFY)] {
                    if let Some(index) = index
                        && let Some(subject) = open_file(thread, Fd(self.args[index] as i32))
                    {
                        instances.notify(&subject, mask);
                    }
                }
            }
            (Effect::Change(mask), [(_, Some(changed))]) => instances.notify(&changed.subject, mask),
            (Effect::Create | Effect::Link, [.., (path, _)]) => {
                let Some(subject) = now(path) else { return };
                // The link count is an attribute of the file.
                if let Effect::Link = self.effect {
                    instances.notify_file(&subject, IN_ATTRIB);
                }
                instances.notify_directory(&subject, IN_CREATE, 0);
            }
            (Effect::Remove, [(_, Some(removed))]) => {
                report_lost_name(thread, removed);
                instances.notify_directory(&removed.subject, IN_DELETE, 0);
            }
            (Effect::Rename(flags), [(from, Some(moved)), (to, other)]) => {
                if flags & libc::RENAME_EXCHANGE == 0 {
                    report_move(thread, &moved.subject, now(to), other.as_ref());
                    return;
                }
                // An exchange is reported as two moves, neither of which replaces a file.
                report_move(thread, &moved.subject, now(to), None);
                if let Some(other) = other {
                    report_move(thread, &other.subject, now(from), None);
                }
            }
            _ => {}
        }
    }
}

/// The file that a descriptor refers to, or `None` if it has no path. This also arranges for its closing to be
/// reported.
fn open_file(thread: &Thread, fd: Fd) -> Option<AffectedFile> {
    let file = thread.file(fd).ok()?;
    let path = match &file.object {
        Object::Memory(memory) => memory.path.clone(),
        _ => paths::path_of_descriptor(thread, fd)?,
    };
    let Named { subject, .. } = look_up(thread, &path, Follow::BeforeSlash)?;
    let mask = if file.is_writable() { IN_CLOSE_WRITE } else { IN_CLOSE_NOWRITE };
    let instances = thread.process.inotify.clone();
    file.close_notice.get_or_init(|| CloseNotice { instances, subject: subject.clone(), mask });
    Some(subject)
}

/// Reports that a file has lost a name, and that it is deleted if that was its last one. Linux delays `IN_DELETE_SELF`
/// until the file is also closed, whereas here it is reported at once.
fn report_lost_name(thread: &Thread, Named { subject, links }: &Named) {
    if !subject.is_directory {
        thread.process.inotify.notify_file(subject, IN_ATTRIB);
    }
    if subject.is_directory || *links == 1 {
        thread.process.inotify.notify_deletion(subject);
    }
}

/// Reports the move of a file. `replaced` is the file that had the new name before.
fn report_move(thread: &Thread, from: &AffectedFile, to: Option<AffectedFile>, replaced: Option<&Named>) {
    let Some(to) = to else { return };
    // A rename between two names of one file does nothing.
    if replaced.is_some_and(|replaced| replaced.subject.inode == from.inode) {
        return;
    }

    let instances = &thread.process.inotify;
    let cookie = instances.next_cookie();
    instances.notify_directory(from, IN_MOVED_FROM, cookie);
    instances.notify_directory(&to, IN_MOVED_TO, cookie);
    if let Some(replaced) = replaced {
        report_lost_name(thread, replaced);
    }
    instances.notify_file(&to, IN_MOVE_SELF);
}
