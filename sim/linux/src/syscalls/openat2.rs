//! openat2(2), which can restrict how a path is resolved.
//!
//! The normal path lookup knows nothing of these restrictions. So this module first walks the path itself, one
//! component at a time, and then opens the result as openat(2) would.

use libc::{
    O_CLOEXEC, O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_PATH, O_TMPFILE, RESOLVE_BENEATH, RESOLVE_CACHED,
    RESOLVE_IN_ROOT, RESOLVE_NO_MAGICLINKS, RESOLVE_NO_SYMLINKS, RESOLVE_NO_XDEV,
};
use loader::PAGE;
use seedbed_core::devices::disk::Follow;

use super::open::{KNOWN_FLAGS, open_path};
use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::file_systems::FileSystem;
use crate::paths::{self, MAX_SYMLINKS, PathArg, generated};
use crate::process::Thread;

/// The flags that keep a lookup within its directory.
const SCOPED: u64 = RESOLVE_BENEATH | RESOLVE_IN_ROOT;

/// The flags that have to be checked at each component.
const RESTRICTIONS: u64 = SCOPED | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV;

/// `how` points to a `struct open_how`: the flags of open(2), the mode, and the `RESOLVE_` flags.
pub(super) async fn openat2(thread: &Thread, name: PathArg, how: Ptr<[u64; 3]>, size: usize) -> Result<Fd> {
    require(size >= size_of::<[u64; 3]>(), EINVAL)?;
    require(size <= PAGE, E2BIG)?;
    // A later version of the struct is accepted if its new fields are not in use.
    let has_new_fields = thread.read_bytes(how.cast(), size)?[size_of::<[u64; 3]>()..].iter().any(|byte| *byte != 0);
    require(!has_new_fields, E2BIG)?;
    let [flags, mode, resolve] = thread.read(how)?;

    // Unlike openat(2), this call rejects unknown flags, and arguments that would have no effect.
    require(flags & !(KNOWN_FLAGS as u64) == 0 && resolve & !(RESTRICTIONS | RESOLVE_CACHED) == 0, EINVAL)?;
    let flags = flags as i32;
    let creates = flags & O_CREAT != 0 || flags & O_TMPFILE == O_TMPFILE;
    // The two scopes exclude each other.
    require(resolve & SCOPED != SCOPED, EINVAL)?;
    let valid_mode_bits = if creates { 0o7777 } else { 0 };
    require(mode & !valid_mode_bits == 0, EINVAL)?;
    require(flags & O_PATH == 0 || flags & !(O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) == 0, EINVAL)?;
    if resolve & RESOLVE_CACHED != 0 {
        // Creating or truncating a file can never be done from the cache alone.
        require(!creates && flags & libc::O_TRUNC == 0, EAGAIN)?;
    }

    let mut path = paths::read_path(thread, name.path)?;
    if resolve & RESTRICTIONS != 0 {
        // As in open(2), `O_CREAT | O_EXCL` implies `O_NOFOLLOW`.
        let follows_last = flags & O_NOFOLLOW == 0 && flags & (O_CREAT | O_EXCL) != O_CREAT | O_EXCL;
        path = walk(thread, name.at, &path, resolve, follows_last)?;
    }
    open_path(thread, name.at, Ok(path), flags, mode as u32).await
}

/// Resolves a path under the restrictions in `resolve`. Returns an absolute path, in which only the last component can
/// be a symbolic link.
fn walk(thread: &Thread, at: Fd, path: &str, resolve: u64, follows_last: bool) -> Result<String> {
    let has = |flag| resolve & flag != 0;
    // The absolute path that has been reached. It has no trailing slash, so the root is the empty string.
    let mut here = String::new();
    if !path.starts_with('/') || has(SCOPED) {
        here = format!("/{}", paths::of_descriptor(thread, at)?.directory()?.path()?).trim_end_matches('/').to_owned();
    }
    let root = if has(SCOPED) { here.clone() } else { String::new() };
    let first_mount = mount_of(&here);

    let mut left = path.to_owned();
    let mut links = 0;
    while !left.is_empty() {
        // The path or the target of a link is absolute. `RESOLVE_IN_ROOT` interprets it relative to the directory, and
        // `RESOLVE_BENEATH` rejects it.
        if left.starts_with('/') {
            require(!has(RESOLVE_BENEATH), EXDEV)?;
            here.clone_from(&root);
        }

        let names = left.trim_start_matches('/');
        let (name, rest) = names.split_at(names.find('/').unwrap_or(names.len()));
        let is_last = rest.bytes().all(|byte| byte == b'/');
        let parent_len = here.len();
        match name {
            "" | "." => {}
            ".." if here == root => require(!has(RESOLVE_BENEATH), EXDEV)?,
            ".." => here.truncate(here.rfind('/').unwrap_or(0)),
            name => here = format!("{here}/{name}"),
        }
        require(!has(RESOLVE_NO_XDEV) || mount_of(&here) == first_mount, EXDEV)?;

        let found = paths::resolve(thread, Fd::CWD, &format!("/{here}"), Follow::BeforeSlash);
        let target = found.as_ref().ok().and_then(|found| found.read_link().ok());
        // Even the last link is followed if a slash comes after it.
        let is_followed = follows_last || !rest.is_empty();
        match target {
            Some(target) if is_followed => {
                let is_magic = generated::is_magic_link(&here[1..]);
                links += 1;
                require(links <= MAX_SYMLINKS && !has(RESOLVE_NO_SYMLINKS), ELOOP)?;
                require(!is_magic || !has(RESOLVE_NO_MAGICLINKS), ELOOP)?;
                require(!is_magic || !has(SCOPED), EXDEV)?;
                // The target of a magic link may have no path, so following it is left to the caller.
                if is_magic && is_last {
                    return Ok(format!("{here}{rest}"));
                }
                here.truncate(parent_len);
                left = format!("{target}{rest}");
            }
            _ if is_last => return Ok(format!("/{here}{rest}")),
            _ => {
                // Every component but the last must be a directory.
                found?.directory()?;
                left = rest.trim_start_matches('/').to_owned();
            }
        }
    }
    Ok(format!("/{here}"))
}

/// The normalized mount point of the file system that has an absolute path.
fn mount_of(path: &str) -> &'static str {
    FileSystem::at(path.trim_start_matches('/')).point
}
