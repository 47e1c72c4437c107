//! The path and the text of a scenario file.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::error::Diagnostic;

/// The maximum size of a scenario. Even a frozen run with thousands of faults stays far below it.
const MAX_MIB: u64 = 16;

/// The path and the text of a scenario file. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    path: Arc<str>,
    text: Arc<str>,
}

impl Source {
    /// Creates a source with this path and text, without reading from disk.
    pub fn new(path: &str, text: &str) -> Source {
        Source { path: path.into(), text: text.into() }
    }

    /// Reads a scenario file. An unreadable file gives an empty text and a diagnostic.
    pub(super) fn read(path: &Path) -> (Source, Vec<Diagnostic>) {
        let name = path.display().to_string();
        match read_text(path) {
            Ok(text) => (Source::new(&name, &text), Vec::new()),
            Err(error) => {
                let problem = Diagnostic::error(format!("cannot read the scenario: {error}"))
                    .help("give the path of a scenario file; `cargo dst list scenarios` lists them");
                (Source::new(&name, ""), vec![problem])
            }
        }
    }

    /// The path of the file, as shown in errors.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The text of the file.
    pub fn text(&self) -> &str {
        &self.text
    }
}

/// Reads at most [`MAX_MIB`], since the path may be that of a disk image or of a device without an end.
fn read_text(path: &Path) -> io::Result<String> {
    let (limit, mut bytes) = (MAX_MIB << 20, Vec::new());
    if File::open(path)?.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(format!("expected at most {MAX_MIB} MiB, found more")));
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}
