//! The C library's file calls, which `table` lists, as system calls.
//!
//! In blocking code (see [`task::blocking`]) they go to the handlers that programs use. So do calls on its open files
//! in other code, such as a destructor, unless they have to wait. All other calls of a run are refused.

mod stdio;
pub(super) mod table;

use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::AtomicPtr;
use std::task::{Context, Poll, Waker};

use loader::Memory;

use super::super::refuse::{Kind, is_inside, is_refused, is_refused_because};
use super::{Function, Word, denied, fail_with, original, random};
use crate::api::task;
use crate::base::Errno;
use crate::linux::errno::REFUSED;
use crate::linux::{FIRST_OF_BLOCKING, Process, Sysno, Thread, descriptor_in};
use crate::world::with_if_released;

crate::node_local! {
    // SAFETY: only `simulate` makes calls, and its callers answer for the pointers.
    static THREAD: Rc<Thread> = Process::of_blocking_code(unsafe { Memory::of_simulator() });
}

const CANNOT_WAIT: &str =
    "the call has to wait, which only blocking code can: use, flush and drop the file in `sim::task::blocking`";

/// The thread of the running incarnation. The host has none, nor has a destructor of a crashed node.
fn thread() -> Option<Rc<Thread>> {
    (with_if_released(|world| world.kernel.current.alive) == Some(true)).then(|| THREAD.with(Rc::clone))
}

/// Performs a system call of blocking code, or one on a file that it has opened.
///
/// # Safety
///
/// The arguments have the types that the call requires.
unsafe fn simulate<const N: usize>(call: Sysno, arguments: [Word; N]) -> Result<Word, Errno> {
    let arguments: [usize; 6] = std::array::from_fn(|index| arguments.get(index).map_or(0, |word| *word as usize));
    let file = matches!(subject(call), Some(Subject::Descriptors([0, ..]))).then_some(arguments[0] as c_int);
    let is_foreign = |thread: &Thread| file.is_some_and(|file| is_simulated(file) && !thread.owns(file));
    let Some(thread) = thread().filter(|thread| !is_foreign(thread)) else {
        if task::is_blocking() && thread().is_none() {
            // The node has crashed in this poll.
            task::block_on(std::future::pending::<()>());
        }
        // A file of another incarnation is out of reach. std aborts if it drops one that is not open.
        let drops = call == Sysno::close || (call, arguments[1] as c_int) == (Sysno::fcntl, libc::F_GETFD);
        return if drops { Ok(0) } else { Err(Errno(libc::EBADF)) };
    };
    // The future owns the thread, so a crash drops that too.
    let answer = async move { thread.call(call, arguments).await };
    let answer = match task::is_blocking() {
        true => Poll::Ready(task::block_on(answer)),
        false => pin!(answer).poll(&mut Context::from_waker(Waker::noop())),
    };
    let why = match answer {
        Poll::Ready(Err(REFUSED)) => THREAD.with(|thread| thread.refusal()),
        Poll::Ready(result) => return result.map(|value| value as Word),
        Poll::Pending => CANNOT_WAIT.to_owned(),
    };
    let path = file.and_then(|file| THREAD.with(|thread| thread.opened_as(file)));
    is_refused_because(Kind::Files, call.name(), path.as_deref(), &why);
    Err(Errno(libc::EPERM))
}

/// Converts a result to the C library's convention: `failed` and `errno` on error.
fn to_c<R>(result: Result<R, Errno>, failed: R) -> R {
    result.unwrap_or_else(|error| fail_with(error.0, failed))
}

/// What a call is about, by the places of its arguments.
pub(super) enum Subject {
    Descriptors(&'static [usize]),
    Path(usize),
    /// A directory and a path, in the first two places.
    PathAt,
    /// The whole disk, or the process.
    Node,
}

/// The subject of a call on files.
pub(super) fn subject(call: Sysno) -> Option<Subject> {
    use Sysno::*;
    Some(match call {
        read | readv | pread64 | preadv | write | writev | pwrite64 | pwritev | lseek | close | dup | dup2 | dup3
        | fcntl | ioctl | fstat | fstatfs | fchmod | fchown | fchdir | ftruncate | fallocate | fsync | fdatasync
        | syncfs | flock | getdents64 | fadvise64 | readahead | sync_file_range => Subject::Descriptors(&[0]),
        sendfile => Subject::Descriptors(&[0, 1]),
        copy_file_range | splice => Subject::Descriptors(&[0, 2]),
        mmap => Subject::Descriptors(&[4]),
        open | creat | stat | lstat | statfs | access | chmod | chown | lchown | readlink | mkdir | rmdir | unlink
        | rename | link | truncate | chdir => Subject::Path(0),
        symlink => Subject::Path(1),
        symlinkat => Subject::Path(2),
        sync | umask => Subject::Node,
        openat | openat2 | newfstatat | statx | faccessat | faccessat2 | fchmodat | fchmodat2 | fchownat
        | readlinkat | mkdirat | unlinkat | renameat | renameat2 | linkat | utimensat | mknodat => Subject::PathAt,
        _ => return None,
    })
}

/// Handles a call on files: simulated, refused, or `None` if it passes through. The real descriptors pass.
///
/// # Safety
///
/// The arguments have the types that the call requires.
pub(super) unsafe fn handle(call: Sysno, arguments: [Word; 6]) -> Option<Word> {
    let [first, second, third, ..] = arguments;
    let is_any_simulated = |places: &[usize]| places.iter().any(|place| is_simulated(arguments[*place] as c_int));
    // SAFETY: guaranteed by the caller.
    unsafe {
        let simulated = || Some(to_c(simulate(call, arguments), -1));
        let path = match subject(call)? {
            Subject::Descriptors(places) if is_any_simulated(places) => return simulated(),
            Subject::Descriptors(_) if call == Sysno::close => return forget_random_file(first as c_int),
            Subject::Descriptors(_) if call != Sysno::read => return None,
            Subject::Descriptors(_) if is_random_file(first as c_int) => {
                return Some(random(second as _, third as _) as Word);
            }
            Subject::Descriptors(_) => {
                return (first as c_int == libc::STDIN_FILENO).then(|| refused!(Files, "read", -1))?;
            }
            Subject::Node if task::is_blocking() => return simulated(),
            Subject::Node => return refused!(Files, call.name(), -1),
            Subject::PathAt if is_any_simulated(&[0]) => return simulated(),
            Subject::PathAt => second as *const c_char,
            Subject::Path(place) => arguments[place] as *const c_char,
        };
        if matches!(call, Sysno::open | Sysno::openat) && RANDOM.contains(&text(path)) {
            return Some(open_random_file().into());
        }
        // An empty path stands for the descriptor, which is a real one here.
        let is_of_descriptor = matches!(subject(call), Some(Subject::PathAt)) && first as c_int != libc::AT_FDCWD;
        if is_on_disk(path) && !(is_of_descriptor && text(path).is_empty()) {
            return simulated();
        }
        on_path(Kind::Files, call.name(), path).map(|errno| fail_with(errno, -1))
    }
}

/// Whether a descriptor belongs to a simulated file.
fn is_simulated(file: c_int) -> bool {
    file >= FIRST_OF_BLOCKING
}

/// # Safety
///
/// The path is null or a C string.
unsafe fn text<'a>(path: *const c_char) -> &'a [u8] {
    // SAFETY: guaranteed by the caller.
    if path.is_null() { &[] } else { unsafe { CStr::from_ptr(path) }.to_bytes() }
}

/// Whether a path is looked up on the simulated disk: in blocking code, and not in `/dev`, `/proc` or `/sys`. The link
/// to a simulated file is in any code, since `Debug` of a `File` reads it.
///
/// # Safety
///
/// The path is null or a C string.
unsafe fn is_on_disk(path: *const c_char) -> bool {
    // SAFETY: guaranteed by the caller.
    let path = unsafe { text(path) };
    let is_special = ["/dev/", "/proc/", "/sys/"].iter().any(|folder| path.starts_with(folder.as_bytes()));
    task::is_blocking() && !is_special || str::from_utf8(path).ok().and_then(descriptor_in).is_some_and(is_simulated)
}

/// The `errno` for a call with a path of the machine; `None` if the call passes through.
///
/// # Safety
///
/// The path is null or a C string.
pub(super) unsafe fn on_path(kind: Kind, call: &str, path: *const c_char) -> Option<c_int> {
    // SAFETY: guaranteed by the caller.
    let path = unsafe { text(path) };
    let harmless: [&[u8]; 3] = [b"/dev/null", b"/dev/zero", b"/dev/full"];
    // Other calls, such as `unlink` and `symlink`, would change the machine.
    let only_looks = ["open", "creat", "stat", "access", "readlink", "realpath"].iter().any(|part| call.contains(part));
    // An empty path stands for an open descriptor.
    if path.is_empty() || only_looks && (harmless.contains(&path) || RANDOM.contains(&path)) {
        return None;
    }
    // `available_parallelism` looks there for limits. In a run there are none.
    if path.starts_with(b"/sys/fs/cgroup") || path.starts_with(b"/proc/self/cgroup") || path == b"/proc/self/mountinfo"
    {
        return Some(libc::ENOENT);
    }
    is_refused(kind, call, Some(&String::from_utf8_lossy(path))).then_some(libc::EPERM)
}

/// The random devices, which any code may read. Their bytes come from the seed.
const RANDOM: [&[u8]; 2] = [b"/dev/urandom", b"/dev/random"];

thread_local! {
    /// The open descriptors of random devices.
    static RANDOM_FILES: RefCell<Vec<c_int>> = const { RefCell::new(Vec::new()) };
}

fn open_random_file() -> c_int {
    let _passthrough = crate::world::Passthrough::begin();
    // This file is never read: it only reserves the descriptor.
    // SAFETY: the path is a C string, and the flags need no mode.
    let file = unsafe { libc::open(c"/dev/null".as_ptr(), libc::O_RDONLY) };
    RANDOM_FILES.with_borrow_mut(|files| files.push(file));
    file
}

fn is_random_file(file: c_int) -> bool {
    RANDOM_FILES.with_borrow(|files| files.contains(&file))
}

/// The call that closes it passes through.
fn forget_random_file(file: c_int) -> Option<Word> {
    RANDOM_FILES.with_borrow_mut(|files| files.retain(|open| *open != file));
    None
}
