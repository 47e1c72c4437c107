//! Open files.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use super::open::{Access, OpenOptions};
use super::{on_disk, request};
use crate::base::NodeId;
use crate::base::seed::Purpose;
use crate::base::seed::{GOLDEN_RATIO, fold};
use crate::devices::disk::{
    Attributes, Content, Entry, Handle, Inode, Metadata, SyncKind, Synced, WriteStamp, os_error,
};
use crate::trace::digest::hash_bytes;
use crate::world::wall_clock;
use crate::world::{DataChange, Mutation, World};

/// An open file. The handle belongs to the incarnation that opened it. In any other incarnation, every operation on it
/// fails with EBADF.
#[derive(Debug, Clone)]
pub struct File {
    inode: Rc<Inode>,
    /// Clones share it, as duplicates of a descriptor do.
    handle: Rc<Handle>,
    access: Access,
    /// The path by which it was opened, for the trace.
    path: Rc<str>,
    owner: (NodeId, u32),
}

/// Where a write goes.
#[derive(Clone, Copy)]
enum At {
    Offset(u64),
    End,
}

impl File {
    /// Opens an existing file for reading.
    pub async fn open(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().read(true).open(path).await
    }

    /// Opens a file for writing. The file is created if it does not exist, and truncated if it does.
    pub async fn create(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().write(true).create(true).truncate(true).open(path).await
    }

    pub(super) fn new(inode: Rc<Inode>, access: Access, path: Rc<str>, world: &World) -> File {
        let owner = (world.kernel.current.node, world.kernel.current.incarnation);
        File { handle: Rc::new(Handle::new(inode.clone())), inode, access, path, owner }
    }

    /// Its inode, and the path by which it was opened.
    #[doc(hidden)]
    pub fn entry(&self) -> (Entry, Rc<str>) {
        (Entry::File(self.inode.clone()), self.path.clone())
    }

    /// Whether data was written to the page of this offset.
    #[doc(hidden)]
    pub fn has_data_at(&self, offset: u64) -> bool {
        self.inode.content.borrow().has_data_at(offset)
    }

    /// The path by which it was opened.
    #[doc(hidden)]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// A path that it has now: that of its opening, if possible. Linux marks a file without one in the same way.
    #[doc(hidden)]
    pub fn current_path(&self) -> String {
        let files = crate::world::with(|world| world.disk().namespace().cached());
        let paths = files.into_iter().filter(|(_, inode)| inode.number == self.number()).map(|(path, _)| path);
        paths.min_by_key(|path| *path != *self.path).unwrap_or_else(|| format!("{} (deleted)", self.path))
    }

    /// The number of its inode.
    #[doc(hidden)]
    pub fn number(&self) -> u64 {
        self.inode.number
    }

    /// Runs `op` on the inode, if the handle belongs to the running incarnation.
    async fn with<R>(&self, op: impl FnOnce(&mut World, &Inode) -> io::Result<R>) -> io::Result<R> {
        on_disk(|world| {
            if self.owner != (world.kernel.current.node, world.kernel.current.incarnation) {
                return Err(os_error(libc::EBADF));
            }
            if self.inode.content.borrow().evict_at.is_some_and(|due| due <= world.kernel.now) {
                self.evict_now(world);
            }
            op(world, &self.inode)
        })
        .await
    }

    /// Evicts the pages that a failed sync has dropped, as `POSIX_FADV_DONTNEED` does.
    #[doc(hidden)]
    pub async fn evict(&self) -> io::Result<()> {
        self.with(|world, _| {
            self.evict_now(world);
            Ok(())
        })
        .await
    }

    #[cold]
    fn evict_now(&self, world: &mut World) {
        if let evicted @ 1.. = self.inode.content.borrow_mut().evict() {
            world.effects.evicted += evicted;
            world.record_disk_fault("evicted what a failed sync had dropped", &self.path);
        }
    }

    /// Reads up to `buf.len()` bytes at `offset`, and returns the number of bytes read. The read is short only at the
    /// end of the file.
    ///
    /// # Errors
    ///
    /// Returns EIO if the device fails or the range contains an unreadable sector.
    pub async fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.read(buf.len(), offset, |n| &mut buf[..n]).await
    }

    /// Reads up to `limit` bytes at `offset` like [`File::read_at`], and appends them to `buf`. Memory is allocated
    /// only for the bytes that are read, so `limit` can be large.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`File::read_at`]. After an error, `buf` is unchanged.
    pub async fn read_into(&self, buf: &mut Vec<u8>, limit: usize, offset: u64) -> io::Result<usize> {
        let before = buf.len();
        let read = self.read(limit, offset, |n| {
            buf.reserve_exact(n);
            buf.resize(before + n, 0);
            &mut buf[before..]
        });
        read.await.inspect_err(|_| buf.truncate(before))
    }

    /// Reads up to `limit` bytes. `buffer` provides the memory once their number is known.
    async fn read<'b>(
        &self,
        limit: usize,
        offset: u64,
        buffer: impl FnOnce(usize) -> &'b mut [u8],
    ) -> io::Result<usize> {
        self.access.may_read()?;
        // A read at the end of the file is short.
        let passes = self.inode.content.borrow().readable(limit, offset);
        let wrong_bit = request::read(&self.path, self.inode.number, passes).await?;
        let read = self.with(|world, inode| {
            world.disk().check_readable().inspect_err(|error| world.record_refusal("read", &self.path, error))?;
            let buf = buffer(inode.content.borrow().readable(limit, offset));
            let read = inode.content.borrow().read(buf, offset);
            if read.is_ok() && world.mutations.is_on(Mutation::StaleReads) {
                read_stale(world, inode, buf, offset);
            }
            if read.is_err() {
                world.effects.bad_reads += 1;
                world.trace_disk_fault("read failed at a bad sector", &self.path);
            }
            let n = read.as_ref().map_or(u64::MAX, |&n| n as u64);
            world.record_disk_op("read", inode.number, fold(offset ^ GOLDEN_RATIO, n ^ GOLDEN_RATIO), || {
                format!("{}: {limit} bytes at {offset}", self.path)
            });
            read.map(|_| buf)
        });
        let buf = read.await?;
        if let Some(bit) = wrong_bit {
            request::flip(&self.path, buf, bit);
        }
        Ok(buf.len())
    }

    /// Reads exactly `buf.len()` bytes at `offset`.
    ///
    /// # Errors
    ///
    /// Returns `UnexpectedEof` if the file ends before `buf` is full, and otherwise the same errors as
    /// [`File::read_at`].
    pub async fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < buf.len() {
            match self.read_at(&mut buf[done..], offset + done as u64).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => done += n,
            }
        }
        Ok(())
    }

    /// Writes `data` at `offset` to the page cache, and returns the number of bytes written. The write is short only if
    /// the disk fills up, or if the write covers part of an unreadable sector. A hole before `offset` reads as zeros.
    ///
    /// # Errors
    ///
    /// - EIO if the device fails. Part of the data may have been written.
    /// - EFBIG if the write goes beyond 16 GiB.
    /// - EROFS or EIO if the journal has been aborted.
    /// - ENOSPC if none of the data fits. Depending on the [file system](super::FileSystem), a full disk can also fail
    ///   a write that fits in part, or one that overwrites existing data.
    pub async fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        self.write_to(data, At::Offset(offset)).await.map(|(_, n)| n)
    }

    /// Writes all of `data` at `offset`. If the call fails, part of the data may have been written.
    pub async fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < data.len() {
            done += self.write_at(&data[done..], offset + done as u64).await?;
        }
        Ok(())
    }

    /// Appends all of `data`, and returns the offset at which it was written. If the call fails, part of the data may
    /// have been written.
    pub async fn append(&self, data: &[u8]) -> io::Result<u64> {
        let (at, n) = self.write_to(data, At::End).await?;
        self.write_all_at(&data[n..], at + n as u64).await?;
        Ok(at)
    }

    /// Appends as many bytes as fit. Returns their offset and their number.
    #[doc(hidden)]
    pub async fn append_part(&self, data: &[u8]) -> io::Result<(u64, usize)> {
        self.write_to(data, At::End).await
    }

    /// Writes as many bytes as fit. Returns their offset and their number.
    async fn write_to(&self, data: &[u8], at: At) -> io::Result<(u64, usize)> {
        self.access.may_write()?;
        let failed = request::write(&self.path, self.inode.number).await.err();
        let data = match failed {
            Some(part) => &data[..part.below(data.len() as u64 + 1) as usize],
            None => data,
        };
        self.with(|world, inode| {
            let mut content = inode.content.borrow_mut();
            let offset = match at {
                At::Offset(offset) => offset,
                At::End => content.len(),
            };
            let written = world.disk().begin_change().and_then(|stamp| content.write(data, offset, stamp));
            drop(content);
            let n = match &written {
                Ok(n) => {
                    if *n > 0 {
                        note_change(world, inode);
                    }
                    if *n < data.len() {
                        world.effects.short_writes += 1;
                        world.trace_disk_fault("write was cut short", &self.path);
                    }
                    *n as u64
                }
                Err(error) => {
                    world.record_refusal("write", &self.path, error);
                    if error.raw_os_error() == Some(libc::EIO) && world.disk().device.aborted.is_none() {
                        world.effects.bad_reads += 1;
                        world.trace_disk_fault("write failed at a bad sector", &self.path);
                    }
                    u64::MAX
                }
            };
            let what = fold(hash_bytes(data) ^ n, offset ^ GOLDEN_RATIO);
            let stored = &data[..written.as_ref().map_or(0, |n| *n)];
            let change = DataChange::Written { inode: inode.number, data: stored };
            world.record_disk_op_with("write", inode.number, what, change, || {
                format!("{}: {} bytes at {offset}", self.path, data.len())
            });
            match failed {
                Some(_) => Err(os_error(libc::EIO)),
                None => written.map(|n| (offset, n)),
            }
        })
        .await
    }

    /// Truncates the file or extends it with a hole, like ftruncate(2). A hole reads as zeros and takes no space.
    ///
    /// If a crash rolls back an unsynced truncation, the old length returns, but the page at the truncation point may
    /// keep the changes that the truncation and later writes made to it.
    ///
    /// # Errors
    ///
    /// Returns EINVAL if the file is not open for writing, EFBIG if `len` exceeds 16 GiB, and EIO if the new end lies
    /// in an unreadable sector. On a full disk, extending a file that ends within a block may fail with ENOSPC, as it
    /// does on Btrfs.
    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        self.access.may_truncate()?;
        request::journal(&self.path).await;
        self.change("set_len", len..len, |content, stamp| content.set_len(len, stamp)).await
    }

    /// Reserves space for a range, as fallocate(2) does. Fails with ENOSPC unless all of it fits.
    #[doc(hidden)]
    pub async fn allocate(&self, range: Range<u64>, keep_size: bool) -> io::Result<()> {
        request::journal(&self.path).await;
        self.change("allocate", range.clone(), |content, stamp| content.allocate(range, keep_size, stamp)).await
    }

    /// Zeroes a range and frees its whole pages, as `FALLOC_FL_PUNCH_HOLE` does.
    #[doc(hidden)]
    pub async fn punch(&self, range: Range<u64>) -> io::Result<()> {
        let punch = |content: &mut Content, stamp| {
            content.punch(range.clone(), stamp);
            Ok(())
        };
        request::journal(&self.path).await;
        self.change("punch", range.clone(), punch).await
    }

    /// The file in memory that shared mappings show. If there is none, `create` provides an empty one.
    #[doc(hidden)]
    pub fn mirror(&self, create: fn() -> io::Result<std::fs::File>) -> io::Result<Rc<std::fs::File>> {
        self.inode.content.borrow_mut().bytes.mirror(create)
    }

    /// Writes a dirty page of a shared mapping, up to the end of the file. Also after an error, `page` then has the
    /// bytes of the page cache.
    #[doc(hidden)]
    pub async fn store(&self, page: &mut [u8], offset: u64) -> io::Result<()> {
        let len = self.inode.content.borrow().readable(page.len(), offset);
        let write = |content: &mut Content, stamp| content.store(&page[..len], offset, stamp);
        let stored = self.change("store", offset..offset + len as u64, write).await;
        self.inode.content.borrow().bytes.read(offset as usize, page);
        stored
    }

    /// Performs and records a change that takes no time.
    async fn change(
        &self,
        op: &'static str,
        Range { start, end }: Range<u64>,
        change: impl FnOnce(&mut Content, WriteStamp) -> io::Result<()>,
    ) -> io::Result<()> {
        self.with(|world, inode| {
            let done = world.disk().begin_change().and_then(|stamp| change(&mut inode.content.borrow_mut(), stamp));
            match &done {
                Ok(()) => note_change(world, inode),
                Err(error) => world.record_refusal(op, &self.path, error),
            }
            let is_emptied = done.is_ok() && inode.content.borrow().len() == 0;
            let effect = if is_emptied { DataChange::Discarded { inode: inode.number } } else { DataChange::None };
            let what = end ^ (end - start) << 32 ^ u64::from(done.is_err()) << 63;
            world.record_disk_op_with(op, inode.number, what, effect, || {
                if start == end { format!("{}: {end}", self.path) } else { format!("{}: {start} to {end}", self.path) }
            });
            done
        })
        .await
    }

    /// Makes the file's contents and length durable, including a truncation, like fdatasync(2). It differs from
    /// [`File::sync_all`] only under the ext4, XFS and Btrfs [models](super::FileSystem), where it is not guaranteed to
    /// make a rename durable.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`File::sync_all`].
    pub async fn sync_data(&self) -> io::Result<()> {
        self.sync(None, SyncKind::Data).await
    }

    /// Makes the file's contents and length durable, like fsync(2). When the call succeeds, everything that was written
    /// before the call is durable. Data written during the call may still be lost in a crash.
    ///
    /// # Errors
    ///
    /// Returns EIO if the device fails. Some dirty pages are then dropped and marked clean, so later syncs skip them
    /// and a crash loses their data. Reads still return that data until the cache evicts the pages, between 0.1 ms and
    /// two minutes later. The only remedy is to write the data again. Every other open handle of the file also reports
    /// the failure in its next sync.
    ///
    /// After a failed journal commit, a sync of any file may succeed without making anything durable, as on ext4.
    pub async fn sync_all(&self) -> io::Result<()> {
        self.sync(None, SyncKind::All).await
    }

    /// As [`File::sync_data`], for the pages of a range and the length that they need.
    #[doc(hidden)]
    pub async fn sync_range(&self, range: Range<u64>) -> io::Result<()> {
        self.sync(Some(range), SyncKind::Data).await
    }

    async fn sync(&self, range: Option<Range<u64>>, kind: SyncKind) -> io::Result<()> {
        let _turn = self.inode.syncs.lock().await;
        let begun = self.with(|world, inode| {
            if let Some(answer) = world.disk().sync_after_abort() {
                return answer.map(|()| None).inspect_err(|error| world.record_refusal("sync", &self.path, error));
            }
            let since = world.disk().written();
            Ok(Some((since, world.kernel.now, inode.content.borrow_mut().begin_sync(since, range))))
        });
        let Some((since, began_ns, bytes)) = begun.await? else { return Ok(()) };
        let _running = RunningSync(&self.inode);
        let synced = request::sync(&self.path, Some(self.inode.number), bytes).await;
        self.with(|world, inode| {
            let what = self.end_sync(world, synced);
            if matches!(synced, Synced::Done(_)) {
                world.disk().sync_metadata(inode, since, kind);
                inode.synced_ns.set(Some(began_ns));
            }
            world.record_disk_op("sync", inode.number, what, || self.path.to_string());
            let has_failed = matches!(synced, Synced::Failed(_));
            if has_failed {
                inode.failed_sync_ns.set(Some(began_ns));
            }
            if !self.handle.reports_failure(has_failed) {
                return Ok(());
            }
            if !has_failed {
                world.effects.sync_errors += 1;
                world.record_disk_fault("sync reported the failure of another handle", &self.path);
            }
            Err(os_error(libc::EIO))
        })
        .await
    }

    /// A sync that fails at once with `EIO`, for the fault `errno`. Some dirty pages are dropped, and the next sync of
    /// each other handle reports the failure too.
    #[doc(hidden)]
    pub async fn fail_sync(&self) -> io::Result<()> {
        let _turn = self.inode.syncs.lock().await;
        self.with(|world, inode| {
            let draw = world.seed.key(Purpose::Nemesis, "failed sync").draw(world.faults.injected.into(), inode.number);
            let since = world.disk().written();
            inode.content.borrow_mut().begin_sync(since, None);
            let what = self.end_sync(world, Synced::Failed(draw));
            inode.content.borrow_mut().evicts_without_damage = true;
            world.record_disk_op("sync", inode.number, what, || self.path.to_string());
            world.effects.sync_errors += 1;
            world.record_disk_fault("sync failed", &self.path);
            self.handle.reports_failure(true);
            Err(os_error(libc::EIO))
        })
        .await
    }

    /// Applies the outcome of a sync to the file. Returns a hash of what it did.
    fn end_sync(&self, world: &mut World, synced: Synced) -> u64 {
        let content = || self.inode.content.borrow_mut();
        if matches!(synced, Synced::Done(_))
            && let Some(draw) = world.draw_mutation(Mutation::SyncWritesAPart)
        {
            return content().fail_sync(world.disk().atomic(), draw);
        }
        match synced {
            Synced::Done(_) if world.mutates(Mutation::SyncDoesNothing) => 0,
            Synced::Done(misdirection) if misdirection.is_impossible() => content().finish_sync(),
            Synced::Done(misdirection) => {
                let (written, misdirected) = world.disk().finish_misdirected(&self.inode, misdirection);
                world.effects.misdirected += misdirected;
                if misdirected > 0 {
                    world.trace_disk_fault("sync wrote to a wrong sector", &self.path);
                }
                written ^ misdirected << 32
            }
            Synced::Failed(draw) => {
                content().schedule_eviction(world.kernel.now, draw);
                content().fail_sync(world.disk().atomic(), draw)
            }
            Synced::Lied => 0,
        }
    }

    /// Returns the metadata of the file.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        self.with(|world, inode| world.disk().check_readable().map(|()| inode.metadata())).await
    }
}

/// Replaces cached bytes by durable bytes, for [`Mutation::StaleReads`].
#[cold]
fn read_stale(world: &mut World, inode: &Inode, cached: &mut [u8], offset: u64) {
    let content = inode.content.borrow();
    let mut durable =
        content.durable_bytes(offset, content.durable_len.min(offset + cached.len() as u64)).unwrap_or_default();
    durable.resize(cached.len(), 0);
    if durable != cached && world.mutates(Mutation::StaleReads) {
        cached.copy_from_slice(&durable);
    }
}

/// A sync in progress. If its future is dropped, the outcome of the sync is uncertain.
struct RunningSync<'a>(&'a Inode);

impl Drop for RunningSync<'_> {
    fn drop(&mut self) {
        self.0.content.borrow_mut().abandon_sync();
    }
}

/// The contents of a file have changed.
#[inline]
fn note_change(world: &mut World, inode: &Inode) {
    Attributes::modify(&inode.attributes, wall_clock(world));
    inode.written_ns.set(world.kernel.now);
}
