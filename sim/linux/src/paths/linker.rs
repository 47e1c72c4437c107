//! Path resolution for the dynamic linker of glibc, which sees more than the program does. It loads a library from the
//! node if the node has one, and otherwise from anywhere on the host. With a root directory, it sees only what the
//! program sees. A generated `/etc/ld.so.preload` makes it load the simulator's preloaded library.

use loader::Sanitizer;
use seedbed_core::devices::disk::{Entry, Follow};

use super::generated::OWN_EXECUTABLE;
use super::{Resolved, from_root, links, mounts, normalize, start_of, walk_disk};
use crate::abi::errno::ENOENT;
use crate::abi::{Fd, Result};
use crate::fd::directory::Directory;
use crate::fd::metadata;
use crate::fd::regular::{Contents, ReadOnly};
use crate::host::files::{self, to_path, to_text};
use crate::monitor::assertions;
use crate::process::Thread;

/// Where the dynamic linker finds the preloaded library.
pub(super) const PRELOADED: &str = "/seedbed/preload.so";

const PRELOAD_LIST: &str = "/etc/ld.so.preload";

pub(super) fn resolve(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    let preloaded = || files::preloaded_library().ok_or(ENOENT);
    let has_address_sanitizer = || thread.process.exe().file.contents.sanitizer() == Some(Sanitizer::Address);
    match path {
        // AddressSanitizer replaces many of the same functions. Ours would hide its checks, and call into it by names
        // that it cannot pass on to the C library.
        PRELOAD_LIST if has_address_sanitizer() => return Err(ENOENT),
        PRELOAD_LIST => {
            // The list exists only if the library that it names does.
            preloaded()?;
            return Ok(Resolved::File(ReadOnly::generated(&path[1..], PRELOADED)));
        }
        PRELOADED => return Ok(Resolved::File(ReadOnly::library(path, preloaded()?)?)),
        // With the host's copy, no assertion would reach the simulator.
        assertions::LIBRARY => return Err(ENOENT),
        _ if thread.process.program().root_directory.is_some() => {
            return super::resolve_on_node(thread, at, path, follow);
        }
        // The linker reads this link to expand `$ORIGIN`, so it needs the path on the host. If the executable is in a
        // mount, the linker finds the libraries through that mount.
        OWN_EXECUTABLE if follow != Follow::Always => {
            let file = &thread.process.exe().file;
            let real = file.real.as_deref().filter(|real| real.is_absolute() && !is_mounted(thread, &file.path));
            let target = real.map_or_else(|| format!("/{}", file.path), to_text);
            return Ok(Resolved::Link { path: path.to_owned(), target, owner: None });
        }
        _ => {}
    }

    let (dir, from_dir) = start_of(thread, at, path)?;
    if let Ok(dentry) = walk_disk(thread, dir, &from_dir, follow)
        && let Ok(Entry::File(_)) = dentry.found()
    {
        return Ok(Resolved::Disk(dentry));
    }
    if from_root(thread, at, path).is_some_and(|path| leads_through_mount(thread, &path)) {
        return Ok(match super::resolve_on_node(thread, at, path, follow)? {
            Resolved::File(ReadOnly { contents: Contents::Host(file), .. }) => {
                Resolved::File(ReadOnly::library(path, file)?)
            }
            resolved => resolved,
        });
    }

    let real = path.starts_with('/').then(|| to_path(path));
    match real.map(|real| files::open(&thread.process.program().host, &real)) {
        Some(Ok(Some(file))) => Ok(Resolved::File(ReadOnly::library(path, file)?)),
        Some(Ok(None)) => Ok(directory(path)),
        // A directory that only the node has must be found too. The linker never again searches a directory that it
        // has once found missing.
        _ if walk_disk(thread, dir, &from_dir, follow).is_ok_and(|dentry| dentry.directory().is_ok()) => {
            Ok(directory(path))
        }
        Some(Err(error)) => Err(error.into()),
        None => Err(ENOENT),
    }
}

fn is_mounted(thread: &Thread, path: &str) -> bool {
    mounts::real_path(thread.process.program(), path).is_some()
}

/// Whether an absolute path names something in a mount, as it is written or as it resolves.
fn leads_through_mount(thread: &Thread, path: &str) -> bool {
    let is_resolved_to_mount = || links::resolve_on_node(thread, path, true).is_ok_and(|it| is_mounted(thread, &it));
    !thread.process.program().mounts.is_empty() && (is_mounted(thread, &normalize(path)) || is_resolved_to_mount())
}

fn directory(path: &str) -> Resolved {
    Resolved::Directory(Directory::off_disk(normalize(path), metadata::at_path(path, libc::S_IFDIR | 0o555, 0, 0)))
}
