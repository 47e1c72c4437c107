//! What runs on the role `client`.
//!
//! | file | contents |
//! |---|---|
//! | `history` | the history of all clients, and its check |
//! | `program` | a program that prints its operations |
//! | `connect` | the built-in client that only connects |
//! | `operations`, `performer` | the built-in client with templates: its keys, and one operation |
//! | `workloads`, `trial` | the operations that it draws, and those that try its templates |

pub(super) mod connect;
pub(super) mod history;
pub(super) mod operations;
mod performer;
pub(super) mod program;
pub(super) mod trial;
pub(super) mod workloads;
