//! A replicated log on the library [`raft`]: the conformance test of that library.
//!
//! Clients append commands and read the last applied index; operators transfer leadership and change the membership.
//! The promises of Raft, with their checks and the scenarios of this system, are listed in [`raft`]. This system adds
//! [`Ordered`](testing::checks::Ordered): the operations on the log are linearizable. Its clients wait only once for a
//! dead leader (`failover-time`), and hedge their reads at followers (`follower-reads`).
//!
//! Scenarios set the [`raft::Config`] in `[system.raft]`:
//!
//! ```
//! let text = "[system]\nname = \"raft\"\nservers = 5\n\n[system.raft]\nelection_ticks = 25\npre_vote = false\n";
//! let scenario = seedbed::Scenario::parse("example.toml", text).unwrap();
//! seedbed::validate(&*raft_log::system(), &scenario).unwrap();
//! ```

pub mod events;
mod params;
pub mod server;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;

pub use params::Params;
pub use system::RaftLog;
#[cfg(not(seedbed_real))]
pub use testing::system;
