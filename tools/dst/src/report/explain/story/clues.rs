//! The *clues* of a failed assertion are those of its words that also occur in calls, such as the name of a record.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use check::sort;

use super::calls::Call;
use crate::base::text;

/// Words with their weights, the heaviest first. A word is heavy if it is long, and occurs in few calls.
pub(super) struct Clues(Vec<(String, usize)>);

impl Clues {
    /// Finds the clues in an assertion of the execution of the tests that has begun at the event `since`. The calls
    /// before the event `usual_until` have met no fault.
    pub(super) fn of(assertion: &str, calls: &[Call], since: usize, usual_until: usize) -> Clues {
        // The number of a source line is no value.
        let is_place = |word: &str| word.split_once(':').is_some_and(|(file, line)| is_file(file) && !line.is_empty());
        let words = assertion.split_whitespace().filter(|word| !is_place(word));
        let words = words.flat_map(|word| word.split(|c: char| !c.is_alphanumeric() && !"-_.@".contains(c)));
        let words = BTreeSet::from_iter(words.map(|word| word.trim_matches(['.', '-'])).filter(|it| !it.is_empty()));
        let mut clues = Vec::from_iter(words.into_iter().filter_map(|word| {
            let with_word = calls.iter().filter(|call| call.texts().iter().any(|text| find(text, word).is_some()));
            let ends = Vec::from_iter(with_word.map(Call::end));
            // A word without digits is taken for prose, unless it is new in the calls of the failing execution.
            let is_clue = (*ends.last()? >= since && ends[0] >= usual_until) || word.contains(char::is_numeric);
            is_clue.then(|| (word.to_owned(), word.len().min(12) * (2 * calls.len() / ends.len()).ilog2() as usize))
        }));
        sort::by_key(&mut clues, |(_, weight)| Reverse(*weight));
        Clues(clues)
    }

    /// The clues that are nearly as heavy as the heaviest.
    pub(super) fn strong(&self) -> Clues {
        Clues(self.0.iter().filter(|(_, weight)| 3 * weight >= 2 * self.0[0].1).cloned().collect())
    }

    /// The clues that have a digit.
    pub(super) fn values(&self) -> Clues {
        Clues(self.0.iter().filter(|(word, _)| word.contains(char::is_numeric)).cloned().collect())
    }

    /// The total weight of the clues that occur in any of the texts.
    pub(super) fn weight(&self, texts: &[&str]) -> usize {
        self.0.iter().filter(|(word, _)| texts.iter().any(|text| find(text, word).is_some())).map(|it| it.1).sum()
    }

    /// Shortens a text to about `room` bytes: its beginning, and the surroundings of its heaviest clue.
    pub(super) fn excerpt(&self, text: &str, room: usize) -> String {
        let at = self.0.iter().find_map(|(word, _)| find(text, word));
        let Some(at) = at.filter(|at| text.len() > room && *at > room / 2) else { return text::clipped(room, text) };
        let from = text.floor_char_boundary((at - room / 8).min(text.len() - room * 7 / 8));
        text::clipped(room / 8, text) + &text::clipped(room * 7 / 8, &text[from..])
    }
}

/// Whether a word ends in an extension such as `.go` or `.java`. Most private domains, such as `.local`, are longer.
fn is_file(word: &str) -> bool {
    word.rsplit_once('.')
        .is_some_and(|(_, extension)| extension.len() <= 4 && extension.chars().all(char::is_alphabetic))
}

/// The position of a word that is not part of a longer one. A binary protocol may put a letter right beside a value, so
/// only a digit continues a long word.
fn find(text: &str, word: &str) -> Option<usize> {
    let continues = |beyond: &mut dyn Iterator<Item = char>| match beyond.next() {
        Some(c) if word.len() >= 10 => c.is_numeric(),
        // A full stop may just end a sentence.
        Some('.') => beyond.next().is_some_and(char::is_alphanumeric),
        next => next.is_some_and(|c| c.is_alphanumeric() || c == '-'),
    };
    let mut positions = text.match_indices(word).map(|(at, _)| at);
    positions.find(|at| !continues(&mut text[..*at].chars().rev()) && !continues(&mut text[at + word.len()..].chars()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_at_the_end_of_a_sentence_but_not_inside_another() {
        assert_eq!(
            ["order 47.", "47.5", "1.47", "-47", "a47"].map(|text| find(text, "47")),
            [Some(6), None, None, None, None]
        );
    }
}
