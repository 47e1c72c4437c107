//! Notes on the parts of a history that its check does not use. If one of them carries meaning, the verdict is about
//! another history than the one that its author had in mind.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Ascent, BadEvent, Call};
use super::{History, Model, Value, bank, consumers};
use crate::lines::NO_MODEL;
use crate::meaning::Meaning;

/// The most field names that a note lists.
const MAX_LISTED: usize = 8;

/// Decides which further fields have an effect on the verdict.
pub(super) struct Fields {
    pub model: Model,
    /// Whether the operations were split by keys.
    pub is_split: bool,
    /// Whether their versions and revisions were checked.
    pub has_numbers: bool,
}

impl Fields {
    /// Names the fields that have no effect.
    pub(super) fn note<'h>(&self, calls: impl Iterator<Item = &'h Call<'h>>) -> Option<String> {
        let names = BTreeSet::from_iter(calls.flat_map(|call| self.ignored(call)));
        let listed: Vec<String> = names.iter().take(MAX_LISTED).map(|name| format!("`{}`", name.short())).collect();
        let more = if names.len() > MAX_LISTED { " and others" } else { "" };
        (!listed.is_empty()).then(|| format!("this check ignores the fields {}{more}", listed.join(", ")))
    }

    /// The names of the fields of a call that have no effect.
    fn ignored<'h>(&self, call: &Call<'h>) -> impl Iterator<Item = &'h Value> {
        call.further_fields().filter(|(name, value)| !self.is_used(call, name, value)).map(|(name, _)| name)
    }

    fn is_used(&self, call: &Call<'_>, name: &Value, value: &Value) -> bool {
        let model = self.model;
        let is_flag = matches!(value, Value::Bool(_));
        match name.name() {
            _ if value.is_nil() => true,
            Some("key") => self.is_split || model.has_keys() || call.is(Meaning::Watch),
            Some("model") => value.name().is_some_and(|name| name == NO_MODEL || Model::named(name).is_some()),
            Some("version" | "revision") => self.has_numbers,
            Some("level") => model.is_transactional(),
            Some("final?") if call.is(Meaning::Poll) => is_flag,
            Some("final?") => {
                use Model::{Bank, Counter, GSet, Kafka, PnCounter, Set};
                is_flag && matches!(model, Set | GSet | Counter | PnCounter | Bank | Kafka)
            }
            Some(consumers::SEEKS_TO_BEGINNING | consumers::REBALANCE_LOG) => model == Model::Kafka,
            Some("duplicates?") => is_flag && call.is(Meaning::Watch),
            // Jepsen and the export say where an operation ran, and an export repeats its values as text.
            Some("node") => true,
            Some("input" | "output") => call.field("input").is_some() && call.field("node").is_some(),
            _ => false,
        }
    }

    /// Fails if the values of some kind of operation must be in another field than `:value`, since none has that.
    ///
    /// A single operation may omit the field for `nil`. So may all reads, unless they have an ignored field.
    pub(super) fn require_values(&self, calls: &[Call<'_>], history: &History) -> Result<(), BadEvent> {
        use Meaning::*;

        let mut kinds: BTreeMap<Meaning, Vec<&Call<'_>>> = BTreeMap::new();
        for call in calls.iter().filter(|call| call.ok_at().is_some()) {
            if let Some(meaning) = call.meaning() {
                kinds.entry(meaning).or_default().push(call);
            }
        }

        for (meaning, calls) in kinds.into_iter().filter(|(_, calls)| !calls.iter().any(|call| call.has_value())) {
            let other = calls.iter().find_map(|call| self.ignored(call).next());
            let needs_value = match meaning {
                Append if self.model == Model::Log => false,
                Write | Append | Add | Remove | Contains | Send => true,
                // Chance decides whether all reads of a short run find nothing.
                Read | Scan | FetchAdd | Pop | Dequeue | Drain | TryAcquire => other.is_some() && !history.is_recorded,
                _ => false,
            };
            if needs_value {
                let help = other.map(|name| format!("; is it in `{}`?", name.short())).unwrap_or_default();
                let message = format!("expected a field `:value`, which no `:{}` has{help}", calls[0].f());
                return Err(calls[0].bad_output(message));
            }
        }
        Ok(())
    }
}

/// The position of the first operation of an object whose `:value` has a part that the model does not read.
pub(super) fn first_value(calls: &[Call<'_>], model: Model) -> Option<u64> {
    use Meaning::*;

    // Any function of a multi-register has a list of steps.
    if model == Model::MultiRegister {
        return None;
    }
    let is_flag_or = |result: &Value, echo: &Value| matches!(result, Value::Nil | Value::Bool(_)) || result == echo;
    let has_other_fields = |transfer: &Value| match transfer {
        Value::Map(fields) => fields.iter().any(|(name, _)| !matches!(name.name(), Some("from" | "to" | "amount"))),
        _ => false,
    };
    let is_ignored = |call: &&Call<'_>| match call.meaning() {
        // Knossos copies the result of a read into its invocation.
        Some(Read | Delete | Pop | Dequeue | Drain) => {
            call.ok_at().is_some() && !call.input.is_nil() && call.input != call.output
        }
        Some(Acquire | TryAcquire | Release) => !is_flag_or(call.output, call.input),
        Some(Transfer) => !is_flag_or(call.output, call.argument()) || has_other_fields(call.argument()),
        _ => false,
    };
    calls.iter().find(is_ignored).map(|call| call.pair.invoked)
}

/// Points out a transfer that keeps the balances from being compared with the transfers.
pub(super) fn transfers(calls: &[Call<'_>], history: &History) -> Option<String> {
    let place = history.place(calls.iter().find(|call| bank::is_undescribed_transfer(call))?.pair.invoked);
    Some(format!("the transfer at {place} has no `:value`, so lost transfers go unnoticed"))
}

/// Points out times and indexes that disagree with the order of the file, as they do in logs that were concatenated.
pub(super) fn order(history: &History) -> Vec<String> {
    let mut notes = Vec::new();
    for (field, plural, ascent) in [("time", "times", &history.times), ("index", "indexes", &history.indexes)] {
        let Ascent { first_decrease, first_unreadable, .. } = *ascent;
        let problems =
            [(first_decrease, "decreases"), (first_unreadable, "is neither a number nor a date of ISO 8601")];
        for (position, problem) in problems {
            let Some(position) = position else { continue };
            let place = history.place(position);
            notes.push(format!(
                "`:{field}` {problem} at {place}; the check follows the order of the file, and ignores the {plural}"
            ));
        }
    }
    notes
}
