//! The table of file calls and their handlers.

use super::*;

calls! {
    // By path: of the simulated disk for code that blocks, refused to other code.
    open(path: *const c_char, flags: c_int, mode: c_uint) -> c_int, unsafe { opened("open", HERE, path, flags) };
    open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int, unsafe { opened("open", HERE, path, flags) };
    openat(at: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int,
        unsafe { opened("openat", at, path, flags) };
    openat64(at: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int,
        unsafe { opened("openat", at, path, flags) };
    creat(path: *const c_char, mode: c_uint) -> c_int,
        unsafe { opened("creat", HERE, path, libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC) };
    creat64(path: *const c_char, mode: c_uint) -> c_int,
        unsafe { opened("creat", HERE, path, libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC) };
    stat(path: *const c_char, into: *mut c_void) -> c_int, unsafe { looked_at("stat", HERE, path, into, tell) };
    stat64(path: *const c_char, into: *mut c_void) -> c_int, unsafe { looked_at("stat", HERE, path, into, tell) };
    lstat(path: *const c_char, into: *mut c_void) -> c_int, unsafe { looked_at("lstat", HERE, path, into, tell) };
    lstat64(path: *const c_char, into: *mut c_void) -> c_int, unsafe { looked_at("lstat", HERE, path, into, tell) };
    fstatat(at: c_int, path: *const c_char, into: *mut c_void, flags: c_int) -> c_int,
        unsafe { looked_at("fstatat", at, path, into, tell) };
    fstatat64(at: c_int, path: *const c_char, into: *mut c_void, flags: c_int) -> c_int,
        unsafe { looked_at("fstatat", at, path, into, tell) };
    statx(at: c_int, path: *const c_char, flags: c_int, mask: c_uint, into: *mut c_void) -> c_int,
        unsafe { looked_at("statx", at, path, into, tell_all) };
    access(path: *const c_char, mode: c_int) -> c_int, path!("access", HERE, path, -1, is_there);
    faccessat(at: c_int, path: *const c_char, mode: c_int, flags: c_int) -> c_int,
        path!("faccessat", at, path, -1, is_there);
    readlink(path: *const c_char, into: *mut c_char, size: usize) -> isize,
        path!("readlink", HERE, path, -1, is_no_link);
    readlinkat(at: c_int, path: *const c_char, into: *mut c_char, size: usize) -> isize,
        path!("readlinkat", at, path, -1, is_no_link);
    realpath(path: *const c_char, into: *mut c_char) -> *mut c_char, path!("realpath", HERE, path, NO_TEXT, |path| {
        descriptors::look(&path)?;
        unsafe { put_text(&format!("/{}", path.trim_end_matches('/')), into, libc::PATH_MAX as usize) }
    });
    getcwd(into: *mut c_char, size: usize) -> *mut c_char, match task::is_blocking() {
        true => Some(answer(unsafe { put_text("/", into, size) }, NO_TEXT)),
        false => refused!(Files, "getcwd", NO_TEXT),
    };
    mkdir(path: *const c_char, mode: c_uint) -> c_int,
        path!("mkdir", HERE, path, -1, |path| descriptors::create_dir(&path).map(|()| 0));
    mkdirat(at: c_int, path: *const c_char, mode: c_uint) -> c_int,
        path!("mkdirat", at, path, -1, |path| descriptors::create_dir(&path).map(|()| 0));
    rmdir(path: *const c_char) -> c_int,
        path!("rmdir", HERE, path, -1, |path| descriptors::remove(&path, true).map(|()| 0));
    unlink(path: *const c_char) -> c_int,
        path!("unlink", HERE, path, -1, |path| descriptors::remove(&path, false).map(|()| 0));
    unlinkat(at: c_int, path: *const c_char, flags: c_int) -> c_int, path!("unlinkat", at, path, -1, |path| {
        descriptors::remove(&path, flags & libc::AT_REMOVEDIR != 0).map(|()| 0)
    });
    remove(path: *const c_char) -> c_int, path!("remove", HERE, path, -1, |path| {
        let is_dir = descriptors::look(&path)?.metadata.is_dir();
        descriptors::remove(&path, is_dir).map(|()| 0)
    });
    rename(from: *const c_char, to: *const c_char) -> c_int, unsafe { renamed(HERE, from, HERE, to) };
    renameat(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char) -> c_int,
        unsafe { renamed(from_at, from, to_at, to) };
    renameat2(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char, flags: c_uint) -> c_int, match flags {
        0 => unsafe { renamed(from_at, from, to_at, to) },
        _ => refused!(Files, "renameat2", from, -1),
    };
    link(from: *const c_char, to: *const c_char) -> c_int, path!("link", HERE, from, -1, no_links);
    linkat(from_at: c_int, from: *const c_char, to_at: c_int, to: *const c_char, flags: c_int) -> c_int,
        path!("linkat", from_at, from, -1, no_links);
    symlink(from: *const c_char, to: *const c_char) -> c_int, path!("symlink", HERE, from, -1, no_links);
    chmod(path: *const c_char, mode: c_uint) -> c_int, path!("chmod", HERE, path, -1, is_there);
    fchmodat(at: c_int, path: *const c_char, mode: c_uint, flags: c_int) -> c_int,
        path!("fchmodat", at, path, -1, is_there);
    chown(path: *const c_char, user: c_uint, group: c_uint) -> c_int, path!("chown", HERE, path, -1, is_there);
    lchown(path: *const c_char, user: c_uint, group: c_uint) -> c_int, path!("lchown", HERE, path, -1, is_there);
    fchownat(at: c_int, path: *const c_char, user: c_uint, group: c_uint, flags: c_int) -> c_int,
        path!("fchownat", at, path, -1, is_there);
    truncate(path: *const c_char, length: i64) -> c_int,
        path!("truncate", HERE, path, -1, |path| descriptors::truncate(&path, length as u64).map(|()| 0));
    truncate64(path: *const c_char, length: i64) -> c_int,
        path!("truncate", HERE, path, -1, |path| descriptors::truncate(&path, length as u64).map(|()| 0));
    opendir(path: *const c_char) -> *mut c_void, path!("opendir", HERE, path, NO_STREAM, |path| {
        let file = descriptors::open(&path, libc::O_DIRECTORY)?;
        descriptors::find(file)?.list().map(|()| stream(file))
    });

    // Refused to all, and see `refused`.
    utimensat(at: c_int, path: *const c_char, times: *const c_void, flags: c_int) -> c_int,
        refused!(Files, "utimensat", path, -1);

    // Open files: simulated ones here; the machine's pass, but for stdin.
    read(file: c_int, into: *mut c_void, size: usize) -> isize, match file {
        libc::STDIN_FILENO => refused!(Files, "read", -1),
        _ if is_random_file(file) => Some(unsafe { random(into, size) }),
        _ => file!(file, -1, |open| open.read(unsafe { room(into, size) }).map(|size| size as isize)),
    };
    readv(file: c_int, into: *const libc::iovec, count: c_int) -> isize, file!(file, -1, |open| {
        each(unsafe { parts(into, count) }, |part| open.read(unsafe { room(part.iov_base, part.iov_len) }))
    });
    pread(file: c_int, into: *mut c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.read_at(unsafe { room(into, size) }, at).map(|size| size as isize));
    pread64(file: c_int, into: *mut c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.read_at(unsafe { room(into, size) }, at).map(|size| size as isize));
    write(file: c_int, from: *const c_void, size: usize) -> isize,
        file!(file, -1, |open| open.write(unsafe { bytes(from, size) }).map(|size| size as isize));
    writev(file: c_int, from: *const libc::iovec, count: c_int) -> isize, file!(file, -1, |open| {
        each(unsafe { parts(from, count) }, |part| open.write(unsafe { bytes(part.iov_base, part.iov_len) }))
    });
    pwrite(file: c_int, from: *const c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.write_at(unsafe { bytes(from, size) }, at).map(|size| size as isize));
    pwrite64(file: c_int, from: *const c_void, size: usize, at: i64) -> isize,
        file!(file, -1, |open| open.write_at(unsafe { bytes(from, size) }, at).map(|size| size as isize));
    preadv(file: c_int, into: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        each_at(parts(into, count), at, |part, at| open.read_at(room(part.iov_base, part.iov_len), at))
    });
    preadv64(file: c_int, into: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        each_at(parts(into, count), at, |part, at| open.read_at(room(part.iov_base, part.iov_len), at))
    });
    pwritev(file: c_int, from: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        each_at(parts(from, count), at, |part, at| open.write_at(bytes(part.iov_base, part.iov_len), at))
    });
    pwritev64(file: c_int, from: *const libc::iovec, count: c_int, at: i64) -> isize, file!(file, -1, |open| unsafe {
        each_at(parts(from, count), at, |part, at| open.write_at(bytes(part.iov_base, part.iov_len), at))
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
    // This returns the number of the error.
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
        file!(file, -1, |open| open.status().map(|status| unsafe { tell(status, into) }));
    fstat64(file: c_int, into: *mut c_void) -> c_int,
        file!(file, -1, |open| open.status().map(|status| unsafe { tell(status, into) }));
    fchmod(file: c_int, mode: c_uint) -> c_int, file!(file, -1, |_| Ok(0));
    fchown(file: c_int, user: c_uint, group: c_uint) -> c_int, file!(file, -1, |_| Ok(0));
    flock(file: c_int, operation: c_int) -> c_int, file!(file, -1, |open| flocked(&open, operation));
    fcntl(file: c_int, operation: c_int, argument: Word) -> c_int, unsafe { control(file, operation, argument) };
    fcntl64(file: c_int, operation: c_int, argument: Word) -> c_int, unsafe { control(file, operation, argument) };
    fdopendir(file: c_int) -> *mut c_void,
        file!(file, NO_STREAM, |open| open.list().map(|()| stream(file)));
    readdir(dir: *mut c_void) -> *mut c_void, file!(file_of(dir), NO_STREAM, |open| Ok(next_entry(&open)));
    readdir64(dir: *mut c_void) -> *mut c_void, file!(file_of(dir), NO_STREAM, |open| Ok(next_entry(&open)));
    dirfd(dir: *mut c_void) -> c_int, file!(file_of(dir), -1, |_| Ok(file_of(dir)));
    closedir(dir: *mut c_void) -> c_int, file!(file_of(dir), -1, |_| descriptors::close(file_of(dir)).map(|()| 0));
    close(file: c_int) -> c_int, {
        if is_random_file(file) {
            RANDOM_FILES.with_borrow_mut(|files| files.retain(|open| *open != file));
        }
        file!(file, -1, |_| descriptors::close(file).map(|()| 0))
    };
    // std goes on with reads and writes.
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
        path!("fopen", HERE, path, NO_STREAM, |path| stdio::open(&path, unsafe { CStr::from_ptr(mode) }));
    fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void,
        path!("fopen", HERE, path, NO_STREAM, |path| stdio::open(&path, unsafe { CStr::from_ptr(mode) }));
    fdopen(file: c_int, mode: *const c_char) -> *mut c_void,
        file!(file, NO_STREAM, |_| stdio::wrap(file, unsafe { CStr::from_ptr(mode) }));
    fileno(stream: *mut c_void) -> c_int, task::is_blocking().then(|| stdio::number(stream)).flatten();
    // Without a stream it would flush the streams of all nodes.
    fflush(stream: *mut c_void) -> c_int, stream.is_null().then(|| refused!(Files, "fflush", libc::EOF)).flatten();
    mkstemp(template: *mut c_char) -> c_int,
        path!("mkstemp", HERE, template, -1, |path| unsafe { stdio::temporary(&path, template, 0) });
    mkstemp64(template: *mut c_char) -> c_int,
        path!("mkstemp", HERE, template, -1, |path| unsafe { stdio::temporary(&path, template, 0) });
    mkostemp(template: *mut c_char, flags: c_int) -> c_int,
        path!("mkostemp", HERE, template, -1, |path| unsafe { stdio::temporary(&path, template, flags) });
    mkostemp64(template: *mut c_char, flags: c_int) -> c_int,
        path!("mkostemp", HERE, template, -1, |path| unsafe { stdio::temporary(&path, template, flags) });

    // Features that simulated files lack.
    mmap(at: *mut c_void, size: usize, rights: c_int, flags: c_int, file: c_int, from: i64) -> *mut c_void,
        missing!("mmap", file, libc::MAP_FAILED);
    mmap64(at: *mut c_void, size: usize, rights: c_int, flags: c_int, file: c_int, from: i64) -> *mut c_void,
        missing!("mmap", file, libc::MAP_FAILED);
    fstatfs(file: c_int, into: *mut c_void) -> c_int, missing!("fstatfs", file, -1);
    fstatfs64(file: c_int, into: *mut c_void) -> c_int, missing!("fstatfs", file, -1);
    fstatvfs(file: c_int, into: *mut c_void) -> c_int, missing!("fstatvfs", file, -1);
    fstatvfs64(file: c_int, into: *mut c_void) -> c_int, missing!("fstatvfs", file, -1);
    dup2(file: c_int, to: c_int) -> c_int, missing!("dup2", file, -1);
    dup3(file: c_int, to: c_int, flags: c_int) -> c_int, missing!("dup3", file, -1);
    syncfs(file: c_int) -> c_int, missing!("syncfs", file, -1);
    futimens(file: c_int, times: *const c_void) -> c_int, missing!("futimens", file, -1);
    sync_file_range(file: c_int, from: i64, size: i64, flags: c_uint) -> c_int,
        missing!("sync_file_range", file, -1);
}
