//! The calls that manage the address space of a process: mmap(2), munmap(2), mremap(2), madvise(2), brk(2) and others.
//!
//! The handlers check arguments, permissions and limits. The address space itself belongs to the loader.

use libc::{
    MAP_ANONYMOUS, MAP_PRIVATE, MREMAP_FIXED, MREMAP_MAYMOVE, MS_ASYNC, MS_INVALIDATE, MS_SYNC, PROT_READ, PROT_WRITE,
};
use loader::{Area, Backing, MapRequest, OnFork, PAGE, Source};

use crate::abi::errno::*;
use crate::abi::iovec::USER_SPACE_END;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::device::Device;
use crate::fd::regular::{Contents, ReadOnly};
use crate::fd::tmpfs::Tmpfs;
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::process::mappings::pages;
use crate::process::{Thread, memory};

const PROTECTIONS: i32 = PROT_READ | PROT_WRITE | libc::PROT_EXEC;

/// The flags that `MAP_SHARED_VALIDATE` accepts for every file: Linux's `LEGACY_MAP_MASK`.
const LEGACY_FLAGS: i32 = 0x7C07_F9F3;

/// The file in which the dynamic linker looks up libraries.
const LINKER_CACHE: &str = "etc/ld.so.cache";

/// Checks that `RLIMIT_AS` allows `len` more bytes. If they are data, which means private and writable, `RLIMIT_DATA`
/// must allow them too.
fn check_limits(thread: &Thread, len: usize, is_data: bool) -> Result<()> {
    let fits = |resource, counts: fn(&Area) -> bool| match thread.process.limits.soft(resource) {
        libc::RLIM_INFINITY => true,
        limit => {
            let memory = thread.process.memory();
            let space = memory.space().expect("a process ends after its threads");
            let used: usize =
                space.visible_areas().filter(|(_, area)| counts(area)).map(|(range, _)| range.len()).sum();
            used.saturating_add(len) as u64 <= limit
        }
    };

    require(fits(libc::RLIMIT_AS, |_| true), ENOMEM)?;
    if is_data {
        require(fits(libc::RLIMIT_DATA, memory::is_data), ENOMEM)?;
    }
    Ok(())
}

pub(super) async fn mmap(thread: &Thread, request: MapRequest, fd: Fd, offset: u64) -> Result {
    // Unlike mprotect(2), mmap(2) ignores unknown bits of the protection.
    let request = MapRequest { protection: request.protection & PROTECTIONS, ..request };
    let MapRequest { len, protection, flags, .. } = request;
    require(offset.is_multiple_of(PAGE as u64), EINVAL)?;
    // An anonymous mapping ignores the descriptor.
    let file = if flags & MAP_ANONYMOUS == 0 { Some(thread.open_file(fd)?) } else { None };
    let kind = flags & libc::MAP_TYPE;
    let is_valid_kind = match kind {
        MAP_PRIVATE | libc::MAP_SHARED => true,
        libc::MAP_SHARED_VALIDATE => file.is_some(),
        _ => false,
    };
    require(len > 0 && is_valid_kind, EINVAL)?;
    if flags & libc::MAP_HUGETLB != 0 {
        return Err(decline("MAP_HUGETLB", ENOMEM));
    }
    let is_data = protection & PROT_WRITE != 0 && !request.is_shared();
    check_limits(thread, len, is_data)?;
    let memory = thread.process.memory();
    let Some(file) = file else { return map_zeros(thread, request) };

    require(len < USER_SPACE_END, ENOMEM)?;
    // The end of the mapping in the file must be a valid `off_t`.
    let end = offset.checked_add(len.next_multiple_of(PAGE) as u64);
    require(end.is_some_and(|end| end <= i64::MAX as u64), EOVERFLOW)?;
    // Only `MAP_SHARED_VALIDATE` rejects the flags that Linux does not know, and `MAP_SYNC` without persistent memory.
    require(kind != libc::MAP_SHARED_VALIDATE || flags & !LEGACY_FLAGS == 0, EOPNOTSUPP)?;
    // Every mapping needs a readable file. A private one may be writable even if the file is not.
    let writes_file = request.is_shared() && protection & PROT_WRITE != 0;
    require(file.is_readable() && (!writes_file || file.is_writable()), EACCES)?;

    match &file.object {
        Object::Memory(sealed) if writes_file && sealed.is_sealed_for_writing() => Err(EPERM),
        Object::Regular(_) | Object::Memory(_) => memory.map_file(request, &file, offset),
        // The length of the linker's cache depends on all libraries of the host. It is mapped at the far end of the
        // free space, so that it does not shift the addresses of the libraries that the program loads next.
        Object::ReadOnly(ReadOnly { path, contents: Contents::Host(file), .. })
            if path == LINKER_CACHE && request.address == 0 =>
        {
            let address = memory.change("mmap", |space| space.find_last(len))?.start;
            memory.map(MapRequest { address, ..request }, Source::Host(file.read()?, offset))
        }
        Object::ReadOnly(ReadOnly { contents: Contents::Host(file), .. }) => {
            memory.map(request, Source::Host(file.read()?, offset))
        }
        // A generated file is mapped as an anonymous copy of its current text.
        Object::ReadOnly(generated) => {
            let mut bytes = Vec::new();
            generated.read_at(offset, len, &mut bytes)?;
            let address = memory.map(MapRequest { protection: PROT_READ | PROT_WRITE, ..request }, Source::Zeros)?;
            thread.memory.write_bytes(address, &bytes)?;
            memory.mprotect(address, len, protection)?;
            Ok(address)
        }
        _ if file.downcast::<Device>() == Some(&Device::Zero) => map_zeros(thread, request),
        _ => Err(ENODEV),
    }
}

/// Maps anonymous memory. As on Linux, shared anonymous memory is backed by a file in memory, which gives its futexes
/// the same keys in each process.
fn map_zeros(thread: &Thread, request: MapRequest) -> Result {
    if !request.is_shared() {
        return thread.process.memory().map(request, Source::Zeros);
    }
    let file = Tmpfs::of_node().zeros("/dev/zero", request.len as u64)?;
    thread.process.memory().map_file(request, &OpenFile::new(Object::Memory(file), libc::O_RDWR), 0)
}

pub(super) fn munmap(thread: &Thread, address: usize, len: usize) -> Result<()> {
    thread.process.memory().unmap(address, len)
}

pub(super) fn mprotect(thread: &Thread, address: usize, len: usize, protection: i32) -> Result<()> {
    // The C library passes this flag to make the whole stack executable, from the given page down. It is ignored.
    let protection = protection & !libc::PROT_GROWSDOWN;
    require(protection & !PROTECTIONS == 0, EINVAL)?;
    thread.process.memory().mprotect(address, len, protection)
}

pub(super) fn mremap(thread: &Thread, old: (usize, usize), new_len: usize, flags: i32, target: usize) -> Result {
    if flags & libc::MREMAP_DONTUNMAP != 0 {
        return Err(decline("MREMAP_DONTUNMAP", EINVAL));
    }
    // `MREMAP_FIXED` is valid only together with `MREMAP_MAYMOVE`.
    require([0, MREMAP_MAYMOVE, MREMAP_MAYMOVE | MREMAP_FIXED].contains(&flags), EINVAL)?;

    let (old_address, old_len) = old;
    check_limits(thread, new_len.saturating_sub(old_len), true)?;
    let new = thread.process.memory().change("mremap", |space| space.mremap(old, new_len, flags, target))?;
    thread.process.memory().mappings.remap(pages(old_address, old_len), pages(new, new_len));
    Ok(new)
}

/// Checks that pages are mapped, and returns whether all of them are private and anonymous.
fn check_mapped(thread: &Thread, address: usize, len: usize) -> Result<bool> {
    thread.process.memory().change("mincore", |space| {
        let Some(range) = space.mapped(address, len)? else { return Ok(true) };
        let mut next = space.area_at(range.start);
        while let Some((extent, area)) = next {
            if area.is_shared || matches!(area.backing, Backing::File { .. }) {
                return Ok(false);
            }
            next = if extent.end < range.end { space.area_at(extent.end) } else { None };
        }
        Ok(true)
    })
}

pub(super) async fn madvise(thread: &Thread, address: usize, len: usize, advice: i32) -> Result<()> {
    // Newer advice, such as that for guard regions, must fail: callers probe for it, and rely on its effect if it
    // succeeds.
    require(matches!(advice, 0..=libc::MADV_DONTNEED | libc::MADV_FREE..=libc::MADV_POPULATE_WRITE), EINVAL)?;
    require(address.checked_add(len).is_some(), EINVAL)?;
    let is_anonymous = check_mapped(thread, address, len)?;
    let on_fork = |change: &dyn Fn(&mut OnFork)| {
        thread.process.memory().change("madvise", |space| space.set_on_fork(address, len, change))
    };

    match advice {
        libc::MADV_FREE | libc::MADV_WIPEONFORK if !is_anonymous => Err(EINVAL),
        libc::MADV_WIPEONFORK | libc::MADV_KEEPONFORK => on_fork(&|it| it.is_wiped = advice == libc::MADV_WIPEONFORK),
        libc::MADV_DONTFORK | libc::MADV_DOFORK => on_fork(&|it| it.is_omitted = advice == libc::MADV_DONTFORK),
        // Linux discards the pages of `MADV_FREE` only when it needs memory. That would depend on the host, so they are
        // discarded at once.
        libc::MADV_DONTNEED | libc::MADV_FREE => {
            thread.process.memory().change("madvise", |space| space.discard(address, len))
        }
        libc::MADV_REMOVE if is_anonymous => Err(EINVAL),
        libc::MADV_REMOVE => remove(thread, address, len).await,
        // All other advice is accepted, and has no effect.
        _ => Ok(()),
    }
}

/// `MADV_REMOVE` punches a hole into the files of shared mappings.
async fn remove(thread: &Thread, address: usize, len: usize) -> Result<()> {
    let mappings = thread.process.memory().mappings.within(&pages(address, len));
    if mappings.is_empty() || mappings.iter().any(|mapping| mapping.on_disk().is_none()) {
        return Err(decline("MADV_REMOVE of memory that is not on the disk", EOPNOTSUPP));
    }
    for mapping in mappings {
        let file = mapping.written_back().ok_or(EACCES)?;
        require(mapping.open.is_writable(), EACCES)?;
        file.punch(mapping.offset..mapping.offset_of(mapping.range.end)).await?;
    }
    Ok(())
}

/// mincore(2). Every mapped page counts as resident.
pub(super) fn mincore(thread: &Thread, address: usize, len: usize, into: Ptr<u8>) -> Result<()> {
    check_mapped(thread, address, len)?;
    let count = len.div_ceil(PAGE);
    // The result has one byte for each page, and is written in batches so that it needs no allocation.
    let resident = [1; PAGE];
    for done in (0..count).step_by(resident.len()) {
        let batch = resident.len().min(count - done);
        thread.write_bytes(into.at(done), &resident[..batch])?;
    }
    Ok(())
}

/// mlock(2) and munlock(2). Nothing is ever swapped out.
pub(super) fn mlock(thread: &Thread, address: usize, len: usize) -> Result<()> {
    let range = pages(address, len);
    check_mapped(thread, range.start, range.len()).map(drop)
}

pub(super) fn brk(thread: &Thread, wanted: usize) -> Result {
    let end = thread.process.memory().change("brk", |space| Ok(space.heap().end))?;
    // The system call reports no errors. If it cannot move the break, it returns the current one: see brk(2).
    let is_allowed = check_limits(thread, wanted.saturating_sub(end), true).is_ok();
    let wanted = if is_allowed { wanted } else { end };
    thread.process.memory().change("brk", |space| Ok(space.brk(wanted)))
}

/// msync(2). Without `MS_SYNC` it only checks its arguments, as on Linux.
pub(super) async fn msync(thread: &Thread, address: usize, len: usize, flags: i32) -> Result<()> {
    require(address.is_multiple_of(PAGE), EINVAL)?;
    require([0, MS_ASYNC, MS_SYNC].contains(&(flags & !MS_INVALIDATE)), EINVAL)?;
    for mapping in thread.process.memory().mappings.within(&pages(address, len)) {
        // Linux skips a file that was opened only for reading.
        if flags & MS_SYNC != 0
            && mapping.open.is_writable()
            && let Some(file) = mapping.written_back()
        {
            file.sync_range(mapping.offset..mapping.offset_of(mapping.range.end)).await?;
        }
    }
    // Like Linux, report an unmapped page only after the mapped ones have been synced.
    check_mapped(thread, address, len).map(drop)
}
