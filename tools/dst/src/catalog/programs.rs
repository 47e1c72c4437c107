//! What the commands for all systems need of the layer that runs programs, and of the built-in systems.
//!
//! Only `dst test` and `dst maelstrom` use those crates directly, and they are left out with them. `present` and
//! `absent` have the same items.

#[cfg_attr(programs, path = "present.rs")]
#[cfg_attr(not(programs), path = "absent.rs")]
mod layer;

pub(crate) use layer::*;

use crate::base::exit::BadInput;

/// The name of the system that runs servers and applications.
pub(crate) const PROGRAMS: &str = "programs";

/// The name of the system whose scenarios `dst test` writes.
pub(crate) const TEST: &str = "test";

/// The names of the built-in systems, whether or not this build has them.
pub(crate) const SYSTEMS: [&str; 3] = [PROGRAMS, "maelstrom", TEST];

/// Why this build runs no programs, and what to do. `None` if it runs them.
pub(crate) fn why_absent() -> Option<String> {
    use std::env::consts::{ARCH, OS};
    if cfg!(programs) {
        None
    } else if cfg!(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")) {
        Some("this `dst` was built without them: add the feature `programs` to `seedbed-tools` in Cargo.toml".into())
    } else {
        Some(format!("they need x86-64 Linux with glibc, but this `dst` is for {ARCH} {OS}: use such a host or a VM"))
    }
}

/// Refuses something that needs programs, if this build runs none.
///
/// # Errors
///
/// If it runs none.
pub(crate) fn require(what: &str) -> anyhow::Result<()> {
    match why_absent() {
        Some(help) => Err(BadInput::error(format!("{what} runs programs, which are not available"), help)),
        None => Ok(()),
    }
}
