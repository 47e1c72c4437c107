//! Exported operations that have no general model. The checks of their system judge them.

use serde::Deserialize;
use serde_json::Value as Json;

use super::history::{Call, Misfit};
use super::judge::exported_model;
use super::{Error, History, Judgement, Options, Value, Verdict};
use crate::lines::{Ended, Run};
use crate::violation::Stamp;
use crate::{ParseError, Violation};

/// The operations of an export that name their [`Run`].
#[derive(Clone, Debug)]
pub struct Export {
    /// The run.
    pub run: Run,
    /// The operations in the order of invocation: at least one.
    pub operations: Vec<Exported>,
}

/// One operation of an [`Export`].
#[derive(Clone, Debug)]
pub struct Exported {
    /// The process that invoked it.
    pub process: u32,
    /// The name of the node that the process ran on.
    pub node: String,
    /// The kind of operation.
    pub kind: String,
    /// The invocation.
    pub invocation: Event,
    /// The completion, if there is one.
    pub completion: Option<(Ended, Event)>,
}

/// An invocation or a completion of an [`Export`].
#[derive(Clone, Debug)]
pub struct Event {
    /// The `:time`, in nanoseconds.
    pub at_ns: u64,
    /// The `:value` of an invocation or an `:ok`; otherwise null.
    pub value: Json,
    place: ParseError,
}

impl Event {
    /// A mistake in this event.
    pub fn error(&self, message: String) -> ParseError {
        ParseError { message, ..self.place }
    }
}

/// What the checks of a system find in an [`Export`].
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The names of the checks that were applied.
    pub checks: Vec<&'static str>,
    /// The violations, each with the name of its check.
    pub violations: Vec<(&'static str, Violation)>,
    /// Why the export is no pass even without a violation.
    pub unknown: Option<String>,
}

impl History {
    /// As [`History::check`], but `system` judges the operations that name their [`Run`], unless the options ask for a
    /// model. If other operations name a model, the verdict is the worse of the two.
    ///
    /// Checks of a system may measure durations. So they get each `:time`, which must agree with the order of the file.
    ///
    /// # Errors
    ///
    /// As [`History::check`], and that of `system`.
    pub fn check_export(
        &self,
        options: &Options,
        system: &dyn Fn(&Export) -> Result<Findings, ParseError>,
    ) -> Result<Judgement, Error> {
        let all = self.calls();
        if options.model.is_some() || all.iter().all(|call| call.field("run").is_none()) {
            return self.check(options);
        }
        let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|call| call.field("run").is_some());
        if let Some(call) = others.iter().find(|call| exported_model(call).is_none()) {
            let message = "expected `:run` or `:model`, as in the other operations of the export";
            return Err(self.error(call.bad_input(message.into())).into());
        }
        let export = self.export(&own).map_err(|misfit| self.error(misfit))?;
        let mut judgement = self.judgement(&export.run, system(&export)?);
        let (modelled, unmodelled): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|call| exported_model(call) != Some(None));
        judgement.counts = self.counts(&[own, modelled.clone()].concat(), unmodelled.iter().map(Call::events).sum());
        if !modelled.is_empty() {
            return Ok(combined(judgement, self.check_calls(modelled, options)?));
        }
        if *options != (Options { budget: options.budget, ..Options::default() }) {
            let mistake = format!("the checks of `{}` have no levels, initial values or keys", export.run.system);
            return Err(Error::options(mistake, "leave out the option"));
        }
        Ok(judgement)
    }

    fn export(&self, calls: &[Call<'_>]) -> Result<Export, Misfit> {
        self.check_times()?;
        let event = |position, value: &Value| {
            let at_ns = self.mark(position).and_then(|mark| mark.time).unwrap_or_default();
            Event { at_ns, value: json(value), place: self.error(Misfit(position, String::new())) }
        };
        let operation = |call: &Call<'_>| {
            if call.field("run") != calls[0].field("run") {
                return Err(call.bad_input(format!("expected the `:run` of {}", self.place(calls[0].pair.invoked))));
            }
            Ok(Exported {
                process: call.pair.process,
                node: call.field("node").and_then(Value::name).unwrap_or_default().to_owned(),
                kind: call.f().to_owned(),
                invocation: event(call.pair.invoked, call.input),
                completion: call.completion().map(|(how, position)| (how, event(position, call.output))),
            })
        };
        let run = run_of(&calls[0]).map_err(|why| calls[0].bad_input(why))?;
        let run = run.filter(|_| self.has_invocations);
        let run = run.ok_or_else(|| calls[0].bad_input("expected an invocation with `:run`".into()))?;
        Ok(Export { run, operations: calls.iter().map(operation).collect::<Result<_, _>>()? })
    }

    fn judgement(&self, run: &Run, Findings { checks, violations, unknown }: Findings) -> Judgement {
        let notes = Vec::from_iter(run.healed_ns.is_none().then(|| "the run ended before its final phase".into()));
        let earliest = violations.into_iter().min_by_key(|(_, violation)| violation.at_ns.unwrap_or(run.end_ns));
        let (verdict, explanation, details) = match (earliest, unknown) {
            (Some((check, Violation { about, at_ns, explanation, details, .. })), _) => {
                let colon = if about.is_empty() { "" } else { ":" };
                let at = at_ns.map_or(String::new(), |at_ns| match self.last_at(at_ns) {
                    Some(position) => format!(" in {}", self.moment(position)),
                    None => format!(" at {}", Stamp(at_ns)),
                });
                (Verdict::Fail, format!("{check}{colon}{about}{at}: {explanation}"), details)
            }
            (None, Some(why)) => (Verdict::Unknown, why, None),
            (None, None) => {
                let text = format!("passes what `{}` checks in a history: {}", run.system, checks.join(", "));
                (Verdict::Pass, text, None)
            }
        };
        let (system, has_times) = (Some(run.system.clone()), true);
        Judgement { verdict, system, checks, notes, explanation, details, has_times, ..Judgement::default() }
    }
}

/// The judgement of a system's checks, together with that of a model.
fn combined(own: Judgement, mut general: Judgement) -> Judgement {
    let rank = |verdict| [Verdict::Pass, Verdict::Unknown, Verdict::Fail].iter().position(|one| *one == verdict);
    general.notes.extend(own.notes);
    if rank(own.verdict) > rank(general.verdict) {
        general.explanation = format!("{}\nthe other operations: {}", own.explanation, general.explanation);
        (general.verdict, general.details, general.has_times) = (own.verdict, own.details, true);
    } else {
        general.explanation += &format!("\nthe other operations: {}", own.explanation);
    }
    Judgement { system: own.system, checks: own.checks, counts: own.counts, ..general }
}

/// The `:run` of an operation.
pub(super) fn run_of(call: &Call<'_>) -> Result<Option<Run>, String> {
    let read = |run| Run::deserialize(&json(run)).map_err(|error| format!("in `:run`: {error}"));
    call.field("run").map(read).transpose()
}

/// A value as JSON. Anything that JSON lacks is a string.
fn json(value: &Value) -> Json {
    let text = |value: &Value| match value {
        Value::String(text) | Value::Keyword(text) => text.to_string(),
        other => other.to_string(),
    };
    match value {
        Value::Nil => Json::Null,
        Value::Bool(yes) => Json::Bool(*yes),
        Value::Int(number) => Json::from(*number),
        Value::Number(number) => number.parse().map_or_else(|_| Json::String(text(value)), Json::Number),
        Value::Seq(items) | Value::Set(items) => items.iter().map(json).collect(),
        Value::Map(fields) => Json::Object(fields.iter().map(|(key, value)| (text(key), json(value))).collect()),
        _ => Json::String(text(value)),
    }
}
