//! File system calls by number. Each goes to the intercepted function of its name, which handles, refuses or passes it.

use super::*;

/// Returns from the enclosing function if the number is listed.
macro_rules! forward {
    ($number:ident: $($call:ident => $function:ident($($argument:ident),*),)*) => {
        match $number {
            // SAFETY: the function takes the arguments of the system call.
            $(libc::$call => return Some(unsafe { libc::$function($($argument as _),*) } as Word),)*
            _ => {}
        }
    };
}

/// Handles a system call on files; `None` if the call passes through.
///
/// # Safety
///
/// The arguments have the types that the system call requires.
pub(in super::super) unsafe fn by_number(number: Word, [a, b, c, d, e, f]: [Word; 6]) -> Option<Word> {
    forward! { number:
        SYS_read => read(a, b, c),
        SYS_readv => readv(a, b, c),
        SYS_pread64 => pread64(a, b, c, d),
        SYS_preadv => preadv(a, b, c, d),
        SYS_write => write(a, b, c),
        SYS_writev => writev(a, b, c),
        SYS_pwrite64 => pwrite64(a, b, c, d),
        SYS_pwritev => pwritev(a, b, c, d),
        SYS_lseek => lseek64(a, b, c),
        SYS_truncate => truncate64(a, b),
        SYS_ftruncate => ftruncate64(a, b),
        SYS_fallocate => fallocate64(a, b, c, d),
        SYS_fsync => fsync(a),
        SYS_fdatasync => fdatasync(a),
        SYS_flock => flock(a, b),
        SYS_close => close(a),
        SYS_mmap => mmap64(a, b, c, d, e, f),
        SYS_fstat => fstat64(a, b),
        SYS_newfstatat => fstatat64(a, b, c, d),
        SYS_statx => statx(a, b, c, d, e),
        SYS_statfs => statfs64(a, b),
        SYS_faccessat2 => faccessat(a, b, c, d),
        SYS_readlinkat => readlinkat(a, b, c, d),
        SYS_mkdirat => mkdirat(a, b, c),
        SYS_unlinkat => unlinkat(a, b, c),
        SYS_linkat => linkat(a, b, c, d, e),
        SYS_symlinkat => symlinkat(a, b, c),
        SYS_renameat2 => renameat2(a, b, c, d, e),
        SYS_chdir => chdir(a),
    }
    // Newer architectures do not have these calls.
    #[cfg(target_arch = "x86_64")]
    forward! { number:
        SYS_stat => stat64(a, b),
        SYS_lstat => lstat64(a, b),
        SYS_access => access(a, b),
        SYS_mkdir => mkdir(a, b),
        SYS_rmdir => rmdir(a),
        SYS_unlink => unlink(a),
        SYS_link => link(a, b),
        SYS_rename => rename(a, b),
        SYS_renameat => renameat(a, b, c, d),
    }
    let (file, path) = (a as c_int, b as *const c_char);
    let result = match number {
        #[cfg(target_arch = "x86_64")]
        // SAFETY: the arguments are those of the function.
        libc::SYS_open => unsafe { open_at("open", CWD, a as *const c_char, b as c_int) },
        // SAFETY: the arguments are those of the function.
        libc::SYS_openat => unsafe { open_at("openat", file, path, c as c_int) },
        // SAFETY: the arguments are those of the function.
        libc::SYS_fcntl => unsafe { apply_fcntl(file, b as c_int, c) },
        libc::SYS_faccessat | libc::SYS_fchmodat | libc::SYS_fchownat => path!("access", file, path, -1, check_exists),
        libc::SYS_openat2 => refused!(Files, "openat2", path, -1),
        libc::SYS_utimensat => refused!(Files, "utimensat", -1),
        libc::SYS_mknodat => refused!(Files, "mknodat", path, -1),
        libc::SYS_memfd_create => refused!(Files, "memfd_create", -1),
        libc::SYS_io_uring_setup => refused!(Files, "io_uring_setup", -1),
        libc::SYS_io_setup => refused!(Files, "io_setup", -1),
        // The kernel would only return EBADF.
        _ if Word::from(file) == a && is_simulated(file) && descriptors::find(file).is_ok() => {
            refused!(Files, &format!("syscall {number}"), -1)
        }
        _ => None,
    };
    result.map(Word::from)
}
