//! Ordered collections for the state of nodes and checks: a [`Map`] and a [`Set`], each stored in a sorted vector.
//!
//! They iterate, compare, hash, print and serialize exactly like `BTreeMap` and `BTreeSet`, so replacing one with the
//! other does not change any digest. Their advantage is compile time. A B-tree generates about 6,000 lines of LLVM IR
//! for each combination of key and value types, and the twelve example systems use 200 such combinations. A vector
//! generates a fraction of that.
//!
//! A lookup is a binary search, and an insertion or removal moves all later elements. Use a B-tree if a collection can
//! grow beyond a few thousand elements, unless they are inserted in ascending order.
//!
//! ```
//! use seedbed::collections::Map;
//!
//! let mut votes: Map<&str, u32> = Map::new();
//! for candidate in ["b", "a", "b"] {
//!     *votes.entry(candidate).or_default() += 1;
//! }
//! assert_eq!(format!("{votes:?}"), r#"{"a": 1, "b": 2}"#);
//! ```

mod map;
mod set;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::ops::{Bound, Range, RangeBounds};

pub use map::{Entry, Map};
pub use set::Set;

/// The position of `key` among sorted elements, or the position at which it would be inserted.
#[inline]
fn search<E, K: Borrow<Q>, Q: Ord + ?Sized>(
    elements: &[E],
    key_of: impl Fn(&E) -> &K,
    key: &Q,
) -> Result<usize, usize> {
    let mut low = 0;
    let mut high = elements.len();
    // Indexes of logs and sequence numbers are mostly at the end.
    let mut middle = high.wrapping_sub(1);
    while low < high {
        match key_of(&elements[middle]).borrow().cmp(key) {
            std::cmp::Ordering::Less => low = middle + 1,
            std::cmp::Ordering::Equal => return Ok(middle),
            std::cmp::Ordering::Greater => high = middle,
        }
        middle = low.midpoint(high);
    }
    Err(low)
}

/// The positions of the keys in `range` among `len` elements.
fn positions<Q: ?Sized>(
    len: usize,
    range: impl RangeBounds<Q>,
    search: impl Fn(&Q) -> Result<usize, usize>,
) -> Range<usize> {
    let after = |key, is_found_before: bool| search(key).map_or_else(|at| at, |at| at + usize::from(is_found_before));
    let position = |bound, is_end, unbounded| match bound {
        Bound::Included(key) => after(key, is_end),
        Bound::Excluded(key) => after(key, !is_end),
        Bound::Unbounded => unbounded,
    };
    let start = position(range.start_bound(), false, 0);
    start..position(range.end_bound(), true, len).max(start)
}
