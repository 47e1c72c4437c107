//! Ready-made clients for a key/value store: retries, workloads for the simulator, and commands for real processes.
//!
//! Implement [`KeyValueClient`] with a single attempt at an operation, and declare the workloads that you want. They
//! record their operations in the history, so the linearizability checker needs nothing else.
//!
//! ```
//! use std::rc::Rc;
//! use std::time::Duration;
//!
//! use seedbed::check::Linearizable;
//! use seedbed::key_value::{self, KeyValueClient, Request};
//! use seedbed::models::{Kv, KvOp, KvRet};
//! use seedbed::{Manifest, NoArgs, OpError, Phase, System, node, rpc};
//!
//! struct Store;
//!
//! impl rpc::Service for Store {
//!     type Request = Request;
//!     /// `None` from a server that is not the leader.
//!     type Reply = Option<KvRet>;
//! }
//!
//! /// Stays with a server for as long as it answers.
//! struct Client {
//!     failures: usize,
//! }
//!
//! impl KeyValueClient for Client {
//!     type Params = NoArgs;
//!     const DEDUPLICATES: bool = true;
//!
//!     fn new(_: &Rc<NoArgs>) -> Client {
//!         Client { failures: 0 }
//!     }
//!
//!     async fn attempt(&mut self, request: &Request) -> Result<KvRet, OpError> {
//!         let servers = node::of_role("server");
//!         let server = servers[self.failures % servers.len()].port(1);
//!         let result = match rpc::call::<Store>(server, request, Duration::from_millis(100)).await {
//!             Ok(reply) => reply.ok_or(OpError::Failed),
//!             Err(_) => Err(OpError::Unknown),
//!         };
//!         self.failures += usize::from(result.is_err());
//!         result
//!     }
//! }
//!
//! fn describe<S: System<Params = NoArgs>>(m: &mut Manifest<S>) {
//!     m.workload("first-write", key_value::first_write::<Client>).suggest(Phase::Setup, "first-write");
//!     m.workload("mixed", key_value::mixed::<Client>).suggest(Phase::Main, "mixed");
//!     m.workload("read-all", key_value::read_all::<Client>).suggest(Phase::Final, "read-all");
//!     m.some_ops::<KvOp>(|kind| kind != "append").check::<Linearizable<Kv>>();
//! }
//! ```

#[cfg(seedbed_real)]
mod commands;
mod session;
#[cfg(not(seedbed_real))]
mod workloads;

#[cfg(seedbed_real)]
pub use commands::{Command, Load, run_command};
pub use session::{KeyValueClient, Request, Session};
#[cfg(not(seedbed_real))]
pub use workloads::{Mixed, first_write, mixed, read_all};
