//! XXH3 with 64 bits, which is the same on every host.
//!
//! The library inlines the whole algorithm into each caller. These functions let all systems share one fast copy.

use twox_hash::XxHash3_64;

/// The hash of some bytes.
pub fn of(bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot(bytes)
}

/// The hash of some bytes under a seed, such as the hash of what precedes them.
pub fn with_seed(seed: u64, bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot_with_seed(seed, bytes)
}
