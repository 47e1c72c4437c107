//! Paths: `/`-separated components below the root of a disk.

use std::io;
use std::path::Path;

use super::os_error;

/// `PATH_MAX` without its NUL, and `NAME_MAX`, as on Linux.
const MAX_PATH_LEN: usize = 4095;
const MAX_NAME_LEN: usize = 255;

/// The first of 256 characters for private use, each of which stands for one byte in a name.
const ESCAPES: u32 = 0xF_FF00;

/// The byte that a character stands for, if it is an escape.
fn escaped(character: char) -> Option<u8> {
    u32::from(character).checked_sub(ESCAPES).and_then(|byte| u8::try_from(byte).ok())
}

/// A path of any bytes as text. A byte that is not valid UTF-8 becomes a character for private use, as in Cygwin. So do
/// the bytes of such a character, so different paths stay different.
pub fn path_from_bytes(bytes: &[u8]) -> String {
    let escape = |byte: u8| char::from_u32(ESCAPES + u32::from(byte)).expect("the range has no surrogate");
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match escaped(character) {
                Some(_) => text.extend(character.encode_utf8(&mut [0; 4]).bytes().map(escape)),
                None => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().copied().map(escape));
    }
    text
}

/// The inverse of [`path_from_bytes`].
pub fn path_to_bytes(path: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(path.len());
    for character in path.chars() {
        match escaped(character) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

/// Whether a path has more bytes than a limit. An escape counts as one.
fn exceeds(path: &str, limit: usize) -> bool {
    path.len() > limit && path_to_bytes(path).len() > limit
}

/// The path as text.
pub(crate) fn text<P: AsRef<Path>>(path: &P) -> io::Result<&str> {
    path.as_ref().to_str().ok_or_else(|| os_error(libc::EINVAL))
}

/// Checks a whole path, or the target of a symbolic link.
pub(super) fn check(path: &str) -> io::Result<()> {
    if exceeds(path, MAX_PATH_LEN) {
        return Err(os_error(libc::ENAMETOOLONG));
    }
    if path.contains('\0') { Err(os_error(libc::EINVAL)) } else { Ok(()) }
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
    if exceeds(name, MAX_NAME_LEN) { Err(os_error(libc::ENAMETOOLONG)) } else { Ok(()) }
}

/// The normalized path, as in a crash state.
pub(crate) fn normal(path: &str) -> String {
    parts(path).collect::<Vec<_>>().join("/")
}

/// Whether the `files` of a fault match a normal path. The pattern may leave out the leading slash.
pub(super) fn matches(files: &str, path: &str) -> bool {
    crate::base::glob_matches(files.trim_start_matches('/'), path)
}

/// The path without its last component.
pub(crate) fn parent(path: &str) -> Option<&str> {
    let path = path.trim_end_matches('/');
    if path.is_empty() { None } else { Some(path.rfind('/').map_or("", |at| &path[..at])) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn any_bytes_come_back(parts: Vec<(Vec<u8>, bool)>) {
            let escape = |is_added| if is_added { "\u{FFFE9}".as_bytes() } else { &[] };
            let bytes: Vec<u8> = parts.iter().flat_map(|(part, is_added)| [part, escape(*is_added)].concat()).collect();
            prop_assert_eq!(path_to_bytes(&path_from_bytes(&bytes)), bytes);
        }
    }
}
