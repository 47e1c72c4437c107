//! Basic types. This module imports nothing else of the crate.
//!
//! | file | contents |
//! |---|---|
//! | `units` | spans of time, amounts of data and rates as people write them |
//! | `latency` | how long a link or a disk takes |
//! | `ids` | nodes, groups and addresses |
//! | `nodes` | the name, role and group of a node |
//! | `boot` | what a node knows about its earlier boots |
//! | `ports` | datagrams, and the other types of the network API |
//! | `op_error` | the ways in which a client operation can fail |
//! | `problem` | an invalid setting |
//! | `phase` | the parts of a run |
//! | `schema` | JSON schemas of `units`, for editors |
//! | `diagnostic` | an error or a warning about a scenario |
//! | [`text_file`] | the one place where the bytes of a user's file become text |
//! | `glob` | names with wildcards |
//! | `failure` | the failures of a run, their kinds and their signatures |
//! | `effects` | counters of the effects of faults |
//! | `wait_queue` | the readiness of an object, and those who wait for it |
//! | `intern` | names that are read at run time, as static strings |
//! | `secrets` | values that are masked in traces and reports |
//! | `slab` | values in slots that are reused, under names that are not |
//! | [`seed`] | one seed, many keyed streams of draws |
//! | [`codec`] | the one place where values become bytes |
//! | [`collections`] | an ordered map and set that compile fast |
//! | `data` | values without their types, for traces and exports |
//! | `content` | descriptions of encoded messages, for traces |
//! | [`message_type`] | the types of encoded messages, for triggers |

mod boot;
pub mod codec;
pub mod collections;
pub(crate) mod content;
pub mod data;
mod diagnostic;
pub(crate) mod effects;
pub mod failure;
mod glob;
mod ids;
mod intern;
mod latency;
pub mod message_type;
mod nodes;
mod op_error;
mod per_second;
mod phase;
pub(crate) mod ports;
mod problem;
mod schema;
mod secrets;
pub mod seed;
pub(crate) mod slab;
pub mod text_file;
mod units;
pub mod wait_queue;

pub use boot::{BootRecord, DiskState, ReliedOn};
pub use check::Violation;
pub use diagnostic::{Diagnostic, Level};
pub use effects::{Counters, Effects};
pub use failure::{Failure, FailureKind};
pub use glob::glob_matches;
pub use ids::{Addr, GroupId, HostNumber, NodeId};
pub use intern::intern;
pub use latency::Latency;
pub use nodes::{NodeSpec, OPERATOR, ZONES, of_role};
pub use op_error::OpError;
pub use per_second::PerSecond;
pub use phase::Phase;
pub use platform::errno::Errno;
pub use platform::rust;
pub use problem::Problem;
pub(crate) use secrets::Secrets;
pub use units::{Capacity, Date, Iops, Offset, Rate, Size, Stamp, Time};
