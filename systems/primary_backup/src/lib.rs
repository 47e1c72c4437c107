//! Primary/backup replication of a key/value store, with a view service.
//!
//! The design is that of the MIT 6.824 labs of 2012–2015, after Alsberg & Day ("A principle for resilient sharing of
//! distributed resources", ICSE 1976) and Bressoud & Schneider's fault-tolerant virtual machines (1996). A *view
//! service* assigns the roles of primary and backup. The primary answers a client once the backup has the operation. If
//! the primary crashes, the backup takes over.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Get, put and append are linearizable, and a retried request takes effect at most once | [`Linearizable`](seedbed::check::Linearizable) | `deposed-primary`, `duplicate-storm` |
//! | In each view at most one server answers clients | [`OneServerPerView`](testing::checks::OneServerPerView) | `concurrent-clients` |
//! | No data is lost as long as the primary or the backup of the last acknowledged view keeps its memory | [`PrimaryHasState`](testing::checks::PrimaryHasState) | `new-backup`, `rolling-restarts`, `last-copy` |
//! | A server loses its role only after a restart or half a second of silence, and only a live server gets a role | [`Failover`](testing::checks::Failover) | `swarm` |
//! | The view service fills a role as soon as the rules allow | [`Failover`](testing::checks::Failover) | `swarm` |
//! | On a good network the service is back within a second after a crash | `unavailable` | `failover` |
//! | Crashes of the view service and of idle servers change no view and stop no client that knows the primary | `"pb.proposed"`, `during`, `unavailable` | `undisturbed` |
//!
//! Servers keep their data only in memory. If primary and backup crash, the data is lost and the service stops for
//! good. The store has no quota and refuses no operation. The state travels in one message, so it must fit
//! [`seedbed::codec::LIMIT`].
//!
//! # Rules
//!
//! | rule | code | check |
//! |---|---|---|
//! | View i+1 follows only after the primary of view i acknowledged view i | [`view`] | [`ViewOrder`](testing::checks::ViewOrder) |
//! | The primary of view i+1 was primary or backup in view i | [`view`] | [`ViewOrder`](testing::checks::ViewOrder) |
//! | A new view is durable before the view service announces it | [`view_service`] | [`ViewOrder`](testing::checks::ViewOrder) |
//! | After a restart the view service has its last view, and the primary's declarations | [`view_service`] | [`StateRestored`](testing::checks::StateRestored) |
//! | Primary and backup are on different nodes | [`view`] | [`ViewOrder`](testing::checks::ViewOrder) |
//! | A backup takes over only after its primary has declared it ready: it has the whole state, with the table of answered requests | [`view`], [`server`] | [`PrimaryHasState`](testing::checks::PrimaryHasState), [`StateRestored`](testing::checks::StateRestored) |
//! | The primary answers an operation, even a read, only after the backup has confirmed it | [`server`] | [`ReplicasAgree`](testing::checks::ReplicasAgree) |
//! | A backup accepts operations only from the primary of its own view | [`server`] | [`ReplicasAgree`](testing::checks::ReplicasAgree) |
//!
//! Views name a server by node and incarnation, so a restarted server, which has lost its memory, does not keep a role.
//! A server gets its incarnation from the view service at each boot, so it needs no disk. If the view service loses its
//! own disk, it stops for good, because it no longer knows which server has the data.
//!
//! # Differences from the labs
//!
//! In the labs a primary acknowledges a view in one step. Here the primary takes two steps: it acknowledges a view when
//! it enters the view, and declares its backup *ready* when the backup has the state. With a single step, a backup that
//! crashes before it has the state would leave a view that is never acknowledged.
//!
//! In the labs a ping proves that a server is alive when the ping arrives. Here a ping echoes the time stamp of the
//! last answer, so it proves that the server was alive at that time on the view service's clock. A delayed ping
//! therefore proves nothing about the present. The view service replaces a failed backup only while it knows that the
//! primary is alive: a view with a crashed primary is never acknowledged, so no view could follow it.

pub mod client;
pub mod events;
pub mod messages;
mod notes;
mod params;
pub mod server;
pub mod store;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;
pub mod view;
pub mod view_service;

pub use params::Params;
pub use system::PrimaryBackup;
#[cfg(not(seedbed_real))]
pub use testing::system;
