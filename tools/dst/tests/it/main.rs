//! The commands over small systems. One test program, because linking takes the time. The tests with the real systems
//! are in `tools/dev`.
//!
//! | module | what |
//! |---|---|
//! | [`dst`] | each command, called as a function |
//! | [`browser`] | a headless Chromium, for pages |
//! | [`layers`] | the imports of the source |
//! | [`workers`] | sweeps in processes, over a system that misbehaves |

#![allow(clippy::disallowed_methods, reason = "the tests start processes, and read and write the host's own files")]

mod browser;
mod dst;
mod layers;
mod workers;
