//! The calls on the address space. The image does the work.

use libc::{MAP_ANONYMOUS, MAP_PRIVATE, PROT_READ, PROT_WRITE};
use loader::{Image, LoadError, PAGE, Source};

use super::mappings::pages;
use crate::base::Errno;
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::files::ReadOnly;
use crate::linux::{Result, Thread, require};
use crate::world;

impl Thread {
    pub(super) fn image<T>(&self, change: impl FnOnce(&mut Image) -> std::result::Result<T, i32>) -> Result<T> {
        self.change_image(change).inspect_err(|&error| self.blame_machine(error, Source::Zeros))
    }

    fn change_image<T>(&self, change: impl FnOnce(&mut Image) -> std::result::Result<T, i32>) -> Result<T> {
        change(self.process.image.borrow_mut().as_mut().expect("a process ends after its threads")).map_err(Errno)
    }

    /// Voids the run if the machine has denied a change of the image.
    #[cold]
    fn blame_machine(&self, Errno(errno): Errno, source: Source<'_>) {
        if loader::is_denial(errno) {
            let call = self.call.get().map_or("mprotect", |call| call.name());
            world::fail_machine(match source {
                Source::Elf(file, _) => file.cannot_map(errno),
                _ => LoadError::denied(call, &std::io::Error::from_raw_os_error(errno)),
            });
        }
    }

    /// Maps pages, in place of those that were there.
    pub(super) fn map(&self, range: (usize, usize), how: (i32, i32), source: Source<'_>) -> Result {
        let mapped = self.change_image(|image| image.mmap(range, how, source));
        let address = mapped.inspect_err(|&error| self.blame_machine(error, source))?;
        self.process.mappings.remove(&pages(address, range.1));
        Ok(address)
    }

    pub(crate) async fn mmap(
        &self,
        range: (usize, usize),
        (protection, flags): (i32, i32),
        number: i32,
        offset: u64,
    ) -> Result {
        require(range.1 > 0 && offset.is_multiple_of(PAGE as u64), EINVAL)?;
        if flags & MAP_ANONYMOUS != 0 {
            return self.map(range, (protection, flags), Source::Zeros);
        }
        let (file, is_private) = (self.file(number)?, flags & libc::MAP_TYPE == MAP_PRIVATE);
        require(file.is_readable() && (is_private || file.is_writable() || protection & PROT_WRITE == 0), EACCES)?;
        match &file.object {
            Object::ReadOnly(ReadOnly::Machine { file, .. }) if file.read()?.is_elf() => {
                self.map(range, (protection, flags), Source::Elf(file.read()?, offset))
            }
            Object::Regular(regular) if !is_private => {
                regular.note_read();
                self.map_shared(range, (protection, flags), (&file, &regular.file), offset)
            }
            // A private mapping need not show later writes to its file, so a copy will do.
            Object::Regular(_) | Object::ReadOnly(_) => {
                let mut bytes = Vec::new();
                self.read_file(&file, offset, range.1, &mut bytes).await?;
                let address = self.map(range, (PROT_READ | PROT_WRITE, flags), Source::Zeros)?;
                self.memory.write_bytes(address, &bytes)?;
                self.image(|image| image.mprotect(address, range.1, protection)).map(|()| address)
            }
            Object::Directory(_) | Object::Stream(_) => Err(ENODEV),
        }
    }

    pub(crate) fn munmap(&self, address: usize, len: usize) -> Result {
        self.image(|image| image.munmap(address, len))?;
        self.process.mappings.remove(&pages(address, len));
        Ok(0)
    }

    pub(crate) fn mremap(&self, address: usize, len: usize, new_len: usize, flags: i32) -> Result {
        if flags & !libc::MREMAP_MAYMOVE != 0 {
            return Err(self.refuse("only the flag `MREMAP_MAYMOVE` is simulated"));
        }
        let new = self.image(|image| image.mremap(address, len, new_len, flags != 0))?;
        self.process.mappings.remap(pages(address, len), pages(new, new_len));
        Ok(new)
    }

    pub(crate) fn madvise(&self, address: usize, len: usize, advice: i32) -> Result {
        let is_shared = self.process.mappings.overlap(&pages(address, len));
        match advice {
            libc::MADV_FREE if is_shared => Err(EINVAL),
            libc::MADV_REMOVE if is_shared => Err(self.refuse("`MADV_REMOVE` is not simulated: use `fallocate`")),
            // Linux discards freed pages when it needs memory, which would depend on the machine.
            libc::MADV_DONTNEED | libc::MADV_FREE => self.image(|image| image.discard(address, len)).map(|()| 0),
            // The hints of Linux 5. Later advice, such as guard regions, has effects that callers probe for.
            0..=libc::MADV_POPULATE_WRITE => Ok(0),
            _ => Err(EINVAL),
        }
    }

    pub(crate) fn brk(&self, wanted: usize) -> Result {
        self.image(|image| Ok(image.brk(wanted)))
    }
}
