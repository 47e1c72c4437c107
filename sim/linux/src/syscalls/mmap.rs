//! The calls on the address space.

use libc::{
    MAP_ANONYMOUS, MAP_PRIVATE, MREMAP_FIXED, MREMAP_MAYMOVE, MS_ASYNC, MS_INVALIDATE, MS_SYNC, PROT_READ, PROT_WRITE,
};
use platform::loader::{Area, Backing, MapRequest, OnFork, PAGE, Source};

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::device::Device;
use crate::fd::regular::{Contents, ReadOnly};
use crate::fd::tmpfs::Tmpfs;
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::process::Thread;
use crate::process::mappings::pages;

const PROTECTIONS: i32 = PROT_READ | PROT_WRITE | libc::PROT_EXEC;

/// Linux's `LEGACY_MAP_MASK`.
const LEGACY_FLAGS: i32 = 0x7C07_F9F3;

/// The file in which the dynamic linker looks up libraries.
const LINKER_CACHE: &str = "etc/ld.so.cache";

/// Checks that `RLIMIT_AS` allows this many bytes more, and `RLIMIT_DATA` too if they are private and writable.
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
    let is_data_area =
        |area: &Area| area.protection & PROT_WRITE != 0 && !area.is_shared && area.backing != Backing::Stack;
    require(fits(libc::RLIMIT_AS, |_| true) && (!is_data || fits(libc::RLIMIT_DATA, is_data_area)), ENOMEM)
}

pub(super) async fn mmap(thread: &Thread, request: MapRequest, fd: Fd, offset: u64) -> Result {
    let request = MapRequest { protection: request.protection & PROTECTIONS, ..request };
    let MapRequest { len, protection, flags, .. } = request;
    require(offset.is_multiple_of(PAGE as u64), EINVAL)?;
    let file = (flags & MAP_ANONYMOUS == 0).then(|| thread.open_file(fd)).transpose()?;
    let kind = flags & libc::MAP_TYPE;
    let is_known =
        [MAP_PRIVATE, libc::MAP_SHARED].contains(&kind) || kind == libc::MAP_SHARED_VALIDATE && file.is_some();
    require(len > 0 && is_known, EINVAL)?;
    if flags & libc::MAP_HUGETLB != 0 {
        return Err(decline("MAP_HUGETLB", ENOMEM));
    }
    check_limits(thread, len, protection & PROT_WRITE != 0 && !request.is_shared())?;
    let memory = thread.process.memory();
    let Some(file) = file else { return map_zeros(thread, request) };

    require(len < 1 << 47, ENOMEM)?;
    require(
        offset.checked_add(len.next_multiple_of(PAGE) as u64).is_some_and(|end| end <= i64::MAX as u64),
        EOVERFLOW,
    )?;
    // Only `MAP_SHARED_VALIDATE` rejects the flags that Linux does not know, and `MAP_SYNC` without persistent memory.
    require(kind != libc::MAP_SHARED_VALIDATE || flags & !LEGACY_FLAGS == 0, EOPNOTSUPP)?;
    let stores = request.is_shared() && protection & PROT_WRITE != 0;
    require(file.is_readable() && (!stores || file.is_writable()), EACCES)?;
    match &file.object {
        Object::Memory(sealed) if stores && sealed.is_sealed_for_writing() => Err(EPERM),
        Object::Regular(_) | Object::Memory(_) => memory.map_file(request, &file, offset),
        // Its length depends on all libraries of the host, and must not move those that the program loads next.
        Object::ReadOnly(ReadOnly { path, contents: Contents::Host(file), .. })
            if path == LINKER_CACHE && request.address == 0 =>
        {
            let address = memory.change("mmap", |space| space.find_last(len))?.start;
            memory.map(MapRequest { address, ..request }, Source::Host(file.read()?, offset))
        }
        Object::ReadOnly(ReadOnly { contents: Contents::Host(file), .. }) => {
            memory.map(request, Source::Host(file.read()?, offset))
        }
        // The text never changes, so a copy will do.
        Object::ReadOnly(generated) => {
            let mut bytes = Vec::new();
            generated.read_at(offset, len, &mut bytes)?;
            let address = memory.map(MapRequest { protection: PROT_READ | PROT_WRITE, ..request }, Source::Zeros)?;
            thread.memory.write_bytes(address, &bytes)?;
            memory.mprotect(address, len, protection).map(|()| address)
        }
        _ if file.downcast::<Device>() == Some(&Device::Zero) => map_zeros(thread, request),
        _ => Err(ENODEV),
    }
}

/// As on Linux, shared anonymous memory is a file in memory. That gives its futexes the same names in each process.
fn map_zeros(thread: &Thread, request: MapRequest) -> Result {
    if !request.is_shared() {
        return thread.process.memory().map(request, Source::Zeros);
    }
    let file = Tmpfs::of_node().zeros("/dev/zero", request.len as u64)?;
    thread.process.memory().map_file(request, &OpenFile::new(Object::Memory(file), libc::O_RDWR), 0)
}

pub(super) fn munmap(thread: &Thread, address: usize, len: usize) -> Result<()> {
    thread.process.memory().change("munmap", |space| space.munmap(address, len))?;
    thread.process.memory().mappings.remove(&pages(address, len));
    Ok(())
}

pub(super) fn mprotect(thread: &Thread, address: usize, len: usize, protection: i32) -> Result<()> {
    // With this flag the C library makes the whole stack executable, from the given page down.
    let protection = protection & !libc::PROT_GROWSDOWN;
    require(protection & !PROTECTIONS == 0, EINVAL)?;
    thread.process.memory().mprotect(address, len, protection)
}

pub(super) fn mremap(thread: &Thread, old: (usize, usize), new_len: usize, flags: i32, target: usize) -> Result {
    if flags & libc::MREMAP_DONTUNMAP != 0 {
        return Err(decline("MREMAP_DONTUNMAP", EINVAL));
    }
    require([0, MREMAP_MAYMOVE, MREMAP_MAYMOVE | MREMAP_FIXED].contains(&flags), EINVAL)?;
    check_limits(thread, new_len.saturating_sub(old.1), true)?;
    let new = thread.process.memory().change("mremap", |space| space.mremap(old, new_len, flags, target))?;
    thread.process.memory().mappings.remap(pages(old.0, old.1), pages(new, new_len));
    Ok(new)
}

/// Checks that pages are mapped, and returns whether all of them are private and anonymous.
fn check_mapped(thread: &Thread, address: usize, len: usize) -> Result<bool> {
    thread.process.memory().change("mincore", |space| {
        let Some(range) = space.mapped(address, len)? else { return Ok(true) };
        let mut areas = std::iter::successors(space.area_at(range.start), |(last, _)| {
            space.area_at(last.end).filter(|_| last.end < range.end)
        });
        Ok(areas.all(|(_, area)| !area.is_shared && !matches!(area.backing, Backing::File { .. })))
    })
}

pub(super) async fn madvise(thread: &Thread, address: usize, len: usize, advice: i32) -> Result<()> {
    // Later advice, such as guard regions, has effects that callers probe for.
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
        // Linux discards freed pages when it needs memory, which would depend on the host.
        libc::MADV_DONTNEED | libc::MADV_FREE => {
            thread.process.memory().change("madvise", |space| space.discard(address, len))
        }
        libc::MADV_REMOVE if is_anonymous => Err(EINVAL),
        libc::MADV_REMOVE => remove(thread, address, len).await,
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
        let file = mapping.written_back().filter(|_| mapping.open.is_writable()).ok_or(EACCES)?;
        file.punch(mapping.offset..mapping.offset_of(mapping.range.end)).await?;
    }
    Ok(())
}

/// Every page that is mapped counts as resident.
pub(super) fn mincore(thread: &Thread, address: usize, len: usize, into: Ptr<u8>) -> Result<()> {
    check_mapped(thread, address, len)?;
    let count = len.div_ceil(PAGE);
    (0..count)
        .step_by(PAGE)
        .try_for_each(|done| thread.write_bytes(into.at(done), &[1; PAGE][..PAGE.min(count - done)]))
}

/// mlock(2) and munlock(2). Nothing is ever swapped out.
pub(super) fn mlock(thread: &Thread, address: usize, len: usize) -> Result<()> {
    let range = pages(address, len);
    check_mapped(thread, range.start, range.len()).map(drop)
}

pub(super) fn brk(thread: &Thread, wanted: usize) -> Result {
    let end = thread.process.memory().change("brk", |space| Ok(space.heap().end))?;
    let wanted = check_limits(thread, wanted.saturating_sub(end), true).map_or(end, |()| wanted);
    thread.process.memory().change("brk", |space| Ok(space.brk(wanted)))
}

/// msync(2). Without `MS_SYNC` it does nothing, as on Linux.
pub(super) async fn msync(thread: &Thread, address: usize, len: usize, flags: i32) -> Result<()> {
    require(address.is_multiple_of(PAGE), EINVAL)?;
    require([0, MS_ASYNC, MS_SYNC].contains(&(flags & !MS_INVALIDATE)), EINVAL)?;
    for mapping in thread.process.memory().mappings.within(&pages(address, len)) {
        // Linux skips a file that was opened for reading.
        if let Some(file) = mapping.written_back().filter(|_| flags & MS_SYNC != 0 && mapping.open.is_writable()) {
            file.sync_range(mapping.offset..mapping.offset_of(mapping.range.end)).await?;
        }
    }
    check_mapped(thread, address, len).map(drop)
}
