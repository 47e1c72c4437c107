//! A file for storage traits: its calls block, and it is `Send` and `Sync`.
//!
//! Many engines take their storage as a trait object with these bounds. This file works in [`task::blocking`], and does
//! not need the interception of the C library.
//!
//! ```
//! use std::time::Duration;
//! use sim::fs::{OpenOptions, blocking::File};
//! use sim::{simulate, task};
//!
//! let run = simulate(1, |sim| {
//!     sim.node("a", || {
//!         task::blocking(|| {
//!             let file = File::open("data", OpenOptions::new().write(true).create(true)).unwrap();
//!             file.write_all_at(b"durable", 0).unwrap();
//!             file.sync_data().unwrap();
//!         })
//!     });
//!     sim.run_for(Duration::from_secs(1));
//! });
//! assert_eq!(run.unwrap().failures, []);
//! ```

use crate::base::collections::Map;
use std::cell::RefCell;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

use super::{Metadata, OpenOptions, error};
use crate::api::task::{self, block_on};
use crate::base::NodeId;
use crate::world::{self, context};

/// Keys are unique in the process, so a file of another incarnation or run matches nothing. No run sees their values.
static KEYS: AtomicU64 = AtomicU64::new(0);

crate::node_local! {
    /// The node owns the open files, because a crash runs no destructors of the blocking code.
    static FILES: RefCell<Map<u64, super::File>> = RefCell::default();
}

/// An open file. Each method waits for the method of the same name of [`fs::File`](super::File).
///
/// # Errors
///
/// Outside of [`task::blocking`] each call fails with `Unsupported`. On another node or in another incarnation it fails
/// with `EBADF`.
pub struct File {
    key: u64,
}

fn may_block() -> io::Result<()> {
    let help = "`sim::fs::blocking::File` works only in `sim::task::blocking`; async code uses `sim::fs::File`";
    if task::is_blocking() { Ok(()) } else { Err(io::Error::new(io::ErrorKind::Unsupported, help)) }
}

impl File {
    /// Opens a file on the disk of the calling node.
    pub fn open(path: impl AsRef<Path>, options: OpenOptions) -> io::Result<File> {
        may_block()?;
        let file = block_on(options.open(path))?;
        let key = KEYS.fetch_add(1, Ordering::Relaxed);
        FILES.with(|files| files.borrow_mut().insert(key, file));
        Ok(File { key })
    }

    fn wait<R>(&self, call: impl AsyncFnOnce(&super::File) -> io::Result<R>) -> io::Result<R> {
        may_block()?;
        // The future owns the clone, so a crash drops the clone too.
        block_on(async {
            let file = FILES.with(|files| files.borrow().get(&self.key).cloned()).ok_or_else(error::bad_handle)?;
            call(&file).await
        })
    }

    /// Fills `buf` with the bytes at `offset`.
    pub fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.wait(async |file| file.read_exact_at(buf, offset).await)
    }

    /// Writes all of `data` at `offset`.
    pub fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.wait(async |file| file.write_all_at(data, offset).await)
    }

    /// Truncates the file, or extends it with zeros.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        self.wait(async |file| file.set_len(len).await)
    }

    /// Makes the bytes and the length durable.
    pub fn sync_data(&self) -> io::Result<()> {
        self.wait(async |file| file.sync_data().await)
    }

    /// The length and the kind of the file.
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.wait(async |file| file.metadata().await)
    }
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("File").finish_non_exhaustive()
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // Elsewhere the file stays open until its incarnation ends.
        if context(|context| context.entered.get()) && world::with(|world| world.kernel.current.node != NodeId::HOST) {
            FILES.with(|files| files.borrow_mut().remove(&self.key));
        }
    }
}
