//! The table of file calls and their handlers.

use super::*;

calls! {
    // By path: on the simulated disk in blocking code, and refused elsewhere.
    open(path: *const c_char, flags: c_int, mode: c_uint) -> c_int, unsafe { open_at("open", CWD, path, flags) };
    open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int, unsafe { open_at("open", CWD, path, flags) };
    openat(at: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int,
        unsafe { open_at("openat", at, path, flags) };
    openat64(at: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int,
        unsafe { open_at("openat", at, path, flags) };
    creat(path: *const c_char, mode: c_uint) -> c_int,
        unsafe { open_at("creat", CWD, path, libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC) };
    creat64(path: *const c_char, mode: c_uint) -> c_int,
        unsafe { open_at("creat", CWD, path, libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC) };
    stat(path: *const c_char, into: *mut c_void) -> c_int, unsafe { stat_at("stat", CWD, path, into, fill_stat) };
    stat64(path: *const c_char, into: *mut c_void) -> c_int, unsafe { stat_at("stat", CWD, path, into, fill_stat) };
    lstat(path: *const c_char, into: *mut c_void) -> c_int, unsafe { stat_at("lstat", CWD, path, into, fill_stat) };
    lstat64(path: *const c_char, into: *mut c_void) -> c_int, unsafe { stat_at("lstat", CWD, path, into, fill_stat) };
    fstatat(at: c_int, path: *const c_char, into: *mut c_void, flags: c_int) -> c_int,
        unsafe { stat_at("fstatat", at, path, into, fill_stat) };
    fstatat64(at: c_int, path: *const c_char, into: *mut c_void, flags: c_int) -> c_int,
        unsafe { stat_at("fstatat", at, path, into, fill_stat) };
    statx(at: c_int, path: *const c_char, flags: c_int, mask: c_uint, into: *mut c_void) -> c_int,
        unsafe { stat_at("statx", at, path, into, fill_statx) };
    access(path: *const c_char, mode: c_int) -> c_int, path!("access", CWD, path, -1, check_exists);
    faccessat(at: c_int, path: *const c_char, mode: c_int, flags: c_int) -> c_int,
        path!("faccessat", at, path, -1, check_exists);
    readlink(path: *const c_char, into: *mut c_char, size: usize) -> isize,
        path!("readlink", CWD, path, -1, not_a_link);
    readlinkat(at: c_int, path: *const c_char, into: *mut c_char, size: usize) -> isize,
        path!("readlinkat", at, path, -1, not_a_link);
    realpath(path: *const c_char, into: *mut c_char) -> *mut c_char, path!("realpath", CWD, path, NULL_STRING, |path| {
        descriptors::stat(&path)?;
        unsafe { copy_string(&format!("/{}", path.trim_end_matches('/')), into, libc::PATH_MAX as usize) }
    });
    getcwd(into: *mut c_char, size: usize) -> *mut c_char, match task::is_blocking() {
        true => Some(to_c(unsafe { copy_string("/", into, size) }, NULL_STRING)),
        false => refused!(Files, "getcwd", NULL_STRING),
    };
    mkdir(path: *const c_char, mode: c_uint) -> c_int,
        path!("mkdir", CWD, path, -1, |path| descriptors::create_dir(&path).map(|()| 0));
    mkdirat(at: c_int, path: *const c_char, mode: c_uint) -> c_int,
        path!("mkdirat", at, path, -1, |path| descriptors::create_dir(&path).map(|()| 0));
    rmdir(path: *const c_char) -> c_int,
        path!("rmdir", CWD, path, -1, |path| descriptors::remove(&path, true).map(|()| 0));
    unlink(path: *const c_char) -> c_int,
        path!("unlink", CWD, path, -1, |path| descriptors::remove(&path, false).map(|()| 0));
    unlinkat(at: c_int, path: *const c_char, flags: c_int) -> c_int, path!("unlinkat", at, path, -1, |path| {
        descriptors::remove(&path, flags & libc::AT_REMOVEDIR != 0).map(|()| 0)
    });
    remove(path: *const c_char) -> c_int, path!("remove", CWD, path, -1, |path| {
        let is_dir = descriptors::stat(&path)?.metadata.is_dir();
        descriptors::remove(&path, is_dir).map(|()| 0)
    });
    rename(from: *const c_char, to: *const c_char) -> c_int, unsafe { rename_at(CWD, from, CWD, to) };
    renameat(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char) -> c_int,
        unsafe { rename_at(from_at, from, to_at, to) };
    renameat2(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char, flags: c_uint) -> c_int, match flags {
        0 => unsafe { rename_at(from_at, from, to_at, to) },
        _ => refused!(Files, "renameat2", from, -1),
    };
    link(from: *const c_char, to: *const c_char) -> c_int, path!("link", CWD, from, -1, no_links);
    linkat(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char, flags: c_int) -> c_int,
        path!("linkat", from_at, from, -1, no_links);
    symlink(from: *const c_char, to: *const c_char) -> c_int, path!("symlink", CWD, from, -1, no_links);
    chmod(path: *const c_char, mode: c_uint) -> c_int, path!("chmod", CWD, path, -1, check_exists);
    fchmodat(at: c_int, path: *const c_char, mode: c_uint, flags: c_int) -> c_int,
        path!("fchmodat", at, path, -1, check_exists);
    chown(path: *const c_char, user: c_uint, group: c_uint) -> c_int, path!("chown", CWD, path, -1, check_exists);
    lchown(path: *const c_char, user: c_uint, group: c_uint) -> c_int, path!("lchown", CWD, path, -1, check_exists);
    fchownat(at: c_int, path: *const c_char, user: c_uint, group: c_uint, flags: c_int) -> c_int,
        path!("fchownat", at, path, -1, check_exists);
    truncate(path: *const c_char, length: i64) -> c_int,
        path!("truncate", CWD, path, -1, |path| descriptors::truncate(&path, length as u64).map(|()| 0));
    truncate64(path: *const c_char, length: i64) -> c_int,
        path!("truncate", CWD, path, -1, |path| descriptors::truncate(&path, length as u64).map(|()| 0));
    opendir(path: *const c_char) -> *mut c_void, path!("opendir", CWD, path, NULL_STREAM, |path| {
        let file = descriptors::open(&path, libc::O_DIRECTORY)?;
        descriptors::find(file)?.list().map(|()| stream(file))
    });

    // Always refused; see also `refused`.
    utimensat(at: c_int, path: *const c_char, times: *const c_void, flags: c_int) -> c_int,
        refused!(Files, "utimensat", path, -1);

    // By descriptor: simulated ones are handled here; real ones pass through, except stdin.
    read(file: c_int, into: *mut c_void, size: usize) -> isize, match file {
        libc::STDIN_FILENO => refused!(Files, "read", -1),
        _ if is_random_file(file) => Some(unsafe { random(into, size) }),
        _ => file!(file, -1, |open| open.read(unsafe { buf_mut(into, size) }).map(|size| size as isize)),
    };
    readv(file: c_int, into: *const libc::iovec, count: c_int) -> isize, file!(file, -1, |open| {
        vectored(unsafe { iovecs(into, count) }, |part| open.read(unsafe { buf_mut(part.iov_base, part.iov_len) }))
    });
    pread(file: c_int, into: *mut c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.read_at(unsafe { buf_mut(into, size) }, at).map(|size| size as isize));
    pread64(file: c_int, into: *mut c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.read_at(unsafe { buf_mut(into, size) }, at).map(|size| size as isize));
    write(file: c_int, from: *const c_void, size: usize) -> isize,
        file!(file, -1, |open| open.write(unsafe { buf(from, size) }).map(|size| size as isize));
    writev(file: c_int, from: *const libc::iovec, count: c_int) -> isize, file!(file, -1, |open| {
        vectored(unsafe { iovecs(from, count) }, |part| open.write(unsafe { buf(part.iov_base, part.iov_len) }))
    });
    pwrite(file: c_int, from: *const c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.write_at(unsafe { buf(from, size) }, at).map(|size| size as isize));
    pwrite64(file: c_int, from: *const c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.write_at(unsafe { buf(from, size) }, at).map(|size| size as isize));
    preadv(file: c_int, into: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        vectored_at(iovecs(into, count), at, |part, at| open.read_at(buf_mut(part.iov_base, part.iov_len), at))
    });
    preadv64(file: c_int, into: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        vectored_at(iovecs(into, count), at, |part, at| open.read_at(buf_mut(part.iov_base, part.iov_len), at))
    });
    pwritev(file: c_int, from: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        vectored_at(iovecs(from, count), at, |part, at| open.write_at(buf(part.iov_base, part.iov_len), at))
    });
    pwritev64(file: c_int, from: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        vectored_at(iovecs(from, count), at, |part, at| open.write_at(buf(part.iov_base, part.iov_len), at))
    });
    posix_fadvise(file: c_int, from: i64, length: i64, advice: c_int) -> c_int, is_simulated(file).then_some(0);
    posix_fadvise64(file: c_int, from: i64, length: i64, advice: c_int) -> c_int, is_simulated(file).then_some(0);
    lseek(file: c_int, offset: i64, from: c_int) -> i64, file!(file, -1, |open| open.seek(offset, from));
    lseek64(file: c_int, offset: i64, from: c_int) -> i64, file!(file, -1, |open| open.seek(offset, from));
    ftruncate(file: c_int, length: i64) -> c_int, file!(file, -1, |open| open.set_len(length).map(|()| 0));
    ftruncate64(file: c_int, length: i64) -> c_int, file!(file, -1, |open| open.set_len(length).map(|()| 0));
    fallocate(file: c_int, mode: c_int, from: i64, length: i64) -> c_int, file!(file, -1, |open| match mode {
        0 => open.allocate(from.saturating_add(length)).map(|()| 0),
        _ => Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP)),
    });
    fallocate64(file: c_int, mode: c_int, from: i64, length: i64) -> c_int, file!(file, -1, |open| match mode {
        0 => open.allocate(from.saturating_add(length)).map(|()| 0),
        _ => Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP)),
    });
    // This function returns the error number instead of setting `errno`.
    posix_fallocate(file: c_int, from: i64, length: i64) -> c_int, is_simulated(file).then(|| {
        let allocated = descriptors::find(file).and_then(|open| open.allocate(from.saturating_add(length)));
        allocated.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EINVAL), |()| 0)
    });
    posix_fallocate64(file: c_int, from: i64, length: i64) -> c_int, is_simulated(file).then(|| {
        let allocated = descriptors::find(file).and_then(|open| open.allocate(from.saturating_add(length)));
        allocated.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EINVAL), |()| 0)
    });
    dup(file: c_int) -> c_int, file!(file, -1, |open| Ok(descriptors::duplicate(&open)));
    fsync(file: c_int) -> c_int, file!(file, -1, |open| open.sync().map(|()| 0));
    fdatasync(file: c_int) -> c_int, file!(file, -1, |open| open.sync().map(|()| 0));
    fstat(file: c_int, into: *mut c_void) -> c_int,
        file!(file, -1, |open| open.status().map(|status| unsafe { fill_stat(status, into) }));
    fstat64(file: c_int, into: *mut c_void) -> c_int,
        file!(file, -1, |open| open.status().map(|status| unsafe { fill_stat(status, into) }));
    fchmod(file: c_int, mode: c_uint) -> c_int, file!(file, -1, |_| Ok(0));
    fchown(file: c_int, user: c_uint, group: c_uint) -> c_int, file!(file, -1, |_| Ok(0));
    flock(file: c_int, operation: c_int) -> c_int, file!(file, -1, |open| apply_flock(&open, operation));
    fcntl(file: c_int, operation: c_int, argument: Word) -> c_int, unsafe { apply_fcntl(file, operation, argument) };
    fcntl64(file: c_int, operation: c_int, argument: Word) -> c_int, unsafe { apply_fcntl(file, operation, argument) };
    fdopendir(file: c_int) -> *mut c_void,
        file!(file, NULL_STREAM, |open| open.list().map(|()| stream(file)));
    readdir(dir: *mut c_void) -> *mut c_void, file!(file_of(dir), NULL_STREAM, |open| Ok(next_entry(&open)));
    readdir64(dir: *mut c_void) -> *mut c_void, file!(file_of(dir), NULL_STREAM, |open| Ok(next_entry(&open)));
    dirfd(dir: *mut c_void) -> c_int, file!(file_of(dir), -1, |_| Ok(file_of(dir)));
    closedir(dir: *mut c_void) -> c_int, file!(file_of(dir), -1, |_| descriptors::close(file_of(dir)).map(|()| 0));
    close(file: c_int) -> c_int, {
        if is_random_file(file) {
            RANDOM_FILES.with_borrow_mut(|files| files.retain(|open| *open != file));
        }
        file!(file, -1, |_| descriptors::close(file).map(|()| 0))
    };
    // std falls back to reads and writes.
    copy_file_range(
        from: c_int, from_at: *mut i64, to: c_int, to_at: *mut i64, size: usize, flags: c_uint
    ) -> isize, (is_simulated(from) || is_simulated(to)).then(|| fail_with(libc::EXDEV, -1));
    splice(from: c_int, from_at: *mut i64, to: c_int, to_at: *mut i64, size: usize, flags: c_uint) -> isize,
        (is_simulated(from) || is_simulated(to)).then(|| fail_with(libc::EINVAL, -1));
    sendfile(to: c_int, from: c_int, at: *mut i64, size: usize) -> isize,
        (is_simulated(from) || is_simulated(to)).then(|| fail_with(libc::EINVAL, -1));
    sendfile64(to: c_int, from: c_int, at: *mut i64, size: usize) -> isize,
        (is_simulated(from) || is_simulated(to)).then(|| fail_with(libc::EINVAL, -1));

    // Streams and temporary files.
    fopen(path: *const c_char, mode: *const c_char) -> *mut c_void,
        path!("fopen", CWD, path, NULL_STREAM, |path| stdio::open(&path, unsafe { CStr::from_ptr(mode) }));
    fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void,
        path!("fopen", CWD, path, NULL_STREAM, |path| stdio::open(&path, unsafe { CStr::from_ptr(mode) }));
    fdopen(file: c_int, mode: *const c_char) -> *mut c_void,
        file!(file, NULL_STREAM, |_| stdio::wrap(file, unsafe { CStr::from_ptr(mode) }));
    fileno(stream: *mut c_void) -> c_int, task::is_blocking().then(|| stdio::number(stream)).flatten();
    // Without a stream it would flush the streams of all nodes.
    fflush(stream: *mut c_void) -> c_int, stream.is_null().then(|| refused!(Files, "fflush", libc::EOF)).flatten();
    mkstemp(template: *mut c_char) -> c_int,
        path!("mkstemp", CWD, template, -1, |path| unsafe { stdio::temporary(&path, template, 0) });
    mkstemp64(template: *mut c_char) -> c_int,
        path!("mkstemp", CWD, template, -1, |path| unsafe { stdio::temporary(&path, template, 0) });
    mkostemp(template: *mut c_char, flags: c_int) -> c_int,
        path!("mkostemp", CWD, template, -1, |path| unsafe { stdio::temporary(&path, template, flags) });
    mkostemp64(template: *mut c_char, flags: c_int) -> c_int,
        path!("mkostemp", CWD, template, -1, |path| unsafe { stdio::temporary(&path, template, flags) });

    // Features that simulated files lack.
    mmap(at: *mut c_void, size: usize, rights: c_int, flags: c_int, file: c_int, from: i64) -> *mut c_void,
        unsupported!("mmap", file, libc::MAP_FAILED);
    mmap64(at: *mut c_void, size: usize, rights: c_int, flags: c_int, file: c_int, from: i64) -> *mut c_void,
        unsupported!("mmap", file, libc::MAP_FAILED);
    fstatfs(file: c_int, into: *mut c_void) -> c_int, unsupported!("fstatfs", file, -1);
    fstatfs64(file: c_int, into: *mut c_void) -> c_int, unsupported!("fstatfs", file, -1);
    fstatvfs(file: c_int, into: *mut c_void) -> c_int, unsupported!("fstatvfs", file, -1);
    fstatvfs64(file: c_int, into: *mut c_void) -> c_int, unsupported!("fstatvfs", file, -1);
    dup2(file: c_int, to: c_int) -> c_int, unsupported!("dup2", file, -1);
    dup3(file: c_int, to: c_int, flags: c_int) -> c_int, unsupported!("dup3", file, -1);
    syncfs(file: c_int) -> c_int, unsupported!("syncfs", file, -1);
    futimens(file: c_int, times: *const c_void) -> c_int, unsupported!("futimens", file, -1);
    sync_file_range(file: c_int, from: i64, size: i64, flags: c_uint) -> c_int,
        unsupported!("sync_file_range", file, -1);
}
