//! The triggers that wait for [occurrences](seedbed_core::observation::occurrence): messages, replies, system calls and
//! functions.

use std::rc::Rc;

use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Map;
use seedbed_core::base::data::Data;
use seedbed_core::base::message_type::{MessageType, SEPARATOR};
use seedbed_core::observation::families::family_of;
use seedbed_core::observation::occurrence::{Occurrence, OccurrenceListener, SeenCall, SeenMessage, Watch};
use seedbed_core::world;
use toml::{Table, Value};

use super::fire::Point;
use super::triggers::{Candidate, Match, wrong_field};
use super::{Injector, Rule};
use crate::scenario::FaultRule;
use crate::scenario::fields::is_reference;
use crate::scenario::when::{Awaited, Edge, MessagePattern, PATH, When, prefix_in};

/// What a trigger keeps in order to match occurrences.
#[derive(Default)]
pub(super) struct Matcher {
    /// The system calls that its name stands for.
    calls: Vec<String>,
    /// Whether its pattern matches each type that it has met.
    types: Map<MessageType, bool>,
    /// The time of the latest match, and all matches of that nanosecond.
    recent: (u64, Vec<Match>),
}

/// The occurrences that these rules wait for.
pub(in crate::run) fn watch_of<'a>(rules: impl IntoIterator<Item = &'a FaultRule>) -> Watch {
    let mut all = Watch::default();
    for (_, when, _) in rules.into_iter().flat_map(FaultRule::triggers) {
        all.add(&watch_for(when));
    }
    all
}

fn watch_for(when: &When) -> Watch {
    let mut watch = Watch { message_fields: when.message().is_some() && !when.fields.is_empty(), ..Watch::default() };
    // The earlier match may be a message whose own trigger needs no fields.
    watch.message_fields |= when.field_references().next().is_some();
    match when.awaited().next().expect("a trigger waits for something") {
        Awaited::Event(_) | Awaited::Op(_) => {}
        Awaited::Reply(_) => watch.replies = true,
        Awaited::Sent(_) => watch.sends = true,
        Awaited::Delivered(_) => watch.deliveries = true,
        Awaited::SyscallEntry(name) | Awaited::SyscallExit(name) => {
            watch.syscalls = family_of(name);
            watch.paths.extend(when.fields.get(PATH).and_then(Value::as_str).map(str::to_owned));
        }
        Awaited::Function(name) => match prefix_in(name) {
            Some(prefix) => watch.first_calls.push(prefix.to_owned()),
            None => watch.functions.push(name.to_owned()),
        },
    }
    watch
}

impl Injector {
    /// Subscribes to the occurrences that the rules wait for.
    pub(super) fn watch(self: &Rc<Self>) {
        let mut all = Watch::default();
        let mut watching = Vec::new();
        for (index, rule) in self.state.borrow_mut().rules.iter_mut().enumerate() {
            for (edge, when, _) in rule.rule.triggers() {
                let watch = watch_for(when);
                watching.extend((watch != Watch::default()).then_some((index, edge)));
                all.add(&watch);
                rule.matchers[edge as usize].calls = watch.syscalls;
            }
        }
        let injector = Rc::downgrade(self);
        let is_watching = !watching.is_empty();
        let listener = move |node: NodeId, occurrence: Occurrence<'_>| {
            if let Some(injector) = injector.upgrade() {
                injector.occurred(&watching, node, occurrence);
            }
        };
        world::listen_to_occurrences(all, is_watching.then(|| Rc::new(listener) as OccurrenceListener));
    }

    fn occurred(&self, watching: &[(usize, Edge)], node: NodeId, occurrence: Occurrence<'_>) {
        let now = world::now();
        let message = match occurrence {
            Occurrence::Sent(message) | Occurrence::Delivered(message) => Some(message),
            _ => None,
        };
        let peer = message.map(|it| it.peer);
        let message_type = message.and_then(|it| it.message_type);
        let found = Match { node, group: None, peer, message_type };
        for &(index, edge) in watching {
            let candidate = {
                let mut state = self.state.borrow_mut();
                if state.applying {
                    return;
                }
                let is_listening = state.is_listening(index, edge);
                is_listening.then(|| state.rules[index].candidate(edge, occurrence, found, now)).flatten()
            };
            let Some(candidate) = candidate else { continue };
            if !self.is_triggered(index, edge, &candidate, now) {
                continue;
            }
            let matched = self.state.borrow_mut().rules[index].remember(candidate);
            self.state.borrow_mut().is_at_occurrence = true;
            let delay = self.state.borrow().rules[index].rule.delay.nanos();
            if delay > 0 {
                self.state.borrow_mut().schedule_triggered(now + delay, index, matched);
            } else {
                let narrowed = self.state.borrow().rules[index].narrowed_to(Some(occurrence), found);
                self.fire(index, Point::Match(&narrowed), Some(matched));
            }
            self.state.borrow_mut().is_at_occurrence = false;
        }
    }
}

impl Rule {
    /// Returns the occurrence as a candidate if the trigger waits for its kind, wherever it happens.
    fn candidate(&mut self, edge: Edge, occurrence: Occurrence<'_>, found: Match, now: u64) -> Option<Candidate> {
        let when = self.rule.trigger(edge)?.0;
        let matcher = &mut self.matchers[edge as usize];
        let is_named = |wanted: &Option<String>, name: &str| wanted.as_deref() == Some(name);
        let is_awaited = match occurrence {
            Occurrence::Sent(message) => when.sent.as_ref().is_some_and(|it| matcher.has_message(it, message)),
            Occurrence::Delivered(message) => {
                when.delivered.as_ref().is_some_and(|it| matcher.has_message(it, message))
            }
            Occurrence::Reply(kind) => is_named(&when.reply, kind),
            Occurrence::SyscallEntry(call) => when.syscall_entry.is_some() && matcher.has_call(call),
            Occurrence::SyscallExit(call) => when.syscall_exit.is_some() && matcher.has_call(call),
            Occurrence::Function(name) => is_named(&when.function, name),
            Occurrence::FirstCall { prefixes, .. } => {
                let prefix = when.function.as_deref().and_then(prefix_in);
                prefix.is_some_and(|prefix| prefixes.iter().any(|selecting| selecting == prefix))
            }
        };
        if !is_awaited {
            return None;
        }
        let wrong_field = if when.fields.is_empty() { None } else { wrong_field_of(occurrence, &when.fields) };
        if wrong_field.is_none() {
            matcher.note(found, now);
        }
        let fields = self.compared_fields(edge, |name| {
            let (Occurrence::Sent(message) | Occurrence::Delivered(message)) = occurrence else { return None };
            let data = message.data()?;
            Value::try_from(first_field(&data, name)?).ok()
        });
        Some(Candidate { found, wrong_field, fields })
    }

    /// The trigger that finds the latest match again, if it is armed at the beginning of this nanosecond: for
    /// example, the n-th message of this type from this node to that one. An event or an invocation is no `occurrence`.
    pub(super) fn narrowed_to(&self, occurrence: Option<Occurrence<'_>>, found: Match) -> Table {
        let when = self.trigger(Edge::When);
        let mut plain = When { nth: None, node: None, peer: None, group: None, ..when.clone() };
        // A frozen run may lack the rule that a reference names, so matches are counted regardless of references.
        plain.fields.retain(|_, value| !is_reference(value));
        let mut narrowed = Table::try_from(plain).expect("what was read from TOML can be written as TOML");
        if occurrence.is_none() {
            // Events are counted whatever their fields, so that the shrinker can count them in a trace.
            narrowed.remove("where");
        }
        let name = found.message_type.map(MessageType::name);
        if let (Some(name), Some(awaited)) = (&name, when.awaited().next()) {
            narrowed.insert(awaited.key().to_owned(), regex_lite::escape(name).into());
        }
        narrowed.insert("node".to_owned(), found.node.name().into());
        narrowed.extend(found.peer.map(|peer| ("peer".to_owned(), peer.name().into())));
        if let Some(Occurrence::FirstCall { name: function, .. }) = occurrence {
            // The other matches of this nanosecond were calls of other functions.
            narrowed.insert("function".to_owned(), function.into());
            return narrowed;
        }

        // A type of one name also matches the longer types that have this name in them.
        let has_type = |other: &Match| match (&name, other.message_type.map(MessageType::name)) {
            (Some(name), Some(other)) => other == *name || other.split(SEPARATOR).any(|part| part == &**name),
            (name, _) => name.is_none(),
        };
        let (_, recent) = &self.matchers[Edge::When as usize].recent;
        let alike = recent.iter().filter(|it| (it.node, it.peer) == (found.node, found.peer));
        if let nth @ 2.. = alike.filter(|other| has_type(other)).count() {
            narrowed.insert("nth".to_owned(), Value::Integer(nth as i64));
        }
        narrowed
    }
}

impl Matcher {
    /// Adds a match to those of the current nanosecond.
    pub(super) fn note(&mut self, found: Match, now: u64) {
        let (at, matches) = &mut self.recent;
        if std::mem::replace(at, now) != now {
            matches.clear();
        }
        matches.push(found);
    }

    pub(super) fn types_met(&self) -> impl Iterator<Item = MessageType> {
        self.types.keys().copied()
    }

    fn has_message(&mut self, pattern: &MessagePattern, message: &SeenMessage<'_>) -> bool {
        match message.message_type {
            Some(known) => *self.types.entry(known).or_insert_with(|| pattern.matches_type(&known.name())),
            None => pattern.matches_bytes(message.bytes),
        }
    }

    fn has_call(&self, call: &SeenCall) -> bool {
        self.calls.iter().any(|name| name == call.name)
    }
}

/// Describes how a message or a system call fails `where`, if it does.
fn wrong_field_of(occurrence: Occurrence<'_>, wanted: &Table) -> Option<String> {
    match occurrence {
        Occurrence::Sent(message) | Occurrence::Delivered(message) => {
            let data = message.data();
            wrong_field(wanted, |name| {
                let found = first_field(data.as_deref()?, name)?;
                Some((Value::try_from(found).ok()?, matches!(found, Data::Node(_))))
            })
        }
        Occurrence::SyscallEntry(call) | Occurrence::SyscallExit(call) => {
            let pattern = wanted.get(PATH)?.as_str()?;
            call.patterns
                .iter()
                .all(|matched| matched != pattern)
                .then(|| format!("its path did not match `{pattern}`"))
        }
        Occurrence::Reply(_) | Occurrence::Function(_) | Occurrence::FirstCall { .. } => None,
    }
}

/// The outermost field with a name. As for the type of a message, lists and maps are not searched.
fn first_field<'a>(data: &'a Data, name: &str) -> Option<&'a Data> {
    let mut ahead = std::collections::VecDeque::from([data]);
    while let Some(data) = ahead.pop_front() {
        if let Some(found) = data.field(name) {
            return Some(found);
        }
        if !matches!(data, Data::List(_) | Data::Map(_)) {
            ahead.extend(data.parts().into_iter().map(|(_, part)| part));
        }
    }
    None
}
