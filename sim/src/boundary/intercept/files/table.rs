//! The C library's functions on files.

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

/// The functions that are one system call.
pub(in super::super) mod plain {
    use super::*;

    forward! {
        open: open open64; openat: openat openat64; creat: creat creat64; close: close;
        stat: stat stat64; lstat: lstat lstat64; fstat: fstat fstat64; newfstatat: fstatat fstatat64; statx: statx;
        access: access; faccessat2: faccessat; readlink: readlink; readlinkat: readlinkat;
        mkdir: mkdir; mkdirat: mkdirat; rmdir: rmdir; unlink: unlink; unlinkat: unlinkat; chdir: chdir; fchdir: fchdir;
        rename: rename; renameat: renameat; renameat2: renameat2;
        link: link; linkat: linkat; symlink: symlink; symlinkat: symlinkat;
        chmod: chmod; fchmod: fchmod; fchmodat2: fchmodat; umask: umask;
        chown: chown; lchown: lchown; fchown: fchown; fchownat: fchownat;
        read: read; readv: readv; pread64: pread pread64; preadv: preadv preadv64; lseek: lseek lseek64;
        write: write; writev: writev; pwrite64: pwrite pwrite64; pwritev: pwritev pwritev64;
        truncate: truncate truncate64; ftruncate: ftruncate ftruncate64; fallocate: fallocate fallocate64;
        fsync: fsync; fdatasync: fdatasync; sync_file_range: sync_file_range; syncfs: syncfs; sync: sync;
        dup: dup; dup2: dup2; dup3: dup3; fcntl: fcntl fcntl64; flock: flock;
        copy_file_range: copy_file_range; splice: splice; sendfile: sendfile sendfile64; mmap: mmap mmap64;
        statfs: statfs statfs64; fstatfs: fstatfs fstatfs64; utimensat: utimensat;
    }
}

/// Handles a function with a path: on the simulated disk in blocking code, and refused elsewhere.
macro_rules! path {
    ($name:literal, $path:ident, $failed:expr, $handler:expr) => {
        // SAFETY: the caller passes what the function of this name requires.
        match unsafe { is_on_disk($path).then(|| $handler) } {
            Some(result) => Some(to_c(result, $failed)),
            None => refused!(Files, $name, $path, $failed),
        }
    };
}

/// Handles a function with a descriptor; `None` if that is a real one.
macro_rules! file {
    ($file:expr, $failed:expr, $handler:expr) => {
        // SAFETY: the caller passes what the function of this name requires.
        is_simulated($file).then(|| to_c(unsafe { $handler }, $failed))
    };
}

const NULL: *mut c_void = std::ptr::null_mut();

calls! {
    realpath(path: *const c_char, into: *mut c_void) -> *mut c_void,
        path!("realpath", path, NULL, real_path(path, into));
    getcwd(into: *mut c_void, size: usize) -> *mut c_void, {
        let here = c".".as_ptr();
        path!("getcwd", here, NULL, working_directory().and_then(|path| copy_string(path, into, size)))
    };
    remove(path: *const c_char) -> Word, path!("remove", path, -1, match simulate(Sysno::unlink, [path as Word]) {
        Err(Errno(libc::EISDIR)) => simulate(Sysno::rmdir, [path as Word]),
        result => result,
    });
    futimens(file: c_int, times: Word) -> Word, file!(file, -1, simulate(Sysno::utimensat, [file.into(), 0, times]));
    statvfs(path: *const c_char, into: *mut c_void) -> Word,
        path!("statvfs", path, -1, statistics(Sysno::statfs, path as Word, into));
    statvfs64(path: *const c_char, into: *mut c_void) -> Word,
        path!("statvfs", path, -1, statistics(Sysno::statfs, path as Word, into));
    fstatvfs(file: c_int, into: *mut c_void) -> Word, file!(file, -1, statistics(Sysno::fstatfs, file.into(), into));
    fstatvfs64(file: c_int, into: *mut c_void) -> Word, file!(file, -1, statistics(Sysno::fstatfs, file.into(), into));

    // These return the error number instead of setting `errno`.
    posix_fadvise(file: c_int, from: i64, length: i64, advice: c_int) -> c_int,
        error_of(Sysno::fadvise64, file, [from, length, advice.into()]);
    posix_fadvise64(file: c_int, from: i64, length: i64, advice: c_int) -> c_int,
        error_of(Sysno::fadvise64, file, [from, length, advice.into()]);
    posix_fallocate(file: c_int, from: i64, length: i64) -> c_int, error_of(Sysno::fallocate, file, [0, from, length]);
    posix_fallocate64(file: c_int, from: i64, length: i64) -> c_int,
        error_of(Sysno::fallocate, file, [0, from, length]);

    // A `DIR *` holds the descriptor: no valid address is that low.
    opendir(path: *const c_char) -> Word,
        path!("opendir", path, 0, simulate(Sysno::open, [path as Word, libc::O_DIRECTORY.into()]));
    fdopendir(file: c_int) -> Word, is_simulated(file).then_some(file.into());
    dirfd(dir: Word) -> c_int, is_simulated(file_of(dir)).then(|| file_of(dir));
    readdir(dir: Word) -> *mut c_void, file!(file_of(dir), NULL, next_entry(dir));
    readdir64(dir: Word) -> *mut c_void, file!(file_of(dir), NULL, next_entry(dir));
    closedir(dir: Word) -> Word, file!(file_of(dir), -1, simulate(Sysno::close, [dir]));

    // Streams and temporary files.
    fopen(path: *const c_char, mode: *const c_char) -> *mut c_void, path!("fopen", path, NULL, stdio::open(path, mode));
    fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void,
        path!("fopen", path, NULL, stdio::open(path, mode));
    fdopen(file: c_int, mode: *const c_char) -> *mut c_void, file!(file, NULL, stdio::wrap(file, mode));
    fileno(stream: *mut c_void) -> c_int, thread().and_then(|_| stdio::number(stream));
    // Without a stream it would flush the streams of all nodes.
    fflush(stream: *mut c_void) -> c_int, stream.is_null().then(|| refused!(Files, "fflush", libc::EOF)).flatten();
    mkstemp(template: *mut c_char) -> Word, path!("mkstemp", template, -1, stdio::temporary(template, 0));
    mkstemp64(template: *mut c_char) -> Word, path!("mkstemp", template, -1, stdio::temporary(template, 0));
    mkostemp(template: *mut c_char, flags: c_uint) -> Word,
        path!("mkostemp", template, -1, stdio::temporary(template, flags as _));
    mkostemp64(template: *mut c_char, flags: c_uint) -> Word,
        path!("mkostemp", template, -1, stdio::temporary(template, flags as _));
}

fn error_of(call: Sysno, file: c_int, [b, c, d]: [i64; 3]) -> Option<c_int> {
    // SAFETY: the calls that come here take numbers.
    is_simulated(file).then(|| unsafe { simulate(call, [file.into(), b, c, d]) }.map_or_else(|error| error.0, |_| 0))
}

/// statvfs(3) or fstatvfs(3), from the result of the system call.
///
/// # Safety
///
/// As for these functions.
unsafe fn statistics(call: Sysno, subject: Word, into: *mut c_void) -> Result<Word, Errno> {
    const ST_VALID: u64 = 0x20;
    let mut found = [0u64; 15];
    // SAFETY: the arrays have the layouts of `struct statfs` and `struct statvfs`.
    unsafe {
        simulate(call, [subject, found.as_mut_ptr() as Word])?;
        let [magic, block, size, free, available, inodes, unused, id, name, fragment, flags, ..] = found;
        let flags = flags & !ST_VALID;
        *into.cast() = [block, fragment, size, free, available, inodes, unused, unused, id, flags, name, magic, 0, 0];
    }
    Ok(0)
}

fn file_of(dir: Word) -> c_int {
    c_int::try_from(dir).unwrap_or(-1)
}

thread_local! {
    /// The last result of `readdir`. Callers copy it.
    static ENTRY: std::cell::Cell<libc::dirent64> = const {
        std::cell::Cell::new(libc::dirent64 { d_ino: 0, d_off: 0, d_reclen: 0, d_type: 0, d_name: [0; 256] })
    };
}

/// # Safety
///
/// The last result is no longer used.
unsafe fn next_entry(dir: Word) -> Result<*mut c_void, Errno> {
    let entry = ENTRY.with(std::cell::Cell::as_ptr);
    // SAFETY: the buffer has this size.
    unsafe {
        match simulate(Sysno::getdents64, [dir, entry as Word, size_of::<libc::dirent64>() as Word]) {
            // A directory that was removed has no entries.
            Ok(0) | Err(Errno(libc::ENOENT)) => Ok(NULL),
            // The buffer may have got more than one.
            read => read.and_then(|_| simulate(Sysno::lseek, [dir, (*entry).d_off])).map(|_| entry.cast()),
        }
    }
}

fn working_directory() -> Result<Vec<u8>, Errno> {
    let mut path = vec![0; libc::PATH_MAX as usize];
    // SAFETY: the buffer has this size.
    let len = unsafe { simulate(Sysno::getcwd, [path.as_mut_ptr() as Word, path.len() as Word]) }?;
    path.truncate(len as usize - 1);
    Ok(path)
}

/// # Safety
///
/// As for realpath(3).
unsafe fn real_path(path: *const c_char, into: *mut c_void) -> Result<*mut c_void, Errno> {
    let path = thread().ok_or(Errno(libc::ENOENT))?.real_path(path.addr())?;
    // SAFETY: guaranteed by the caller.
    unsafe { copy_string(path.into(), into, libc::PATH_MAX as usize) }
}

/// Copies text into the caller's buffer, or with a null buffer into memory that the caller frees.
///
/// # Safety
///
/// The buffer is writable for its length, or the pointer is null.
unsafe fn copy_string(text: Vec<u8>, into: *mut c_void, size: usize) -> Result<*mut c_void, Errno> {
    let text = CString::new(text).map_err(|_| Errno(libc::EINVAL))?;
    // SAFETY: guaranteed by the caller.
    unsafe {
        match text.as_bytes_with_nul().len() {
            _ if into.is_null() => Ok(libc::strdup(text.as_ptr()).cast()),
            len if len > size => Err(Errno(libc::ERANGE)),
            _ => Ok(libc::strcpy(into.cast(), text.as_ptr()).cast()),
        }
    }
}
