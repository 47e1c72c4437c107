//! The values of the environment variables that a scenario names, as in `pass_env`. They may be secret, so they are
//! never written to a file.

use std::collections::BTreeMap;
use std::env;
use std::sync::{Mutex, PoisonError};

/// The variable that selects the logs of most Rust programs. Logging takes system calls and locks, so it can change a
/// run. Unlike a variable of `pass_env`, its value is therefore saved in the scenario of a test.
pub const RUST_LOG: &str = "RUST_LOG";

static PROVIDED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// Returns the environment variables that runs in this process can pass to a test. Those set with [`provide_variables`]
/// take precedence over the process's own environment.
pub fn variables() -> BTreeMap<String, String> {
    let own = env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    own.chain(PROVIDED.lock().unwrap_or_else(PoisonError::into_inner).clone()).collect()
}

/// Adds environment variables for tests, without changing the environment of this process.
pub fn provide_variables(variables: BTreeMap<String, String>) {
    PROVIDED.lock().unwrap_or_else(PoisonError::into_inner).extend(variables);
}

/// Returns one of the [`variables`].
pub fn get(name: &str) -> Option<String> {
    PROVIDED.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned().or_else(|| env::var(name).ok())
}
