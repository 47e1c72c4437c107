//! The *trail* of a failing value: the messages and disk writes of programs that contain it.
//!
//! Workloads write unique values, so a search of the bytes finds them without knowing a protocol or a file format.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::trace::{Kind, Payload};
use serde_json::Value;

use super::facts::Facts;
use super::groups::{Group, group_by};

/// A shorter value would be found by chance.
const SHORTEST: usize = 3;
/// From this length on, a value also counts within a longer word, as it is in padding or in a binary format.
const UNMISTAKABLE: usize = 8;

/// A value, and the time from which it matters.
struct Followed {
    text: String,
    since_ns: u64,
}

/// The writes, arrivals and losses that contain a failing value, each with that value.
pub(super) fn find(facts: &Facts<'_>) -> BTreeMap<usize, String> {
    let mut trail = BTreeMap::new();
    if !facts.run.has_programs() {
        return trail;
    }
    let values = if facts.failure.details.is_some() { of_operations(facts) } else { of_assertion(facts) };
    for value in values.iter().filter(|value| value.text.len() >= SHORTEST) {
        for event in events_with(facts, value) {
            trail.entry(event).or_insert_with(|| value.text.clone());
        }
    }
    trail
}

/// The rule: the first write of a value on each disk, and then its first passage over each link, during each of the
/// cited operations and outside of them.
pub(super) fn steps(facts: &Facts<'_>) -> Vec<Group> {
    let kind = |event: usize| facts.run.records[event].kind;
    let rank = |event: usize| match kind(event) {
        Kind::Disk => 0,
        _ => 1 + facts.cited.iter().take_while(|&&op| !facts.is_during(op, event)).count(),
    };
    let events = facts.trail.keys().copied();
    let mut groups = group_by(events, |&event| (rank(event), kind(event), facts.nodes(event), &facts.trail[&event]));
    sort::by_key(&mut groups, |group| rank(group[0]));
    groups
}

/// The value of the missed write, and the one that the failing operation has returned.
fn of_operations(facts: &Facts<'_>) -> Vec<Followed> {
    let mut values = Vec::new();
    if let Some(damage) = &facts.damage {
        let write = &facts.history[damage.nearest];
        // What an earlier operation has had too is a key, the name of a step, or the value that a `cas` expects.
        let earlier = facts.history[..damage.nearest].iter().flat_map(|line| scalars(&line.argument));
        let earlier = BTreeSet::from_iter(earlier);
        let text = scalars(&write.argument).into_iter().rfind(|text| !earlier.contains(text));
        values.extend(text.map(|text| Followed { text, since_ns: write.invoked_ns }));
    }
    if let Some(&op) = facts.cited.first()
        && let [text] = &scalars(&facts.history[op].result)[..]
    {
        // A stale value was right at first, so it only matters who has supplied it to this operation.
        let since_ns = if facts.damage.is_some() { facts.history[op].invoked_ns } else { 0 };
        values.push(Followed { text: text.clone(), since_ns });
    }
    values
}

/// The first string on each side of a failed `assert_eq!`. On a single node, these have nowhere to travel.
fn of_assertion(facts: &Facts<'_>) -> Vec<Followed> {
    if facts.run.nodes.len() == 1 {
        return Vec::new();
    }
    let lines = facts.failure.explanation.lines().map(str::trim_start);
    let sides = lines.filter(|line| line.starts_with("left: ") || line.starts_with("right: "));
    let strings = sides.filter_map(|side| side.split('"').nth(1));
    strings.map(|text| Followed { text: text.to_owned(), since_ns: 0 }).collect()
}

/// The strings and numbers within a value, as text.
pub(super) fn scalars(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        Value::Number(number) => vec![number.to_string()],
        Value::Array(items) => items.iter().flat_map(scalars).collect(),
        Value::Object(fields) => fields.values().flat_map(scalars).collect(),
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}

fn events_with(facts: &Facts<'_>, value: &Followed) -> Vec<usize> {
    let mut events = Vec::new();
    // Only the record of the sending has the bytes of a message, so the numbers of those with the value are kept.
    let mut carriers = BTreeSet::new();
    // A value may begin in the previous segment. These are the last bytes before each position of a stream.
    let mut tails: BTreeMap<_, Vec<u8>> = BTreeMap::new();
    for (event, record) in facts.past().rev().filter(|(_, record)| record.at_ns >= value.since_ns) {
        match &record.payload {
            Payload::Written { text } if contains(text.as_bytes(), &value.text) => events.push(event),
            Payload::Message(message) if record.kind == Kind::Send => {
                let mut bytes = message.payload.clone();
                if let Some(segment) = message.segment {
                    if let Some(tail) = tails.get(&(message.from, message.to, segment.seq)) {
                        bytes = [tail.as_slice(), bytes.as_slice()].concat();
                    }
                    let tail = bytes[bytes.len().saturating_sub(value.text.len() - 1)..].to_vec();
                    tails.insert((message.from, message.to, segment.seq.wrapping_add(segment.len)), tail);
                }
                if contains(&bytes, &value.text) {
                    carriers.insert(message.number);
                }
            }
            Payload::Message(message) if carriers.contains(&message.number) => {
                // What a client gets is told with its operation.
                let is_for_client = facts.clients.contains(facts.name(message.to));
                if !is_for_client && !facts.unobservable.contains(&event) {
                    events.push(event);
                }
            }
            _ => {}
        }
    }
    events
}

/// Whether some bytes contain a value. A short value must be a word of its own, and an empty one is never found.
pub(super) fn contains(bytes: &[u8], value: &str) -> bool {
    if value.is_empty() {
        return false;
    }
    let is_word = |at: usize| {
        let neighbours = [bytes[..at].last(), bytes.get(at + value.len())];
        !neighbours.into_iter().flatten().any(u8::is_ascii_alphanumeric)
    };
    let mut windows = bytes.windows(value.len()).enumerate();
    windows.any(|(at, window)| window == value.as_bytes() && (value.len() >= UNMISTAKABLE || is_word(at)))
}

#[cfg(test)]
mod tests {
    use super::contains;

    #[test]
    fn only_a_long_value_is_found_within_a_word() {
        assert!(contains(b"STORE k new\n", "new"));
        assert!(!contains(b"renew newer", "new"));
        assert!(contains(b"\x0cv00002003835", "v0000200"));
    }
}
