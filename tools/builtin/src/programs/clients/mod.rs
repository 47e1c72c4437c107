//! What runs on the role `client`.
//!
//! | file | contents |
//! |---|---|
//! | `log`, `history` | the history of all clients, and its check |
//! | `program` | a program that prints its operations |
//! | `connect` | the built-in client that only connects |
//! | `invoker`, `locks` | single operations of the built-in client with templates |
//! | `keys`, `values` | the keys that it uses; the values that it writes, and finds in replies |
//! | `versions`, `watch` | the numbers that servers give to writes; subscriptions to changes |
//! | `service` | which servers have served it, and which replies have matched no pattern |
//! | `replicas` | the comparison of the servers' data at the end |
//! | `trial`, `mixed`, `read_all` | its workloads for the setup, the main phase and the final phase |

pub(super) mod connect;
pub(super) mod history;
mod invoker;
mod keys;
mod locks;
mod log;
pub(super) mod mixed;
pub(super) mod program;
pub(super) mod read_all;
pub(super) mod replicas;
pub(super) mod service;
pub(super) mod trial;
mod values;
pub(super) mod versions;
pub(super) mod watch;
