//! The `dst` program with the systems of this repository. One test program, because linking takes the time.
//!
//! | module | what |
//! |---|---|
//! | [`binary`], [`compare`], [`corpus`], [`detection`], [`new`] | the commands |
//! | [`minimal`] | shrinking of the planted bugs |
//! | [`schema`] | the schema of scenarios, over all scenario files |
//! | [`examples`] | the commands in help texts, READMEs and docs |
//! | [`readme`] | the output that the README shows |

#![allow(clippy::disallowed_methods, reason = "the tests start processes, and read and write the machine's own files")]

mod binary;
mod compare;
mod corpus;
mod detection;
mod examples;
mod minimal;
mod new;
mod readme;
mod schema;

use std::path::Path;

/// The root of the repository.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}
