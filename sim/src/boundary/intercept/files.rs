//! The handlers of the C library's file calls, which `table` lists.
//!
//! In blocking code (see [`task::blocking`]) they go to the node's simulated disk, through `descriptors`. In other code
//! of a run they are refused.

use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::io;
use std::ops::Range;
use std::sync::atomic::AtomicPtr;

use super::super::descriptors::{self, Entry, FIRST, LockMode, OpenFile, Status};
use super::super::refuse::{Kind, is_inside, is_refused};
use super::{Function, Word, denied, fail_with, original, random};
use crate::api::task;

/// The `errno` for a call with a path; `None` if the call passes through.
///
/// # Safety
///
/// The path is null or a C string.
pub(super) unsafe fn on_path(kind: Kind, call: &str, path: *const c_char) -> Option<c_int> {
    if path.is_null() {
        return None;
    }
    // SAFETY: guaranteed by the caller.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    // An empty path stands for an open descriptor.
    let passes: [&[u8]; 4] = [b"", b"/dev/null", b"/dev/zero", b"/dev/full"];
    if passes.contains(&path) || RANDOM.contains(&path) {
        return None;
    }
    // `available_parallelism` looks there for limits. In a run there are none.
    if path.starts_with(b"/sys/fs/cgroup") || path.starts_with(b"/proc/self/cgroup") || path == b"/proc/self/mountinfo"
    {
        return Some(libc::ENOENT);
    }
    is_refused(kind, call, Some(&String::from_utf8_lossy(path))).then_some(libc::EPERM)
}

/// The random devices. Their bytes come from the seed.
const RANDOM: [&[u8]; 2] = [b"/dev/urandom", b"/dev/random"];

thread_local! {
    /// The open descriptors of random devices.
    static RANDOM_FILES: RefCell<Vec<c_int>> = const { RefCell::new(Vec::new()) };
}

/// Opens a random device, if the path names one.
///
/// # Safety
///
/// The path is null or a C string.
unsafe fn random_file(path: *const c_char) -> Option<c_int> {
    // SAFETY: guaranteed by the caller.
    if path.is_null() || !RANDOM.contains(&unsafe { CStr::from_ptr(path) }.to_bytes()) {
        return None;
    }
    // This file is never read: it only reserves the descriptor.
    // SAFETY: the path is a C string, and the flags need no mode.
    let file = unsafe { libc::syscall(libc::SYS_openat, libc::AT_FDCWD, c"/dev/null".as_ptr(), libc::O_RDONLY, 0) };
    let file = file as c_int;
    RANDOM_FILES.with_borrow_mut(|files| files.push(file));
    Some(file)
}

fn is_random_file(file: c_int) -> bool {
    RANDOM_FILES.with_borrow(|files| files.contains(&file))
}

// ---- the simulated disk of blocking code --------------------------------------------------------------------------

/// Converts a result to the C library's convention: `failed` and `errno` on error.
fn to_c<R>(result: io::Result<R>, failed: R) -> R {
    // An error without an `errno` is std's own, about an invalid argument.
    result.unwrap_or_else(|error| fail_with(error.raw_os_error().unwrap_or(libc::EINVAL), failed))
}

/// Whether a descriptor belongs to a simulated file.
fn is_simulated(file: c_int) -> bool {
    file >= FIRST && task::is_blocking()
}

/// Resolves a path on the simulated disk. `None` outside of blocking code, and for paths in `/dev`, `/proc` and `/sys`.
///
/// # Safety
///
/// The path is null or a C string.
unsafe fn resolve(at: c_int, path: *const c_char) -> Option<io::Result<String>> {
    if path.is_null() || !task::is_blocking() {
        return None;
    }
    // SAFETY: guaranteed by the caller.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    let is_machine = |part: &[u8]| path.starts_with(part);
    if is_machine(b"/dev/") || is_machine(b"/proc/") || is_machine(b"/sys/") {
        return None;
    }
    let Ok(path) = std::str::from_utf8(path) else { return Some(Err(io::Error::from_raw_os_error(libc::EINVAL))) };
    if path.is_empty() {
        return Some(Err(io::Error::from_raw_os_error(libc::ENOENT)));
    }
    let above = match at {
        libc::AT_FDCWD => Ok(String::new()),
        _ if path.starts_with('/') => Ok(String::new()),
        _ => descriptors::find(at).map(|dir| dir.path().to_owned()),
    };
    Some(above.map(|above| descriptors::normalize(&above, path)))
}

/// Handles a call on a path: on the simulated disk in blocking code, and refused elsewhere.
macro_rules! path {
    ($name:literal, $at:expr, $path:ident, $failed:expr, $handler:expr) => {
        // SAFETY: the caller passes a C string, as the C function requires.
        match unsafe { resolve($at, $path) } {
            Some(found) => Some(to_c(found.and_then($handler), $failed)),
            None => refused!(Files, $name, $path, $failed),
        }
    };
}

/// Handles a call on a descriptor; `None` if it is a real one.
macro_rules! file {
    ($file:expr, $failed:expr, $handler:expr) => {
        is_simulated($file).then(|| to_c(descriptors::find($file).and_then($handler), $failed))
    };
}

/// Handles a call that simulated files do not support: it fails the run.
macro_rules! unsupported {
    ($name:literal, $file:expr, $failed:expr) => {
        (is_simulated($file) && is_refused(Kind::Files, $name, None)).then(|| fail_with(libc::ENODEV, $failed))
    };
}

const CWD: c_int = libc::AT_FDCWD;

/// openat(2), for a random device or a file on the simulated disk.
///
/// # Safety
///
/// The path is null or a C string.
pub(super) unsafe fn open_at(name: &str, at: c_int, path: *const c_char, flags: c_int) -> Option<c_int> {
    // SAFETY: guaranteed by the caller.
    unsafe {
        if let Some(file) = random_file(path) {
            return Some(file);
        }
        match resolve(at, path) {
            Some(path) => Some(to_c(path.and_then(|path| descriptors::open(&path, flags)), -1)),
            None => on_path(Kind::Files, name, path).map(|errno| fail_with(errno, -1)),
        }
    }
}

/// The caller's output buffer as a slice.
///
/// # Safety
///
/// The buffer is writable for its length, and not aliased.
unsafe fn buf_mut<'a>(into: *mut c_void, size: usize) -> &'a mut [u8] {
    // SAFETY: guaranteed by the caller; a slice without bytes must not be null either.
    if size == 0 { &mut [] } else { unsafe { std::slice::from_raw_parts_mut(into.cast(), size) } }
}

/// # Safety
///
/// The buffer is readable for its length.
unsafe fn buf<'a>(from: *const c_void, size: usize) -> &'a [u8] {
    // SAFETY: guaranteed by the caller.
    if size == 0 { &[] } else { unsafe { std::slice::from_raw_parts(from.cast(), size) } }
}

/// # Safety
///
/// The array has the given length.
unsafe fn iovecs<'a>(iovecs: *const libc::iovec, count: c_int) -> &'a [libc::iovec] {
    // SAFETY: guaranteed by the caller.
    if count <= 0 { &[] } else { unsafe { std::slice::from_raw_parts(iovecs, count as usize) } }
}

const BLOCK: u64 = 4096;

/// Fills in the result of `stat`. Files have no times, owners or permissions.
///
/// # Safety
///
/// `into` is valid for writing a `stat64`.
unsafe fn fill_stat(Status { metadata, device }: Status, into: *mut c_void) -> c_int {
    // SAFETY: all fields of the struct may be zero, and `into` is valid for it.
    unsafe {
        let mut found: libc::stat64 = std::mem::zeroed();
        found.st_mode = mode(metadata.is_dir());
        found.st_size = metadata.len() as i64;
        found.st_ino = metadata.inode() + 1;
        found.st_dev = libc::makedev(0, device);
        found.st_nlink = 1;
        found.st_blksize = BLOCK as _;
        found.st_blocks = metadata.len().div_ceil(512) as i64;
        into.cast::<libc::stat64>().write(found);
    }
    0
}

/// As [`fill_stat`], for `statx`.
///
/// # Safety
///
/// `into` is valid for writing a `statx`.
unsafe fn fill_statx(Status { metadata, device }: Status, into: *mut c_void) -> c_int {
    // SAFETY: all fields of the struct may be zero, and `into` is valid for it.
    unsafe {
        let mut found: libc::statx = std::mem::zeroed();
        found.stx_mask = libc::STATX_BASIC_STATS;
        found.stx_mode = mode(metadata.is_dir()) as u16;
        found.stx_size = metadata.len();
        found.stx_ino = metadata.inode() + 1;
        found.stx_dev_minor = device;
        found.stx_nlink = 1;
        found.stx_blksize = BLOCK as u32;
        found.stx_blocks = metadata.len().div_ceil(512);
        into.cast::<libc::statx>().write(found);
    }
    0
}

fn mode(is_dir: bool) -> libc::mode_t {
    if is_dir { libc::S_IFDIR | 0o755 } else { libc::S_IFREG | 0o644 }
}

/// The target of a call with a directory and a path. An empty path stands for the descriptor itself.
///
/// # Safety
///
/// The path is null or a C string.
unsafe fn status_at(at: c_int, path: *const c_char) -> Option<io::Result<Status>> {
    // SAFETY: guaranteed by the caller.
    if is_simulated(at) && !path.is_null() && unsafe { *path } == 0 {
        return Some(descriptors::find(at).and_then(|open| open.status()));
    }
    // SAFETY: guaranteed by the caller.
    unsafe { resolve(at, path) }.map(|path| path.and_then(|path| descriptors::stat(&path)))
}

/// The range of a lock.
fn range(open: &OpenFile, lock: &libc::flock64) -> io::Result<Range<u64>> {
    let invalid = || io::Error::from_raw_os_error(libc::EINVAL);
    let start = match c_int::from(lock.l_whence) {
        libc::SEEK_SET => 0,
        libc::SEEK_END => open.status()?.metadata.len(),
        _ => return Err(invalid()),
    };
    let start = start.checked_add_signed(lock.l_start).ok_or_else(invalid)?;
    match lock.l_len {
        0 => Ok(start..u64::MAX),
        length => Ok(start..start + u64::try_from(length).map_err(|_| invalid())?),
    }
}

/// fcntl(2) on a simulated file.
///
/// # Safety
///
/// The argument has the type that the operation requires.
pub(super) unsafe fn apply_fcntl(file: c_int, operation: c_int, argument: Word) -> Option<c_int> {
    // SAFETY: the operations that call this take a `flock64`.
    let lock = || unsafe { &mut *(argument as *mut libc::flock64) };
    file!(file, -1, |open| match operation {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => Ok(descriptors::duplicate(&open)),
        libc::F_GETFD => Ok(libc::FD_CLOEXEC),
        libc::F_SETFD => Ok(0),
        libc::F_GETFL => Ok(open.flags().get()),
        libc::F_SETFL => {
            let changed = argument as c_int & libc::O_APPEND;
            open.flags().set(open.flags().get() & !libc::O_APPEND | changed);
            Ok(0)
        }
        // POSIX record locks belong to the process, and a node is one process, so they never conflict.
        libc::F_SETLK | libc::F_SETLKW => Ok(0),
        libc::F_GETLK => {
            lock().l_type = libc::F_UNLCK as i16;
            Ok(0)
        }
        libc::F_OFD_SETLK | libc::F_OFD_SETLKW => {
            let waits = operation == libc::F_OFD_SETLKW;
            open.lock(Some(range(&open, lock())?), lock_mode(lock()), waits).map(|()| 0)
        }
        libc::F_OFD_GETLK => {
            if !open.is_locked(Some(&range(&open, lock())?), lock_mode(lock()))? {
                lock().l_type = libc::F_UNLCK as i16;
            }
            Ok(0)
        }
        _ => Err(io::Error::from_raw_os_error(libc::EINVAL)),
    })
}

fn lock_mode(lock: &libc::flock64) -> LockMode {
    match c_int::from(lock.l_type) {
        libc::F_RDLCK => LockMode::Shared,
        libc::F_WRLCK => LockMode::Exclusive,
        _ => LockMode::Unlocked,
    }
}

/// flock(2).
fn apply_flock(open: &OpenFile, operation: c_int) -> io::Result<c_int> {
    let mode = match operation & !libc::LOCK_NB {
        libc::LOCK_SH => LockMode::Shared,
        libc::LOCK_EX => LockMode::Exclusive,
        libc::LOCK_UN => LockMode::Unlocked,
        _ => return Err(io::Error::from_raw_os_error(libc::EINVAL)),
    };
    open.lock(None, mode, operation & libc::LOCK_NB == 0).map(|()| 0)
}

// A `DIR *` holds the descriptor: no valid address is that low.

fn stream(file: c_int) -> *mut c_void {
    std::ptr::without_provenance_mut(file as usize)
}

fn file_of(stream: *mut c_void) -> c_int {
    c_int::try_from(stream.addr()).ok().filter(|file| *file < 4 * FIRST).unwrap_or(-1)
}

thread_local! {
    /// The last result of `readdir`. Callers copy it.
    static ENTRY: RefCell<libc::dirent64> = const {
        RefCell::new(libc::dirent64 { d_ino: 0, d_off: 0, d_reclen: 0, d_type: 0, d_name: [0; 256] })
    };
}

fn next_entry(open: &OpenFile) -> *mut c_void {
    let Some(Entry { name, is_dir, inode }) = open.next_entry() else { return std::ptr::null_mut() };
    ENTRY.with(|entry| {
        let mut found = entry.borrow_mut();
        found.d_ino = inode + 1;
        found.d_reclen = size_of::<libc::dirent64>() as u16;
        found.d_type = if is_dir { libc::DT_DIR } else { libc::DT_REG };
        found.d_name = [0; 256];
        for (to, from) in found.d_name.iter_mut().zip(name.bytes()) {
            *to = from as c_char;
        }
        drop(found);
        entry.as_ptr().cast()
    })
}

/// Copies text into the caller's buffer, or with a null buffer into memory that the caller frees.
///
/// # Safety
///
/// The buffer is writable for its length, or the pointer is null.
unsafe fn copy_string(text: &str, into: *mut c_char, size: usize) -> io::Result<*mut c_char> {
    let text = CString::new(text).map_err(|_| io::Error::from_raw_os_error(libc::EINVAL))?;
    let bytes = text.as_bytes_with_nul();
    // SAFETY: guaranteed by the caller.
    unsafe {
        if into.is_null() {
            return Ok(libc::strdup(text.as_ptr()));
        }
        if bytes.len() > size {
            return Err(io::Error::from_raw_os_error(libc::ERANGE));
        }
        into.copy_from_nonoverlapping(bytes.as_ptr().cast(), bytes.len());
    }
    Ok(into)
}

/// link(2) and symlink(2): the simulated disk supports no links, like some real file systems.
fn no_links(_: String) -> io::Result<c_int> {
    Err(io::Error::from_raw_os_error(libc::EPERM))
}

/// The result of `readlink`: the disk has no links.
fn not_a_link(path: String) -> io::Result<isize> {
    descriptors::stat(&path).and_then(|_| Err(io::Error::from_raw_os_error(libc::EINVAL)))
}

/// access(2), chmod(2) and chown(2): there are no permissions and owners, so the file only has to exist.
fn check_exists(path: String) -> io::Result<c_int> {
    descriptors::stat(&path).map(|_| 0)
}

const NULL_STRING: *mut c_char = std::ptr::null_mut();
const NULL_STREAM: *mut c_void = std::ptr::null_mut();

/// renameat(2). Refused unless both paths are on the simulated disk.
///
/// # Safety
///
/// Both paths are null or C strings.
unsafe fn rename_at(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char) -> Option<c_int> {
    // SAFETY: guaranteed by the caller.
    let (found, to) = unsafe { (resolve(from_at, from), resolve(to_at, to)) };
    match (found, to) {
        (Some(from), Some(to)) => Some(to_c(from.and_then(|from| descriptors::rename(&from, &to?)).map(|()| 0), -1)),
        _ => refused!(Files, "rename", from, -1),
    }
}

/// # Safety
///
/// `into` is valid for `fill`, and the path is null or a C string.
unsafe fn stat_at(
    name: &str,
    at: c_int,
    path: *const c_char,
    into: *mut c_void,
    fill: unsafe fn(Status, *mut c_void) -> c_int,
) -> Option<c_int> {
    // SAFETY: guaranteed by the caller.
    unsafe {
        match status_at(at, path) {
            Some(status) => Some(to_c(status.map(|status| fill(status, into)), -1)),
            None => on_path(Kind::Files, name, path).map(|errno| fail_with(errno, -1)),
        }
    }
}

/// Vectored I/O: sums the bytes read or written over the buffers, up to the first short transfer.
fn vectored<'a>(
    iovecs: impl IntoIterator<Item = &'a libc::iovec>,
    mut pass: impl FnMut(&libc::iovec) -> io::Result<usize>,
) -> io::Result<isize> {
    let mut passed = 0;
    for part in iovecs {
        match pass(part) {
            Ok(size) => {
                passed += size as isize;
                if size < part.iov_len {
                    break;
                }
            }
            Err(_) if passed > 0 => break,
            Err(error) => return Err(error),
        }
    }
    Ok(passed)
}

/// As [`vectored`], from an offset on.
fn vectored_at(
    iovecs: &[libc::iovec],
    mut at: i64,
    mut pass: impl FnMut(&libc::iovec, i64) -> io::Result<usize>,
) -> io::Result<isize> {
    vectored(iovecs, |part| pass(part, at).inspect(|size| at += *size as i64))
}

mod stdio;
pub(super) mod syscalls;
// The table's closures get the arguments that the C function of their name requires.
#[expect(clippy::undocumented_unsafe_blocks, reason = "all for this one reason")]
pub(super) mod table;
