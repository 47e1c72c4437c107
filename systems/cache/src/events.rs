//! Events of more than one protocol.

use sim::event;

use crate::LineId;

event! {
    /// A client counts on a copy for so long by its clock; for no time if it has none any more.
    "cache.holds" => pub struct Holds {
        /// The line.
        pub line: LineId,
        /// How long, in nanoseconds.
        pub left_ns: u64,
    }
}
