//! The *clues* of a failed assertion are those of its words that also occur in calls, such as the name of a record.
//!
//! For example, `wrong balance of account-47` has the clue `account-47`, which leads to the requests for that account.
//! Each clue has a *weight*, which is high if the word is long and occurs in few calls.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use check::sort;

use super::calls::Call;
use crate::base::text;

/// Beyond this length, a longer word does not get a higher weight.
const MAX_WEIGHTED_LENGTH: usize = 12;
/// From this length on, a word is also found if letters adjoin it.
const LONG_WORD: usize = 10;
/// The length of the longest extension of a source file, as in `.java`. Private domains, such as `.local`, are longer.
const MAX_EXTENSION_LENGTH: usize = 4;

#[derive(Clone)]
struct Clue {
    word: String,
    weight: usize,
}

/// A list of clues, the heaviest first.
pub(super) struct Clues(Vec<Clue>);

impl Clues {
    /// Finds the clues in an assertion. The failing execution of the tests has begun at the event `execution_start`,
    /// and the calls before the event `usual_until` show the application's usual behaviour.
    pub(super) fn find(assertion: &str, calls: &[Call], execution_start: usize, usual_until: usize) -> Clues {
        let mut clues = Vec::new();
        for word in distinct_words(assertion) {
            let matching: Vec<&Call> = calls.iter().filter(|call| occurs_in_any(&call.texts(), word)).collect();
            let (Some(first), Some(last)) = (matching.first(), matching.last()) else { continue };

            // A word without digits, such as `balance`, is usually just a part of the message. It is a clue only if no
            // usual call has it and the failing execution does, as with the text of an error.
            let is_new = first.end() >= usual_until && last.end() >= execution_start;
            if is_new || word.contains(char::is_numeric) {
                // The rarity is the inverse document frequency: 1 for a word that occurs in every call, 2 for a word in
                // half of them, 3 for a quarter, and so on.
                let rarity = (2 * calls.len() / matching.len()).ilog2() as usize;
                clues.push(Clue { word: word.to_owned(), weight: word.len().min(MAX_WEIGHTED_LENGTH) * rarity });
            }
        }
        sort::by_key(&mut clues, |clue| Reverse(clue.weight));
        Clues(clues)
    }

    /// The clues that have at least two thirds of the weight of the heaviest.
    pub(super) fn strong(&self) -> Clues {
        let heaviest = self.0.first().map_or(0, |clue| clue.weight);
        Clues(self.0.iter().filter(|clue| 3 * clue.weight >= 2 * heaviest).cloned().collect())
    }

    /// The clues that contain a digit, and so are probably values.
    pub(super) fn with_digits(&self) -> Clues {
        Clues(self.0.iter().filter(|clue| clue.word.contains(char::is_numeric)).cloned().collect())
    }

    /// The total weight of the clues that occur in any of the texts.
    pub(super) fn weight(&self, texts: &[&str]) -> usize {
        self.0.iter().filter(|clue| occurs_in_any(texts, &clue.word)).map(|clue| clue.weight).sum()
    }

    /// Shortens a text to about `max_bytes`, so that its beginning and its heaviest clue remain visible.
    pub(super) fn excerpt(&self, text: &str, max_bytes: usize) -> String {
        let clue_position = self.0.iter().find_map(|clue| find_word(text, &clue.word)).unwrap_or(0);
        if text.len() <= max_bytes || clue_position <= max_bytes / 2 {
            return text::clipped(max_bytes, text);
        }

        // An eighth of the space shows the beginning. The rest is a window that starts a little before the clue.
        let margin = max_bytes / 8;
        let window = max_bytes * 7 / 8;
        let window_start = (clue_position - margin).min(text.len() - window);
        let window_start = text.floor_char_boundary(window_start);
        text::clipped(margin, text) + &text::clipped(window, &text[window_start..])
    }
}

/// Splits an assertion into words. Identifiers, decimal numbers and email addresses stay whole.
fn distinct_words(assertion: &str) -> BTreeSet<&str> {
    let mut words = BTreeSet::new();
    for token in assertion.split_whitespace().filter(|token| !is_source_location(token)) {
        for word in token.split(|c: char| !c.is_alphanumeric() && !"-_.@".contains(c)) {
            words.insert(word.trim_matches(['.', '-']));
        }
    }
    words.remove("");
    words
}

/// Whether a token looks like `orders_test.go:47`, whose line number must not be taken for a value.
fn is_source_location(token: &str) -> bool {
    let Some((file, line)) = token.split_once(':') else { return false };
    let Some((_, extension)) = file.rsplit_once('.') else { return false };
    !line.is_empty() && extension.len() <= MAX_EXTENSION_LENGTH && extension.chars().all(char::is_alphabetic)
}

fn occurs_in_any(texts: &[&str], word: &str) -> bool {
    texts.iter().any(|text| find_word(text, word).is_some())
}

/// The first position at which a word occurs in a text without being part of a longer word.
fn find_word(text: &str, word: &str) -> Option<usize> {
    for (position, _) in text.match_indices(word) {
        let before = text[..position].chars().rev();
        let after = text[position + word.len()..].chars();
        if !continues_word(word, before) && !continues_word(word, after) {
            return Some(position);
        }
    }
    None
}

/// Whether the characters on one side of a word, nearest first, make it part of a longer word.
fn continues_word(word: &str, mut neighbours: impl Iterator<Item = char>) -> bool {
    match neighbours.next() {
        None => false,
        // A binary protocol may put a letter right beside a value, so only a digit continues a long word.
        Some(c) if word.len() >= LONG_WORD => c.is_numeric(),
        // A full stop may just end a sentence.
        Some('.') => neighbours.next().is_some_and(char::is_alphanumeric),
        Some(c) => c.is_alphanumeric() || c == '-',
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_at_the_end_of_a_sentence_but_not_inside_another() {
        assert_eq!(
            ["order 47.", "47.5", "1.47", "-47", "a47"].map(|text| find_word(text, "47")),
            [Some(6), None, None, None, None]
        );
    }
}
