//! Splits the text of an unknown protocol into words, so that the client can tell what adjoins a value in a reply.
//!
//! In `val=v0000001end`, the word after the value is `end`, and the word before it is empty, since `=` is a delimiter.

/// The punctuation with which protocols set a value off, apart from white space.
const DELIMITERS: &str = r#""'`,;:=()[]{}<>|\/+-*&$."#;

pub(super) fn is_delimiter(c: char) -> bool {
    c.is_ascii_whitespace() || DELIMITERS.contains(c)
}

/// Returns the part of a text after its last delimiter. Escapes such as `\n`, `\x22` and `%22` are delimiters too.
pub(super) fn word_at_end(text: &str) -> &str {
    let word = text.rsplit(is_delimiter).next().unwrap_or_default();
    let has_backslash = text[..text.len() - word.len()].ends_with('\\');
    // The backslash is itself a delimiter, so the escape `\x22` has left `x22` in `word`. A percent sign is not one.
    let is_escape = match word.as_bytes() {
        [b'n' | b'r' | b't'] => has_backslash,
        [b'u', digits @ ..] => has_backslash && is_hex(digits, 4),
        [b'x', digits @ ..] if has_backslash => is_hex(digits, 2),
        bytes => bytes.last_chunk::<3>().is_some_and(is_percent_escape),
    };
    if is_escape { "" } else { word }
}

/// Returns the part of a text before its first delimiter. An escape such as the `%22` of a URL is a delimiter too.
pub(super) fn word_at_start(text: &str) -> &str {
    let is_escape = text.as_bytes().first_chunk::<3>().is_some_and(is_percent_escape);
    if is_escape { "" } else { text.split(is_delimiter).next().unwrap_or_default() }
}

fn is_percent_escape([percent, digits @ ..]: &[u8; 3]) -> bool {
    *percent == b'%' && is_hex(digits, 2)
}

fn is_hex(digits: &[u8], len: usize) -> bool {
    digits.len() == len && digits.iter().all(u8::is_ascii_hexdigit)
}

/// The words of a template. The letter of an escape such as `\d` is not a part of them.
pub(super) fn words_of(template: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (index, mut piece) in template.split('\\').enumerate() {
        let follows_backslash = index > 0;
        if follows_backslash {
            piece = piece.strip_prefix(|c: char| c.is_ascii_alphabetic()).unwrap_or(piece);
        }
        words.extend(piece.split(|c| is_delimiter(c) || c == '^').map(str::to_owned));
    }
    words.retain(|word| !word.is_empty());
    words
}
