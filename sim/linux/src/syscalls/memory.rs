//! The calls on the address space.

use libc::{MAP_ANONYMOUS, MAP_PRIVATE, MS_ASYNC, MS_INVALIDATE, MS_SYNC, PROT_READ, PROT_WRITE};
use platform::loader::{MapRequest, PAGE, Source};

use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::fd::regular::ReadOnly;
use crate::process::Thread;
use crate::process::mappings::pages;

pub(super) async fn mmap(thread: &Thread, request: MapRequest, number: i32, offset: u64) -> Result {
    let MapRequest { len, protection, flags, .. } = request;
    let memory = &thread.process.memory;
    require(len > 0 && offset.is_multiple_of(PAGE as u64), EINVAL)?;
    if flags & MAP_ANONYMOUS != 0 {
        return memory.map(request, Source::Zeros);
    }
    let file = thread.file(number)?;
    let is_private = flags & libc::MAP_TYPE == MAP_PRIVATE;
    require(file.is_readable() && (is_private || file.is_writable() || protection & PROT_WRITE == 0), EACCES)?;
    match &file.object {
        Object::ReadOnly(ReadOnly::Machine { file, .. }) if file.read()?.is_elf() => {
            memory.map(request, Source::Elf(file.read()?, offset))
        }
        Object::Regular(regular) if !is_private => {
            regular.note_read();
            // `MAP_SYNC` needs persistent memory, but only `MAP_SHARED_VALIDATE` checks it.
            require(flags & libc::MAP_SYNC == 0 || flags & libc::MAP_TYPE == libc::MAP_SHARED, EOPNOTSUPP)?;
            memory.map_shared(request, &file, &regular.file, offset)
        }
        // A private mapping need not show later writes to its file, so a copy will do.
        Object::Regular(_) | Object::ReadOnly(_) => {
            let mut bytes = Vec::new();
            file.read_at(offset, len, &mut bytes).await?;
            let address = memory.map(MapRequest { protection: PROT_READ | PROT_WRITE, ..request }, Source::Zeros)?;
            thread.memory.write_bytes(address, &bytes)?;
            memory.mprotect(address, len, protection)?;
            Ok(address)
        }
        Object::Directory(_) | Object::Stream(_) => Err(ENODEV),
    }
}

pub(super) fn munmap(thread: &Thread, address: usize, len: usize) -> Result {
    thread.process.memory.change("munmap", |space| space.munmap(address, len))?;
    thread.process.memory.mappings.remove(&pages(address, len));
    Ok(0)
}

pub(super) fn mremap(thread: &Thread, address: usize, len: usize, new_len: usize, flags: i32) -> Result {
    if flags & !libc::MREMAP_MAYMOVE != 0 {
        return Err(thread.refuse("only the flag `MREMAP_MAYMOVE` is simulated"));
    }
    let new = thread.process.memory.change("mremap", |space| space.mremap(address, len, new_len, flags))?;
    thread.process.memory.mappings.remap(pages(address, len), pages(new, new_len));
    Ok(new)
}

pub(super) fn madvise(thread: &Thread, address: usize, len: usize, advice: i32) -> Result {
    let is_shared = thread.process.memory.mappings.overlap(&pages(address, len));
    match advice {
        libc::MADV_FREE if is_shared => Err(EINVAL),
        libc::MADV_REMOVE if is_shared => Err(thread.refuse("`MADV_REMOVE` is not simulated: use `fallocate`")),
        // Linux discards freed pages when it needs memory, which would depend on the machine.
        libc::MADV_DONTNEED | libc::MADV_FREE => {
            thread.process.memory.change("madvise", |space| space.discard(address, len)).map(|()| 0)
        }
        // The hints of Linux 5. Later advice, such as guard regions, has effects that callers probe for.
        0..=libc::MADV_POPULATE_WRITE => Ok(0),
        _ => Err(EINVAL),
    }
}

pub(super) fn brk(thread: &Thread, wanted: usize) -> Result {
    thread.process.memory.change("brk", |space| Ok(space.brk(wanted)))
}

/// msync(2). Without `MS_SYNC` it does nothing, as on Linux.
pub(super) async fn msync(thread: &Thread, address: usize, len: usize, flags: i32) -> Result {
    require(address.is_multiple_of(PAGE), EINVAL)?;
    require([0, MS_ASYNC, MS_SYNC].contains(&(flags & !MS_INVALIDATE)), EINVAL)?;
    let shared = thread.process.memory.mappings.within(&pages(address, len));
    // Linux skips a file that was opened for reading.
    for mapping in shared.iter().filter(|mapping| flags & MS_SYNC != 0 && mapping.open.is_writable()) {
        mapping.file.sync_range(mapping.offset..mapping.offset_of(mapping.range.end)).await?;
    }
    thread.process.memory.change("msync", |space| space.check_mapped(address, len)).map(|()| 0)
}
