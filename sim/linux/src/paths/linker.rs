//! Path resolution for the dynamic linker of glibc, which sees more than the program does. It loads a library from the
//! node if the node has one, and otherwise from anywhere on the host. With a root directory, it sees only what the
//! program sees. A generated `/etc/ld.so.preload` makes it load the simulator's preloaded library.

use loader::Sanitizer;
use seedbed_core::devices::disk::{Entry, Follow};

use super::generated::OWN_EXECUTABLE;
use super::links::{self, LastLink};
use super::walk::{start_of, walk_disk};
use super::{Resolved, from_root, mounts, normalize};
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

/// Where the linker finds [`assertions::LIBRARY`] for `-lvoidstar`. It must not learn the library's own path, since
/// `dlopen` returns what is already loaded under a path without asking the kernel.
const VOIDSTAR_IN_LIB: &str = "/lib/libvoidstar.so";

/// Resolves a path in a system call of the dynamic linker.
pub(super) fn resolve(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    match path {
        PRELOAD_LIST => preload_list(thread),
        PRELOADED => {
            let file = files::preloaded_library().ok_or(ENOENT)?;
            library(path, file)
        }
        // A program that is linked with the hidden library needs it, even where `/lib` is no link to `/usr/lib`.
        VOIDSTAR_IN_LIB => match resolve_library(thread, at, assertions::LIBRARY, follow) {
            Ok(Resolved::Disk(dentry)) if dentry.found().is_err() => resolve_library(thread, at, path, follow),
            Err(_) => resolve_library(thread, at, path, follow),
            found => found,
        },
        _ => resolve_library(thread, at, path, follow),
    }
}

/// Resolves any path that the simulator does not provide itself.
fn resolve_library(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    match path {
        _ if thread.process.program().root_directory.is_some() => super::resolve_on_node(thread, at, path, follow),
        // The linker reads this link itself, and does not follow it.
        OWN_EXECUTABLE if follow != Follow::Always => Ok(link_to_executable(thread)),
        _ => resolve_on_node_or_host(thread, at, path, follow),
    }
}

/// Generates `/etc/ld.so.preload`.
fn preload_list(thread: &Thread) -> Result<Resolved> {
    // AddressSanitizer replaces many of the same functions. The preloaded ones would hide its checks, and call into it
    // by names that it cannot pass on to the C library.
    if thread.process.exe().file.contents.sanitizer() == Some(Sanitizer::Address) {
        return Err(ENOENT);
    }
    // The list exists only if the library that it names does.
    if files::preloaded_library().is_none() {
        return Err(ENOENT);
    }
    Ok(Resolved::File(ReadOnly::generated(&normalize(PRELOAD_LIST), PRELOADED)))
}

/// The link `/proc/self/exe`, which the linker reads to expand `$ORIGIN`. It leads to the executable's path on the
/// host, unless the executable is in a mount. The linker then finds the libraries through that mount.
fn link_to_executable(thread: &Thread) -> Resolved {
    let file = &thread.process.exe().file;
    let target = match &file.real {
        Some(real) if real.is_absolute() && !is_mounted(thread, &file.path) => to_text(real),
        _ => format!("/{}", file.path),
    };
    Resolved::Link { path: OWN_EXECUTABLE.to_owned(), target, owner: None }
}

/// Looks for a library or a directory on the disk, then in the mounts, and then anywhere on the host.
fn resolve_on_node_or_host(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    let (dir, from_dir) = start_of(thread, at, path)?;
    if let Ok(dentry) = walk_disk(thread, dir, &from_dir, follow)
        && let Ok(Entry::File(_)) = dentry.found()
    {
        return Ok(Resolved::Disk(dentry));
    }

    // A mount hides the files that the host has at the same path.
    if from_root(thread, at, path).is_some_and(|path| leads_through_mount(thread, &path)) {
        return resolve_in_mount(thread, at, path, follow);
    }

    let on_host = open_on_host(thread, path);
    // A directory that only the node has must be found too. The linker never again searches a directory that it has
    // once found missing.
    if on_host.is_err() && walk_disk(thread, dir, &from_dir, follow).is_ok_and(|dentry| dentry.directory().is_ok()) {
        return Ok(directory(path));
    }
    match on_host? {
        Some(file) => library(path, file),
        None => Ok(directory(path)),
    }
}

fn resolve_in_mount(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    match super::resolve_on_node(thread, at, path, follow)? {
        Resolved::File(ReadOnly { contents: Contents::Host(file), .. }) => library(path, file),
        resolved => Ok(resolved),
    }
}

/// Returns the host's file at an absolute path, or `None` for a directory. A relative path refers only to the node.
fn open_on_host(thread: &Thread, path: &str) -> Result<Option<files::File>> {
    if !path.starts_with('/') {
        return Err(ENOENT);
    }
    let host = &thread.process.program().host;
    let real = to_path(path);
    // Unlike `open`, `status` refuses the private files of `/etc`.
    if real.starts_with("/etc") {
        files::status(host, &real, files::Links::Keep)?;
    }
    Ok(files::open(host, &real)?)
}

fn is_mounted(thread: &Thread, path: &str) -> bool {
    mounts::real_path(thread.process.program(), path).is_some()
}

/// Whether an absolute path names something in a mount, as it is written or as it resolves.
fn leads_through_mount(thread: &Thread, path: &str) -> bool {
    if thread.process.program().mounts.is_empty() {
        return false;
    }
    is_mounted(thread, &normalize(path))
        || links::resolve_on_node(thread, path, LastLink::Follow).is_ok_and(|resolved| is_mounted(thread, &resolved))
}

fn library(path: &str, file: files::File) -> Result<Resolved> {
    ReadOnly::library(path, file).map(Resolved::File)
}

fn directory(path: &str) -> Resolved {
    Resolved::Directory(Directory::off_disk(normalize(path), metadata::at_path(path, libc::S_IFDIR | 0o555, 0, 0)))
}
