//! Scripts on files and directories, each in a new directory below the working directory.

use std::ffi::CStr;

use libc::{AT_EMPTY_PATH, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, O_RDWR, O_TMPFILE};

use crate::paths::*;
use crate::script::Kind::*;
use crate::script::{self, Script, Weighted, data, show};

const STEPS: &[Weighted] = &[
    (4, create),
    (5, open),
    (2, open_directory),
    (1, open_unnamed),
    (3, mkdir),
    (6, unlink),
    (6, rename),
    (3, link),
    (2, link_descriptor),
    (4, symlink),
    (1, readlink),
    (5, stat),
    (1, access),
    (1, chmod),
    (1, umask),
    (3, restrict),
    (3, set_times),
    (1, truncate),
    (1, chdir),
    (3, list),
    (2, script::close),
    (2, script::dup),
    (4, read),
    (5, write),
    (3, lseek),
    (3, resize),
    (4, fstat),
    (1, sparse),
    (1, direct),
    (1, sync),
    (1, status_flags),
    (3, flock),
    (4, lock_range),
];

pub fn run(s: &mut Script) {
    if s.is_on_linux {
        // Without its capabilities, permissions bind root as they bind a simulated program.
        let header = [0x2008_0522u32, 0];
        let none = [0u32; 6];
        sys!(syscall(libc::SYS_capset; &raw const header, &raw const none)).unwrap();
    }
    _ = sys!(umask(0o022));
    script::in_new_directory(s, |s| s.run(&[mkdir, create, create, open_directory, symlink], STEPS));
}

/// Reads a directory from its start. The order of the entries is the file system's own.
fn list(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[Directory])?;
    let mut buffer = [0u8; 1024];
    let listed = sys!(syscall(libc::SYS_getdents64; i64::from(fd.number), &raw mut buffer, buffer.len())).map(|len| {
        let mut rest = &buffer[..len];
        let mut entries = Vec::new();
        while !rest.is_empty() {
            let name = CStr::from_bytes_until_nul(&rest[19..]).unwrap().to_string_lossy();
            let marks = [(libc::DT_DIR, "/"), (libc::DT_LNK, "@"), (libc::DT_REG, "")];
            entries.push(format!("{name}{}", marks.iter().find(|(kind, _)| *kind == rest[18]).unwrap().1));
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
    let fd = s.fd(&[File])?;
    let at = offset(s);
    let mut buffer = [0u8; 16];
    if s.one_in(2) {
        return script::read(s, fd);
    }
    let read = sys!(pread(fd.number, &raw mut buffer, 16, at));
    s.note(format!("pread({fd}, 16, {at})"), data(read, &buffer)).map(drop)
}

fn write(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[File])?;
    let at = offset(s);
    let text = s.text();
    if s.one_in(2) {
        return script::write(s, fd, text.as_bytes());
    }
    s.note(format!("pwrite({fd}, {text:?}, {at})"), sys!(pwrite(fd.number, text.as_ptr(), text.len(), at))).map(drop)
}

fn lseek(s: &mut Script) -> Option<()> {
    let fd = s.only(&[File])?;
    let by = offset(s);
    let (whence, name) = s.pick(&named![SEEK_SET, SEEK_CUR, SEEK_END]);
    s.note(format!("lseek({fd}, {by}, {name})"), sys!(lseek(fd.number, by, whence))).map(drop)
}

fn resize(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[File])?;
    let len = offset(s);
    if !s.one_in(3) {
        let len = if s.one_in(10) { i64::MAX } else { len };
        let (mode, names) = s.flags(3, &named![FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE]);
        return s
            .note(format!("fallocate({fd}, {names}, 2, {len})"), sys!(fallocate(fd.number, mode, 2, len)))
            .map(drop);
    }
    s.note(format!("ftruncate({fd}, {len})"), sys!(ftruncate(fd.number, len))).map(drop)
}

fn fstat(s: &mut Script) -> Option<()> {
    let fd = s.any()?;
    s.note(format!("fstat({fd})"), stat_of(fd.number, c"", AT_EMPTY_PATH).map(describe)).map(drop)
}

/// Makes holes in a new file, and finds them. File systems differ in whether space that is only reserved is one.
fn sparse(s: &mut Script) -> Option<()> {
    let fd = sys!(open(c".".as_ptr(), O_TMPFILE | O_RDWR; 0o600)).ok()?;
    // `st_blocks` depends on the size of a block, unless all is in whole pages.
    let mut done = Vec::new();
    let unit = s.pick(&[1, 4096]);
    for _ in 0..4 {
        let at = s.pick(&[0, 1, 4095, 4096, 8192, 9000, 16_384]);
        let len = s.pick(&[1, 2, 4096, 8192]);
        let [at, len]: [usize; 2] = [at, len].map(|number: usize| number.next_multiple_of(unit));
        let (name, outcome) = match s.below(4) {
            0 => ("ftruncate to the page of", sys!(ftruncate(fd, at / 4096 * 4096))),
            // ext4 also frees a last page that the hole covers only up to the end of the file.
            1 if sys!(ftruncate(fd, 32_768)).is_ok() => {
                ("punch", sys!(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, len)))
            }
            _ => ("pwrite", sys!(pwrite(fd, [1u8; 8192].as_ptr(), len, at))),
        };
        done.push(format!("{name} {at} {len}: {}", show(outcome)));
    }
    let seek = |at| [libc::SEEK_DATA, libc::SEEK_HOLE].map(|whence| show(sys!(lseek(fd, at, whence)))).join("/");
    let found = [-1, 0, 5000, 8192, 13_000].map(seek).join(" ");
    let blocks = stat_of(fd as i32, c"", AT_EMPTY_PATH).map(|status| {
        format!("{found}, {} blocks", if unit == 1 { status.st_blocks.min(1) } else { status.st_blocks })
    });
    _ = sys!(close(fd));
    s.note(format!("sparse({})", done.join(", ")), blocks).map(drop)
}

/// A direct transfer on a new file of two blocks. What is not aligned here is so for no device.
fn direct(s: &mut Script) -> Option<()> {
    #[repr(align(4096))]
    struct Aligned([u8; 8192]);
    let mut buffer = Aligned([1; 8192]);
    let fd = sys!(open(c".".as_ptr(), O_TMPFILE | O_RDWR; 0o600)).ok()?;
    let skip = s.pick(&[0, 0, 0, 1]);
    let len = s.pick(&[4096, 4096, 100, 0]);
    let at = s.pick(&[0, 4096, 8192, 7, 8199]);
    sys!(write(fd, buffer.0.as_ptr(), 8192)).and(sys!(fcntl(fd, libc::F_SETFL; libc::O_DIRECT))).unwrap();
    let (name, outcome) = match (s.one_in(2), buffer.0[skip..].as_mut_ptr()) {
        (true, address) => ("pread", sys!(pread(fd, address, len, at))),
        (false, address) => ("pwrite", sys!(pwrite(fd, address, len, at))),
    };
    _ = sys!(close(fd));
    s.note(format!("direct({name}, +{skip}, {len}, {at})"), outcome).map(drop)
}

fn sync(s: &mut Script) -> Option<()> {
    // A real one takes long.
    let fd = s.any().filter(|_| s.one_in(8))?;
    s.note(format!("fsync({fd})"), sys!(fsync(fd.number))).map(drop)
}

fn status_flags(s: &mut Script) -> Option<()> {
    let fd = s.any()?;
    let (flags, names) = s.flags(2, &named![O_APPEND, O_NONBLOCK, O_RDWR]);
    s.note(format!("fcntl({fd}, F_SETFL, {names})"), sys!(fcntl(fd.number, libc::F_SETFL; flags)));
    s.note(format!("fcntl({fd}, F_GETFL)"), sys!(fcntl(fd.number, libc::F_GETFL)).map(|flags| format!("{flags:#o}")))
        .map(drop)
}

fn flock(s: &mut Script) -> Option<()> {
    let fd = s.any()?;
    let (operation, name) = s.pick(&named![LOCK_SH, LOCK_EX, LOCK_UN]);
    s.note(format!("flock({fd}, {name})"), sys!(flock(fd.number, operation | libc::LOCK_NB))).map(drop)
}

/// Of several locks in the way, `F_OFD_GETLK` may report any. So only whether there is one is printed.
fn lock_range(s: &mut Script) -> Option<()> {
    let fd = s.fd(&[File])?;
    let (operation, name) = s.pick(&named![F_OFD_SETLK, F_OFD_SETLK, F_OFD_GETLK]);
    let (kind, kind_name) =
        s.pick(&named![F_RDLCK, F_WRLCK, F_UNLCK][..if operation == libc::F_OFD_GETLK { 2 } else { 3 }]);
    let l_start = offset(s);
    let l_len = offset(s);
    let mut lock = libc::flock { l_type: kind as i16, l_whence: 0, l_start, l_len, l_pid: 0 };
    let outcome = sys!(fcntl(fd.number, operation; &raw mut lock));
    let is_free = operation == libc::F_OFD_SETLK || i32::from(lock.l_type) == libc::F_UNLCK;
    let call = format!("fcntl({fd}, {name}, {kind_name}, {l_start}, {l_len})");
    s.note(call, outcome.map(|_| if is_free { "free" } else { "held" })).map(drop)
}
