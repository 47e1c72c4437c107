//! Scripts on files and directories, each in a new folder below the working directory.

use std::ffi::{CStr, CString};

use libc::{AT_FDCWD, O_CREAT, O_DIRECTORY, O_RDONLY, O_RDWR};

use crate::script::Kind::*;
use crate::script::{self, Outcome, Script, Weighted, bits, data};

const STEPS: &[Weighted] = &[
    (4, create),
    (4, open),
    (2, open_directory),
    (3, mkdir),
    (3, unlink),
    (4, rename),
    (2, stat),
    (1, truncate),
    (1, chdir),
    (2, list),
    (2, script::close),
    (2, script::dup),
    (4, read),
    (5, write),
    (3, lseek),
    (2, resize),
    (2, fstat),
    (1, sync),
    (1, status_flags),
    (3, flock),
    (4, lock_range),
];

pub fn run(s: &mut Script) {
    let above = std::env::current_dir().unwrap();
    let folder = above.join(format!("{}-{}", std::process::id(), s.number));
    std::fs::create_dir(&folder).and_then(|()| std::env::set_current_dir(&folder)).unwrap();
    s.run(&[mkdir, create, create, open_directory], STEPS);
    std::env::set_current_dir(above).and_then(|()| std::fs::remove_dir_all(folder)).unwrap();
}

/// A directory descriptor, a path from there, and the two as text. No path leaves the directory.
fn path(s: &mut Script, usual: &[&str]) -> (i32, CString, String) {
    let odd = ["a", "b", "d", "e", "d/a", "d/e", "e/d", "a/b", "a/", "d/", "e/", "d/.", "./a", "d//a", ".", ""];
    let (usual, odd) = (s.pick(usual), s.pick(&odd));
    let (path, at) = (s.pick(&[usual, usual, odd]), s.fd(&[Directory]).filter(|_| s.one_in(3)));
    let path = if is_removed(at.map_or(AT_FDCWD, |at| at.number)) { "a" } else { path };
    let text = at.map_or(format!("{path:?}"), |at| format!("{at}, {path:?}"));
    (at.map_or(AT_FDCWD, |at| at.number), CString::new(path).unwrap(), text)
}

fn is_removed(at: i32) -> bool {
    let mut buffer = [0u8; 64];
    let listed = sys!(openat(at, c".".as_ptr(), O_RDONLY))
        .and_then(|fd| sys!(syscall(libc::SYS_getdents64; fd, &raw mut buffer, buffer.len())).and(sys!(close(fd))));
    listed == Err(libc::ENOENT)
}

const FILES: &[&str] = &["a", "a", "b", "d/a"];
const DIRECTORIES: &[&str] = &["d", "d", "e", "d/e"];

fn any_path(s: &mut Script) -> (i32, CString, String) {
    let usual = s.pick(&[FILES, DIRECTORIES]);
    path(s, usual)
}

/// The type of a file, and the length of a regular one.
fn status(call: impl FnOnce(*mut libc::stat) -> Outcome) -> Outcome<String> {
    // SAFETY: it has only numbers.
    let mut status: libc::stat = unsafe { std::mem::zeroed() };
    call(&raw mut status)?;
    Ok(if status.st_mode & libc::S_IFMT == libc::S_IFDIR {
        "directory".into()
    } else {
        format!("{} bytes", status.st_size)
    })
}

fn open_with(s: &mut Script, usual: &[&str], flags: i32) -> Option<()> {
    let (at, path, text) = path(s, usual);
    let names = bits(flags, &named![O_WRONLY, O_RDWR, O_CREAT, O_EXCL, O_TRUNC, O_APPEND, O_DIRECTORY]);
    let number = s.note(format!("open({text}, {names})"), sys!(openat(at, path.as_ptr(), flags; 0o666)))?;
    let is_directory = status(|status| sys!(fstat(number, status))).is_ok_and(|status| status == "directory");
    s.keep(number, if is_directory { Directory } else { File }).map(drop)
}

fn create(s: &mut Script) -> Option<()> {
    open_with(s, FILES, O_RDWR | O_CREAT)
}

fn open(s: &mut Script) -> Option<()> {
    let flags = s.pick(&[O_RDONLY, libc::O_WRONLY, O_RDWR]) | s.flags(4, &named![O_CREAT, O_EXCL, O_TRUNC, O_APPEND]).0;
    open_with(s, FILES, flags)
}

fn open_directory(s: &mut Script) -> Option<()> {
    open_with(s, DIRECTORIES, O_DIRECTORY)
}

fn mkdir(s: &mut Script) -> Option<()> {
    let (at, path, text) = path(s, DIRECTORIES);
    s.note(format!("mkdir({text})"), sys!(mkdirat(at, path.as_ptr(), 0o777))).map(drop)
}

fn unlink(s: &mut Script) -> Option<()> {
    let ((at, path, text), (flags, name)) = (any_path(s), s.pick(&[(0, "unlink"), (libc::AT_REMOVEDIR, "rmdir")]));
    s.note(format!("{name}({text})"), sys!(unlinkat(at, path.as_ptr(), flags))).map(drop)
}

fn rename(s: &mut Script) -> Option<()> {
    let usual = s.pick(&[FILES, DIRECTORIES]);
    let (from, to) = (path(s, usual), path(s, usual));
    [&from, &to].iter().all(|(_, path, _)| !path.to_bytes().ends_with(b"/")).then_some(())?;
    let renamed = sys!(renameat(from.0, from.1.as_ptr(), to.0, to.1.as_ptr()));
    let renamed = renamed.map_err(|errno| if is_removed(from.0) || is_removed(to.0) { libc::ENOENT } else { errno });
    s.note(format!("rename({}, {})", from.2, to.2), renamed).map(drop)
}

fn stat(s: &mut Script) -> Option<()> {
    let (at, path, text) = any_path(s);
    s.note(format!("stat({text})"), status(|status| sys!(fstatat(at, path.as_ptr(), status, 0)))).map(drop)
}

fn truncate(s: &mut Script) -> Option<()> {
    let ((_, path, _), len) = (path(s, FILES), s.below(20));
    s.note(format!("truncate({path:?}, {len})"), sys!(truncate(path.as_ptr(), len))).map(drop)
}

fn chdir(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[Directory])?;
    s.note(format!("fchdir({fd})"), sys!(fchdir(fd.number))).map(drop)
}

/// Reads a directory from its start. The order of the entries is the file system's own.
fn list(s: &mut Script) -> Option<()> {
    let (fd, mut buffer) = (s.fd(&[Directory])?, [0u8; 1024]);
    let listed = sys!(syscall(libc::SYS_getdents64; i64::from(fd.number), &raw mut buffer, buffer.len())).map(|len| {
        let (mut rest, mut entries) = (&buffer[..len], Vec::new());
        while !rest.is_empty() {
            let name = CStr::from_bytes_until_nul(&rest[19..]).unwrap().to_string_lossy();
            entries.push(format!("{name}{}", if rest[18] == libc::DT_DIR { "/" } else { "" }));
            rest = &rest[usize::from(rest[16])..];
        }
        entries.sort();
        entries.join(" ")
    });
    _ = sys!(lseek(fd.number, 0, libc::SEEK_SET));
    s.note(format!("getdents({fd})"), listed).map(drop)
}

fn offset(s: &mut Script) -> i64 {
    s.pick(&[-1, 0, 0, 1, 3, 7, 20, 4090])
}

fn read(s: &mut Script) -> Option<()> {
    let (fd, at, mut buffer) = (s.fd(&[File])?, offset(s), [0u8; 16]);
    if s.one_in(2) {
        return script::read(s, fd);
    }
    let read = sys!(pread(fd.number, &raw mut buffer, 16, at));
    s.note(format!("pread({fd}, 16, {at})"), data(read, &buffer)).map(drop)
}

fn write(s: &mut Script) -> Option<()> {
    let (fd, at, text) = (s.fd(&[File])?, offset(s), s.text());
    if s.one_in(2) {
        return script::write(s, fd, text.as_bytes());
    }
    s.note(format!("pwrite({fd}, {text:?}, {at})"), sys!(pwrite(fd.number, text.as_ptr(), text.len(), at))).map(drop)
}

fn lseek(s: &mut Script) -> Option<()> {
    let (fd, by, (whence, name)) = (s.only(&[File])?, offset(s), s.pick(&named![SEEK_SET, SEEK_CUR, SEEK_END]));
    s.note(format!("lseek({fd}, {by}, {name})"), sys!(lseek(fd.number, by, whence))).map(drop)
}

fn resize(s: &mut Script) -> Option<()> {
    let (fd, len) = (s.fd(&[File])?, offset(s));
    if s.one_in(3) {
        return s.note(format!("fallocate({fd}, 2, {len})"), sys!(fallocate(fd.number, 0, 2, len))).map(drop);
    }
    s.note(format!("ftruncate({fd}, {len})"), sys!(ftruncate(fd.number, len))).map(drop)
}

fn fstat(s: &mut Script) -> Option<()> {
    let fd = s.any()?;
    s.note(format!("fstat({fd})"), status(|status| sys!(fstat(fd.number, status)))).map(drop)
}

fn sync(s: &mut Script) -> Option<()> {
    // A real one takes long.
    let fd = s.any().filter(|_| s.one_in(8))?;
    s.note(format!("fsync({fd})"), sys!(fsync(fd.number))).map(drop)
}

fn status_flags(s: &mut Script) -> Option<()> {
    let (fd, (flags, names)) = (s.any()?, s.flags(2, &named![O_APPEND, O_NONBLOCK, O_RDWR]));
    s.note(format!("fcntl({fd}, F_SETFL, {names})"), sys!(fcntl(fd.number, libc::F_SETFL; flags)));
    s.note(format!("fcntl({fd}, F_GETFL)"), sys!(fcntl(fd.number, libc::F_GETFL)).map(|flags| format!("{flags:#o}")))
        .map(drop)
}

fn flock(s: &mut Script) -> Option<()> {
    let (fd, (operation, name)) = (s.any()?, s.pick(&named![LOCK_SH, LOCK_EX, LOCK_UN]));
    s.note(format!("flock({fd}, {name})"), sys!(flock(fd.number, operation | libc::LOCK_NB))).map(drop)
}

/// Of several locks in the way, `F_OFD_GETLK` may report any. So only whether there is one is printed.
fn lock_range(s: &mut Script) -> Option<()> {
    let (fd, (operation, name)) = (s.fd(&[File])?, s.pick(&named![F_OFD_SETLK, F_OFD_SETLK, F_OFD_GETLK]));
    let (kind, kind_name) =
        s.pick(&named![F_RDLCK, F_WRLCK, F_UNLCK][..if operation == libc::F_OFD_GETLK { 2 } else { 3 }]);
    let (l_start, l_len) = (offset(s), offset(s));
    let mut lock = libc::flock { l_type: kind as i16, l_whence: 0, l_start, l_len, l_pid: 0 };
    let outcome = sys!(fcntl(fd.number, operation; &raw mut lock));
    let is_free = operation == libc::F_OFD_SETLK || i32::from(lock.l_type) == libc::F_UNLCK;
    let call = format!("fcntl({fd}, {name}, {kind_name}, {l_start}, {l_len})");
    s.note(call, outcome.map(|_| if is_free { "free" } else { "held" })).map(drop)
}
