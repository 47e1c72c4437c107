//! The built-in systems, whose nodes run unmodified executables.
//!
//! This crate is the part of `seedbed-programs` that runs inside a simulation. It is a crate of its own because it is
//! optimised, and must not touch the host. Each kind of test has a directory of the same name in both.
//!
//! A directory imports only from lower layers.
//!
//! | layer | directory | contents |
//! |---|---|---|
//! | 0 | `codecs`, `image`, `violations` | decoders for HTTP/2 and gRPC; container images; the failures that checks report |
//! | 0 | `environment` | variables and files of variables, with the syntax of Docker Compose |
//! | 1 | `servers` | servers, the keys that describe them, and the built-in client |
//! | 2 | `applications` | an application under its own test suite: fault points, effects and races |
//! | 2 | `maelstrom` | the system `maelstrom`: a node that was written for Jepsen's Maelstrom |
//! | 2 | `test` | the system `test`: an existing test, a test command or a cluster test |
//! | 3 | `programs` | the system `programs`, which runs both servers and applications |
//! | 4 | `plugin` | the systems and the loader, as the commands see them |
//!
//! The crate is empty on hosts other than x86-64 Linux with glibc.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

mod applications;
mod codecs;
pub mod environment;
mod image;
mod maelstrom;
mod plugin;
mod programs;
mod servers;
pub mod test;
mod violations;

pub use codecs::Libraries;
pub use plugin::Plugin;
pub use seedbed_linux::program;
