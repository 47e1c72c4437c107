//! The trace of a run: a digest of all events, and a recorder that shows them.

mod causes;
pub(crate) mod digest;
pub(crate) mod record;
pub(crate) mod segment;

pub use record::{DISK_FAULT, Kind, Message, Record, Recorder, Sink, Task};
pub use segment::Segment;
