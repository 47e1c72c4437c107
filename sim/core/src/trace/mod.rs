//! The trace of a run. Every event is hashed into a digest, and a [`Recorder`] can also capture the events as records.

mod causes;
#[doc(hidden)]
pub mod digest;
#[doc(hidden)]
pub mod escape;
mod payload;
pub(crate) mod record;
pub(crate) mod segment;
mod unsynced;
mod wire;

pub use crate::base::data::{Data, Fields, Name, Named};
pub(crate) use causes::{Causes, RecordId};
pub use payload::{Down, Event, Fault, FaultClass, Goroutines, Message, OutputStream, Payload, Preemption, Task};
pub use record::{Kind, Record, Recorder, Sink};
pub use segment::{Segment, is_binary};
pub use unsynced::Unsynced;
