//! The version of a stored file's format, which is the value of its key `format`.

use std::path::Path;

use super::Error;

/// Removes the key `format` from the contents of a file, and returns the version. A file without the key has version 1.
///
/// Call this before looking at any other key, since an unknown version may have given them other meanings.
pub(super) fn take(contents: &mut toml::Table, path: &Path, newest: u32) -> Result<u32, Error> {
    let Some(found) = contents.remove("format") else { return Ok(1) };
    (1..=newest).find(|known| found.as_integer() == Some(i64::from(*known))).ok_or_else(|| {
        let known = if newest == 1 { "1".to_owned() } else { format!("1 to {newest}") };
        let problem = format!("{}: expected the format {known}, found `format = {found}`", path.display());
        Error::bad_input(problem, "use the version of Seedbed that wrote the file, or a later one")
    })
}
