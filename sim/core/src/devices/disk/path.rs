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

/// Checks a whole path, or the target of a symbolic link.
pub(super) fn check(path: &str) -> io::Result<()> {
    if path.len() > MAX_PATH_LEN {
        return Err(error::name_too_long());
    }
    if path.contains('\0') { Err(error::invalid()) } else { Ok(()) }
}

/// The components of a path, without empty ones and `.`. They are short, so a loop is faster than `str::split`.
pub(super) fn parts(mut path: &str) -> impl Iterator<Item = &str> {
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

pub(crate) fn check_name(name: &str) -> io::Result<()> {
    if name.len() > MAX_NAME_LEN { Err(error::name_too_long()) } else { Ok(()) }
}

/// The normalized path, as in a crash image.
pub(crate) fn normal(path: &str) -> String {
    parts(path).collect::<Vec<_>>().join("/")
}

/// The path without its last component.
pub(crate) fn parent(path: &str) -> Option<&str> {
    let path = path.trim_end_matches('/');
    if path.is_empty() { None } else { Some(path.rfind('/').map_or("", |at| &path[..at])) }
}
