//! The text of a file that a user has written for Seedbed, however the editor has saved it.
//!
//! A file that a simulated program reads never passes through [`decode`], because the program must see its bytes.

use std::io;

/// The first place in a file that is not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid {encoding} at column {column}; save the file as UTF-8")]
pub struct NotText {
    /// The line, from 1.
    pub line: usize,
    /// The column in characters, from 1.
    pub column: usize,
    /// The encoding in which the file was read.
    pub encoding: &'static str,
}

impl NotText {
    fn after(valid: &str, encoding: &'static str) -> NotText {
        let line = valid.matches('\n').count() + 1;
        let column = valid.chars().rev().take_while(|c| *c != '\n').count() + 1;
        NotText { line, column, encoding }
    }
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. The text has no such mark, and LF in place of each CRLF.
///
/// # Errors
///
/// If the bytes are in another encoding, or are damaged.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        return Err(NotText::after(valid, encoding.name()));
    }
    Ok(text.replace("\r\n", "\n"))
}

/// The text that has exactly these bytes, for a file that a scenario hands to a program.
///
/// # Errors
///
/// If the bytes are not UTF-8.
pub fn verbatim(bytes: &[u8]) -> Result<String, NotText> {
    let valid = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    if valid.len() == bytes.len() { Ok(valid.to_owned()) } else { Err(NotText::after(valid, "UTF-8")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_to_save_a_file_gives_the_same_text() {
        let clean = "a = 'é'\nb = '😀'\n";
        let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
        let little_endian = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
        let big_endian = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_be_bytes));
        for bytes in [clean.as_bytes(), windows.as_bytes(), &little_endian, &big_endian] {
            assert_eq!(decode(bytes).unwrap(), clean);
        }
        assert_eq!(verbatim(windows.as_bytes()).unwrap(), windows);
    }

    #[test]
    fn an_error_has_the_place_of_the_first_wrong_byte() {
        let latin_1 = b"a\r\n# caf\xe9\n\xe9";
        assert_eq!(decode(latin_1), Err(NotText { line: 2, column: 6, encoding: "UTF-8" }));
        assert_eq!(verbatim(latin_1), decode(latin_1));
        assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(NotText { line: 2, column: 1, encoding: "UTF-16LE" }));
    }
}
