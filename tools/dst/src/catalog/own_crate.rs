//! The user's crate with a native system, as `dst new system` writes it. Only its own `dst` has that system.

use std::{env, fs};

/// The name of the crate that contains the working directory, if that crate depends on `seedbed`.
pub(crate) fn name() -> Option<String> {
    let here = env::current_dir().ok()?;
    let text = here.ancestors().find_map(|directory| fs::read_to_string(directory.join("Cargo.toml")).ok())?;
    let manifest: toml::Table = text.parse().ok()?;
    manifest.get("dependencies")?.get("seedbed")?;
    Some(manifest.get("package")?.get("name")?.as_str()?.to_owned())
}
