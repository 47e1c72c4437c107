//! The vocabulary that all else is said in. It knows nothing of what uses it.
//!
//! | file | what |
//! |---|---|
//! | `units` | spans of time, amounts of data and rates as people write them |
//! | `latency` | how long a link or a disk takes |
//! | `ids` | nodes, groups and addresses |
//! | `nodes` | the name, role and group of a node |
//! | `phase` | the parts of a run |
//! | `schema` | what the values of `units` look like, for editors |
//! | `document` | a parsed TOML file, and its deserializer |
//! | `glob` | names with wildcards |
//! | `failure`, `explanation` | what an oracle finds wrong, in words and as data |
//! | `effects` | what faults really did, counted |
//! | `hash` | a hash map without a key |
//! | `slab` | values in slots that are reused, under names that are not |
//! | [`seed`] | one seed, many keyed streams of draws |
//! | [`codec`] | the one place where values become bytes |
//! | `content` | what bytes say, for a recorder |

pub mod codec;
pub(crate) mod content;
pub(crate) mod document;
pub(crate) mod effects;
mod explanation;
pub(crate) mod failure;
mod glob;
pub(crate) mod hash;
mod ids;
mod latency;
mod nodes;
mod phase;
mod schema;
pub mod seed;
pub(crate) mod slab;
mod units;

pub use effects::Dose;
pub(crate) use effects::Effects;
pub use explanation::{Cycle, Details, Explanation, Involved, Step};
pub use failure::{Failure, Violation};
pub(crate) use glob::glob_matches;
pub use ids::{Addr, GroupId, NodeId};
pub use latency::Latency;
pub use nodes::{NodeSpec, ZONES};
pub(crate) use nodes::{OPERATOR, of_role};
pub use phase::Phase;
pub use units::{Capacity, Iops, Offset, Rate, Size, Stamp, Time};
