//! Paths: `/`-separated names below the root of a disk.

use std::io;
use std::path::Path;

use super::error;

/// The limits of Linux.
const LONGEST_PATH: usize = 4095;
const LONGEST_NAME: usize = 255;

/// The path as text.
pub(crate) fn text<P: AsRef<Path>>(path: &P) -> io::Result<&str> {
    path.as_ref().to_str().ok_or_else(error::invalid)
}

/// The names on the way, without empty ones and dots.
pub(crate) fn parts(path: &str) -> io::Result<impl Iterator<Item = &str>> {
    if path.len() > LONGEST_PATH {
        return Err(error::name_too_long());
    }
    // `..` is not supported: a disk has no links, so no path needs it.
    let is_suspect = path.bytes().fold(false, |any, byte| any | (byte == 0) | (byte == b'.'));
    if is_suspect && split(path).any(|part| part == ".." || part.contains('\0')) {
        return Err(error::invalid());
    }
    Ok(split(path))
}

/// The names in a path, without `.`. Names are short, and `str::split` takes longer to set up a search than a loop
/// takes to end.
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
    if name.len() > LONGEST_NAME { Err(error::name_too_long()) } else { Ok(()) }
}

/// The path as an image spells it.
pub(crate) fn normal(path: &str) -> String {
    split(path).collect::<Vec<_>>().join("/")
}

/// The path without its last name.
pub(crate) fn parent(path: &str) -> Option<&str> {
    let path = path.trim_end_matches('/');
    if path.is_empty() { None } else { Some(path.rfind('/').map_or("", |at| &path[..at])) }
}
