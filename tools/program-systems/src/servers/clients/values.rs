//! The values that the built-in client writes, and how it finds them in a reply.
//!
//! A value is a *name*, such as `v0000123`, followed by padding. The history has only the name. The client has no
//! parser for the server's protocol, so it verifies a reply from both sides: each value must be complete, and what
//! stands between the values must look like the protocol, as far as the templates and the smoke test have shown it.
//!
//! For example, if the smoke test has read `["v0000001","v0000002"]`, the *gaps* around the values consist of brackets,
//! quotes and commas. A later result `["v0000001x"]` is then reported as corrupt.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use check::jepsen::Value;
use check::padding;
use seedbed::rand;

use super::words::{is_delimiter, word_at_end, word_at_start, words_of};
use crate::servers::config::request::{Request, Requests};
use crate::servers::config::role::Role;
use crate::servers::wire::{Reply, is_unprintable, quoted};

/// The number of digits of a name. With its letter, a name has 8 bytes and a key has 4. Both are therefore valid
/// Base64.
pub(super) const DIGITS: usize = 7;

/// The length of a name.
const NAME_BYTES: usize = 1 + DIGITS;

/// The length of the longest value, unless the scenario sets it. A short value fits the buffers of any server.
const DEFAULT_BYTES: usize = 24;

/// The length of a value is a multiple of this, because Base64 comes in groups of four characters.
const LENGTH_UNIT: usize = 4;

/// The probability that a drawn length is the greatest one. The scenario has chosen that length, so it is favoured.
const GREATEST_CHANCE: f64 = 0.25;

/// How the length of a new value is chosen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Length {
    Drawn,
    Least,
    /// The greatest length, except that the first value of a run gets the least. The smoke test thus sees both.
    Greatest,
}

/// The values of one run, and what is known about the replies that carry them.
pub(super) struct ValueFormat {
    /// The lengths of new values, in bytes. Both ends are multiples of 4.
    bytes: RangeInclusive<usize>,
    /// The length of each value that has been handed out, by its name.
    lengths: BTreeMap<String, usize>,
    /// The words that occur in the templates. Only these may adjoin a value without a delimiter.
    words: BTreeSet<String>,
    /// Whether the smoke test has had a result with values and only printable characters. Otherwise the protocol is
    /// binary, and any byte may stand beside a value.
    is_text: bool,
    /// The delimiters of those results of the smoke test that had nothing but values and delimiters, if there were any.
    separators: Option<BTreeSet<char>>,
    /// Whether the smoke test has had a result with one value twice.
    has_repeats: bool,
}

impl ValueFormat {
    /// The format for the role `client`. The lengths of the values vary, unless a request may depend on one length.
    pub(super) fn for_client(client: &Role) -> ValueFormat {
        let requests = || client.operations.all().flat_map(Requests::iter);
        let configured = client.value_bytes.map(|bytes| bytes / LENGTH_UNIT * LENGTH_UNIT);

        // A template such as `$8\r\n{value}` works only if all values have the length that it states.
        let fixed = configured.unwrap_or(NAME_BYTES);
        let needs_fixed_length = requests().any(|request| request.may_state_length(fixed));
        let bytes = if needs_fixed_length { fixed..=fixed } else { NAME_BYTES..=configured.unwrap_or(DEFAULT_BYTES) };
        ValueFormat::new(bytes, requests().flat_map(Request::sources))
    }

    /// The format for values of these lengths. `templates` are the texts of the requests and of their patterns.
    fn new<'t>(bytes: RangeInclusive<usize>, templates: impl Iterator<Item = &'t str>) -> Self {
        let words = templates.flat_map(words_of).collect();
        ValueFormat { bytes, lengths: BTreeMap::new(), words, is_text: false, separators: None, has_repeats: false }
    }

    /// Gives the values from now on the lengths that this role `client` asks for.
    pub(super) fn adopt_lengths(&mut self, client: &Role) {
        self.bytes = ValueFormat::for_client(client).bytes;
    }

    /// The most bytes that a value can have.
    pub(super) fn longest(&self) -> usize {
        *self.bytes.end()
    }

    /// Whether values of different lengths have been handed out.
    pub(super) fn has_varied(&self) -> bool {
        self.lengths.values().min() != self.lengths.values().max()
    }

    /// Gives a new value its length, and returns its name.
    pub(super) fn issue(&mut self, number: u64, length: Length) -> String {
        let least = *self.bytes.start();
        let most = *self.bytes.end();
        let len = match length {
            Length::Least => least,
            Length::Greatest if self.lengths.is_empty() => least,
            Length::Greatest => most,
            Length::Drawn => draw_length(least, most),
        };
        let name = format!("v{number:0DIGITS$}");
        self.lengths.insert(name.clone(), len);
        name
    }

    /// Returns the value with this name, including its padding.
    pub(super) fn padded(&self, name: &str) -> String {
        name.to_owned() + &padding::of(name, self.len_of(name) - NAME_BYTES)
    }

    /// The length of the value with this name. A name that no client has written counts as having no padding, which
    /// leaves it to the checker of the history.
    fn len_of(&self, name: &str) -> usize {
        self.lengths.get(name).copied().unwrap_or(NAME_BYTES)
    }

    /// Learns what stands between the values in a reply of the smoke test.
    pub(super) fn learn(&mut self, reply: &Reply) {
        let result = &reply.result;
        let Ok(spans) = self.spans(result) else { return };
        if spans.is_empty() || result.contains(is_unprintable) {
            return;
        }
        self.is_text = true;
        self.has_repeats |= has_repeats(result);
        let between: BTreeSet<char> = gaps(result, &spans).flat_map(str::chars).collect();
        if reply.is_delimited && between.iter().copied().all(is_delimiter) {
            self.separators.get_or_insert_default().extend(between);
        }
    }

    /// Whether a reply of the smoke test has shown what stands between values.
    pub(super) fn has_learnt(&self) -> bool {
        self.is_text
    }

    /// Whether a reply may have a value more than once, although the object has it once.
    pub(super) fn allows_repeats(&self) -> bool {
        self.has_repeats || !self.is_text
    }

    /// Verifies the values in the result of a read, and what surrounds them. An error says what was expected and found.
    pub(super) fn verify(&self, result: &str) -> Result<(), String> {
        let spans = self.spans(result)?;
        if !self.is_text {
            return Ok(());
        }
        if result.contains('\0') {
            return Err("expected text, but found a NUL byte".to_owned());
        }

        // There is one more gap than there are values, so each value lies between two consecutive gaps.
        let gaps: Vec<&str> = gaps(result, &spans).collect();
        for (span, around) in spans.iter().zip(gaps.windows(2)) {
            let name = &result[span.start..span.start + NAME_BYTES];
            self.verify_neighbour(word_at_end(around[0]), "before", name)?;
            self.verify_neighbour(word_at_start(around[1]), "after", name)?;
        }

        // The reply for an object without values may have any form.
        if spans.is_empty() {
            return Ok(());
        }
        let Some(separators) = &self.separators else { return Ok(()) };
        let is_foreign = |c: char| !c.is_ascii_whitespace() && !separators.contains(&c);
        match gaps.iter().find(|gap| gap.contains(is_foreign)) {
            Some(gap) => Err(format!("expected nothing but values, but found {}", quoted(gap))),
            None => Ok(()),
        }
    }

    /// Checks a word that adjoins a value without a delimiter. It must be a part of the protocol.
    fn verify_neighbour(&self, word: &str, side: &str, name: &str) -> Result<(), String> {
        if word.is_empty() || self.words.contains(word) {
            return Ok(());
        }
        Err(format!("expected a delimiter {side} the value {name}, but found {}", quoted(word)))
    }

    /// The texts before and after the value in a result, if that is printable and has exactly one value.
    pub(super) fn around_only_value<'r>(&self, result: &'r str) -> Option<(&'r str, &'r str)> {
        match self.spans(result).ok()?.as_slice() {
            [span] if !result.contains(is_unprintable) => Some((&result[..span.start], &result[span.end..])),
            _ => None,
        }
    }

    /// The names of the values in a text that must consist of nothing else.
    pub(super) fn split(&self, text: &str) -> Result<Vec<String>, String> {
        let spans = self.spans(text)?;
        match gaps(text, &spans).find(|gap| !gap.is_empty()) {
            Some(gap) => Err(format!("expected only what clients have written, but found {}", quoted(gap))),
            None => Ok(names_in(text).map(str::to_owned).collect()),
        }
    }

    /// Returns the byte ranges of the values. An error describes the first one that is not complete.
    fn spans(&self, result: &str) -> Result<Vec<Range<usize>>, String> {
        let mut spans = Vec::new();
        for (at, name) in find_names(result) {
            let len = self.len_of(name);
            let intact = NAME_BYTES + padding::intact(&result[at + NAME_BYTES..], name, len - NAME_BYTES);
            if intact != len {
                return Err(format!("expected the {len} bytes of {name}, but found only the first {intact}"));
            }
            spans.push(at..at + len);
        }
        Ok(spans)
    }
}

fn draw_length(least: usize, most: usize) -> usize {
    if least == most || rand::chance(GREATEST_CHANCE) {
        return most;
    }
    let choices = (most - least) / LENGTH_UNIT;
    least + LENGTH_UNIT * rand::below(choices as u64) as usize
}

/// Converts a name or a key to a value of the history.
pub(super) fn text(name: &str) -> Value {
    Value::String(name.into())
}

/// The names in a reply with their offsets. They are recognized by their shape.
fn find_names(reply: &str) -> impl Iterator<Item = (usize, &str)> {
    let candidates = reply.match_indices('v').filter_map(|(at, _)| Some((at, reply.get(at..at + NAME_BYTES)?)));
    candidates.filter(|(_, name)| name.bytes().skip(1).all(|byte| byte.is_ascii_digit()))
}

pub(super) fn names_in(reply: &str) -> impl Iterator<Item = &str> {
    find_names(reply).map(|(_, name)| name)
}

pub(super) fn has_repeats(reply: &str) -> bool {
    names_in(reply).count() > names_in(reply).collect::<BTreeSet<_>>().len()
}

/// The texts before, between and after the values.
fn gaps<'r>(result: &'r str, spans: &[Range<usize>]) -> impl Iterator<Item = &'r str> {
    let starts = [0].into_iter().chain(spans.iter().map(|span| span.end));
    let ends = spans.iter().map(|span| span.start).chain([result.len()]);
    starts.zip(ends).map(|(start, end)| &result[start..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Learns the format from the reply `in_smoke_test`, and verifies the reply `later`. `is_delimited` says that the
    /// replies have no framing. The only template has the words `val` and `end`. `A` and `B` stand for values of 8 and
    /// of 12 bytes.
    fn verify(in_smoke_test: &str, is_delimited: bool, later: &str) -> Result<(), String> {
        let mut format = ValueFormat::new(8..=12, [r"^val=\w*end\n"].into_iter());
        let [a, b] = [1, 2].map(|number| format.issue(number, Length::Greatest));
        let [in_smoke_test, later] =
            [in_smoke_test, later].map(|text| text.replace('A', &a).replace('B', &format.padded(&b)));
        format.learn(&Reply { result: in_smoke_test, is_delimited, ..Reply::default() });
        format.verify(&later)
    }

    #[test]
    fn values_may_stand_in_any_protocol() {
        for (in_smoke_test, is_delimited, later) in [
            ("$8\r\nA\r\n", false, "$20\r\nBA\r\n"),
            (r#"{"value":"A"}"#, true, r#"{"took":"3µs","value":"A\nB"}"#),
            (r#"["A","B"]"#, true, r#"[ "B", "A", "A" ]"#),
            // Escapes count as delimiters.
            ("v=A", true, r"v=%5b%22A%22,\u0022B\x22A"),
            ("A", true, "null"),
            // A word of the template may adjoin a value.
            ("val=Aend\n", false, "val=Bend\n"),
            // In a binary protocol, any byte may adjoin a value.
            ("\u{8}A\0", false, "\u{c}Bx\0"),
        ] {
            assert_eq!(verify(in_smoke_test, is_delimited, later), Ok(()), "{later}");
        }
    }

    #[test]
    fn a_damaged_value_and_junk_beside_one_are_rejected() {
        for (in_smoke_test, is_delimited, later, expected) in [
            ("$8\r\nA\r\n", false, "$8\r\nv0000002\r\n", "only the first 8"),
            ("$8\r\nA\r\n", false, "$12\r\nA4711\r\n", "after the value v0000001, but found `4711`"),
            ("$8\r\nA\r\n", false, "$9\r\nwA\r\n", "before the value v0000001, but found `w`"),
            (r#"{"value":"A"}"#, true, r#"{"value":"A?"}"#, "but found `?`"),
            ("A", true, "A and more", "nothing but values"),
            ("A", true, "A;", "nothing but values"),
            ("A", true, "\0\0\0\0\0\0\0\0", "NUL"),
        ] {
            let error = verify(in_smoke_test, is_delimited, later).unwrap_err();
            assert!(error.contains(expected), "{later}: {error}");
        }
    }
}
