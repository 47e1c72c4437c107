//! `fopen` and `mkstemp` on the simulated disk. The C library's internal calls cannot be intercepted, so these
//! functions are reimplemented.

use crate::base::collections::Map;

use super::*;
use crate::api::rand;

/// `cookie_io_functions_t`.
#[repr(C)]
struct Functions {
    read: extern "C" fn(usize, *mut c_void, usize) -> isize,
    write: extern "C" fn(usize, *const c_void, usize) -> isize,
    seek: extern "C" fn(usize, &mut i64, c_int) -> c_int,
    close: extern "C" fn(usize) -> c_int,
}

unsafe extern "C" {
    fn fopencookie(cookie: usize, mode: *const c_char, functions: Functions) -> *mut c_void;
    fn __fsetlocking(stream: *mut c_void, kind: c_int) -> c_int;
}

/// From `stdio_ext.h`.
const FSETLOCKING_BYCALLER: c_int = 2;

crate::node_local! {
    /// The address of the stream of each descriptor.
    static STREAMS: RefCell<Map<c_int, usize>> = RefCell::default();
}

/// The descriptor in a cookie. At exit the C library flushes the streams of crashed incarnations, which have none.
fn descriptor(cookie: usize) -> io::Result<c_int> {
    let is_own = task::is_blocking() && cookie >> 32 == descriptors::device() as usize;
    if is_own { Ok(cookie as c_int) } else { Err(io::Error::from_raw_os_error(libc::EBADF)) }
}

extern "C" fn read(cookie: usize, into: *mut c_void, size: usize) -> isize {
    // SAFETY: the C library passes its buffer.
    let into = unsafe { buf_mut(into, size) };
    to_c(descriptor(cookie).and_then(|file| descriptors::find(file)?.read(into)).map(|size| size as isize), -1)
}

extern "C" fn write(cookie: usize, from: *const c_void, size: usize) -> isize {
    // SAFETY: the C library passes its buffer.
    let from = unsafe { buf(from, size) };
    let mut done = 0;
    // The C library takes a short write for an error, and only the next write sets `errno`.
    while done < size {
        match to_c(descriptor(cookie).and_then(|file| descriptors::find(file)?.write(&from[done..])), 0) {
            0 => break,
            written => done += written,
        }
    }
    done as isize
}

extern "C" fn seek(cookie: usize, offset: &mut i64, from: c_int) -> c_int {
    let position = descriptor(cookie).and_then(|file| descriptors::find(file)?.seek(*offset, from));
    to_c(position.map(|position| *offset = position).map(|()| 0), -1)
}

extern "C" fn close(cookie: usize) -> c_int {
    let closed = descriptor(cookie).and_then(|file| {
        STREAMS.with(|streams| streams.borrow_mut().remove(&file));
        descriptors::close(file)
    });
    to_c(closed.map(|()| 0), -1)
}

/// fopen(3).
pub(super) fn open(path: &str, mode: &CStr) -> io::Result<*mut c_void> {
    let letters = mode.to_bytes();
    let (access, flags) = match letters.first() {
        Some(b'r') => (libc::O_RDONLY, 0),
        Some(b'w') => (libc::O_WRONLY, libc::O_CREAT | libc::O_TRUNC),
        Some(b'a') => (libc::O_WRONLY, libc::O_CREAT | libc::O_APPEND),
        _ => return Err(io::Error::from_raw_os_error(libc::EINVAL)),
    };
    let access = if letters.contains(&b'+') { libc::O_RDWR } else { access };
    let file = descriptors::open(path, access | flags | if letters.contains(&b'x') { libc::O_EXCL } else { 0 })?;
    if access == libc::O_WRONLY {
        descriptors::find(file)?.seek(0, libc::SEEK_END)?;
    }
    wrap(file, mode)
}

/// fdopen(3).
pub(super) fn wrap(file: c_int, mode: &CStr) -> io::Result<*mut c_void> {
    let cookie = (descriptors::device() as usize) << 32 | file as usize;
    // SAFETY: the mode is a C string, and only the functions above look at the cookie.
    let stream = unsafe { fopencookie(cookie, mode.as_ptr(), Functions { read, write, seek, close }) };
    if stream.is_null() {
        return Err(io::Error::last_os_error());
    }
    // A crash in the middle of a call would leave the stream locked, and the exit would wait for it.
    // SAFETY: the stream is open, and a run is one thread.
    unsafe { __fsetlocking(stream, FSETLOCKING_BYCALLER) };
    STREAMS.with(|streams| streams.borrow_mut().insert(file, stream.addr()));
    Ok(stream)
}

/// fileno(3); `None` for a real stream.
pub(super) fn number(stream: *mut c_void) -> Option<c_int> {
    STREAMS.with(|streams| streams.borrow().iter().find(|(_, at)| **at == stream.addr()).map(|(file, _)| *file))
}

/// mkostemp(3), with a name from the seed. `path` is the resolved template.
///
/// # Safety
///
/// The template is a writable C string.
pub(super) unsafe fn temporary(path: &str, template: *mut c_char, flags: c_int) -> io::Result<c_int> {
    let stem = path.strip_suffix("XXXXXX").ok_or_else(|| io::Error::from_raw_os_error(libc::EINVAL))?;
    loop {
        let end = format!("{:06x}", rand::below(1 << 24));
        // SAFETY: the template ends as the path does.
        unsafe { template.add(libc::strlen(template) - end.len()).copy_from(end.as_ptr().cast(), end.len()) };
        match descriptors::open(&format!("{stem}{end}"), flags | libc::O_RDWR | libc::O_CREAT | libc::O_EXCL) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            open_at => return open_at,
        }
    }
}
