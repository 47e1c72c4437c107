//! The versions of stored JSON files. Each has its version in the field `format`, and a file without one has version 1.

use std::path::Path;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::exit::BadInput;

/// The contents of a file, as they are written.
#[derive(Serialize)]
pub(crate) struct Versioned<'a, T> {
    pub format: u32,
    #[serde(flatten)]
    pub contents: &'a T,
}

/// Checks that the text of a file has a version from 1 to `latest`. Damage is left to the reader of its contents.
///
/// # Errors
///
/// [`BadInput`] if it has another version.
pub(crate) fn check_json(json: &[u8], latest: u32, file: &Path) -> Result<()> {
    #[derive(Deserialize)]
    struct Head {
        format: Value,
    }
    match serde_json::from_slice::<Head>(json) {
        Ok(Head { format }) => check(&format.to_string(), latest, file),
        Err(_) => Ok(()),
    }
}

/// Checks the version that a file states.
///
/// # Errors
///
/// [`BadInput`] unless it is a number from 1 to `latest`.
pub(crate) fn check(found: &str, latest: u32, file: &Path) -> Result<()> {
    if found.parse().is_ok_and(|number: u32| (1..=latest).contains(&number)) {
        return Ok(());
    }
    let title = format!("expected format 1 to {latest} in `{}`, found format {found}", file.display());
    Err(BadInput::error(title, "open it with the version of Seedbed that wrote it, or a later one"))
}
