//! The simulator's tests, in one program: linking is what takes the time.
//!
//! | module | what |
//! |---|---|
//! | [`kernel`], [`edges`], [`time`], [`sync`] | tasks, nodes, clocks, and what tasks share |
//! | [`net`], [`rpc`], [`tcp`] | datagrams, calls and streams |
//! | [`fs`] | files, their faults, and what a crash leaves |
//! | [`programs`] | unmodified executables: `sim/testing/programs` has their sources |
//! | [`scenario`] | rules, faults and plans; and that no run passes for the wrong reason |
//! | [`metrics`], [`windows`] | what a run measures, its bounds, and open-loop workloads |
//! | [`mutations`] | mutations of the simulated environment |
//! | [`layers`] | the imports between the directories of the crate |

#![allow(clippy::disallowed_methods, reason = "std's clocks, threads and files are what some of the tests are about")]

mod boundary;
mod causes;
mod edges;
mod exposed;
mod fs;
mod kernel;
mod layers;
mod metrics;
mod mutations;
mod net;
mod programs;
mod rpc;
mod scenario;
mod sync;
mod tcp;
mod time;
mod vendor;
mod windows;
