//! The line `#!` of a script, as Linux's `fs/binfmt_script.c` reads it.

/// Linux reads no more of a file to find its format.
const HEAD: usize = 256;

/// Linux follows no longer chain of scripts.
pub(crate) const MAX_SCRIPTS: usize = 5;

/// The interpreter of a script, and its argument if it has one. `None` if the bytes begin with no such line.
pub(super) fn interpreter(bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let is_blank = |byte: &u8| b" \t".contains(byte);
    let trim = |text: &[u8]| {
        let (first, last) = (text.iter().position(|it| !is_blank(it))?, text.iter().rposition(|it| !is_blank(it))?);
        Some(text[first..=last].to_vec())
    };
    let head = bytes[..bytes.len().min(HEAD - 1)].strip_prefix(b"#!")?;
    let line = trim(head.split(|byte| b"\n\0".contains(byte)).next()?)?;
    Some(line.splitn(2, is_blank).filter_map(trim).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_that_follows_the_interpreter_is_one_argument() {
        assert_eq!(interpreter(b"#! /bin/sh \t-e  -u \necho").unwrap(), [&b"/bin/sh"[..], b"-e  -u"]);
        assert_eq!(interpreter(b"#!/bin/sh\r\n").unwrap(), [b"/bin/sh\r"]);
        assert_eq!(interpreter(b"#! \n/bin/sh"), None);
        assert_eq!(interpreter(b"echo"), None);
    }
}
