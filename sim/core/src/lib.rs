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
//! | 3 | `world`, `real` | the state of one run, which combines the layer below; its counterpart in a real process |
//! | 2 | `kernel`, `devices`, `observation` | plain values: executor; network and disks; events, probes and history |
//! | 1 | `trace`, `programs` | digest and recorder; the interface to the layer that runs programs |
//! | 0 | `base` | basic types |
//!
//! With `--cfg seedbed_real`, only `base`, `real` and a part of `api` are compiled, and there is no simulator.

#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu")),
    allow(dead_code, reason = "only the interposed functions of glibc refuse calls")
)]
#![cfg_attr(
    seedbed_real,
    allow(unused_imports, unreachable_pub, reason = "`base` has items that only the simulator uses")
)]

pub mod api;
pub mod base;
#[cfg(not(seedbed_real))]
pub mod boundary;
#[cfg(not(seedbed_real))]
pub mod check;
#[cfg(not(seedbed_real))]
pub mod devices;
#[cfg(not(seedbed_real))]
pub mod driver;
#[cfg(not(seedbed_real))]
pub mod fault;
#[cfg(not(seedbed_real))]
pub mod kernel;
#[cfg(not(seedbed_real))]
pub mod observation;
#[cfg(not(seedbed_real))]
pub mod programs;
#[cfg(seedbed_real)]
pub mod real;
#[cfg(not(seedbed_real))]
pub mod trace;
#[cfg(not(seedbed_real))]
pub mod world;

#[cfg(seedbed_real)]
use real::{kernel, world};

/// For the macros of this crate; not part of its interface.
#[doc(hidden)]
pub mod private {
    #[cfg(not(seedbed_real))]
    pub use linkme;
    pub use {serde, tokio};
}
