//! The buffers of a read or a write, in the memory of the caller.

use platform::loader::Memory;

use super::errno::{EFAULT, EINVAL};
use super::{Ptr, Result, require};

/// Linux transfers no more in one call.
pub(crate) const MAX_TRANSFER: usize = 0x7FFF_F000;

/// A longer buffer is checked before it is copied, so that a wild length cannot exhaust the simulator's memory.
const MAX_UNCHECKED: usize = 128 << 10;

/// A `struct iovec`: an address and a length.
pub(crate) type IoVec = [usize; 2];

/// The caller's buffers.
pub(crate) enum Buffers {
    One(IoVec),
    Many(Vec<IoVec>),
}

impl Buffers {
    #[inline]
    pub(crate) fn one(buffer: Ptr<u8>, len: usize) -> Buffers {
        Buffers::One([buffer.address, len])
    }

    /// Reads an array of `struct iovec`.
    pub(crate) fn from_iovecs(memory: Memory, array: Ptr<IoVec>, count: usize) -> Result<Buffers> {
        require(count <= libc::UIO_MAXIOV as usize, EINVAL)?;
        let read = |index| {
            let part @ [_, len]: IoVec = memory.read(array.at(index).address)?;
            require(isize::try_from(len).is_ok(), EINVAL).map(|()| part)
        };
        (0..count).map(read).collect::<Result<_>>().map(Buffers::Many)
    }

    fn parts(&self) -> &[IoVec] {
        match self {
            Buffers::One(part) => std::slice::from_ref(part),
            Buffers::Many(parts) => parts,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.parts().iter().fold(0, |sum: usize, [_, len]| sum.saturating_add(*len)).min(MAX_TRANSFER)
    }

    /// Checks that no buffer reaches into the addresses of the kernel, as Linux does before it transfers anything.
    #[inline]
    pub(crate) fn check(&self) -> Result<()> {
        require(self.parts().iter().all(|&[address, len]| address.saturating_add(len) < 1 << 47), EFAULT)
    }

    /// Whether the first byte can be written.
    #[inline]
    pub(crate) fn is_writable(&self, memory: Memory) -> bool {
        let first = self.parts().iter().find(|[_, len]| *len > 0);
        first.is_none_or(|&[at, _]| memory.read::<u8>(at).and_then(|byte| memory.write(at, byte)).is_ok())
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
    fn gather(&self, memory: Memory, skip: usize, limit: usize, into: &mut Vec<u8>) -> Result<()> {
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

/// The bytes of a write. Those of sendfile(2) and its relatives are in the simulator's memory.
#[derive(Clone, Copy)]
pub(crate) enum Bytes<'a> {
    Caller(Memory, &'a Buffers),
    Own(&'a [u8]),
}

impl<'a> Bytes<'a> {
    pub(crate) fn len(self) -> usize {
        match self {
            Bytes::Caller(_, buffers) => buffers.len(),
            Bytes::Own(bytes) => bytes.len(),
        }
    }

    /// Whether they may be written with `O_DIRECT` on a device with this unit.
    pub(crate) fn is_aligned(self, unit: usize) -> bool {
        match self {
            Bytes::Caller(_, buffers) => buffers.is_aligned(unit),
            Bytes::Own(bytes) => bytes.len().is_multiple_of(unit),
        }
    }

    /// Up to `limit` bytes, after the first `skip`. Those of the caller are copied to `scratch`.
    #[inline]
    pub(crate) fn part<'b>(self, skip: usize, limit: usize, scratch: &'b mut Vec<u8>) -> Result<&'b [u8]>
    where
        'a: 'b,
    {
        let limit = limit.min(self.len() - skip);
        match self {
            Bytes::Caller(memory, buffers) => buffers.gather(memory, skip, limit, scratch).map(|()| &scratch[..]),
            Bytes::Own(bytes) => Ok(&bytes[skip..skip + limit]),
        }
    }
}
