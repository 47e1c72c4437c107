//! Unmodified programs as nodes.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod cargo;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod command;
mod executable;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use command::{Child, Program};
pub use executable::{Executable, ExecutableError, Executables};
