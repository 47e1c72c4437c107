//! Tells a reply that means "there is no value" from one that has junk in place of a value.
//!
//! A *frame* is the text around the value in a reply. If a dequeue has returned `ITEM 7 v0000001 END`, the reply
//! `ITEM 8 junk END` has the same frame, and so claims to deliver `junk`. The reply `NO ITEMS END` makes no such claim.

use crate::servers::wire::unmatched::shape;

/// The words with which a protocol may say that there is no value.
const NO_VALUE: [&str; 4] = ["null", "nil", "none", "empty"];

/// The punctuation that may surround such a word, or stand for no value by itself.
const PUNCTUATION: &str = r#""'()[]{}<>-_"#;

/// What the replies of one run have shown about objects without a value.
#[derive(Default)]
pub(super) struct Absence {
    /// The [`shape`] of the first text without a value that a pattern has captured in its group `value`.
    usual_group: Option<String>,
    /// The pattern that accepted the first reply without a value.
    first_accepted_by: Option<AcceptedBy>,
    frame: Option<Frame>,
}

/// One of the patterns of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AcceptedBy {
    Ok,
    Empty,
}

/// The texts around a value, [without their numbers](mask_numbers).
struct Frame {
    before: String,
    after: String,
}

impl Absence {
    /// Whether a group `value` in which no name was found means that the key is absent. It does if it is a word such as
    /// `null`, if it has only punctuation, or if it resembles the first such group of the run, which is remembered.
    pub(super) fn is_usual_group(&mut self, group: &str) -> bool {
        let shape = shape(group);
        let usual_shape = self.usual_group.get_or_insert_with(|| shape.clone());
        *usual_shape == shape || means_nothing(group.trim_matches(|c: char| !c.is_alphanumeric()))
    }

    /// Notes a reply without a value, and returns the pattern that accepted the first one.
    pub(super) fn note_reply(&mut self, pattern: AcceptedBy) -> AcceptedBy {
        *self.first_accepted_by.get_or_insert(pattern)
    }

    pub(super) fn has_frame(&self) -> bool {
        self.frame.is_some()
    }

    pub(super) fn learn_frame(&mut self, before: &str, after: &str) {
        self.frame = Some(Frame { before: mask_numbers(before), after: mask_numbers(after) });
    }

    /// Whether a result in which no name was found has something else in the place of a value.
    pub(super) fn has_junk(&self, result: &str) -> bool {
        let Some(Frame { before, after }) = &self.frame else { return false };
        let result = mask_numbers(result);
        let Some(inside) = result.strip_prefix(before).and_then(|rest| rest.strip_suffix(after)) else { return false };
        !means_nothing(inside.trim_matches(|c: char| c.is_whitespace() || PUNCTUATION.contains(c)))
    }
}

fn means_nothing(word: &str) -> bool {
    word.is_empty() || NO_VALUE.iter().any(|known| word.eq_ignore_ascii_case(known))
}

/// Replaces each word that has a digit by `#`, since lengths, keys and ids differ between replies.
fn mask_numbers(text: &str) -> String {
    let mut masked = String::new();
    for piece in text.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        masked += if word.contains(|c: char| c.is_ascii_digit()) { "#" } else { word };
        masked += &piece[word.len()..];
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn junk_stands_in_the_place_of_a_value() {
        for (with_value, junk, harmless) in [
            ("@", "junk", "(nil)"),
            ("@", "???", "[]\n"),
            ("$8\r\n@\r\n", "$2\r\n17\r\n", "$-1\r\n"),
            ("ITEM 7 @ END", "ITEM 8 two words END", "NO ITEMS END"),
            (r#"{"id":"a1","items":["@"]}"#, r#"{"id":"2b","items":["x"]}"#, r#"{"id":"2b","items":[]}"#),
        ] {
            let (before, after) = with_value.split_once('@').unwrap();
            let mut absence = Absence::default();
            absence.learn_frame(before, after);
            assert!(absence.has_junk(junk), "{junk}");
            assert!(!absence.has_junk(harmless), "{harmless}");
        }
    }
}
