//! The view of an operation from which each model parses its own types.

use super::{BadEvent, Completion, Pair};
use crate::jepsen::{Model, Value};
use crate::lines::Ended;
use crate::meaning::Meaning;
use crate::{Operation, Outcome};

/// An operation with its argument and its result. If a history is split by `[key value]`, both lack the key.
#[derive(Clone, Copy)]
pub(in crate::jepsen) struct Call<'h> {
    pub pair: &'h Pair,
    /// The `:value` of the invocation.
    pub input: &'h Value,
    /// The `:value` of an `:ok`; otherwise `nil`.
    pub output: &'h Value,
}

impl<'h> Call<'h> {
    pub(super) fn new(pair: &'h Pair) -> Call<'h> {
        let output = match &pair.completion {
            Some(Completion { ended: Ended::Ok, event }) => &event.value,
            _ => &Value::Nil,
        };
        Call { pair, input: &pair.invocation.value, output }
    }

    /// The name of the operation's function, from the field `:f`.
    pub(in crate::jepsen) fn f(&self) -> &'h str {
        &self.pair.f
    }

    /// What the function does; `None` if no model has it.
    pub(in crate::jepsen) fn meaning(&self) -> Option<Meaning> {
        self.pair.meaning
    }

    pub(in crate::jepsen) fn is(&self, meaning: Meaning) -> bool {
        self.meaning() == Some(meaning)
    }

    /// A further field of the invocation or the completion.
    pub(in crate::jepsen) fn field(&self, name: &str) -> Option<&'h Value> {
        self.pair.events().find_map(|event| event.rest.field(name))
    }

    /// The field `:key` of the invocation or the completion, unless it is `nil`.
    pub(in crate::jepsen) fn key(&self) -> Option<&'h Value> {
        self.further_fields().find(|(name, key)| name.name() == Some("key") && !key.is_nil()).map(|(_, key)| key)
    }

    /// Whether either event has the field `:value`, if only with `nil`.
    pub(in crate::jepsen) fn has_value(&self) -> bool {
        self.pair.has_value
    }

    /// Whether the operation has `:final? true`.
    pub(in crate::jepsen) fn is_final(&self) -> bool {
        self.field("final?") == Some(&Value::Bool(true))
    }

    /// The `:model` of an exported operation.
    pub(in crate::jepsen) fn model(&self) -> Option<Model> {
        self.field("model").and_then(Value::name).and_then(Model::named)
    }

    /// The names and values of all further fields of both events.
    pub(in crate::jepsen) fn further_fields(&self) -> impl Iterator<Item = &'h (Value, Value)> + use<'h> {
        self.pair.events().flat_map(|event| if let Value::Map(fields) = &event.rest { &fields[..] } else { &[] })
    }

    pub(in crate::jepsen) fn outcome(&self) -> Outcome<()> {
        match &self.pair.completion {
            Some(Completion { ended: Ended::Ok, event }) => Outcome::Ok { at: event.position, ret: () },
            Some(Completion { ended: Ended::Failed, event }) => Outcome::Failed { at: event.position },
            _ => Outcome::Unknown,
        }
    }

    /// The position and the `:value` of the completion, whatever its type.
    pub(in crate::jepsen) fn completion(&self) -> Option<(u64, &'h Value)> {
        self.pair.completion.as_ref().map(|Completion { event, .. }| (event.position, &event.value))
    }

    /// The position of an `:ok`.
    pub(in crate::jepsen) fn ok_at(&self) -> Option<u64> {
        self.outcome().ok_at()
    }

    pub(in crate::jepsen) fn has_failed(&self) -> bool {
        matches!(self.outcome(), Outcome::Failed { .. })
    }

    /// Whether the result is `false`, by which a conditional operation says that its condition does not hold.
    pub(in crate::jepsen) fn returns_false(&self) -> bool {
        *self.output == Value::Bool(false)
    }

    /// The argument. Some clients choose it themselves, and report it only in the completion.
    pub(in crate::jepsen) fn argument(&self) -> &'h Value {
        if self.input.is_nil() { self.output } else { self.input }
    }

    /// The number of events in the file, if it has invocations.
    pub(in crate::jepsen) fn event_count(&self) -> usize {
        self.pair.events().count()
    }

    /// An error in the invocation.
    pub(in crate::jepsen) fn bad_input(&self, message: String) -> BadEvent {
        BadEvent { position: self.pair.invocation.position, message }
    }

    /// An error in the `:ok`, if there is one.
    pub(in crate::jepsen) fn bad_output(&self, message: String) -> BadEvent {
        BadEvent { position: self.ok_at().unwrap_or(self.pair.invocation.position), message }
    }

    /// The error for a function that is none of `names`.
    pub(in crate::jepsen) fn unexpected_function(&self, names: &str) -> String {
        let found = if self.f().is_empty() { "none".to_owned() } else { format!("`:{}`", self.f()) };
        format!("expected `:f` to be {names}, found {found}")
    }
}

/// Converts each call into an operation of a model. `parse_op` parses an invocation, and `parse_result` its `:ok`.
pub(in crate::jepsen) fn operations<'h, O, R>(
    calls: &[Call<'h>],
    parse_op: impl Fn(&Call<'h>) -> Result<O, String>,
    parse_result: impl Fn(&O, &Call<'h>) -> Result<R, String>,
) -> Result<Vec<Operation<O, R>>, BadEvent> {
    let mut operations = Vec::with_capacity(calls.len() + 1);
    for call in calls {
        let op = parse_op(call).map_err(|message| call.bad_input(message))?;
        let outcome = match call.outcome() {
            Outcome::Ok { at, .. } => {
                let ret = parse_result(&op, call).map_err(|message| call.bad_output(message))?;
                Outcome::Ok { at, ret }
            }
            Outcome::Failed { at } => Outcome::Failed { at },
            Outcome::Unknown => Outcome::Unknown,
        };
        operations.push(Operation { process: call.pair.process, op, invoked: call.pair.invoked, outcome });
    }
    Ok(operations)
}
