//! The buffers of a read or a write, in the memory of the caller.

use platform::loader::Memory;

use super::errno::EINVAL;
use super::{Result, require};

/// Linux transfers no more in one call.
pub(crate) const MAX_TRANSFER: usize = 0x7FFF_F000;

/// A longer buffer is checked before it is copied, so that a wild length cannot exhaust the simulator's memory.
const MAX_UNCHECKED: usize = 128 << 10;

/// The caller's buffers, each as address and length.
pub(crate) enum Buffers {
    One([usize; 2]),
    Many(Vec<[usize; 2]>),
}

impl Buffers {
    /// Reads an array of `struct iovec`.
    pub(crate) fn from_iovecs(memory: Memory, address: usize, count: usize) -> Result<Buffers> {
        // The count is an `int`, so the upper half of its register is undefined.
        let count = count as u32 as usize;
        require(count <= libc::UIO_MAXIOV as usize, EINVAL)?;
        let read = |index| Ok(memory.read(address.wrapping_add(index * size_of::<libc::iovec>()))?);
        (0..count).map(read).collect::<Result<_>>().map(Buffers::Many)
    }

    fn parts(&self) -> &[[usize; 2]] {
        match self {
            Buffers::One(part) => std::slice::from_ref(part),
            Buffers::Many(parts) => parts,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.parts().iter().fold(0, |sum: usize, [_, len]| sum.saturating_add(*len)).min(MAX_TRANSFER)
    }

    /// Whether each address and each length is a multiple of the unit.
    pub(crate) fn is_aligned(&self, unit: usize) -> bool {
        self.parts().iter().all(|&[address, len]| len == 0 || (address | len).is_multiple_of(unit))
    }

    /// The addresses and lengths of up to `limit` bytes, after the first `skip`.
    fn window(&self, mut skip: usize, mut limit: usize) -> impl Iterator<Item = (usize, usize)> {
        self.parts().iter().map(move |&[address, len]| {
            let skipped = skip.min(len);
            let taken = limit.min(len - skipped);
            (skip, limit) = (skip - skipped, limit - taken);
            (address.wrapping_add(skipped), taken)
        })
    }

    /// Replaces `into` by up to `limit` bytes, after the first `skip`.
    pub(crate) fn gather(&self, memory: Memory, skip: usize, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        into.clear();
        for (address, len) in self.window(skip, limit) {
            if len > MAX_UNCHECKED {
                memory.read::<u8>(address.wrapping_add(len - 1))?;
            }
            memory.read_bytes(address, len, into)?;
        }
        Ok(())
    }

    /// Stores bytes, after the first `skip`.
    pub(crate) fn scatter(&self, memory: Memory, skip: usize, mut bytes: &[u8]) -> Result<()> {
        for (address, len) in self.window(skip, bytes.len()) {
            memory.write_bytes(address, &bytes[..len])?;
            bytes = &bytes[len..];
        }
        Ok(())
    }
}
