//! The steps of file scripts that take paths.

use std::ffi::{CStr, CString};

use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_FOLLOW, O_CREAT, O_DIRECTORY, O_RDONLY, O_RDWR, O_WRONLY, S_IFDIR};

use crate::script::Kind::*;
use crate::script::{Outcome, Script, Step, bits, data};

const FILES: &[&str] = &["a", "a", "b", "d/a", "l"];
const DIRECTORIES: &[&str] = &["d", "d", "e", "d/e", "l"];
const LINKS: &[&str] = &["l", "l", "b", "e", "d/l"];

/// Each target is below the directory of its link, so no `..` after a name leaves the directory of the script.
const TARGETS: &[&str] = &["a", "a", "d", "d", "b", "e", "l", "d/a", "a/", "d/", "d/.", "d/../a", "e/../d", ""];

const ODD: &[&str] = &[
    "a", "b", "d", "e", "d/a", "d/e", "e/d", "a/b", "a/", "d/", "e/", "d/.", "./a", "d//a", ".", "", "l", "l/", "l/a",
    "l/.", "d/l", "d/..", "e/../a", "a/../b", "l/../d",
];

/// A directory descriptor, a path from there, and the two as text. No path leaves the directory.
fn path(s: &mut Script, usual: &[&str]) -> (i32, CString, String) {
    let usual = s.pick(usual);
    let odd = s.pick(ODD);
    let path = s.pick(&[usual, usual, odd]);
    let at = s.fd(&[Directory]).filter(|_| s.one_in(3));
    let path = if is_removed(at.map_or(AT_FDCWD, |at| at.number)) { "a" } else { path };
    let text = at.map_or(format!("{path:?}"), |at| format!("{at}, {path:?}"));
    (at.map_or(AT_FDCWD, |at| at.number), CString::new(path).unwrap(), text)
}

fn any_path(s: &mut Script) -> (i32, CString, String) {
    let usual = s.pick(&[FILES, DIRECTORIES]);
    path(s, usual)
}

pub fn stat_of(at: i32, path: &CStr, flags: i32) -> Outcome<libc::stat> {
    // SAFETY: it has only numbers.
    let mut status: libc::stat = unsafe { std::mem::zeroed() };
    sys!(fstatat(at, path.as_ptr(), &raw mut status, flags)).map(|_| status)
}

fn is_directory(status: &libc::stat) -> bool {
    status.st_mode & libc::S_IFMT == S_IFDIR
}

fn is_removed(at: i32) -> bool {
    stat_of(at, c"", AT_EMPTY_PATH).is_ok_and(|status| is_directory(&status) && status.st_nlink == 0)
}

/// What all file systems agree on. A time is either one that a script has set, or new.
pub fn describe(status: libc::stat) -> String {
    let time =
        if status.st_mtime < 100 { format!("{}.{}", status.st_mtime, status.st_mtime_nsec) } else { "new".into() };
    match is_directory(&status) {
        true if status.st_nlink == 0 => "removed".into(),
        true => format!("{:o}, {time}", status.st_mode),
        false => format!("{:o}, {} links, {} bytes, {time}", status.st_mode, status.st_nlink, status.st_size),
    }
}

fn mode(s: &mut Script) -> u32 {
    s.pick(&[0o666, 0o666, 0o666, 0o644, 0o600, 0o755, 0o444, 0o200, 0o077])
}

fn open_with(s: &mut Script, usual: &[&str], flags: i32) -> Option<()> {
    let (at, path, text) = path(s, usual);
    let mode = mode(s);
    let names = named![O_WRONLY, O_RDWR, O_CREAT, O_EXCL, O_TRUNC, O_APPEND, O_DIRECTORY, O_NOFOLLOW];
    let names = if flags & libc::O_TMPFILE == libc::O_TMPFILE {
        format!("O_TMPFILE|{}", bits(flags & !libc::O_TMPFILE, &names))
    } else {
        bits(flags, &names)
    };
    let number = s.note(format!("open({text}, {names}, {mode:o})"), sys!(openat(at, path.as_ptr(), flags; mode)))?;
    let is_directory = is_directory(&stat_of(number as i32, c"", AT_EMPTY_PATH).unwrap());
    s.keep(number, if is_directory { Directory } else { File }).map(drop)
}

pub fn create(s: &mut Script) -> Option<()> {
    open_with(s, FILES, O_RDWR | O_CREAT)
}

pub fn open(s: &mut Script) -> Option<()> {
    let access = s.pick(&[O_RDONLY, O_WRONLY, O_RDWR]);
    let flags = s.flags(4, &named![O_CREAT, O_EXCL, O_TRUNC, O_APPEND, O_NOFOLLOW]).0;
    open_with(s, FILES, access | flags)
}

pub fn open_directory(s: &mut Script) -> Option<()> {
    let flags = s.flags(4, &named![O_NOFOLLOW]).0;
    open_with(s, DIRECTORIES, O_DIRECTORY | flags)
}

pub fn open_unnamed(s: &mut Script) -> Option<()> {
    let flags = s.pick(&[O_RDWR, O_RDWR, O_RDWR, O_WRONLY | libc::O_EXCL, O_RDONLY]);
    open_with(s, &[".", "d"], libc::O_TMPFILE | flags)
}

pub fn mkdir(s: &mut Script) -> Option<()> {
    let (at, path, text) = path(s, DIRECTORIES);
    let mode = s.pick(&[0o777, 0o750]);
    s.note(format!("mkdir({text}, {mode:o})"), sys!(mkdirat(at, path.as_ptr(), mode))).map(drop)
}

pub fn unlink(s: &mut Script) -> Option<()> {
    let (at, path, text) = any_path(s);
    let (flags, name) = s.pick(&[(0, "unlink"), (libc::AT_REMOVEDIR, "rmdir")]);
    s.note(format!("{name}({text})"), sys!(unlinkat(at, path.as_ptr(), flags))).map(drop)
}

pub fn rename(s: &mut Script) -> Option<()> {
    let kinds =
        [(0, "rename"), (0, "rename"), (libc::RENAME_NOREPLACE, "noreplace"), (libc::RENAME_EXCHANGE, "exchange")];
    let usual = s.pick(&[FILES, DIRECTORIES]);
    let (flags, name) = s.pick(&kinds);
    let from = path(s, usual);
    let to = path(s, usual);
    let renamed = sys!(renameat2(from.0, from.1.as_ptr(), to.0, to.1.as_ptr(), flags));
    let renamed = renamed.map_err(|errno| if is_removed(from.0) || is_removed(to.0) { libc::ENOENT } else { errno });
    let has_slash = [&from, &to].iter().any(|(_, path, _)| path.to_bytes().ends_with(b"/"));
    let is_ambiguous = |errno| has_slash && matches!(errno, libc::ENOTEMPTY | libc::EINVAL);
    let renamed = renamed.map_err(|errno| if is_ambiguous(errno) { libc::ENOTDIR } else { errno });
    s.note(format!("{name}({}, {})", from.2, to.2), renamed).map(drop)
}

pub fn link(s: &mut Script) -> Option<()> {
    let from = path(s, FILES);
    let to = path(s, FILES);
    let (flags, names) = s.flags(3, &named![AT_SYMLINK_FOLLOW]);
    let linked = sys!(linkat(from.0, from.1.as_ptr(), to.0, to.1.as_ptr(), flags));
    s.note(format!("link({}, {}, {names})", from.2, to.2), linked).map(drop)
}

/// Gives a name to an open file, in one of the two ways.
pub fn link_descriptor(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[File])?;
    let to = path(s, &["b", "e", "d/a"]);
    let link = |from: &CStr, flags| sys!(linkat(fd.number, from.as_ptr(), to.0, to.1.as_ptr(), flags));
    let by_path = || link(&CString::new(format!("/proc/self/fd/{}", fd.number)).unwrap(), AT_SYMLINK_FOLLOW);
    let linked = match s.one_in(2).then(|| link(c"", AT_EMPTY_PATH)) {
        // Before Linux 6.10 this way needs a capability.
        Some(Err(libc::ENOENT)) if s.is_on_linux => by_path(),
        linked => linked.unwrap_or_else(by_path),
    };
    s.note(format!("flink({fd}, {})", to.2), linked).map(drop)
}

pub fn symlink(s: &mut Script) -> Option<()> {
    let target = CString::new(s.pick(TARGETS)).unwrap();
    let (at, path, text) = path(s, LINKS);
    s.note(format!("symlink({target:?}, {text})"), sys!(symlinkat(target.as_ptr(), at, path.as_ptr()))).map(drop)
}

pub fn readlink(s: &mut Script) -> Option<()> {
    let (at, path, text) = path(s, LINKS);
    let mut buffer = [0u8; 4];
    let read = sys!(readlinkat(at, path.as_ptr(), &raw mut buffer, buffer.len()));
    s.note(format!("readlink({text})"), data(read, &buffer)).map(drop)
}

pub fn stat(s: &mut Script) -> Option<()> {
    let (at, path, text) = any_path(s);
    let (flags, name) = s.pick(&[(0, "stat"), (libc::AT_SYMLINK_NOFOLLOW, "lstat")]);
    s.note(format!("{name}({text})"), stat_of(at, &path, flags).map(describe)).map(drop)
}

pub fn access(s: &mut Script) -> Option<()> {
    let (at, path, text) = any_path(s);
    let (wanted, names) = s.flags(3, &named![R_OK, W_OK, X_OK]);
    s.note(format!("access({text}, {names})"), sys!(faccessat(at, path.as_ptr(), wanted, 0))).map(drop)
}

pub fn truncate(s: &mut Script) -> Option<()> {
    let (_, path, _) = path(s, FILES);
    let len = s.below(20);
    // File systems differ in whether the time changes if the length does not.
    (!is_removed(AT_FDCWD)
        && !stat_of(AT_FDCWD, &path, 0).is_ok_and(|it| !is_directory(&it) && it.st_size == len as i64))
    .then_some(())?;
    s.note(format!("truncate({path:?}, {len})"), sys!(truncate(path.as_ptr(), len))).map(drop)
}

/// A directory keeps the rights of its owner, so that the script gets further.
pub fn chmod(s: &mut Script) -> Option<()> {
    let (at, path, text) = any_path(s);
    let mode = mode(s);
    let mode = if stat_of(at, &path, 0).is_ok_and(|status| is_directory(&status)) { mode | 0o700 } else { mode };
    s.note(format!("chmod({text}, {mode:o})"), sys!(fchmodat(at, path.as_ptr(), mode, 0))).map(drop)
}

pub fn umask(s: &mut Script) -> Option<()> {
    let mask = s.pick(&[0, 0o022, 0o077]);
    s.note(format!("umask({mask:o})"), sys!(umask(mask))).map(drop)
}

/// Takes a few steps while a directory lacks some of its owner's rights.
pub fn restrict(s: &mut Script) -> Option<()> {
    if s.one_in(2) && !is_removed(AT_FDCWD) {
        s.keep(sys!(open(c".".as_ptr(), O_DIRECTORY)).ok()?, Directory);
    }
    let fd = s.only(&[Directory]).filter(|fd| !is_removed(fd.number))?;
    let mode = s.pick(&[0o300, 0o500, 0o600]);
    s.note(format!("fchmod({fd}, {mode:o})"), sys!(fchmod(fd.number, mode)));
    let steps: [Step; _] = [create, open_directory, open_unnamed, mkdir, unlink, rename, link, symlink, stat, chdir];
    (0..4).take_while(|_| !is_removed(fd.number)).for_each(|_| _ = s.pick(&steps)(s));
    s.note(format!("fchmod({fd}, 755)"), sys!(fchmod(fd.number, 0o755))).map(drop)
}

pub fn set_times(s: &mut Script) -> Option<()> {
    let tv_sec = s.below(100) as i64;
    let tv_nsec = s.pick(&[0, 1, 7, 999_999_999, -1, libc::UTIME_NOW, libc::UTIME_OMIT]);
    let times = [libc::timespec { tv_sec, tv_nsec }; 2];
    if s.one_in(2) {
        let fd = s.any()?;
        return s
            .note(format!("futimens({fd}, {tv_sec}, {tv_nsec})"), sys!(futimens(fd.number, &raw const times)))
            .map(drop);
    }
    let (at, path, text) = any_path(s);
    let (flags, names) = s.flags(3, &named![AT_SYMLINK_NOFOLLOW]);
    let set = sys!(utimensat(at, path.as_ptr(), &raw const times, flags));
    s.note(format!("utimensat({text}, {tv_sec}, {tv_nsec}, {names})"), set).map(drop)
}

pub fn chdir(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[Directory])?;
    s.note(format!("fchdir({fd})"), sys!(fchdir(fd.number))).map(drop)
}
