//! A hash of a whole replicated state, by which its replicas are compared after each entry and each loaded snapshot.

use std::hash::{Hash, Hasher};

/// Hashes by [`Hash`], not by the encoding: a field that a snapshot omits must make a difference.
pub fn digest_of(state: &impl Hash) -> u64 {
    let mut hasher = Words(0);
    state.hash(&mut hasher);
    hasher.finish()
}

/// One multiplication for each word. A state is thousands of small numbers, for which a streaming hash is too slow.
struct Words(u64);

impl Hasher for Words {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for word in bytes.chunks(8) {
            self.write_u64(word.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)));
        }
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1);
    }

    #[inline]
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
