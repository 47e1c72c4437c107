//! The simulator: a world of nodes with virtual time, tasks, a network and disks, all driven by one seed.
//!
//! This crate is a part of `seedbed`, which re-exports its interface. The other public items are for the other parts,
//! and may change in any release.
//!
//! # Layers
//!
//! The directories of this crate are layers. A directory imports only from lower layers, and a test enforces that.
//!
//! | layer | directories | contents |
//! |---|---|---|
//! | 7 | `driver` | tests that drive a world by hand |
//! | 6 | `boundary` | the thread of a run, and the interposed functions of the C library |
//! | 5 | `check`, `fault` | oracles; faults |
//! | 4 | `api` | the modules that code on a node calls |
//! | 3 | `world` | combines the layer below into the state of one run |
//! | 2 | `kernel`, `devices`, `observation` | plain values: executor; network and disks; events, probes and history |
//! | 1 | `trace`, `programs` | digest and recorder; the interface to the layer that runs programs |
//! | 0 | `base` | basic types |

#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu")),
    allow(dead_code, reason = "only the interposed functions of glibc refuse calls")
)]

pub mod api;
pub mod base;
pub mod boundary;
pub mod check;
pub mod devices;
pub mod driver;
pub mod fault;
pub mod kernel;
pub mod observation;
pub mod programs;
pub mod trace;
pub mod world;

/// For the macros of this crate; not part of its interface.
#[doc(hidden)]
pub mod private {
    pub use {linkme, serde, tokio};
}
