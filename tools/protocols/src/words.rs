//! The words of a message in any protocol.
//!
//! A message is split into *tokens* at punctuation. A token that may differ between executions, such as a number or a
//! random name, is a *value*. The other tokens are *words*.

/// A longer word is taken for a random name.
const MAX_WORD: usize = 24;

/// The most tokens in a [`shape`].
const SHAPE_TOKENS: usize = 24;

/// The length of the header of a message of PostgreSQL or MySQL, including the byte for its type.
const HEADER_BYTES: usize = 5;

/// Whether `part` occurs in `bytes`.
pub fn contains(bytes: &[u8], part: &[u8]) -> bool {
    part.is_empty() || bytes.windows(part.len()).any(|window| window == part)
}

fn is_word(token: &str) -> bool {
    token.len() > 1 && !is_value(token)
}

pub(crate) fn is_value(word: &str) -> bool {
    word.contains(|c: char| c.is_ascii_digit()) || word.split(['_', '-']).any(|part| part.len() > MAX_WORD)
}

fn tokens(bytes: &[u8]) -> impl Iterator<Item = &str> {
    // The header of PostgreSQL or MySQL may end in a byte that is a letter.
    let has_header = bytes.get(..HEADER_BYTES).is_some_and(|header| header.contains(&0));
    let body = if has_header { &bytes[HEADER_BYTES..] } else { bytes };
    body.split(|byte| !byte.is_ascii_alphanumeric() && !b"_-".contains(byte))
        .filter_map(|word| str::from_utf8(word).ok())
}

/// The words of a message, without its values.
pub(crate) fn words(bytes: &[u8]) -> impl Iterator<Item = &str> {
    tokens(bytes).filter(|token| is_word(token))
}

/// Returns a text that is equal for messages which differ only in their values. A zero is kept, since it distinguishes
/// an idle poll from one that has found work.
pub(crate) fn shape(bytes: &[u8]) -> String {
    let kept = tokens(bytes).filter(|token| *token == "0" || is_word(token));
    Vec::from_iter(kept.take(SHAPE_TOKENS)).join(" ")
}

pub(crate) fn begins_with(request: &[u8], commands: &[&str]) -> bool {
    words(request).next().is_some_and(|first| commands.iter().any(|command| first.eq_ignore_ascii_case(command)))
}
