//! The buffers of a read or a write in the memory of the calling program, and the copying of bytes to and from them.
//!
//! The same code serves read(2), which has one buffer, and readv(2), which has an array of them.

use loader::Memory;

use super::errno::{EFAULT, EINVAL};
use super::{Ptr, Result, require};

/// The most bytes that one call transfers: Linux's `MAX_RW_COUNT`, which read(2) documents.
pub(crate) const MAX_TRANSFER: usize = 0x7FFF_F000;

/// If a buffer is longer than this, its last byte is read before it is copied. An invalid length then fails with
/// `EFAULT` before the simulator allocates that much memory.
const MAX_UNCHECKED: usize = 128 << 10;

/// On x86-64, the addresses of user space have 47 bits.
pub(crate) const USER_SPACE_END: usize = 1 << 47;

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
        let read_iovec = |index| {
            let [address, len]: IoVec = memory.read(array.at(index).address)?;
            // Linux rejects a length that is negative as an `ssize_t`.
            require(isize::try_from(len).is_ok(), EINVAL)?;
            Ok([address, len])
        };
        let parts = (0..count).map(read_iovec).collect::<Result<_>>()?;
        Ok(Buffers::Many(parts))
    }

    fn parts(&self) -> &[IoVec] {
        match self {
            Buffers::One(part) => std::slice::from_ref(part),
            Buffers::Many(parts) => parts,
        }
    }

    /// The total length of the buffers, but at most [`MAX_TRANSFER`].
    pub(crate) fn len(&self) -> usize {
        self.parts().iter().fold(0, |sum: usize, [_, len]| sum.saturating_add(*len)).min(MAX_TRANSFER)
    }

    /// Checks that no buffer reaches into the addresses of the kernel, as Linux does before it transfers anything.
    #[inline]
    pub(crate) fn check(&self) -> Result<()> {
        require(self.parts().iter().all(|&[address, len]| address.saturating_add(len) < USER_SPACE_END), EFAULT)
    }

    /// Whether the first byte of the buffers can be written. The test stores the value that the byte already has.
    #[inline]
    pub(crate) fn is_writable(&self, memory: Memory) -> bool {
        let Some(&[address, _]) = self.parts().iter().find(|[_, len]| *len > 0) else { return true };
        let Ok(byte) = memory.read::<u8>(address) else { return false };
        memory.write(address, byte).is_ok()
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
            skip -= skipped;
            limit -= taken;
            (address.wrapping_add(skipped), taken)
        })
    }

    /// Copies up to `limit` bytes out of the buffers, starting `skip` bytes into them. They replace the contents of
    /// `into`.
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

    /// Copies `bytes` into the buffers, starting `skip` bytes into them.
    pub(crate) fn scatter(&self, memory: Memory, skip: usize, mut bytes: &[u8]) -> Result<()> {
        for (address, len) in self.window(skip, bytes.len()) {
            memory.write_bytes(address, &bytes[..len])?;
            bytes = &bytes[len..];
        }
        Ok(())
    }
}

/// The source of a write.
#[derive(Clone, Copy)]
pub(crate) enum Bytes<'a> {
    /// Buffers in the memory of the calling program.
    Caller(Memory, &'a Buffers),
    /// Bytes in the simulator's memory, which sendfile(2) or a similar call has read from another file.
    Own(&'a [u8]),
}

impl<'a> Bytes<'a> {
    pub(crate) fn len(self) -> usize {
        match self {
            Bytes::Caller(_, buffers) => buffers.len(),
            Bytes::Own(bytes) => bytes.len(),
        }
    }

    /// Whether the bytes meet the alignment that `O_DIRECT` requires on a device with sectors of `unit` bytes.
    pub(crate) fn is_aligned(self, unit: usize) -> bool {
        match self {
            Bytes::Caller(_, buffers) => buffers.is_aligned(unit),
            Bytes::Own(bytes) => bytes.len().is_multiple_of(unit),
        }
    }

    /// Returns up to `limit` bytes, starting after the first `skip`. Bytes in the caller's memory are copied to
    /// `scratch`.
    #[inline]
    pub(crate) fn part<'b>(self, skip: usize, limit: usize, scratch: &'b mut Vec<u8>) -> Result<&'b [u8]>
    where
        'a: 'b,
    {
        let limit = limit.min(self.len() - skip);
        match self {
            Bytes::Caller(memory, buffers) => {
                buffers.gather(memory, skip, limit, scratch)?;
                Ok(scratch)
            }
            Bytes::Own(bytes) => Ok(&bytes[skip..skip + limit]),
        }
    }
}
