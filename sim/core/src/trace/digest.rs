//! The rolling digest: a 128-bit hash of everything that happened in a run.

use std::hash::Hasher;

use twox_hash::{XxHash3_64, XxHash3_128};

/// The kind of an event in the digest.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub enum Tag {
    Poll = 1,
    Timer,
    Send,
    Deliver,
    Drop,
    Disk,
    Fault,
    Undo,
    Observe,
    Invoke,
    Complete,
    Boot,
    Kill,
    Failure,
    Failpoint,
    Syscall,
    Output,
}

/// The number of buffered events.
const BUFFER: usize = 64;

/// A streaming XXH3-128 over fixed-size records, buffered so that an event costs a few stores.
pub struct Digest {
    buffer: Vec<[[u8; 8]; 3]>,
    hasher: Box<XxHash3_128>,
    flushed: u64,
}

impl Default for Digest {
    fn default() -> Self {
        Digest { buffer: Vec::with_capacity(BUFFER), hasher: Box::new(XxHash3_128::new()), flushed: 0 }
    }
}

impl Digest {
    /// Adds an event. The subject has 56 bits.
    #[inline]
    pub(crate) fn event(&mut self, tag: Tag, subject: u64, value: u64, now: u64) {
        if self.buffer.len() == self.buffer.capacity() {
            self.flush();
        }
        self.buffer.push([((tag as u64) << 56 ^ subject).to_le_bytes(), value.to_le_bytes(), now.to_le_bytes()]);
    }

    #[cold]
    fn flush(&mut self) {
        self.hasher.write(self.buffer.as_flattened().as_flattened());
        self.flushed += self.buffer.len() as u64;
        self.buffer.clear();
    }

    /// The digest of all events so far.
    pub fn value(&mut self) -> u128 {
        self.flush();
        self.hasher.finish_128()
    }

    /// The number of hashed events.
    pub fn events(&self) -> u64 {
        self.flushed + self.buffer.len() as u64
    }
}

/// The hash of some bytes, as it enters the digest.
#[inline]
pub fn hash_bytes(bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot(bytes)
}

/// A `Hasher` for values that implement `Hash`: events and operations. Deterministic, unlike std's.
pub(crate) struct ValueHasher {
    /// The bytes so far, while they are few. Most values are short, and hashing them costs less than setting up a
    /// streaming hasher.
    short: [u8; SHORT],
    used: usize,
    long: Option<Box<XxHash3_64>>,
}

/// Most events and operations have fewer bytes.
const SHORT: usize = 128;

impl ValueHasher {
    pub(crate) fn hash(value: &(impl std::hash::Hash + ?Sized)) -> u64 {
        let mut hasher = ValueHasher { short: [0; SHORT], used: 0, long: None };
        value.hash(&mut hasher);
        hasher.finish()
    }

    #[cold]
    fn write_long(&mut self, bytes: &[u8]) {
        let long = self.long.get_or_insert_with(|| {
            let mut long = Box::new(XxHash3_64::new());
            long.write(&self.short[..self.used]);
            long
        });
        long.write(bytes);
    }
}

impl Hasher for ValueHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        match self.short[self.used..].get_mut(..bytes.len()) {
            Some(free) if self.long.is_none() => {
                free.copy_from_slice(bytes);
                self.used += bytes.len();
            }
            _ => self.write_long(bytes),
        }
    }

    fn finish(&self) -> u64 {
        self.long.as_ref().map_or_else(|| XxHash3_64::oneshot(&self.short[..self.used]), Hasher::finish)
    }
}
