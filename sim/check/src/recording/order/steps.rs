//! Converts the accesses of a recording into *steps*, which the search puts in order.
//!
//! A step has a precondition on the contents of its key, and an effect on them. For example, a compare-and-set from 1
//! to 2 requires the contents 1, and replaces them by 2. Contents are represented by hashes, so that the states of the
//! search are cheap to copy and to compare.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use crate::hash::{FixedMap, mix};
use crate::jepsen::Value;
use crate::recording::changes::{Access, Changes, describe};
use crate::recording::{Function, Moment, Numbers, Request, Scale};

/// A hash of the contents of a key: that of its latest value, or for a set the sum of those of its elements.
pub(super) type Contents = u64;

pub(super) const EMPTY: Contents = 0;

/// What a step does to the contents of its key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Read,
    Delete,
    /// The step makes its value the latest one, which this many reads have returned.
    Replace {
        contents: Contents,
        readers: usize,
    },
    /// The step adds an element to a set.
    Add(Contents),
}

/// One operation that the search must, or may, place in the order.
pub(super) struct Step<'r> {
    pub request: &'r Request,
    /// When it must have taken effect. Without a deadline, the order may leave it out.
    pub deadline: Option<Moment>,
    pub numbers: Numbers,
    pub effect: Effect,
    /// The contents that the key must have before the step, if they matter.
    pub precondition: Option<Contents>,
    /// For the read of a set, its elements.
    elements: Option<BTreeSet<&'r Value>>,
}

/// The steps that can matter, in the order of their invocations.
pub(super) fn build<'r>(changes: &Changes<'r>) -> Vec<Step<'r>> {
    let mut builder =
        Builder { changes, compared: BTreeSet::new(), readers: FixedMap::default(), predecessors: FixedMap::default() };
    for access in &changes.accesses {
        builder.observe(access.request);
    }
    changes.accesses.iter().filter_map(|access| builder.step(access)).collect()
}

/// The facts about each value that the steps need from other requests.
struct Builder<'r, 'c> {
    changes: &'c Changes<'r>,
    /// The values that some compare-and-set expects.
    compared: BTreeSet<Contents>,
    /// For each value, the number of reads that have returned it as the latest one.
    readers: FixedMap<Contents, usize>,
    /// For each value that was read, the value to which it was appended.
    predecessors: FixedMap<Contents, Contents>,
}

impl<'r> Builder<'r, '_> {
    fn hash(&self, key: &'r str, value: &'r Value) -> Contents {
        match self.changes.index_of(key, value) {
            // The hash of 0 would be `EMPTY`.
            Some(index) => mix(index as u64 + 1),
            // A value that nobody has written gets a hash that no write has.
            None => mix(u64::MAX),
        }
    }

    /// Notes the values that a request expects or has read.
    fn observe(&mut self, request: &'r Request) {
        if let Some(expected) = expected_value(request) {
            let contents = self.hash(&request.key, expected);
            self.compared.insert(contents);
        }

        if request.function == Function::Read && !self.changes.is_set() {
            // A read of `[1, 2]` shows that 1 was appended to an empty key and 2 after 1. It is a reader of 2.
            let mut latest = EMPTY;
            for value in self.changes.values_read(request) {
                let contents = self.hash(&request.key, value);
                self.predecessors.insert(contents, latest);
                latest = contents;
            }
            *self.readers.entry(latest).or_default() += 1;
        }
    }

    /// The step of an access, or `None` if the access cannot matter.
    fn step(&self, access: &Access<'r>) -> Option<Step<'r>> {
        let Access { request, deadline, numbers } = *access;
        if request.function == Function::Read {
            return Some(self.read_step(access));
        }
        let step = |effect, precondition| Step { request, deadline, numbers, effect, precondition, elements: None };
        // The only change without a value is a deletion.
        let Some(value) = request.written() else { return Some(step(Effect::Delete, None)) };

        // A write that nobody has seen can be left out, unless a compare-and-set may depend on its value.
        let contents = self.hash(&request.key, value);
        if deadline.is_none() && !self.compared.contains(&contents) {
            return None;
        }
        if request.function == Function::Add {
            return Some(step(Effect::Add(contents), None));
        }

        // A compare-and-set requires its expected value. An append requires the value that reads show before its own.
        let precondition = match expected_value(request) {
            Some(Value::Nil) => Some(EMPTY),
            Some(expected) => Some(self.hash(&request.key, expected)),
            None if request.function == Function::Append => self.predecessors.get(&contents).copied(),
            None => None,
        };
        let readers = self.readers.get(&contents).copied().unwrap_or(0);
        Some(step(Effect::Replace { contents, readers }, precondition))
    }

    fn read_step(&self, access: &Access<'r>) -> Step<'r> {
        let Access { request, deadline, numbers } = *access;
        let values = self.changes.values_read(request);

        let mut contents = EMPTY;
        let mut elements = None;
        if self.changes.is_set() {
            let distinct: BTreeSet<&'r Value> = values.iter().collect();
            for &value in &distinct {
                contents = contents.wrapping_add(self.hash(&request.key, value));
            }
            elements = Some(distinct);
        } else if let Some(latest) = values.last() {
            contents = self.hash(&request.key, latest);
        }
        Step { request, deadline, numbers, effect: Effect::Read, precondition: Some(contents), elements }
    }
}

/// The value that a request expects to find, if the request is a compare-and-set.
fn expected_value(request: &Request) -> Option<&Value> {
    if request.function != Function::Cas {
        return None;
    }
    request.argument.items()?.first()
}

impl Step<'_> {
    pub(super) fn is_read(&self) -> bool {
        self.effect == Effect::Read
    }

    /// Whether this step must be in the order before `other`, if `other` has these numbers.
    pub(super) fn must_precede(&self, other: &Step<'_>, other_numbers: Numbers) -> bool {
        self.deadline.is_some() && (self.precedes_by_number(other, other_numbers) || self.lacks_element_of(other))
    }

    fn precedes_by_number(&self, other: &Step<'_>, other_numbers: Numbers) -> bool {
        self.numbers.iter().any(|(scale, number)| {
            let Some(other_number) = other_numbers.on(scale) else { return false };
            let is_comparable = scale == Scale::Revision || self.request.key == other.request.key;
            // A change precedes the reads that have the same number.
            let is_read_by_other = number == other_number && !self.is_read() && other.is_read();
            is_comparable && (number < other_number || is_read_by_other)
        })
    }

    /// Whether this step has read a set without the element that `addition` adds to that set.
    fn lacks_element_of(&self, addition: &Step<'_>) -> bool {
        let Some(elements) = &self.elements else { return false };
        let Some(added) = addition.request.written() else { return false };
        self.request.key == addition.request.key && !elements.contains(added)
    }

    /// Whether every order that continues with `later` could continue with this step instead. The search then need not
    /// try `later`, which must have begun after this step.
    pub(super) fn can_replace(&self, later: &Step<'_>) -> bool {
        let does_the_same = self.effect == later.effect
            && self.precondition == later.precondition
            && self.numbers == later.numbers
            && self.request.key == later.request.key;
        if !does_the_same {
            return false;
        }

        match (self.deadline, later.deadline) {
            // Written values are unique, so equal steps are reads or deletions. A read changes nothing, so the other
            // read can follow at once. Two deletions must swap places, which is safe only if the deletion that is
            // postponed has the later deadline.
            (Some(own), Some(other)) => self.is_read() || own < other,
            (None, None) => true,
            // An optional step and a required one are not interchangeable.
            (Some(_), None) | (None, Some(_)) => false,
        }
    }
}

impl Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let result = self.request.success().map(|(_, reply)| &reply.value);
        let value = if self.is_read() { result } else { self.request.written() };
        match value {
            None if self.numbers.is_empty() => self.request.fmt(f),
            value => write!(f, "{}, with {},", self.request, describe("", value, self.numbers)),
        }
    }
}
