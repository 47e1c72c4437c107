//! What runs on the role `client`.
//!
//! | file | contents |
//! |---|---|
//! | `log`, `history` | what all clients share; their operations in traces |
//! | `checks` | the checks of what they have recorded |
//! | `program` | a program that chooses its own operations, and prints them |
//! | `suite` | a program that is a test suite |
//! | `connect` | the built-in client that only connects |
//! | `keys`, `values` | the keys of the built-in client; the values that it writes, and finds in replies |
//! | `drivers` | how it performs an operation: with templates, or with a client program |
//! | `invoker`, `locks`, `queues`, `watch` | its single operations and subscriptions, which it records |
//! | `custom` | the operations of a client program that are not a part of the model |
//! | `trial`, `mixed`, `read_all` | its workloads for the setup, the main phase and the final phase |
//! | `restart` | its workload that compares dumps before and after restarts |

pub(super) mod checks;
pub(super) mod connect;
pub(super) mod custom;
mod drivers;
pub(super) mod history;
mod invoker;

mod keys;
mod locks;
mod log;
pub(super) mod mixed;
pub(super) mod program;
mod queues;
pub(super) mod read_all;
pub(super) mod restart;
pub(super) mod suite;
pub(super) mod trial;
mod values;
mod watch;
