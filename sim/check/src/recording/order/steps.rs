//! The accesses of a recording in the form in which the search orders them.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use crate::hash::{FixedMap, mix};
use crate::jepsen::Value;
use crate::recording::changes::{Changes, describe};
use crate::recording::{Function, Moment, Numbers, Request, Scale};

/// A hash of the contents of a key: that of its latest value, or for a set the sum of those of its elements.
pub(super) type Contents = u64;

pub(super) const EMPTY: Contents = 0;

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

pub(super) struct Step<'r> {
    pub request: &'r Request,
    /// When it must have taken effect. Without a deadline, the order may leave it out.
    pub deadline: Option<Moment>,
    pub numbers: Numbers,
    pub effect: Effect,
    /// The contents that its key must have before it.
    pub finds: Option<Contents>,
    /// For the read of a set, its elements.
    elements: Option<BTreeSet<&'r Value>>,
}

/// The steps that can matter, in the order of their invocations.
pub(super) fn of<'r>(changes: &Changes<'r>) -> Vec<Step<'r>> {
    // A value that nobody has written gets a hash that no write has.
    let hash = |key, value| mix(changes.index_of(key, value).map_or(u64::MAX, |index| index as u64 + 1));
    let requests = || changes.accesses.iter().map(|access| access.request);
    let old = |cas: &'r Request| cas.argument.items().filter(|_| cas.function == Function::Cas)?.first();
    let compared: BTreeSet<Contents> = requests().filter_map(|cas| Some(hash(&cas.key, old(cas)?))).collect();

    // A read of several values shows what each of them was appended to.
    let mut readers: FixedMap<Contents, usize> = FixedMap::default();
    let mut predecessors = FixedMap::default();
    for read in requests().filter(|request| request.function == Function::Read && !changes.is_set()) {
        let mut contents = EMPTY;
        for value in changes.shown(read) {
            let before = std::mem::replace(&mut contents, hash(&read.key, value));
            predecessors.insert(contents, before);
        }
        *readers.entry(contents).or_default() += 1;
    }

    let mut steps = Vec::new();
    for access in &changes.accesses {
        let request = access.request;
        let key = access.request.key.as_str();
        let (effect, finds, elements) = match (request.function, request.written().map(|value| hash(key, value))) {
            (Function::Read, _) if changes.is_set() => {
                let elements: BTreeSet<&Value> = changes.shown(request).iter().collect();
                let sum = elements.iter().fold(EMPTY, |sum, value| sum.wrapping_add(hash(key, value)));
                (Effect::Read, Some(sum), Some(elements))
            }
            (Function::Read, _) => {
                (Effect::Read, Some(changes.shown(request).last().map_or(EMPTY, |value| hash(key, value))), None)
            }
            (_, None) => (Effect::Delete, None, None),
            // Any order is still valid without a write that nobody has seen.
            (_, Some(contents)) if access.deadline.is_none() && !compared.contains(&contents) => continue,
            (Function::Add, Some(element)) => (Effect::Add(element), None, None),
            (function, Some(contents)) => {
                let finds = match (function, old(request)) {
                    (Function::Append, _) => predecessors.get(&contents).copied(),
                    (_, Some(Value::Nil)) => Some(EMPTY),
                    (_, old) => old.map(|old| hash(key, old)),
                };
                (Effect::Replace { contents, readers: readers.get(&contents).copied().unwrap_or(0) }, finds, None)
            }
        };
        steps.push(Step { request, deadline: access.deadline, numbers: access.numbers, effect, finds, elements });
    }
    steps
}

impl Step<'_> {
    pub(super) fn is_read(&self) -> bool {
        self.effect == Effect::Read
    }

    /// Whether this step cannot follow another one that has these numbers.
    pub(super) fn must_precede(&self, other: &Step<'_>, numbers: Numbers) -> bool {
        let has_same_key = self.request.key == other.request.key;
        // A read of a number follows the change that has it.
        let is_lower = |(scale, number): (Scale, u64)| {
            let is_comparable = has_same_key || scale == Scale::Revision;
            is_comparable && numbers.on(scale).is_some_and(|its| (number, self.is_read()) < (its, other.is_read()))
        };
        let misses_element = || {
            let added = other.request.written().filter(|_| has_same_key);
            self.elements.as_ref().zip(added).is_some_and(|(elements, added)| !elements.contains(added))
        };
        self.deadline.is_some() && (self.numbers.iter().any(is_lower) || misses_element())
    }

    /// Whether this step, which began earlier than another, can take the other's place in any order.
    pub(super) fn stands_for(&self, other: &Step<'_>) -> bool {
        let does_the_same = (self.effect, self.finds, self.numbers) == (other.effect, other.finds, other.numbers);
        // Two reads can then follow each other. Two deletions swap places, so the other must be able to wait.
        let can_wait = self.is_read() || other.deadline.is_none_or(|its| self.deadline.is_some_and(|own| own < its));
        let is_needed = self.deadline.is_none() || other.deadline.is_some();
        does_the_same && self.request.key == other.request.key && can_wait && is_needed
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
