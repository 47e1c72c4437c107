//! The *subjects* of a failure are the keys, files and numbers that it is about, such as the key of a stale read or the
//! term that has two leaders. This module finds them, and has the rules for the events that mention them.

use std::collections::BTreeSet;

use seedbed::trace::{Data, Kind, Payload, Record};

use super::facts::Facts;
use super::groups::{Group, interleave, singletons, varied};
use super::steps::{is_observed, is_step};
use super::values::walk;

/// The values that a failure is about.
#[derive(Default)]
pub(super) struct Subjects<'a> {
    /// Keys, paths and other strings, in whichever field.
    strings: BTreeSet<&'a str>,
    /// Identifiers with several parts, in whichever field.
    identifiers: Vec<&'a Data>,
    /// Numbers with the names of their fields, since a number alone could be anything.
    numbers: BTreeSet<(&'a str, u64)>,
}

impl<'a> Subjects<'a> {
    /// Collects the keys of the cited operations, the files that the explanation names, and the values that it quotes.
    /// These values come from the latest observed event of which the explanation quotes anything, or else from the last
    /// message that the failing node received. All strings of that event or message become subjects, even those that
    /// are not quoted.
    pub(super) fn of(facts: &Facts<'a>) -> Subjects<'a> {
        let records = &facts.run.records;
        let explanation = &facts.failure.explanation;
        let keys = facts.cited.iter().filter_map(|&op| facts.history[op].key.as_ref()?.as_str());
        let mut subjects = Subjects { strings: keys.collect(), ..Subjects::default() };
        subjects.strings.extend(facts.failure.mentions.keys.iter().map(String::as_str));
        let words = BTreeSet::from_iter(explanation.split(|c: char| !c.is_alphanumeric() && !"-_/".contains(c)));
        // The explanation may also name a source file, which no disk has.
        let is_file = |name: &str| facts.events(|it| it.kind == Kind::Disk && it.text.contains(name)).next().is_some();
        subjects.strings.extend(words.iter().filter(|word| word.contains('/') && is_file(word)));

        let observed = facts.events(|record| is_observed(facts, record));
        let message = facts.events(|record| record.kind == Kind::Recv && record.node.as_deref() == facts.node).take(1);
        // A history checker quotes the results of operations, whose numbers are unrelated to those in the servers'
        // events.
        if facts.failure.details.is_none() {
            for data in observed.chain(message).filter_map(|event| data(&records[event])) {
                let is_quoted = subjects.add_quoted(data, explanation, &words);
                if is_quoted {
                    break;
                }
            }
        }
        subjects.strings.remove("");
        subjects
    }

    /// Adds the parts of a value that the explanation quotes, and returns whether there are any.
    fn add_quoted(&mut self, data: &'a Data, explanation: &str, words: &BTreeSet<&str>) -> bool {
        let mut strings = Vec::new();
        for (field, value) in walk(data) {
            match (field, value) {
                (_, Data::Str(text)) => strings.push(&**text),
                (Some(field), Data::Unsigned(number @ 1..)) if words.contains(&*number.to_string()) => {
                    self.numbers.insert((field, *number));
                }
                _ if value.fields().len() > 1 && explanation.contains(&value.to_string()) => {
                    self.identifiers.push(value)
                }
                _ => {}
            }
        }
        // If an identifier is quoted, the numbers that were found are merely its parts.
        if !self.identifiers.is_empty() {
            self.numbers.clear();
        }
        let is_quoted =
            strings.iter().any(|text| words.contains(text)) || self.identifiers.len() + self.numbers.len() > 0;
        if is_quoted {
            self.strings.extend(strings);
        }
        is_quoted
    }

    /// Whether a value has a subject in it.
    pub(super) fn are_within(&self, data: &Data) -> bool {
        walk(data).into_iter().any(|part| match part {
            (_, Data::Str(text)) => self.strings.contains(&**text),
            (Some(field), Data::Unsigned(number)) => self.numbers.contains(&(field, *number)),
            (_, value) => self.identifiers.contains(&value),
        })
    }

    /// Whether a message or an event has a subject in it.
    pub(super) fn are_in(&self, record: &Record) -> bool {
        data(record).is_some_and(|data| self.are_within(data))
    }
}

fn data(record: &Record) -> Option<&Data> {
    record.event().map(|event| &event.data).or_else(|| record.message()?.data.as_deref())
}

/// The events and the arrivals of messages that mention a subject, interleaved.
pub(super) fn touching(facts: &Facts<'_>) -> Vec<Group> {
    let of_kind = |kind: Kind| {
        let events = facts.events(|it| it.kind == kind && is_step(facts, it) && facts.subjects.are_in(it));
        varied(facts, events, 3)
    };
    interleave(&[of_kind(Kind::Event), of_kind(Kind::Recv)], 12)
}

/// The disk operations on the files that are subjects, and the last operations of the same disk. They let the reader
/// see whether a sync is missing.
pub(super) fn files(facts: &Facts<'_>) -> Vec<Group> {
    let is_operation = |record: &Record| {
        record.kind == Kind::Disk && matches!(record.payload, Payload::None | Payload::Written { .. })
    };
    let paths = Vec::from_iter(facts.subjects.strings.iter().filter(|text| text.contains('/')));
    let on_files = facts.events(|it| is_operation(it) && paths.iter().any(|path| it.text.contains(**path)));
    let on_files = varied(facts, on_files, 1);
    let Some(node) = on_files.first().map(|group| &facts.run.records[group[0]].node) else { return Vec::new() };
    let last = facts.events(|record| is_operation(record) && record.node == *node).take(3);
    [on_files, singletons(last)].concat()
}
