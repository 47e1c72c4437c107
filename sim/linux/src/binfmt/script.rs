//! Parses the `#!` line of a script, as Linux's `fs/binfmt_script.c` does.

/// How many bytes of a file Linux reads to determine its format (`BINPRM_BUF_SIZE`).
const HEAD: usize = 256;

/// The longest chain of scripts, each the interpreter of the previous one, that Linux executes.
pub(crate) const MAX_SCRIPTS: usize = 5;

/// Returns the path of a script's interpreter, followed by its argument if it has one. Returns `None` if the bytes do
/// not begin with a `#!` line that names an interpreter.
pub(crate) fn interpreter(bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    // Linux uses the last byte of its buffer for a terminating NUL.
    let head = bytes[..bytes.len().min(HEAD - 1)].strip_prefix(b"#!")?;
    let line = head.split(|byte| b"\n\0".contains(byte)).next()?;
    // Everything after the interpreter is a single argument, even if it contains blanks: see execve(2).
    Some(trim(line)?.splitn(2, is_blank).filter_map(trim).collect())
}

fn is_blank(byte: &u8) -> bool {
    b" \t".contains(byte)
}

/// Removes the blanks at both ends. Returns `None` if nothing is left.
fn trim(text: &[u8]) -> Option<Vec<u8>> {
    let first = text.iter().position(|byte| !is_blank(byte))?;
    let last = text.iter().rposition(|byte| !is_blank(byte))?;
    Some(text[first..=last].to_vec())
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
