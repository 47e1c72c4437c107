//! The C library's calls on files. Those that name a path of the host are refused, with a few harmless exceptions.
//!
//! Calls on descriptors pass through, since a run can have only those that were allowed to be opened.

use std::cell::RefCell;

use super::*;

/// Defines functions that take the arguments of a system call and return its result: `CALL: NAMES;`.
macro_rules! forward {
    ($($call:ident: $($name:ident)*;)*) => {
        calls! {
            $($($name(a: Word, b: Word, c: Word, d: Word, e: Word, f: Word) -> Word,
                // SAFETY: the caller passes what the function of this name requires. Further arguments are not used.
                unsafe { handle(Sysno::$call, [a, b, c, d, e, f]) };)*)*
        }
    };
}

forward! {
    open: open64; openat: openat openat64; creat: creat creat64;
    stat: stat stat64; lstat: lstat lstat64; newfstatat: fstatat fstatat64; statx: statx; statfs: statfs statfs64;
    access: access; faccessat2: faccessat; readlink: readlink; readlinkat: readlinkat;
    mkdir: mkdir; mkdirat: mkdirat; rmdir: rmdir; unlink: unlink; unlinkat: unlinkat; chdir: chdir;
    rename: rename; renameat: renameat; renameat2: renameat2;
    link: link; linkat: linkat; symlink: symlink; symlinkat: symlinkat;
    chmod: chmod; fchmodat2: fchmodat; chown: chown; lchown: lchown; fchownat: fchownat; utimensat: utimensat;
    truncate: truncate truncate64; sync: sync; umask: umask;
}

/// The functions whose signatures the compiler compares with std's declarations.
pub(super) mod checked {
    use super::*;

    calls! {
        // The real function is variadic, and such a function cannot be defined before Rust 1.99. On Linux, a variadic
        // argument is passed in the same register as a fixed one.
        #[allow(unknown_lints, invalid_runtime_symbol_definitions)]
        open(path: *const c_char, flags: c_int, mode: libc::mode_t) -> c_int, {
            // SAFETY: the caller passes a C string.
            let result = unsafe { handle(Sysno::open, [path as Word, flags.into(), mode as Word, 0, 0, 0]) };
            result.map(|descriptor| descriptor as c_int)
        };
        read(descriptor: c_int, into: *mut c_void, size: usize) -> isize, {
            // SAFETY: the caller passes a buffer of this length.
            let result = unsafe { handle(Sysno::read, [descriptor.into(), into as Word, size as Word, 0, 0, 0]) };
            result.map(|len| len as isize)
        };
        close(descriptor: c_int) -> c_int, {
            // SAFETY: the call takes only a number.
            let result = unsafe { handle(Sysno::close, [descriptor.into(), 0, 0, 0, 0, 0]) };
            result.map(|status| status as c_int)
        };
    }
}

/// What a call on files acts on.
pub(super) enum FileOperand {
    Descriptor,
    /// The path that is the argument with this index.
    Path(usize),
    /// All file systems, or the whole process.
    Host,
}

/// The operand of a call, if it is a call on files.
pub(super) fn operand(call: Sysno) -> Option<FileOperand> {
    use Sysno::*;
    Some(match call {
        read | readv | pread64 | preadv | write | writev | pwrite64 | pwritev | lseek | close | dup | dup2 | dup3
        | fcntl | ioctl | fstat | fstatfs | fchmod | fchown | fchdir | ftruncate | fallocate | fsync | fdatasync
        | syncfs | flock | getdents64 | fadvise64 | readahead | sync_file_range | sendfile | copy_file_range
        | splice | mmap => FileOperand::Descriptor,
        open | creat | stat | lstat | statfs | access | chmod | chown | lchown | readlink | mkdir | rmdir | unlink
        | rename | link | truncate | chdir => FileOperand::Path(0),
        symlink | openat | openat2 | newfstatat | statx | faccessat | faccessat2 | fchmodat | fchmodat2 | fchownat
        | readlinkat | mkdirat | unlinkat | renameat | renameat2 | linkat | utimensat | mknodat => FileOperand::Path(1),
        symlinkat => FileOperand::Path(2),
        sync | umask => FileOperand::Host,
        _ => return None,
    })
}

/// The result of a call on files, or `None` if the call passes through.
///
/// # Safety
///
/// The arguments have the types that the call requires.
pub(super) unsafe fn handle(call: Sysno, arguments: [Word; 6]) -> Option<Word> {
    let [first, second, third, ..] = arguments;
    let descriptor = first as c_int;
    match (operand(call)?, call) {
        (FileOperand::Descriptor, Sysno::close) => {
            RANDOM_FILES.with_borrow_mut(|files| files.retain(|open| *open != descriptor));
            None
        }
        (FileOperand::Descriptor, Sysno::read) if RANDOM_FILES.with_borrow(|files| files.contains(&descriptor)) => {
            // SAFETY: the caller of `read` passes a buffer of this length.
            Some(unsafe { random(second as *mut c_void, third as usize) } as Word)
        }
        (FileOperand::Descriptor, Sysno::read) if descriptor == libc::STDIN_FILENO => refused!(Files, "read", -1),
        (FileOperand::Descriptor, _) => None,
        (FileOperand::Host, _) => refused!(Files, call.name(), -1),
        (FileOperand::Path(index), _) => {
            let path = arguments[index] as *const c_char;
            // SAFETY: this argument of the call is a path.
            if matches!(call, Sysno::open | Sysno::openat) && RANDOM.contains(&unsafe { text(path) }) {
                return Some(open_random_file().into());
            }
            refused!(Files, call.name(), path, -1)
        }
    }
}

/// # Safety
///
/// The path is null or a C string.
unsafe fn text<'a>(path: *const c_char) -> &'a [u8] {
    // SAFETY: guaranteed by the caller.
    if path.is_null() { &[] } else { unsafe { CStr::from_ptr(path) }.to_bytes() }
}

/// The `errno` for a call with a path of the host; `None` if the call passes through.
///
/// # Safety
///
/// The path is null or a C string.
pub(super) unsafe fn on_path(kind: Kind, call: &str, path: *const c_char) -> Option<c_int> {
    // SAFETY: guaranteed by the caller.
    let path = unsafe { text(path) };
    let harmless: [&[u8]; 3] = [b"/dev/null", b"/dev/zero", b"/dev/full"];
    // Other calls, such as `unlink` and `symlink`, would change the host.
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
    // It would reveal the vDSO.
    if path == b"/proc/self/auxv" {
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
