//! The analysis of one key's values, before the search.

use std::ops::Range;

use crate::linearizable::memo::BitSet;
use crate::sort;

/// A value, represented by its length and the range of the observed values that begin with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Value {
    from: u32,
    to: u32,
    /// In bytes.
    len: u32,
}

/// The key is absent.
pub(super) const ABSENT: Value = Value { from: 0, to: 0, len: u32::MAX };
/// A value that is not a prefix of any observed value.
pub(super) const UNOBSERVED: Value = Value { from: 0, to: 0, len: u32::MAX - 1 };

impl Value {
    fn is_text(self) -> bool {
        self.len < UNOBSERVED.len
    }

    /// Whether appends can turn this value into the different value `other`.
    pub(super) fn may_grow_to(self, other: Value) -> bool {
        other.is_text() && (self == ABSENT || self.len < other.len && (self.from..self.to).contains(&other.from))
    }
}

/// A text that was written.
struct Written<'a> {
    text: &'a str,
    /// The only writer of this text, if unique, with its invocation time.
    only: Option<(u32, u64)>,
    /// All writes of this text are appends.
    is_appended: bool,
    /// An observed value contains this text.
    is_seen: bool,
}

/// The observed values and the written texts of one key.
#[derive(Default)]
pub(super) struct KeyAnalysis<'a> {
    /// The observed values, sorted.
    seen: Vec<&'a str>,
    /// For each observed value, the completed operations that observed it.
    by: Vec<Vec<u32>>,
    /// The completed operations that found the key absent.
    absent_for: Vec<u32>,
    /// For each value of `seen`, the length from which its prefixes cannot be rebuilt, if there is one.
    anchors: Vec<Option<u32>>,
    written: Vec<Written<'a>>,
    /// Some operation may delete the key, or make its value empty.
    is_emptied: bool,
    /// Some observed value cannot result from the writes.
    pub is_impossible: bool,
}

/// An appended text, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Text {
    Empty,
    /// An index into [`KeyAnalysis::written`].
    Written(u32),
    /// No observed value contains the text.
    Unobserved,
}

impl<'a> KeyAnalysis<'a> {
    /// Adds an observed value.
    pub(super) fn add_value(&mut self, value: Option<&'a str>) {
        self.seen.extend(value);
    }

    /// Operation `number`, invoked at `invoked`, writes this text.
    pub(super) fn add_write(&mut self, text: &'a str, number: usize, invoked: u64, is_appended: bool) {
        match text.is_empty() {
            true => self.is_emptied |= !is_appended,
            false => {
                self.written.push(Written { text, only: Some((number as u32, invoked)), is_appended, is_seen: false })
            }
        }
    }

    /// Notes that some operation deletes the key.
    pub(super) fn add_delete(&mut self) {
        self.is_emptied = true;
    }

    /// Sorts the collected texts. [Values](Value) are available only afterwards.
    pub(super) fn sort(&mut self) {
        sort::ascending(&mut self.seen);
        self.seen.dedup();
        self.by = vec![Vec::new(); self.seen.len()];
        sort::by_key(&mut self.written, |written| written.text);
        self.written.dedup_by(|next, first| {
            let is_same = next.text == first.text;
            if is_same {
                first.only = None;
                first.is_appended &= next.is_appended;
            }
            is_same
        });
    }

    /// Operation `number`, which completed, found this value.
    pub(super) fn found(&mut self, value: Value, number: usize) {
        match value.is_text() {
            true => self.by[value.from as usize].push(number as u32),
            false => self.absent_for.push(number as u32),
        }
    }

    /// A value by its text.
    pub(super) fn value(&self, text: Option<&str>) -> Value {
        text.map_or(ABSENT, |text| self.grown(0..self.seen.len(), 0, text))
    }

    /// The value after an append.
    pub(super) fn append(&self, value: Value, text: Text) -> Value {
        let all = || 0..self.seen.len();
        match (value, text) {
            (UNOBSERVED, _) | (_, Text::Unobserved) => UNOBSERVED,
            (ABSENT, Text::Empty) => self.grown(all(), 0, ""),
            (_, Text::Empty) => value,
            (ABSENT, Text::Written(text)) => self.grown(all(), 0, self.written[text as usize].text),
            (Value { from, to, len }, Text::Written(text)) => {
                self.grown(from as usize..to as usize, len as usize, self.written[text as usize].text)
            }
        }
    }

    /// The value that the first `len` bytes of each value in `range` make, and then `text`.
    fn grown(&self, range: Range<usize>, len: usize, text: &str) -> Value {
        let text = text.as_bytes();
        let from = range.start + self.seen[range.clone()].partition_point(|seen| seen.as_bytes()[len..] < *text);
        let to = from + self.seen[from..range.end].partition_point(|seen| seen.as_bytes()[len..].starts_with(text));
        match from < to {
            true => Value { from: from as u32, to: to as u32, len: (len + text.len()) as u32 },
            false => UNOBSERVED,
        }
    }

    /// Whether appending the text is the next step from one value to another.
    pub(super) fn leads(&self, value: Value, text: Text, to: Value) -> bool {
        let Text::Written(text) = text else { return value == ABSENT && text == Text::Empty && to.is_text() };
        let len = if value == ABSENT { 0 } else { value.len as usize };
        let rest = &self.seen[to.from as usize].as_bytes()[len..];
        let text = self.written[text as usize].text.as_bytes();
        text.len() <= to.len as usize - len && rest.starts_with(text)
    }

    /// The number of an appended text.
    pub(super) fn text(&self, text: &str) -> Text {
        match self.written.binary_search_by_key(&text, |written| written.text) {
            _ if text.is_empty() => Text::Empty,
            Ok(place) if self.written[place].is_seen => Text::Written(place as u32),
            _ => Text::Unobserved,
        }
    }

    /// Infers which operations wrote the observed values. `at` gives the completion time of an operation. `on_writer`
    /// is called with each operation that is the only writer of its text, and with the resulting value.
    ///
    /// A value splits uniquely into written texts if those are prefix-free, as they usually are. The sorted
    /// values are then the nodes of a trie of [`Piece`]s, and a stack holds the path to the present
    /// one. For example, one put writes `a`, and one append each writes `b` and `c`:
    ///
    /// | place | value | found at | popped | pushed | anchor |
    /// |--:|---|--:|---|---|--:|
    /// | 0 | `a` | 30 | | `a` | 1 |
    /// | 1 | `ab` | 20 | | `b` | 1 |
    /// | 2 | `ac` | 40 | `b` | `c` | 1 |
    /// | 3 | | | `c`, `a` | | |
    ///
    /// A piece is popped after the last value that has it, and only then is its result known. The append of `b` has
    /// made the first 2 bytes of the values `1..2`, and the put the first byte of `0..3`. Whoever has seen `b` has also
    /// seen `a`, so `a` inherits the time 20, and the history is impossible if the put was invoked later.
    ///
    /// The anchor is 1 because only that put writes `a`. Once the key has that byte, a step that leads away from one of
    /// the values can never be undone, and so [strands](KeyAnalysis::strands_a_read) the reads that still need it.
    pub(super) fn infer_writers(&mut self, at: impl Fn(u32) -> u64, mut on_writer: impl FnMut(u32, Value)) {
        self.anchors = vec![None; self.seen.len()];
        if self.seen.first() == Some(&"") && !self.is_emptied {
            self.anchors[0] = Some(0);
        }
        if self.written.windows(2).any(|pair| pair[1].text.starts_with(pair[0].text)) {
            self.written.iter_mut().for_each(|written| written.is_seen = true);
            return;
        }
        // The texts of which the present value is made, as far as is known.
        let mut pieces: Vec<Piece> = Vec::new();
        for place in 0..=self.seen.len() {
            let common = match (place.checked_sub(1).map(|before| self.seen[before]), self.seen.get(place)) {
                (Some(before), Some(seen)) => common_prefix(before.as_bytes(), seen.as_bytes()),
                _ => 0,
            };
            while let Some(piece) = pieces.pop_if(|piece| piece.end > common) {
                if let Some(below) = pieces.last_mut() {
                    below.found_at = earliest(below.found_at, piece.found_at);
                }
                let (Some((number, invoked)), Some(found_at)) = (self.written[piece.written].only, piece.found_at)
                else {
                    continue;
                };
                self.is_impossible |= invoked > found_at;
                on_writer(number, Value { from: piece.from as u32, to: place as u32, len: piece.end as u32 });
            }
            let Some(seen) = self.seen.get(place) else { return };
            let found_at = self.by[place].iter().map(|&number| at(number)).min();
            let mut end = pieces.last().map_or(0, |piece| piece.end);
            while end < seen.len() {
                let rest = &seen[end..];
                let written = self.written.partition_point(|written| written.text <= rest).checked_sub(1);
                let Some(written) = written.filter(|&written| rest.starts_with(self.written[written].text)) else {
                    break;
                };
                self.written[written].is_seen = true;
                end += self.written[written].text.len();
                pieces.push(Piece { end, written, from: place, found_at: None });
            }
            self.is_impossible |= end < seen.len() && found_at.is_some();
            if let Some(last) = pieces.last_mut() {
                last.found_at = earliest(last.found_at, found_at);
            }
            let Some(first) = pieces.first() else { continue };
            self.anchors[place] = if self.written[first.written].is_appended && !self.is_emptied {
                Some(0)
            } else {
                pieces.iter().find(|piece| self.written[piece.written].only.is_some()).map(|piece| piece.end as u32)
            };
        }
    }

    /// Whether the step from `from` to `to` makes the result of an operation outside `placed` impossible.
    pub(super) fn strands_a_read(&self, from: Value, to: Value, placed: &BitSet) -> bool {
        let is_missing = |numbers: &[u32]| numbers.iter().any(|&number| !placed.contains(number));
        let (range, len) = match from {
            UNOBSERVED => return false,
            ABSENT if !self.is_emptied && is_missing(&self.absent_for) => return true,
            ABSENT => (0..self.seen.len(), 0),
            Value { from, to, len } => (from as usize..to as usize, len),
        };
        let stays = match to.is_text() && to.len >= len && range.contains(&(to.from as usize)) {
            true => to.from as usize..to.to as usize,
            false => range.end..range.end,
        };
        let mut left = (range.start..stays.start).chain(stays.end..range.end);
        left.any(|place| self.anchors[place].is_some_and(|anchor| anchor <= len) && is_missing(&self.by[place]))
    }
}

/// A written text within an observed value.
struct Piece {
    /// The offset at which the text ends in the value.
    end: usize,
    /// An index into [`KeyAnalysis::written`].
    written: usize,
    /// The first value that has it there.
    from: usize,
    /// The earliest completion of an operation that observed the text.
    found_at: Option<u64>,
}

/// The earlier of two times, either of which may be missing.
fn earliest(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    one.into_iter().chain(other).min()
}

/// How many bytes two texts have in common at their beginnings.
fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    const CHUNK: usize = 64;
    let chunks = one.chunks_exact(CHUNK).zip(other.chunks_exact(CHUNK));
    let equal = CHUNK * chunks.take_while(|(one, other)| one == other).count();
    equal + one[equal..].iter().zip(&other[equal..]).take_while(|(one, other)| one == other).count()
}
