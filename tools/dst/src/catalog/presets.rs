//! The presets: complete scenarios for well-known servers, which are embedded with the files that they include.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use anyhow::Result;
use include_dir::{Dir, include_dir};
use seedbed::Scenario;
use seedbed::scenario::{Draft, Presets, Source};

use crate::base::exit::BadScenarios;

/// Returns the presets of `dst`, for [`Draft::load`](seedbed::scenario::Draft::load).
#[doc(hidden)]
pub fn presets() -> &'static Presets {
    static DIRECTORY: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/presets");
    static PRESETS: LazyLock<Presets> = LazyLock::new(|| {
        let mut presets = Presets::default();
        add_files(&mut presets, &DIRECTORY);
        presets
    });
    &PRESETS
}

/// Adds the text files in and below a directory.
fn add_files(presets: &mut Presets, directory: &'static Dir<'_>) {
    for file in directory.files() {
        if let Some(text) = file.contents_utf8() {
            presets.0.insert(file.path(), text);
        }
    }
    for subdirectory in directory.dirs() {
        add_files(presets, subdirectory);
    }
}

/// A scenario that only extends a preset.
pub fn load(name: &str) -> Result<Scenario> {
    Ok(Scenario::of(&compose(&format!("extends = {}", toml::Value::from(name)))).map_err(BadScenarios::from)?)
}

/// The draft of a scenario that may extend a preset.
pub fn compose(text: &str) -> Draft {
    Draft::compose(Source::new("scenario", text), Path::new(""), presets())
}

/// The relative path and the text of a preset, and of each file that it names.
pub(crate) fn files(name: &str) -> Result<Vec<(PathBuf, Vec<u8>)>> {
    let scenario = load(name)?;
    let mut files = Vec::new();
    for source in scenario.draft().source().files() {
        if let Ok(path) = Path::new(source.path()).strip_prefix(Presets::DIRECTORY) {
            files.push((path.to_owned(), source.text().as_bytes().to_vec()));
        }
    }
    Ok(files)
}
