//! Events of more than one protocol.

use seedbed::event;

use crate::LineId;

event! {
    /// A client's copy is valid for so long by its clock; 0 if it has none any more.
    "cache.holds" => pub struct Holds {
        /// The line.
        pub line: LineId,
        /// How long, in nanoseconds.
        pub left_ns: u64,
    }
}
