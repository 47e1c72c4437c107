//! The keys of `[system]` as types, and their validation. Nothing here sends a request or starts a program.
//!
//! | file | contents |
//! |---|---|
//! | `params`, `role` | the table `[system]`, and the table of one role |
//! | `source`, `program` | where the executable of a role comes from; the program that a node runs |
//! | `request`, `connect` | a step or a request with the patterns for its reply; how the client reaches the servers |
//! | `operations`, `history` | the requests for each operation of a model; how the history is checked |
//! | `per_run` | the choices of the clients that follow the setup |
//! | `outside` | the values that come from the environment and from files of variables |
//! | `files` | the initial files of a node |
//! | `dependencies` | the order in which servers start |
//! | `suite` | the table `tests` of a client that is a test suite |
//! | `events`, `folds` | lines that are events; the selectors, invariants and metrics over events |
//! | `validation` | the errors that involve several keys |

pub(crate) mod connect;
pub(crate) mod dependencies;
pub(crate) mod events;
pub(crate) mod files;
pub(crate) mod folds;
pub(crate) mod history;
pub(crate) mod operations;
mod outside;
pub(crate) mod params;
mod per_run;
mod program;
pub(crate) mod request;
pub(crate) mod role;
pub(crate) mod source;
pub(crate) mod suite;
mod validation;

use seedbed::scenario::Diagnostic;

/// The name of a key that would be ignored, and the explanation for the user. See [`no_effect`].
type UnusedKey = (&'static str, &'static str);

/// The error for a key that would be ignored. The caller adds the position of the key.
fn no_effect(key: &str, why: &str) -> Diagnostic {
    Diagnostic::error(format!("`{key}` has no effect here")).help(why)
}

/// Returns the first of the keys that the scenario sets. Each key is paired with whether it is set.
fn first_set<const N: usize>(keys: [(&'static str, bool); N]) -> Option<&'static str> {
    keys.into_iter().find(|(_, is_set)| *is_set).map(|(key, _)| key)
}
