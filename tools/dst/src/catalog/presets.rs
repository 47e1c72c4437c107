//! The presets: complete scenarios for well-known servers, which are embedded with the files that they include.

use std::sync::LazyLock;

use include_dir::{Dir, include_dir};
use seedbed::scenario::Presets;

/// Returns the presets of `dst`, for [`Draft::load`](seedbed::scenario::Draft::load).
pub fn presets() -> &'static Presets {
    static DIRECTORY: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/presets");
    static PRESETS: LazyLock<Presets> = LazyLock::new(|| {
        let mut presets = Presets::default();
        add_files(&mut presets, &DIRECTORY);
        presets
    });
    &PRESETS
}

fn add_files(presets: &mut Presets, directory: &'static Dir<'_>) {
    presets.0.extend(directory.files().filter_map(|file| Some((file.path(), file.contents_utf8()?))));
    directory.dirs().for_each(|inner| add_files(presets, inner));
}
