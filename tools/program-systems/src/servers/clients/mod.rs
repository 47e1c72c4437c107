//! The workloads of the role `client`, and the checks of their results.
//!
//! A client is either a program that decides for itself what to do, or the *built-in client*, in which Seedbed chooses
//! the operations.
//!
//! | file | contents |
//! |---|---|
//! | `shared` | the state that all clients of a run share |
//! | `history` | the form in which traces show operations |
//! | `checks` | the checks of what they have recorded |
//! | `program` | a program that chooses its own operations, and prints them |
//! | `connect` | the built-in client that only connects |
//! | `keys`, `values`, `words` | the keys of the built-in client; the values that it writes, and finds in replies |
//! | `absence` | the replies that mean that there is no value |
//! | `drivers` | how it performs an operation: with templates, or with a client program |
//! | `invoker`, `locks`, `queues`, `watch` | its single operations and subscriptions, which it records |
//! | `refusals` | the refusals that claim that a lock is held |
//! | `custom` | the operations of a client program that are not a part of the model |
//! | `smoke_test`, `mixed`, `read_all` | its workloads for the setup, the main phase and the final phase |
//! | `survey` | the end of the smoke test, which finds out what each server does |
//! | `restart` | its workload that compares dumps before and after restarts |

mod absence;
pub(crate) mod checks;
pub(crate) mod connect;
pub(crate) mod custom;
mod drivers;
pub(crate) mod history;
mod invoker;
mod keys;
mod locks;
pub(crate) mod mixed;
pub(crate) mod program;
mod queues;
pub(crate) mod read_all;
mod refusals;
pub(crate) mod restart;
mod shared;
pub(crate) mod smoke_test;
mod survey;
mod values;
mod watch;
mod words;
