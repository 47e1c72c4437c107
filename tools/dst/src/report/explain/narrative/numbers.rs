//! Shortens long numbers to the digits that a reader needs to compare them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex_lite::{Captures, Regex};

/// The number of last digits that suffice to tell hashes and random identifiers apart.
const KEPT_DIGITS: usize = 5;
/// Numbers that agree in this many first digits are not random. For times in nanoseconds, that is about a day.
const SERIES_DIGITS: usize = 5;

static LONG_NUMBER: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\b[0-9a-f]{14,}\b").expect("the pattern is valid"));

/// The long numbers of a narrative, by their first digits.
///
/// Numbers with the same first digits form a *series*, as timestamps do. Their order matters, so they lose only the
/// digits that all of them share.
#[derive(Default)]
pub(super) struct LongNumbers<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> LongNumbers<'a> {
    pub(super) fn in_texts(texts: impl IntoIterator<Item = &'a str>) -> LongNumbers<'a> {
        let mut numbers = LongNumbers::default();
        for number in texts.into_iter().flat_map(|text| LONG_NUMBER.find_iter(text)).map(|found| found.as_str()) {
            numbers.0.entry(&number[..SERIES_DIGITS]).or_default().insert(number);
        }
        numbers
    }

    pub(super) fn shorten(&self, text: &str) -> String {
        LONG_NUMBER.replace_all(text, |found: &Captures<'_>| format!("…{}", self.last_digits(&found[0]))).into_owned()
    }

    fn last_digits<'n>(&self, number: &'n str) -> &'n str {
        let series = self.0.get(&number[..SERIES_DIGITS]).into_iter().flatten();
        let shared = series.map(|other| number.bytes().zip(other.bytes()).take_while(|(one, two)| one == two).count());
        &number[shared.fold(number.len() - KEPT_DIGITS, usize::min)..]
    }
}

#[cfg(test)]
mod tests {
    use super::LongNumbers;

    #[test]
    fn timestamps_keep_their_order_and_hashes_their_last_digits() {
        let text = "1767225600123466534 < 1767225600987640528, hash 9f3a77c01b2e4d55, count 1234567";
        assert_eq!(LongNumbers::in_texts([text]).shorten(text), "…123466534 < …987640528, hash …e4d55, count 1234567");
    }
}
