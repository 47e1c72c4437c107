//! Histories of many objects. Either each operation has a field `:key`, or each `:value` is `[key value]`, as
//! `jepsen.independent` writes them.

use super::history::{BadEvent, Call};
use super::{Model, Value};
use crate::hash::FixedMap;
use crate::meaning::Meaning;

/// Whether the invocation of an operation needs no argument.
fn needs_no_argument(call: &Call<'_>) -> bool {
    use Meaning::{Acquire, Dequeue, Drain, Pop, Read, Release};
    matches!(call.meaning(), Some(Read | Dequeue | Drain | Pop | Acquire | Release))
}

/// Whether every argument is a pair. They may be tuples, or the values of one object.
pub(super) fn are_pairs(calls: &[Call<'_>]) -> bool {
    let arguments = || calls.iter().filter(|call| !call.input.is_nil());
    arguments().any(|call| !call.is(Meaning::Cas)) && arguments().all(|call| call.input.pair().is_some())
}

/// Whether the values are surely tuples: as the operations of one object, they would make no sense.
pub(super) fn is_recognised(calls: &[Call<'_>], model: Model, has_invocations: bool) -> bool {
    let has_only_a_key = |call: &Call<'_>| {
        has_invocations && needs_no_argument(call) && matches!(call.input.pair(), Some([_, Value::Nil]))
    };
    let is_tuple = |call: &Call<'_>| match call.input.pair() {
        Some([key, _]) if key.items().is_some() => false,
        Some([_, value]) if call.is(Meaning::Cas) => value.pair().is_some(),
        Some(_) if call.is(Meaning::Read) && model == Model::Bank => false,
        Some(_) => matches!(model, Model::Counter | Model::PnCounter | Model::MultiRegister | Model::Bank),
        None => false,
    };
    calls.iter().any(has_only_a_key)
        || calls.iter().all(|call| {
            call.input.pair().is_some()
                || call.is(Meaning::Read)
                    && call.input.is_nil()
                    && (call.output.is_nil() || call.output.pair().is_some())
        }) && calls.iter().any(is_tuple)
}

/// Each key with its operations, in order of the keys' first use.
type Objects<'h> = Vec<(&'h Value, Vec<Call<'h>>)>;

fn group<'h>(calls: Vec<(&'h Value, Call<'h>)>) -> Objects<'h> {
    let mut indexes = FixedMap::default();
    let mut objects = Vec::new();
    for (key, call) in calls {
        let index = *indexes.entry(key).or_insert_with(|| {
            objects.push((key, Vec::new()));
            objects.len() - 1
        });
        objects[index].1.push(call);
    }
    objects
}

/// A read that has not succeeded says nothing about any object, so it needs no key.
fn needs_key(call: &Call<'_>) -> bool {
    !call.is(Meaning::Read) || call.ok_at().is_some()
}

/// Splits the operations by their field `:key`.
pub(super) fn split_by_field<'h>(calls: &[Call<'h>]) -> Result<Objects<'h>, BadEvent> {
    let mut keyed = Vec::new();
    for call in calls {
        match call.key() {
            Some(key) => keyed.push((key, *call)),
            None if needs_key(call) => {
                return Err(call.bad_input("expected a field `:key`, as in the other operations".to_owned()));
            }
            None => {}
        }
    }
    Ok(group(keyed))
}

/// Splits the operations by the keys in their values, and removes the keys from these values.
pub(super) fn split_tuples<'h>(calls: &[Call<'h>]) -> Result<Objects<'h>, BadEvent> {
    let mut keyed = Vec::new();
    let tuple = |value: &'h Value| match value.pair() {
        Some([key, value]) => Ok((Some(key), value)),
        None if value.is_nil() => Ok((None, value)),
        None => Err(value.expected("`:value [key value]`")),
    };
    for call in calls {
        let (key, input) = tuple(call.input).map_err(|why| call.bad_input(why))?;
        // A compare-and-set may say only that it has not swapped.
        let (returned, output) = match call.output {
            Value::Bool(_) => (None, call.output),
            _ => tuple(call.output).map_err(|why| call.bad_output(why))?,
        };
        let key = match (key, returned) {
            (Some(key), Some(returned)) if key != returned => {
                return Err(call.bad_output(returned.expected(&format!("the key `{}` of the invocation", key.short()))));
            }
            (Some(key), _) | (_, Some(key)) => key,
            (None, None) if !needs_key(call) => continue,
            (None, None) => return Err(call.bad_input(call.input.expected("`:value [key value]`"))),
        };
        keyed.push((key, Call { input, output, ..*call }));
    }
    Ok(group(keyed))
}
