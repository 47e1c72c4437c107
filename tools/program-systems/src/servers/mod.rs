//! Unmodified servers, and the built-in client that tests them.
//!
//! A directory imports only from lower layers.
//!
//! | layer | directory | contents |
//! |---|---|---|
//! | 0 | `base` | texts with placeholders, the search for patterns, and the recording of a run |
//! | 1 | `wire` | the transports for requests, and the classification of replies |
//! | 2 | `config` | the keys of `[system]`, and their validation |
//! | 3 | `session` | a client's link to one server at a time |
//! | 4 | `setup` | initial disks, steps and actions, and the wait for the servers |
//! | 5 | `server` | what runs on a server |
//! | 6 | `clients` | the workloads of the role `client`, and the checks of their history |

pub(crate) mod base;
pub(crate) mod clients;
pub(crate) mod config;
pub(crate) mod server;
pub(crate) mod session;
pub(crate) mod setup;
pub(crate) mod wire;

pub(crate) use clients::checks::{HistoryFitsModel, HistoryIsLinearizable, TransactionsAreIsolated};
pub(crate) use clients::history::Printed;
pub(crate) use clients::program::Session as PrintedHistory;
pub(crate) use config::history::CheckSettings;
