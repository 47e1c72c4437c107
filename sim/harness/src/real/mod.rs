//! Runs a native system as real processes, with real clocks, sockets and files.
//!
//! This module exists only under `--cfg seedbed_real`, which the alias `cargo real` sets. A `main` function passes its
//! system to [`Executable`], and gets the commands `init`, `node` and `up`. See "Running a system for real" in the
//! Seedbed book.
//!
//! **Peers are trusted.** There is no TLS and no authentication, so whoever can connect to a node can read and change
//! all of its data. Nodes listen on loopback unless the cluster file says otherwise.

mod cluster;
mod directory;
mod error;
mod executable;
mod format;
mod input;
mod log;
mod node;
mod record;
mod replace;
mod settings;
mod system;
mod up;

pub use error::Error;
pub use executable::Executable;
pub use input::read_stdin;
pub use replace::Replace;
pub use system::{Manifest, System};
