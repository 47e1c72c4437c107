//! Builds executables and tests on the host. Call these functions outside a run.

mod cargo;
mod cargo_json;
mod go;
mod go_helpers;
mod profile;
mod test_target;
mod tool;

pub use cargo::{BuildOptions, build_binary};
pub use go::{GoCommand, GoPackage, scratch_directory};
use seedbed_core::programs::ExecutableError;
pub use test_target::TestTarget;
