//! The calls on the address space. The image does the work.

use libc::{MAP_ANONYMOUS, MAP_PRIVATE, PROT_READ, PROT_WRITE};
use loader::{Image, PAGE};

use crate::base::Errno;
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::files::ReadOnly;
use crate::linux::{Result, Sysno, Thread, require};

impl Thread {
    fn image<T>(&self, change: impl FnOnce(&mut Image) -> std::result::Result<T, i32>) -> Result<T> {
        match &mut *self.process.image.borrow_mut() {
            Some(image) => change(image).map_err(Errno),
            None => Err(self.refuse("blocking code cannot map files: run the code as a program, or use plain reads")),
        }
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
            return self.image(|image| image.mmap(range, (protection, flags), None));
        }
        let (file, is_private) = (self.file(number)?, flags & libc::MAP_TYPE == MAP_PRIVATE);
        require(file.is_readable() && (is_private || file.is_writable() || protection & PROT_WRITE == 0), EACCES)?;
        match &file.object {
            Object::ReadOnly(ReadOnly::Machine(file)) if file.mapped.is_elf() => {
                self.image(|image| image.mmap(range, (protection, flags), Some((&file.mapped, offset))))
            }
            Object::Regular(_) if !is_private => Err(self.refuse(
                "shared mappings of files are not simulated: look for a setting that uses plain reads and writes",
            )),
            // A private mapping need not show later writes to its file, so a copy will do.
            Object::Regular(_) | Object::ReadOnly(_) => {
                let mut bytes = Vec::new();
                self.read_file(&file, offset, range.1, &mut bytes).await?;
                let address = self.image(|image| image.mmap(range, (PROT_READ | PROT_WRITE, flags), None))?;
                self.memory.write_bytes(address, &bytes)?;
                self.image(|image| image.mprotect(address, range.1, protection)).map(|()| address)
            }
            Object::Directory(_) | Object::Stream(_) => Err(ENODEV),
        }
    }

    /// munmap(2), mprotect(2), mremap(2), madvise(2) or brk(2).
    pub(crate) fn change_memory(&self, call: Sysno, [address, len, third, flags]: [usize; 4]) -> Result {
        if call == Sysno::mremap && flags as i32 & !libc::MREMAP_MAYMOVE != 0 {
            return Err(self.refuse("only the flag `MREMAP_MAYMOVE` is simulated"));
        }
        self.image(|image| match (call, third as i32) {
            (Sysno::munmap, _) => image.munmap(address, len).map(|()| 0),
            (Sysno::mprotect, protection) => image.mprotect(address, len, protection).map(|()| 0),
            (Sysno::mremap, _) => image.mremap(address, len, third, flags as i32 != 0),
            // Linux discards freed pages when it needs memory, which would depend on the machine.
            (Sysno::madvise, libc::MADV_DONTNEED | libc::MADV_FREE) => image.discard(address, len).map(|()| 0),
            // The hints of Linux 5. Later advice, such as guard regions, has effects that callers probe for.
            (Sysno::madvise, 0..=libc::MADV_POPULATE_WRITE) => Ok(0),
            (Sysno::madvise, _) => Err(libc::EINVAL),
            _ => Ok(image.brk(address)),
        })
    }
}
