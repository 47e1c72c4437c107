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

/// A cookie is the device of its incarnation, and the descriptor.
fn device() -> usize {
    thread().map_or(0, |thread| thread.device() as usize)
}

/// Makes a call on the descriptor in a cookie. At exit the C library flushes the streams of crashed incarnations, which
/// have none.
///
/// # Safety
///
/// As for [`simulate`].
unsafe fn on(cookie: usize, call: Sysno, second: Word, third: Word) -> Word {
    if !is_inside() || cookie >> 32 != device() {
        return fail_with(libc::EBADF, -1);
    }
    // SAFETY: guaranteed by the caller.
    to_c(unsafe { simulate(call, [(cookie as c_int).into(), second, third]) }, -1)
}

extern "C" fn read(cookie: usize, into: *mut c_void, size: usize) -> isize {
    // SAFETY: the C library passes its buffer.
    unsafe { on(cookie, Sysno::read, into as Word, size as Word) as isize }
}

extern "C" fn write(cookie: usize, from: *const c_void, size: usize) -> isize {
    let mut done = 0;
    // The C library takes a short write for an error, and only the next write sets `errno`.
    while done < size as Word {
        // SAFETY: the C library passes its buffer.
        match unsafe { on(cookie, Sysno::write, from as Word + done, size as Word - done) } {
            ..=0 => break,
            written => done += written,
        }
    }
    done as isize
}

extern "C" fn seek(cookie: usize, offset: &mut i64, from: c_int) -> c_int {
    // SAFETY: the call takes numbers.
    *offset = unsafe { on(cookie, Sysno::lseek, *offset, from.into()) };
    (*offset).min(0) as c_int
}

extern "C" fn close(cookie: usize) -> c_int {
    // SAFETY: the call takes a number.
    let result = unsafe { on(cookie, Sysno::close, 0, 0) };
    if result == 0 {
        STREAMS.with(|streams| streams.borrow_mut().remove(&(cookie as c_int)));
    }
    result as c_int
}

/// fopen(3).
///
/// # Safety
///
/// Both arguments are C strings.
pub(super) unsafe fn open(path: *const c_char, mode: *const c_char) -> Result<*mut c_void, Errno> {
    // SAFETY: guaranteed by the caller.
    let letters = unsafe { text(mode) };
    let (access, flags) = match letters.first() {
        Some(b'r') => (libc::O_RDONLY, 0),
        Some(b'w') => (libc::O_WRONLY, libc::O_CREAT | libc::O_TRUNC),
        Some(b'a') => (libc::O_WRONLY, libc::O_CREAT | libc::O_APPEND),
        _ => return Err(Errno(libc::EINVAL)),
    };
    let access = if letters.contains(&b'+') { libc::O_RDWR } else { access };
    let flags = access | flags | if letters.contains(&b'x') { libc::O_EXCL } else { 0 };
    // SAFETY: guaranteed by the caller.
    unsafe {
        let file = simulate(Sysno::open, [path as Word, flags.into(), 0o666])?;
        if access == libc::O_WRONLY {
            simulate(Sysno::lseek, [file, 0, libc::SEEK_END.into()])?;
        }
        wrap(file as c_int, mode)
    }
}

/// fdopen(3).
///
/// # Safety
///
/// The mode is a C string.
pub(super) unsafe fn wrap(file: c_int, mode: *const c_char) -> Result<*mut c_void, Errno> {
    let cookie = device() << 32 | file as usize;
    // SAFETY: the mode is a C string, and only the functions above look at the cookie.
    let stream = unsafe { fopencookie(cookie, mode, Functions { read, write, seek, close }) };
    if stream.is_null() {
        return Err(std::io::Error::last_os_error().into());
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

/// mkostemp(3), with a name from the seed.
///
/// # Safety
///
/// The template is a writable C string.
pub(super) unsafe fn temporary(template: *mut c_char, flags: c_int) -> Result<Word, Errno> {
    // SAFETY: guaranteed by the caller. The name replaces the end of the template.
    unsafe {
        let stem = text(template).strip_suffix(b"XXXXXX").ok_or(Errno(libc::EINVAL))?.len();
        loop {
            let name = format!("{:06x}", rand::below(1 << 24));
            template.add(stem).copy_from(name.as_ptr().cast(), name.len());
            match simulate(
                Sysno::open,
                [template as Word, (flags | libc::O_RDWR | libc::O_CREAT | libc::O_EXCL).into(), 0o600],
            ) {
                Err(Errno(libc::EEXIST)) => {}
                opened => return opened,
            }
        }
    }
}
