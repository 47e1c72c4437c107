//! Paths: `/`-separated components below the root of a disk.

use std::io;
use std::path::Path;

use super::error;

/// `PATH_MAX` without its NUL, and `NAME_MAX`, as on Linux.
const MAX_PATH_LEN: usize = 4095;
const MAX_NAME_LEN: usize = 255;

/// The path as text.
pub(crate) fn text<P: AsRef<Path>>(path: &P) -> io::Result<&str> {
    path.as_ref().to_str().ok_or_else(error::invalid)
}

/// The components, without empty ones and `.`.
pub(crate) fn parts(path: &str) -> io::Result<impl Iterator<Item = &str>> {
    if path.len() > MAX_PATH_LEN {
        return Err(error::name_too_long());
    }
    // `..` is not supported: a disk has no links, so no path needs it.
    let is_suspect = path.bytes().fold(false, |any, byte| any | (byte == 0) | (byte == b'.'));
    if is_suspect && split(path).any(|part| part == ".." || part.contains('\0')) {
        return Err(error::invalid());
    }
    Ok(split(path))
}

/// The components of a path, without `.`. They are short, so a loop is faster than `str::split`.
fn split(mut path: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        while !path.is_empty() {
            let (part, rest) = path.split_at(path.bytes().position(|byte| byte == b'/').unwrap_or(path.len()));
            path = rest.strip_prefix('/').unwrap_or(rest);
            if !matches!(part, "" | ".") {
                return Some(part);
            }
        }
        None
    })
}

/// Whether the path can only name a directory.
pub(crate) fn names_dir(path: &str) -> bool {
    path.ends_with('/')
}

pub(crate) fn check_name(name: &str) -> io::Result<()> {
    if name.len() > MAX_NAME_LEN { Err(error::name_too_long()) } else { Ok(()) }
}

/// The normalized path, as in a crash image.
pub(crate) fn normal(path: &str) -> String {
    split(path).collect::<Vec<_>>().join("/")
}

/// The path without its last component.
pub(crate) fn parent(path: &str) -> Option<&str> {
    let path = path.trim_end_matches('/');
    if path.is_empty() { None } else { Some(path.rfind('/').map_or("", |at| &path[..at])) }
}
