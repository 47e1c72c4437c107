//! File access that std does not use: C streams, and raw system calls.

#![allow(unsafe_code)]

use std::ffi::CString;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::Path;

use super::std_files::on_a_node;

pub(super) fn same_as_on_the_machine<R: PartialEq + std::fmt::Debug + Send + 'static>(code: fn(&Path) -> R) {
    let run = on_a_node(move || {
        fs::create_dir("/simulated").unwrap();
        code(Path::new("/simulated"))
    });
    assert_eq!(run.failures, []);
    assert_eq!(run.value, code(tempfile::tempdir().unwrap().path()));
}

#[test]
fn streams_temporary_files_and_vectors_behave_as_on_the_machine() {
    // SAFETY: all strings end with a NUL, all buffers have the given sizes, and no stream is used after its close.
    same_as_on_the_machine(|root| unsafe {
        let mut template = CString::new(format!("{}/XXXXXX", root.display())).unwrap().into_bytes_with_nul();
        let path = template.as_mut_ptr().cast();
        assert!(libc::fopen(path, c"r".as_ptr()).is_null());
        let file = libc::mkstemp(path);
        let mut bytes = *b"abcdef";
        let start = bytes.as_mut_ptr();
        let parts = [3, 0].map(|at| libc::iovec { iov_base: start.add(at).cast(), iov_len: 3 });
        let sizes = (libc::pwritev(file, parts.as_ptr(), 2, 1), libc::preadv(file, parts.as_ptr(), 2, 2));
        assert_eq!(libc::fclose(libc::fdopen(file, c"r".as_ptr())), 0);
        assert!(libc::fopen(path, c"wx".as_ptr()).is_null());
        let heard = [c"a", c"r+", c"a+", c"r", c"w", c"w+"].map(|mode| {
            let (stream, mut read) = (libc::fopen(path, mode.as_ptr()), [0u8; 20]);
            let wrote = (libc::ftell(stream), libc::fputs(mode.as_ptr(), stream), libc::fflush(stream));
            let moved = (libc::fsync(libc::fileno(stream)), libc::fseek(stream, 1, libc::SEEK_SET));
            (wrote, moved, libc::fread(read.as_mut_ptr().cast(), 1, 20, stream), read, libc::fclose(stream))
        });
        (sizes, bytes, heard)
    });
}

/// A system call without the C library.
#[cfg(target_arch = "x86_64")]
fn raw(number: i64, argument: i32) -> i64 {
    let result;
    // SAFETY: the calls of these tests take a number and null pointers.
    unsafe {
        std::arch::asm!("syscall", inlateout("rax") number => result, in("rdi") i64::from(argument), in("rsi") 0, in("rdx") 0,
            out("rcx") _, out("r11") _);
    }
    result
}

#[test]
#[cfg(target_arch = "x86_64")]
fn raw_system_calls_reach_the_nodes_disk() {
    same_as_on_the_machine(|root| {
        // `tempfile` renames through `rustix`.
        let file = tempfile::NamedTempFile::new_in(root).unwrap().persist(root.join("kept")).unwrap();
        (raw(libc::SYS_fsync, file.as_raw_fd()), raw(libc::SYS_fsync, -1), root.join("kept").exists())
    });
}

#[test]
#[cfg(target_arch = "x86_64")]
fn other_raw_system_calls_are_refused_with_their_caller() {
    let calls = [
        (libc::SYS_io_uring_setup, "io_uring_setup"),
        (libc::SYS_socket, "socket"),
        (libc::SYS_setxattr, "setxattr"),
        (9999, "syscall-9999"),
    ];
    for (number, name) in calls {
        let run = on_a_node(move || raw(number, File::create("/x").unwrap().as_raw_fd()));
        assert_eq!(run.failures[0].signature, format!("boundary:{name}:sim/tests/it/fs/c_files.rs"));
    }
}

#[test]
fn a_descriptor_follows_its_directory() {
    same_as_on_the_machine(|root| {
        fs::create_dir(root.join("old")).unwrap();
        let directory = File::open(root.join("old")).unwrap();
        fs::rename(root.join("old"), root.join("new")).and_then(|()| fs::create_dir(root.join("old"))).unwrap();
        // SAFETY: the path is a C string.
        let made = unsafe { libc::mkdirat(directory.as_raw_fd(), c"inner".as_ptr(), 0o755) };
        (made, directory.sync_all().is_ok(), root.join("new/inner").exists(), root.join("old/inner").exists())
    });
}
