//! What a real directory holds.

use std::path::Path;
use std::{fs, io};

use crate::calls::runs;

/// All that is below `top`, in order. The paths of directories end with a slash.
pub fn paths(top: &Path) -> io::Result<Vec<String>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(top)? {
        let entry = entry?;
        let name = entry.file_name().display().to_string();
        if entry.file_type()?.is_dir() {
            all.extend(paths(&entry.path())?.iter().map(|below| format!("{name}/{below}")));
            all.push(name + "/");
        } else {
            all.push(name);
        }
    }
    all.sort();
    Ok(all)
}

/// Such as `a=A1000+_24 d/ d/b=`.
pub fn describe(top: &Path) -> io::Result<String> {
    let entry = |path: String| match path.ends_with('/') {
        true => Ok(path),
        false => Ok(format!("{path}={}", runs(&fs::read(top.join(&path))?))),
    };
    Ok(paths(top)?.into_iter().map(entry).collect::<io::Result<Vec<_>>>()?.join(" "))
}
