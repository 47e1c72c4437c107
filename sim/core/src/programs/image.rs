//! How a container image appears among the [`Executables`](super::Executables).
//!
//! That table maps names to paths of the host. An image has an entry in one of two forms:
//!
//! | kind of image | name | path | its files |
//! |---|---|---|---|
//! | a plain root directory | `image SOURCE` | `DIRECTORY` | `DIRECTORY` |
//! | unpacked | `image SOURCE` | its configuration, `DIRECTORY/sha256-DIGEST.json` | `DIRECTORY/rootfs` |

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// The start of an image's name among the executables. It keeps the image `nginx` apart from the command `nginx`.
const PREFIX: &str = "image ";

/// The name of the directory with the files of an unpacked image.
pub const ROOT: &str = "rootfs";

/// What an entry of the executables stands for. Tables, saved runs and messages have the text that `Display` writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExecutableName<'a> {
    /// An installed command, or a program that is built.
    Program(&'a str),
    /// A container image, with the reference or the path by which its scenario names it.
    Image(&'a str),
}

impl<'a> ExecutableName<'a> {
    /// Reads the text of a name.
    pub fn parse(text: &'a str) -> ExecutableName<'a> {
        match text.strip_prefix(PREFIX) {
            Some(source) => ExecutableName::Image(source),
            None => ExecutableName::Program(text),
        }
    }
}

impl fmt::Display for ExecutableName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExecutableName::Program(name) => f.write_str(name),
            ExecutableName::Image(source) => write!(f, "{PREFIX}{source}"),
        }
    }
}

/// Returns the digest of an image, given its path among the executables. A plain root directory has none.
pub fn digest_of(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?;
    let digest = name.strip_prefix("sha256-")?.strip_suffix(".json")?;
    Some(format!("sha256:{digest}"))
}

/// Returns an image as its scenario names it, given its name among the executables. Any other name gives `None`.
pub fn image_named(name: &str) -> Option<&str> {
    match ExecutableName::parse(name) {
        ExecutableName::Image(source) => Some(source),
        ExecutableName::Program(_) => None,
    }
}

/// Returns the root directory of an image, given its path among the executables.
pub fn root_of_image(path: &Path) -> PathBuf {
    if digest_of(path).is_some() { path.with_file_name(ROOT) } else { path.to_owned() }
}

/// Returns the digest of each image among these names and paths of executables. It is the digest of the configuration,
/// which covers the layers and does not depend on their compression. The specification calls it the *ImageID*.
pub fn image_digests<'a>(executables: impl Iterator<Item = (&'a String, &'a PathBuf)>) -> BTreeMap<String, String> {
    let mut digests = BTreeMap::new();
    for (name, path) in executables {
        if let Some(image) = image_named(name)
            && let Some(digest) = digest_of(path)
        {
            digests.insert(image.to_owned(), digest);
        }
    }
    digests
}
