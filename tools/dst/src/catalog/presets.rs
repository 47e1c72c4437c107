//! The presets: complete scenarios for well-known servers, which are embedded with the files that they include.

use std::sync::LazyLock;

use include_dir::{Dir, include_dir};
use seedbed::scenario::Presets;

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
