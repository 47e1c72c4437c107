//! Chooses and runs the checks of a history.
//!
//! The model comes from the options, or from the field `:model` that the operations of an exported run have.
//! Transactions are checked together, in [`isolation`]. Any other history is split into independent objects, such as
//! one register for each key, and each object is checked separately.

use std::cell::RefCell;

use super::history::{BadEvent, Call};
use super::legend::Legend;
use super::objects::{Object, Verdict};
use super::set::Repetitions;
use super::{
    Error, History, Judgement, Model, Options, Validity, Value, bank, consumers, independent, isolation, recording,
    unused,
};
use crate::lines::NO_MODEL;
use crate::meaning::Meaning;
use crate::text::count;
use crate::{Details, Violation};

const NO_ACKS: &str = "this level is for queues with acknowledgements, but the history has no `ack`";

/// Whether an exported operation says that it fits no model.
fn has_no_model(call: &Call<'_>) -> bool {
    call.field("model").and_then(Value::name) == Some(NO_MODEL)
}

/// Whether the operations of an `exported` model are checked when `wanted` is asked for.
fn is_checked_as(exported: Model, wanted: Model) -> bool {
    exported == wanted || (exported.is_transactional() && wanted.is_transactional())
}

impl History {
    /// Checks the history. The verdict and the explanation depend only on the file and the options.
    ///
    /// # Errors
    ///
    /// Fails if an event does not fit the model, or if an option does not apply to the model.
    pub fn check(&self, options: &Options) -> Result<Judgement, Error> {
        let judgement = self.check_as_ordered(options)?;
        let Some(by_time) = self.in_order_of_times() else { return Ok(judgement) };
        let verdict_of = |history: &History| history.check_as_ordered(options).ok().map(|it| it.verdict);
        // If a read has seen a write that began later, the times are wrong, whatever the system has done.
        let are_times_wrong = || verdict_of(&by_time.with_unknown_writes()) == Some(Validity::Fail);
        let explanation = match (judgement.verdict, verdict_of(&by_time)) {
            (Validity::Pass, Some(Validity::Fail)) if !are_times_wrong() => {
                "passes in the order of the file, but fails"
            }
            (Validity::Fail, Some(Validity::Pass)) => "fails in the order of the file, but passes",
            _ => return Ok(judgement),
        };

        // The file may be several logs that were concatenated, or its times may come from clocks that disagree.
        let explanation = format!(
            "the history {explanation} in that of `:time`; sort the events by time, or remove times that are wrong"
        );
        let Judgement { model, counts, keys, .. } = judgement;
        Ok(Judgement { model, counts, keys, explanation, ..Judgement::default() })
    }

    fn check_as_ordered(&self, options: &Options) -> Result<Judgement, Error> {
        let calls = self.calls();
        let Some(model) = choose_model(&calls, options.model)? else {
            let explanation = "these exported operations have no model, so only their original run can check them";
            return Ok(Judgement {
                counts: self.counts(&calls, 0),
                explanation: explanation.into(),
                ..Judgement::default()
            });
        };
        validate_options(model, options)?;

        // Only the operations of the model go to its checker. Watches and dumps have checkers of their own.
        let (calls, skipped): (Vec<_>, Vec<_>) = calls.into_iter().partition(|call| belongs_to(call, model));
        let (observations, calls): (Vec<_>, Vec<_>) =
            calls.into_iter().partition(|call| recording::is_observation(call, model));

        let mut judgement = self.begin_judgement(model, &calls, &skipped);
        let legend = Legend::new(self);
        if model.is_transactional() {
            isolation::check(&calls, model, options, &legend, &mut judgement)?;
        } else {
            let judge = Judge { legend, model, options, check: Check::choose(model, options, &calls) };
            judge.check_objects(&calls, &mut judgement).map_err(|bad| self.error(bad))?;
        }

        // Check the versions, the watches and the dumps, if the history has any.
        let options = Options { model: Some(model), ..options.clone() };
        let conclusion = recording::check(self, &calls, &observations, options).map_err(|bad| self.error(bad))?;
        let has_numbers = conclusion.is_some();
        judgement.add(conclusion.unwrap_or_default());

        judgement.details = judgement.violations.first().and_then(|first| first.details.clone());
        let fields = unused::Fields { model, is_split: judgement.keys.is_some(), has_numbers };
        fields.require_values(&calls, self).map_err(|bad| self.error(bad))?;
        judgement.notes.extend(fields.note(calls.iter().chain(&observations)));
        judgement.notes.extend(unused::transfers(&calls, self));
        judgement.notes.extend(unused::order(self));
        Ok(judgement)
    }

    /// A judgement with the counts and the first notes, but without a verdict.
    fn begin_judgement(&self, model: Model, calls: &[Call<'_>], skipped: &[Call<'_>]) -> Judgement {
        let left_out: usize = skipped.iter().map(Call::event_count).sum();
        let counts = self.counts(calls, left_out);

        let mut notes = Vec::new();
        if left_out > 0 {
            notes.push(format!("{left_out} of the skipped events belong to operations of a model other than {model}"));
        }
        if !self.has_invocations && !calls.is_empty() {
            let note = "there are no invocations, so each operation may have begun as soon as its process was idle";
            notes.push(note.to_owned());
        }
        Judgement { model: Some(model.names()[0]), counts, notes, is_vacuous: counts.ok == 0, ..Judgement::default() }
    }
}

/// Whether an operation is checked with this model.
pub(super) fn belongs_to(call: &Call<'_>, model: Model) -> bool {
    match call.model() {
        Some(own) => is_checked_as(own, model),
        None => !has_no_model(call),
    }
}

/// The model that is asked for, or that an exported history names. `None` if the history says that it has none.
fn choose_model(calls: &[Call<'_>], wanted: Option<Model>) -> Result<Option<Model>, Error> {
    if !calls.is_empty() && calls.iter().all(has_no_model) {
        return Ok(None);
    }

    let exported = || calls.iter().filter_map(Call::model);
    let Some(first) = exported().next() else {
        // No operation names its model, so the options must.
        if wanted.is_none() {
            return Err(Error::options(
                "the history does not specify its model",
                "specify the model of its operations",
            ));
        }
        return Ok(wanted);
    };

    match wanted {
        Some(wanted) if exported().any(|own| is_checked_as(own, wanted)) => Ok(Some(wanted)),
        // A store has all operations of the model `kv`, and some more.
        Some(Model::Kv) if first == Model::Store => Ok(Some(first)),
        None if exported().all(|own| is_checked_as(own, first)) => Ok(Some(first)),
        None => Err(Error::options("the history has operations of several models", "specify which model to check")),
        Some(wanted) => {
            Err(Error::options(format!("the history has the model {first}, not {wanted}"), "omit the model"))
        }
    }
}

/// The error for an option that asks for something which the model lacks.
fn unsupported(model: Model, feature: &str, help: &str) -> Error {
    Error::options(format!("the model {model} has no {feature}"), help)
}

/// Rejects the options that do not apply to the model.
fn validate_options(model: Model, options: &Options) -> Result<(), Error> {
    use Model::*;

    if options.independent == Some(true) && matches!(model, ListAppend | RwRegister | Kv | Store | Kafka) {
        return Err(unsupported(model, "independent objects", "its operations already have keys"));
    }
    if options.allow_negative_balances && model != Bank {
        return Err(unsupported(model, "balances", "only the model bank can allow negative balances"));
    }

    // The check of transactions parses its isolation level itself.
    if let Some(level) = &options.level
        && !model.is_transactional()
    {
        validate_level(model, level)?;
    }
    if let Some(initial) = &options.initial {
        validate_initial(model, initial)?;
    }
    Ok(())
}

fn validate_level(model: Model, level: &str) -> Result<(), Error> {
    use Model::*;
    let levels: &[&str] = match model {
        Counter => &["linearizable", "bounds", "eventual"],
        Set => &["linearizable", "eventual"],
        Queue => &["linearizable", "strict", "ordered", "eventual"],
        Bank | GSet | PnCounter => &["eventual"],
        Kafka | Echo | UniqueIds => &[],
        _ => &["linearizable"],
    };
    if !levels.contains(&level) {
        let help =
            if levels.is_empty() { "omit the level".into() } else { format!("its levels: {}", levels.join(", ")) };
        return Err(unsupported(model, &format!("level `{level}`"), &help));
    }

    Ok(())
}

fn validate_initial(model: Model, initial: &Value) -> Result<(), Error> {
    use Model::*;
    let fits = match model {
        Register | MultiRegister | RwRegister => Ok(()),
        Counter | PnCounter => initial.integer().map(drop),
        Set | GSet => initial.elements().map(drop),
        List | Queue => initial.list().map(drop),
        Bank => bank::parse_total(initial).map(drop),
        ListAppend | Kv | Store | Lock | Log | Kafka | Echo | UniqueIds => {
            return Err(unsupported(model, "initial value", "begin the history with operations that create it"));
        }
    };
    fits.map_err(|why| Error::options(format!("the initial value does not fit the model {model}"), why))
}

/// The check that is applied to each object.
#[derive(Clone, Copy)]
enum Check {
    Linearizability,
    Bank,
    EventualBank,
    Kafka,
    /// Logs in the form of Jepsen's test.
    Consumers,
    Echoes,
    UniqueIds,
    EventualSet,
    /// An eventual set whose reads may repeat elements.
    GSet,
    EventualCounter,
    BoundedCounter,
    EventualQueue,
    /// A queue with acknowledgements, whose order does not matter.
    EventualBroker,
    /// A queue with acknowledgements, at the level `ordered` or `strict`.
    OrderedBroker,
    /// Nothing can be checked, because the level needs acknowledgements and the history has none.
    MissingAcks,
}

impl Check {
    fn choose(model: Model, options: &Options, calls: &[Call<'_>]) -> Check {
        let has_acks = calls.iter().any(|call| call.is(Meaning::Ack));
        let has_deliveries = calls.iter().any(|call| call.is(Meaning::Dequeue) && !call.output.is_nil());
        match (model, options.level.as_deref()) {
            (Model::Bank, Some("eventual")) => Check::EventualBank,
            (Model::Bank, _) => Check::Bank,
            (Model::Kafka, _) if consumers::is_recognised(calls) => Check::Consumers,
            (Model::Kafka, _) => Check::Kafka,
            (Model::Echo, _) => Check::Echoes,
            (Model::UniqueIds, _) => Check::UniqueIds,
            (Model::GSet, _) => Check::GSet,
            (Model::Set, Some("eventual")) => Check::EventualSet,
            (Model::Counter, Some("eventual")) | (Model::PnCounter, _) => Check::EventualCounter,
            (Model::Counter, Some("bounds")) => Check::BoundedCounter,
            (Model::Queue, Some("ordered" | "strict")) if has_deliveries && !has_acks => Check::MissingAcks,
            (Model::Queue, Some("ordered" | "strict")) => Check::OrderedBroker,
            (Model::Queue, Some("eventual")) if has_acks => Check::EventualBroker,
            (Model::Queue, Some("eventual")) => Check::EventualQueue,
            _ => Check::Linearizability,
        }
    }

    fn apply(self, object: &Object<'_, '_>, model: Model) -> Result<Verdict, BadEvent> {
        match self {
            Check::Linearizability => object.linearizability(model),
            Check::Bank => object.bank(),
            Check::EventualBank => object.eventual_bank(),
            Check::Kafka => object.kafka(),
            Check::Consumers => object.consumers(),
            Check::Echoes => object.echoes(),
            Check::UniqueIds => object.unique_ids(),
            Check::EventualSet => object.eventual_set(Repetitions::Forbidden),
            Check::GSet => object.eventual_set(Repetitions::Allowed),
            Check::EventualCounter => object.eventual_counter(),
            Check::BoundedCounter => object.bounded_counter(),
            Check::EventualQueue => object.eventual_queue(),
            Check::EventualBroker | Check::OrderedBroker => object.broker(),
            Check::MissingAcks => Ok(Verdict::Unknown(NO_ACKS.to_owned())),
        }
    }

    /// The explanation of a pass.
    fn guarantee(self) -> &'static str {
        match self {
            Check::Linearizability => "linearizable",
            Check::Bank | Check::EventualBank => "every read has the same total",
            Check::Kafka | Check::Consumers => "each log has one order, and lacks no message",
            Check::Echoes => "each reply is the echo of its request",
            Check::UniqueIds => "no id is returned twice",
            Check::BoundedCounter => "every read is within its bounds",
            Check::OrderedBroker | Check::MissingAcks => "no message is lost, unexpected or out of order",
            Check::EventualSet
            | Check::GSet
            | Check::EventualCounter
            | Check::EventualQueue
            | Check::EventualBroker => "the final state has no lost or unexpected values",
        }
    }
}

/// The operations of one object.
struct Subhistory<'h> {
    /// The prefix of the object's explanations, such as `key :x: `. It is empty if the history is not split.
    label: String,
    calls: Vec<Call<'h>>,
}

impl<'h> Subhistory<'h> {
    /// The subhistory of one key within this subhistory.
    fn part(&self, key: &Value, calls: Vec<Call<'h>>) -> Subhistory<'h> {
        Subhistory { label: format!("{}key {}: ", self.label, key.short()), calls }
    }
}

/// Prefixes a violation with the label of its object.
fn labelled(mut violation: Violation, label: &str) -> Violation {
    violation.explanation.insert_str(0, label);
    if let Some(Details::Linearization(explanation)) = violation.details.as_deref_mut() {
        explanation.model.insert_str(0, label);
    }
    violation
}

/// Why an object has neither passed nor failed.
struct Undecided {
    why: String,
    is_vacuous: bool,
}

/// Checks a history whose model is not transactional.
struct Judge<'h> {
    legend: Legend<'h>,
    model: Model,
    options: &'h Options,
    check: Check,
}

impl<'h> Judge<'h> {
    /// Checks each object, and writes the combined result to `judgement`.
    fn check_objects(&self, calls: &[Call<'h>], judgement: &mut Judgement) -> Result<(), BadEvent> {
        let hidden = RefCell::default();
        let mut first_undecided = None;
        let objects = self.split(calls, judgement)?;
        if let Some(position) = objects.iter().filter_map(|object| unused::first_value(&object.calls, self.model)).min()
        {
            let place = self.legend.history.place(position);
            judgement.notes.push(format!("this check ignores a part of the `:value` of the operation at {place}"));
        }

        for Subhistory { label, calls } in objects {
            let object = Object { calls: &calls, legend: &self.legend, options: self.options, hidden: &hidden };
            let verdict = self.check.apply(&object, self.model)?;
            let is_vacuous = matches!(verdict, Verdict::Vacuous(_));
            match verdict {
                Verdict::Pass => {}
                Verdict::Fail(violations) => {
                    judgement.violations.extend(violations.into_iter().map(|violation| labelled(violation, &label)));
                }
                Verdict::Unknown(why) | Verdict::Vacuous(why) => {
                    // An object on which nothing has succeeded does not keep the others from passing.
                    let has_success = calls.iter().any(|call| call.ok_at().is_some());
                    if has_success && first_undecided.is_none() {
                        first_undecided = Some(Undecided { why: label + &why, is_vacuous });
                    }
                }
            }
        }

        // A violation of any object decides the verdict. Otherwise one undecided object is enough to prevent a pass.
        if judgement.counts.ok == 0 {
            judgement.conclude_nothing_succeeded();
        } else if !judgement.violations.is_empty() {
            if let Some(undecided) = first_undecided {
                judgement.notes.push(format!("undecided: {}", undecided.why));
            }
            judgement.conclude_failure();
        } else if let Some(undecided) = first_undecided {
            judgement.is_vacuous = undecided.is_vacuous;
            judgement.conclude(Validity::Unknown, undecided.why);
        } else {
            judgement.hidden = hidden.into_inner();
            judgement.notes.extend(judgement.hidden.notes());
            judgement.conclude(Validity::Pass, self.check.guarantee().to_owned());
        }
        Ok(())
    }

    /// Splits a history into independent objects, and notes in `judgement` how it was split.
    fn split(&self, calls: &[Call<'h>], judgement: &mut Judgement) -> Result<Vec<Subhistory<'h>>, BadEvent> {
        let model = self.model;
        let whole = Subhistory { label: String::new(), calls: calls.to_vec() };
        if model.has_keys() || self.options.independent == Some(false) {
            return Ok(vec![whole]);
        }

        // First split by the field `:key`.
        let mut objects = Vec::new();
        let mut interpretations = Vec::new();
        let has_key_field = calls.iter().any(|call| call.key().is_some());
        if has_key_field {
            for (key, calls) in independent::split_by_field(calls)? {
                objects.push(whole.part(key, calls));
            }
            interpretations.push("each `:key` is read as a separate object");
        } else {
            objects.push(whole);
        }

        // Then split by Jepsen's tuples `[key value]`, if the options ask for that or the history clearly has them.
        let wants_tuples = self.options.independent == Some(true) && !has_key_field;
        let may_be_tuples = matches!(model, Model::Register | Model::Set | Model::List | Model::Queue | Model::Lock);
        if wants_tuples || independent::is_recognised(calls, model, self.legend.history.has_invocations) {
            for outer in std::mem::take(&mut objects) {
                for (key, calls) in independent::split_tuples(&outer.calls)? {
                    objects.push(outer.part(key, calls));
                }
            }
            judgement.has_tuples = true;
            interpretations.push("each `:value` is read as `[key value]`");
        } else if may_be_tuples && !has_key_field && independent::are_pairs(calls) {
            let note = "the pairs in `:value` are read as values of one object, not as independent `[key value]`";
            judgement.notes.push(note.into());
        }

        if !interpretations.is_empty() {
            judgement.keys = Some(objects.len());
            let keys = count(objects.len() as u64, "independent key");
            judgement.notes.push(format!("{}: {keys}", interpretations.join(", and ")));
        }
        Ok(objects)
    }
}
