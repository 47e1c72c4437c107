//! Tests of the commands, with small systems. They form one test program, because linking is slow. The tests with the
//! example systems are in `tools/dev`.
//!
//! | module | contents |
//! |---|---|
//! | [`dst`] | each command, called as a function |
//! | [`browser`] | a headless Chromium, for pages |
//! | [`layers`] | the imports of the source |
//! | [`protocols`] | the decoding of calls |
//! | [`workers`] | sweeps in processes, over a system that misbehaves |

#![allow(clippy::disallowed_methods, reason = "the tests start processes, and read and write the host's own files")]

mod browser;
mod dst;
mod layers;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod protocols;
mod workers;
