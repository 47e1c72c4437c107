//! Calls and files as text. The recorder and the program `subject` both compile this file, so the same code runs on
//! Linux and in the simulator.

#![allow(unsafe_code)]

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// What precedes each sequence.
const START: &str = "mkdir d; mkdir e; write a 0 8192 A; write d/b 0 5000 B; write e/c 0 100 C; close; syncfs .";

/// The size of a page, and the alignment of direct writes.
pub(crate) const PAGE: u64 = 4096;

/// Makes calls in a directory. Each opens its file anew, and files stay open until `close`, which can start write-back.
pub(crate) struct Caller {
    pub(crate) top: PathBuf,
    open: Vec<(String, File)>,
}

impl Caller {
    /// Works in a directory that exists.
    pub(crate) fn within(top: &Path) -> Self {
        Self { top: top.to_owned(), open: Vec::new() }
    }

    /// Makes the directory `top`, with durable files in it.
    pub(crate) fn start(top: &Path) -> io::Result<Self> {
        fs::create_dir(top)?;
        let mut caller = Self::within(top);
        START.split("; ").try_for_each(|call| caller.call(call))?;
        Ok(caller)
    }

    /// A call is a verb and a path. A second path follows, or a length, or an offset, a length and the byte to write.
    /// After `old`, it uses the first descriptor that is still open for the path.
    pub(crate) fn call(&mut self, call: &str) -> io::Result<()> {
        let is_old = call.starts_with("old ");
        let words: Vec<&str> = call.split(' ').skip(is_old.into()).collect();
        let path = |at: usize| self.top.join(words[at]);
        let number = |at: usize| words[at].parse::<u64>().expect("a number");
        let mut open = |flags| {
            if let Some((_, old)) = self.open.iter().find(|(name, _)| is_old && name == words[1]) {
                return old.try_clone();
            }
            let file = File::options().read(true).write(!path(1).is_dir()).custom_flags(flags).open(path(1))?;
            self.open.push((words[1].to_owned(), file.try_clone()?));
            Ok(file)
        };
        let write = |file: File| write_aligned(&file, words[4].as_bytes()[0], number(2), number(3));
        // SAFETY: the call takes no pointer.
        let allocate = |file: File, mode| unsafe {
            checked(libc::fallocate(file.as_raw_fd(), mode, number(2) as i64, number(3) as i64))
        };
        match words[0] {
            "write" => write(open(libc::O_CREAT)?),
            "write_dsync" => write(open(libc::O_CREAT | libc::O_DSYNC)?),
            "write_direct" => write(open(libc::O_CREAT | libc::O_DIRECT)?),
            "write_direct_dsync" => write(open(libc::O_CREAT | libc::O_DIRECT | libc::O_DSYNC)?),
            "store" => with_mapping(&open(0)?, number(2), number(3), |pages| {
                pages[(number(2) % PAGE) as usize..].fill(words[4].as_bytes()[0]);
                Ok(())
            }),
            "msync" => with_mapping(&open(0)?, number(2), number(3), |pages| {
                // SAFETY: the pages are mapped.
                checked(unsafe { libc::msync(pages.as_mut_ptr().cast(), pages.len(), libc::MS_SYNC) })
            }),
            "open" => open(0).map(drop),
            "open_trunc" => open(libc::O_TRUNC).map(drop),
            "truncate" => open(0)?.set_len(number(2)),
            "allocate" => allocate(open(0)?, 0),
            "reserve" => allocate(open(0)?, libc::FALLOC_FL_KEEP_SIZE),
            "punch" => allocate(open(0)?, libc::FALLOC_FL_KEEP_SIZE | libc::FALLOC_FL_PUNCH_HOLE),
            "zero" => allocate(open(0)?, libc::FALLOC_FL_ZERO_RANGE),
            "fsync" => open(0)?.sync_all(),
            "fdatasync" => open(0)?.sync_data(),
            "write_back" => write_back(&open(0)?),
            // SAFETY: the call takes no pointer.
            "syncfs" => checked(unsafe { libc::syncfs(open(0)?.as_raw_fd()) }),
            "evict" => evict(&open(0)?),
            "fill" => fill(&open(libc::O_CREAT)?),
            "mkdir" => fs::create_dir(path(1)),
            "rmdir" => fs::remove_dir(path(1)),
            "unlink" => fs::remove_file(path(1)),
            "rename" => fs::rename(path(1), path(2)),
            "link" => fs::hard_link(path(1), path(2)),
            "symlink" => std::os::unix::fs::symlink(words[1], path(2)),
            // The file is in the directory of the second path. Calls with `old` find it by the first.
            "tmpfile" => {
                let file = File::options().write(true).custom_flags(libc::O_TMPFILE).open(path(2))?;
                self.open.push((words[1].to_owned(), file));
                Ok(())
            }
            "linkat" => link_open_file(&open(0)?, &path(1)),
            "exchange" => exchange(&path(1), &path(2)),
            "close" => {
                self.open.clear();
                Ok(())
            }
            _ => panic!("unknown call `{call}`"),
        }
    }

    /// Makes a call or reads a file, and says what came of it.
    pub(crate) fn answer(&mut self, call: &str) -> String {
        let result = match call.strip_prefix("read ") {
            Some(path) => fs::read(self.top.join(path)).map(|bytes| runs(&bytes)),
            None => self.call(call).map(|()| "ok".to_owned()),
        };
        result.unwrap_or_else(|error| match error.raw_os_error() {
            Some(libc::EIO) => "EIO".to_owned(),
            Some(libc::EROFS) => "EROFS".to_owned(),
            Some(libc::ENOSPC) => "ENOSPC".to_owned(),
            _ => error.to_string(),
        })
    }
}

fn checked(result: i32) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Writes from memory that begins at a page, as `O_DIRECT` requires.
fn write_aligned(file: &File, byte: u8, offset: u64, len: u64) -> io::Result<()> {
    let bytes = vec![byte; (len + PAGE) as usize];
    file.write_all_at(&bytes[bytes.as_ptr().align_offset(PAGE as usize)..][..len as usize], offset)
}

/// Gives `work` a shared mapping from the start of the range's first page to the end of the range. A range beyond the
/// end of the file is an error, since a store to it would end the process.
fn with_mapping(file: &File, offset: u64, len: u64, work: impl FnOnce(&mut [u8]) -> io::Result<()>) -> io::Result<()> {
    if offset + len > file.metadata()?.len() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let start = offset / PAGE * PAGE;
    let len = (offset % PAGE + len) as usize;
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: the mapping is new and lies within the file, and nothing else uses the file until it is unmapped.
    unsafe {
        let address =
            libc::mmap(std::ptr::null_mut(), len, protection, libc::MAP_SHARED, file.as_raw_fd(), start as i64);
        if address == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let result = work(std::slice::from_raw_parts_mut(address.cast(), len));
        result.and(checked(libc::munmap(address, len)))
    }
}

/// Does now what the kernel may do at any time.
fn write_back(file: &File) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the call takes no pointer.
    checked(unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, flags) })
}

fn evict(file: &File) -> io::Result<()> {
    // SAFETY: the call takes no pointer.
    match unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) } {
        0 => Ok(()),
        errno => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Appends and syncs until not one more block fits.
fn fill(file: &File) -> io::Result<()> {
    for bytes in [1 << 20, 1 << 16, 1 << 12].map(|size| vec![b'Z'; size]) {
        while file.write_all_at(&bytes, file.metadata()?.len()).is_ok() {}
        file.sync_all()?;
    }
    Ok(())
}

fn link_open_file(file: &File, path: &Path) -> io::Result<()> {
    let from = CString::new(format!("/proc/self/fd/{}", file.as_raw_fd())).expect("no NUL");
    let to = CString::new(path.as_os_str().as_encoded_bytes()).expect("no NUL");
    // SAFETY: both paths are C strings.
    checked(unsafe {
        libc::linkat(libc::AT_FDCWD, from.as_ptr(), libc::AT_FDCWD, to.as_ptr(), libc::AT_SYMLINK_FOLLOW)
    })
}

fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    let [one, other] = [one, other].map(|path| CString::new(path.as_os_str().as_encoded_bytes()).expect("no NUL"));
    // SAFETY: both paths are C strings.
    checked(unsafe {
        libc::renameat2(libc::AT_FDCWD, one.as_ptr(), libc::AT_FDCWD, other.as_ptr(), libc::RENAME_EXCHANGE)
    })
}

/// A file as runs of bytes: `A1000+_3096` is 1000 times `A`, then 3096 zeros. No call writes other bytes than capitals.
pub(crate) fn runs(bytes: &[u8]) -> String {
    let run = |run: &[u8]| match run[0] {
        0 => Some(format!("_{}", run.len())),
        letter @ b'A'..=b'Z' => Some(format!("{}{}", char::from(letter), run.len())),
        _ => None,
    };
    let runs: Option<Vec<String>> = bytes.chunk_by(|a, b| a == b).map(run).collect();
    runs.map_or("garbage".to_owned(), |runs| runs.join("+"))
}
