//! System V shared memory: see sysvipc(7). A segment is backed by a file in memory, so it outlives a kill, but not a
//! power loss.

use std::cell::Cell;
use std::rc::Rc;

use libc::{IPC_CREAT, IPC_EXCL, IPC_PRIVATE, PROT_READ, PROT_WRITE, R_OK, SHM_RDONLY, SHM_REMAP, W_OK};
use loader::{MapRequest, PAGE};
use seedbed_core::devices::disk::{Attributes, Caller, Owner};

use crate::abi::errno::*;
use crate::abi::types::SegmentStatus;
use crate::abi::{MEMORY, Ptr, Result, require};
use crate::fd::tmpfs::{Segment, Tmpfs};
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::process::mappings::Mapping;
use crate::process::{Process, Thread};
use crate::time::Clock;

/// The bit that `IPC_RMID` sets in the mode of a segment. The segment is destroyed once nobody has it attached.
const SHM_DEST: u32 = 0o1000;

/// The most segments of a node: its `kernel.shmmni`.
const MAX_SEGMENTS: usize = 128;

fn now() -> u64 {
    Clock::Realtime.now().as_secs()
}

fn mappings_of(process: &Process, segment: &Segment) -> Vec<Mapping> {
    let mut mappings = process.memory().mappings.within(&(0..usize::MAX));
    mappings.retain(|mapping| matches!(&mapping.open.object, Object::Memory(file) if Rc::ptr_eq(file, &segment.file)));
    mappings
}

/// The value of `shm_nattch`. As on Linux, it counts each mapping of each process. PostgreSQL uses it to detect
/// processes that an earlier server has left behind.
fn attachments(thread: &Thread, segment: &Segment) -> usize {
    thread.process.table().select(|_| true).iter().map(|process| mappings_of(process, segment).len()).sum()
}

/// The segments of the node. This function first destroys those that were removed and are no longer attached.
fn segments(thread: &Thread) -> Vec<Rc<Segment>> {
    let tmpfs = Tmpfs::of_node();
    let mut segments = tmpfs.segments.borrow_mut();
    segments.retain(|segment| segment.status.get().mode & SHM_DEST == 0 || attachments(thread, segment) > 0);
    segments.clone()
}

/// The segment with an id. Fails with `EACCES` unless its mode allows `access`, which consists of `R_OK`, `W_OK` and
/// `X_OK`.
fn find(thread: &Thread, id: i32, access: i32) -> Result<Rc<Segment>> {
    let segment = segments(thread).into_iter().find(|segment| segment.id() == id).ok_or(EINVAL)?;
    let SegmentStatus { mode, owners: [user, group, ..], .. } = segment.status.get();
    let attributes = Attributes { mode, owner: Some(Owner { user, group }), ..Attributes::default() };
    // The mode binds root too, which lacks `CAP_IPC_OWNER`.
    Caller { overrides_modes: false, ..thread.caller() }.may(access, attributes)?;
    Ok(segment)
}

pub(super) fn shmget(thread: &Thread, key: i32, len: u64, flags: i32) -> Result<i32> {
    let segments = segments(thread);
    if let Some(known) = segments.iter().find(|segment| key != IPC_PRIVATE && segment.status.get().key == key) {
        require(flags & (IPC_CREAT | IPC_EXCL) != IPC_CREAT | IPC_EXCL, EEXIST)?;
        require(len <= known.status.get().len, EINVAL)?;
        // As in Linux's `ipcperms`, a permission is requested if `flags` has it for the owner, the group or others.
        let access = (flags >> 6 | flags >> 3 | flags) & 0o7;
        return Ok(find(thread, known.id(), access)?.id());
    }

    require(key == IPC_PRIVATE || flags & IPC_CREAT != 0, ENOENT)?;
    require((1..=MEMORY).contains(&len), EINVAL)?;
    require(segments.len() < MAX_SEGMENTS, ENOSPC)?;
    if flags & libc::SHM_HUGETLB != 0 {
        return Err(decline("SHM_HUGETLB", ENOMEM));
    }

    let tmpfs = Tmpfs::of_node();
    let Owner { user, group } = thread.caller().ids;
    let status = SegmentStatus {
        key,
        owners: [user, group, user, group],
        mode: flags as u32 & 0o777,
        len,
        changed: now(),
        creator: thread.process.id,
        ..SegmentStatus::default()
    };
    let segment = Segment { file: tmpfs.zeros(&format!("/SYSV{key:08x}"), len)?, status: Cell::new(status) };
    let id = segment.id();
    tmpfs.segments.borrow_mut().push(Rc::new(segment));
    Ok(id)
}

pub(super) fn shmat(thread: &Thread, id: i32, address: usize, flags: i32) -> Result {
    let address = if flags & libc::SHM_RND == 0 { address } else { address / PAGE * PAGE };
    require(address.is_multiple_of(PAGE), EINVAL)?;
    // `SHM_REMAP` replaces the mappings at an address, so it needs one.
    require(address != 0 || flags & SHM_REMAP == 0, EINVAL)?;

    let (access, mode, mut protection) = if flags & SHM_RDONLY == 0 {
        (R_OK | W_OK, libc::O_RDWR, PROT_READ | PROT_WRITE)
    } else {
        (R_OK, libc::O_RDONLY, PROT_READ)
    };
    if flags & libc::SHM_EXEC != 0 {
        protection |= libc::PROT_EXEC;
    }
    let placement = match (address, flags & SHM_REMAP) {
        (0, _) => 0,
        (_, 0) => libc::MAP_FIXED_NOREPLACE,
        _ => libc::MAP_FIXED,
    };

    let segment = find(thread, id, access)?;
    let status = segment.status.get();
    let open = OpenFile::new(Object::Memory(segment.file.clone()), mode);
    let request = MapRequest { address, len: status.len as usize, protection, flags: libc::MAP_SHARED | placement };
    let address = thread.process.memory().map_file(request, &open, 0).map_err(|_| EINVAL)?;
    segment.status.set(SegmentStatus { attached: now(), last_user: thread.process.id, ..status });
    Ok(address)
}

pub(super) fn shmdt(thread: &Thread, address: usize) -> Result<()> {
    for segment in segments(thread) {
        // munmap(2) or mprotect(2) may have split the attachment. Its parts are those that place offset 0 at `address`.
        let mut parts = mappings_of(&thread.process, &segment);
        parts.retain(|part| part.range.start.wrapping_sub(part.offset as usize) == address);
        if !parts.is_empty() {
            segment.status.update(|old| SegmentStatus { detached: now(), last_user: thread.process.id, ..old });
            for part in &parts {
                super::mmap::munmap(thread, part.range.start, part.range.len())?;
            }
            return Ok(());
        }
    }
    Err(EINVAL)
}

pub(super) fn shmctl(thread: &Thread, id: i32, operation: i32, at: Ptr<SegmentStatus>) -> Result<()> {
    if ![libc::IPC_STAT, libc::IPC_SET, libc::IPC_RMID].contains(&operation) {
        return Err(decline(format_args!("shmctl({operation})"), EINVAL));
    }
    let segment = find(thread, id, if operation == libc::IPC_STAT { R_OK } else { 0 })?;
    let old = segment.status.get();
    require(operation == libc::IPC_STAT || old.owners[0] == thread.credentials().user.effective, EPERM)?;
    match operation {
        libc::IPC_STAT => thread.write(at, SegmentStatus { attachments: attachments(thread, &segment), ..old })?,
        libc::IPC_SET => {
            let mode = (old.mode & !0o777) | (thread.read(at)?.mode & 0o777);
            segment.status.set(SegmentStatus { mode, changed: now(), ..old });
        }
        // `IPC_RMID` frees the key at once, although the segment lasts while it is attached.
        _ => segment.status.set(SegmentStatus { key: IPC_PRIVATE, mode: old.mode | SHM_DEST, ..old }),
    }
    Ok(())
}
