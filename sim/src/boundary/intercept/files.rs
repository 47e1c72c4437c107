//! The calls of the C library that are about files: see `table`.
//!
//! Code that blocks (see [`task::blocking`]) has the node's simulated disk, and `descriptors` answers it. To other code
//! of a run they are refused.

use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::io;
use std::ops::Range;
use std::sync::atomic::AtomicPtr;

use super::super::descriptors::{self, Entry, FIRST, Hold, Open, Status};
use super::super::refuse::{Kind, is_inside, is_refused};
use super::{Function, Word, denied, fail_with, original, random};
use crate::api::task;

/// The error number for a call with a path; `None` if the call passes.
///
/// # Safety
///
/// The path is null or a C string.
pub(super) unsafe fn on_path(kind: Kind, call: &str, path: *const c_char) -> Option<c_int> {
    if path.is_null() {
        return None;
    }
    // SAFETY: as the caller says.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    // An empty path stands for a file that is open already.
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
    /// Open files of random bytes.
    static RANDOM_FILES: RefCell<Vec<c_int>> = const { RefCell::new(Vec::new()) };
}

/// Opens a random device, if the path names one.
///
/// # Safety
///
/// The path is null or a C string.
unsafe fn random_file(path: *const c_char) -> Option<c_int> {
    // SAFETY: as the caller says.
    if path.is_null() || !RANDOM.contains(&unsafe { CStr::from_ptr(path) }.to_bytes()) {
        return None;
    }
    // What is opened is never read: it only keeps the number of the file from being given away.
    // SAFETY: the path is a C string, and the flags need no mode.
    let file = unsafe { libc::syscall(libc::SYS_openat, libc::AT_FDCWD, c"/dev/null".as_ptr(), libc::O_RDONLY, 0) };
    let file = file as c_int;
    RANDOM_FILES.with_borrow_mut(|files| files.push(file));
    Some(file)
}

fn is_random_file(file: c_int) -> bool {
    RANDOM_FILES.with_borrow(|files| files.contains(&file))
}

// ---- the simulated disk of code that blocks -----------------------------------------------------------------------

/// Converts a result to the C library's convention.
fn answer<R>(result: io::Result<R>, failed: R) -> R {
    // An error without a number is one of std's own, about an argument.
    result.unwrap_or_else(|error| fail_with(error.raw_os_error().unwrap_or(libc::EINVAL), failed))
}

/// Whether a number is that of a file on a simulated disk.
fn is_simulated(file: c_int) -> bool {
    file >= FIRST && task::is_blocking()
}

/// Where a path leads on the simulated disk; none if the caller does not block or means the machine's own devices.
///
/// # Safety
///
/// The path is null or a C string.
unsafe fn on_disk(at: c_int, path: *const c_char) -> Option<io::Result<String>> {
    if path.is_null() || !task::is_blocking() {
        return None;
    }
    // SAFETY: as the caller says.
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
    Some(above.map(|above| descriptors::normal(&above, path)))
}

/// The answer to a call on a path: of the simulated disk for code that blocks, otherwise a refusal.
macro_rules! path {
    ($name:literal, $at:expr, $path:ident, $failed:expr, $answer:expr) => {
        // SAFETY: the caller passes a C string, as the function of this name wants it.
        match unsafe { on_disk($at, $path) } {
            Some(found) => Some(answer(found.and_then($answer), $failed)),
            None => refused!(Files, $name, $path, $failed),
        }
    };
}

/// The answer to a call on an open file: none if it is the machine's.
macro_rules! file {
    ($file:expr, $failed:expr, $answer:expr) => {
        is_simulated($file).then(|| answer(descriptors::find($file).and_then($answer), $failed))
    };
}

/// The answer to a call that a simulated file has not: it fails the run.
macro_rules! missing {
    ($name:literal, $file:expr, $failed:expr) => {
        (is_simulated($file) && is_refused(Kind::Files, $name, None)).then(|| fail_with(libc::ENODEV, $failed))
    };
}

const HERE: c_int = libc::AT_FDCWD;

/// Opens a file of random bytes, or one on the simulated disk.
///
/// # Safety
///
/// The path is null or a C string.
pub(super) unsafe fn opened(name: &str, at: c_int, path: *const c_char, flags: c_int) -> Option<c_int> {
    // SAFETY: as the caller says.
    unsafe {
        if let Some(file) = random_file(path) {
            return Some(file);
        }
        match on_disk(at, path) {
            Some(path) => Some(answer(path.and_then(|path| descriptors::open(&path, flags)), -1)),
            None => on_path(Kind::Files, name, path).map(|errno| fail_with(errno, -1)),
        }
    }
}

/// The caller's output buffer as a slice.
///
/// # Safety
///
/// The buffer is writable for its length, and not aliased.
unsafe fn room<'a>(into: *mut c_void, size: usize) -> &'a mut [u8] {
    // SAFETY: as the caller says; a slice without bytes must not be null either.
    if size == 0 { &mut [] } else { unsafe { std::slice::from_raw_parts_mut(into.cast(), size) } }
}

/// # Safety
///
/// The buffer is readable for its length.
unsafe fn bytes<'a>(from: *const c_void, size: usize) -> &'a [u8] {
    // SAFETY: as the caller says.
    if size == 0 { &[] } else { unsafe { std::slice::from_raw_parts(from.cast(), size) } }
}

/// # Safety
///
/// The array has the given length.
unsafe fn parts<'a>(parts: *const libc::iovec, count: c_int) -> &'a [libc::iovec] {
    // SAFETY: as the caller says.
    if count <= 0 { &[] } else { unsafe { std::slice::from_raw_parts(parts, count as usize) } }
}

const BLOCK: u64 = 4096;

/// Fills in the result of `stat`. Files have no times, owners or permissions.
///
/// # Safety
///
/// There is room for the answer.
unsafe fn tell(Status { metadata, device }: Status, into: *mut c_void) -> c_int {
    // SAFETY: all fields of the struct may be zero, and there is room for it.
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

/// As [`tell`], in the way of `statx`.
///
/// # Safety
///
/// There is room for the answer.
unsafe fn tell_all(Status { metadata, device }: Status, into: *mut c_void) -> c_int {
    // SAFETY: all fields of the struct may be zero, and there is room for it.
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
    // SAFETY: as the caller says.
    if is_simulated(at) && !path.is_null() && unsafe { *path } == 0 {
        return Some(descriptors::find(at).and_then(|open| open.status()));
    }
    // SAFETY: as the caller says.
    unsafe { on_disk(at, path) }.map(|path| path.and_then(|path| descriptors::look(&path)))
}

/// The range of a lock.
fn range(open: &Open, lock: &libc::flock64) -> io::Result<Range<u64>> {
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
pub(super) unsafe fn control(file: c_int, operation: c_int, argument: Word) -> Option<c_int> {
    // SAFETY: the operations that look at it have a lock there.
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
        // Such a lock is the process's, and nothing of the same process is in its way: a node has one.
        libc::F_SETLK | libc::F_SETLKW => Ok(0),
        libc::F_GETLK => {
            lock().l_type = libc::F_UNLCK as i16;
            Ok(0)
        }
        libc::F_OFD_SETLK | libc::F_OFD_SETLKW => {
            let waits = operation == libc::F_OFD_SETLKW;
            open.lock(Some(range(&open, lock())?), hold(lock()), waits).map(|()| 0)
        }
        libc::F_OFD_GETLK => {
            if !open.is_locked(Some(&range(&open, lock())?), hold(lock()))? {
                lock().l_type = libc::F_UNLCK as i16;
            }
            Ok(0)
        }
        _ => Err(io::Error::from_raw_os_error(libc::EINVAL)),
    })
}

fn hold(lock: &libc::flock64) -> Hold {
    match c_int::from(lock.l_type) {
        libc::F_RDLCK => Hold::Shared,
        libc::F_WRLCK => Hold::Exclusive,
        _ => Hold::Nothing,
    }
}

/// flock(2).
fn flocked(open: &Open, operation: c_int) -> io::Result<c_int> {
    let hold = match operation & !libc::LOCK_NB {
        libc::LOCK_SH => Hold::Shared,
        libc::LOCK_EX => Hold::Exclusive,
        libc::LOCK_UN => Hold::Nothing,
        _ => return Err(io::Error::from_raw_os_error(libc::EINVAL)),
    };
    open.lock(None, hold, operation & libc::LOCK_NB == 0).map(|()| 0)
}

// A stream of a directory is the number of its file: no address is as low as that.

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

fn next_entry(open: &Open) -> *mut c_void {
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

/// Puts text where the caller wants it, or into memory that the caller frees.
///
/// # Safety
///
/// The buffer is writable for its length, or the pointer is null.
unsafe fn put_text(text: &str, into: *mut c_char, size: usize) -> io::Result<*mut c_char> {
    let text = CString::new(text).map_err(|_| io::Error::from_raw_os_error(libc::EINVAL))?;
    let bytes = text.as_bytes_with_nul();
    // SAFETY: as the caller says.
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

/// A simulated disk has one name for each file, as some real ones.
fn no_links(_: String) -> io::Result<c_int> {
    Err(io::Error::from_raw_os_error(libc::EPERM))
}

/// The result of `readlink`: the disk has no links.
fn is_no_link(path: String) -> io::Result<isize> {
    descriptors::look(&path).and_then(|_| Err(io::Error::from_raw_os_error(libc::EINVAL)))
}

/// Nothing is done, since there are no rights and owners, but the file must be there.
fn is_there(path: String) -> io::Result<c_int> {
    descriptors::look(&path).map(|_| 0)
}

const NO_TEXT: *mut c_char = std::ptr::null_mut();
const NO_STREAM: *mut c_void = std::ptr::null_mut();

/// Renames a file. A path that is not on the simulated disk refuses both.
///
/// # Safety
///
/// Both paths are null or C strings.
unsafe fn renamed(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char) -> Option<c_int> {
    // SAFETY: as the caller says.
    let (found, to) = unsafe { (on_disk(from_at, from), on_disk(to_at, to)) };
    match (found, to) {
        (Some(from), Some(to)) => Some(answer(from.and_then(|from| descriptors::rename(&from, &to?)).map(|()| 0), -1)),
        _ => refused!(Files, "rename", from, -1),
    }
}

/// # Safety
///
/// There is room for the answer, and the path is null or a C string.
unsafe fn looked_at(
    name: &str,
    at: c_int,
    path: *const c_char,
    into: *mut c_void,
    tell: unsafe fn(Status, *mut c_void) -> c_int,
) -> Option<c_int> {
    // SAFETY: as the caller says.
    unsafe {
        match status_at(at, path) {
            Some(status) => Some(answer(status.map(|status| tell(status, into)), -1)),
            None => on_path(Kind::Files, name, path).map(|errno| fail_with(errno, -1)),
        }
    }
}

/// Sums the bytes read or written, part by part, up to the first short part.
fn each<'a>(
    parts: impl IntoIterator<Item = &'a libc::iovec>,
    mut pass: impl FnMut(&libc::iovec) -> io::Result<usize>,
) -> io::Result<isize> {
    let mut passed = 0;
    for part in parts {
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

/// As [`each`], from an offset on.
fn each_at(
    parts: &[libc::iovec],
    mut at: i64,
    mut pass: impl FnMut(&libc::iovec, i64) -> io::Result<usize>,
) -> io::Result<isize> {
    each(parts, |part| pass(part, at).inspect(|size| at += *size as i64))
}

pub(super) mod numbered;
mod stdio;
// The table's closures get the arguments that the C function of their name requires.
#[expect(clippy::undocumented_unsafe_blocks, reason = "all for this one reason")]
pub(super) mod table;
