//! A primary/backup key/value store, in which a coordinator names the primary and the backups of each epoch.
//!
//! A write is acknowledged when it is on the disk of every member of the view. So any replica that has stayed in the
//! view can take over, and an old primary can finish nothing once one of its backups has entered a later epoch.

mod bugs;
pub mod client;
mod codec;
pub mod coordinator;
mod disk;
mod message;
mod net;
pub mod replica;
mod store;

use std::time::Duration;

use tracing_subscriber::EnvFilter;

/// The time without a heartbeat after which the coordinator takes a replica out of the view.
pub const FAILURE_TIMEOUT: Duration = Duration::from_millis(300);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(80);
const CALL_TIMEOUT: Duration = Duration::from_millis(100);

/// Logs to standard error, at the level in `RUST_LOG` or else at `info`.
pub fn init_logging() {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
}
