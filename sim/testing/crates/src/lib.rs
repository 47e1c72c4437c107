//! Uses ordinary crates in their default ways, and plants a bug that depends on what they return.

mod uses;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use seedbed::{rand, time};

/// The message of the planted bug.
pub const PLANTED: &str = "the planted bug";

/// What code sees of a crate.
enum Seen {
    /// Values that vary between the processes of a real host, and so must vary with the seed.
    Random(Vec<u64>),
    /// Values that are the same in each new process.
    Constant(Vec<u64>),
}

/// Uses the crate with this name, and fails in about one run in four.
pub async fn fail_sometimes(name: &str) {
    let values = match uses::of_crate(name).await {
        Seen::Random(values) => values,
        Seen::Constant(values) => [values, vec![rand::below(1 << 40)]].concat(),
    };
    let number = BuildHasherDefault::<DefaultHasher>::new().hash_one(values);
    // The digest thus shows any other values, even if the verdict is the same.
    time::sleep(Duration::from_micros(number % 100_000)).await;
    assert!(!(number >> 32).is_multiple_of(4), "{PLANTED}");
}
