//! Versions, watches and dumps in a history of registers or sets, which the checkers of a [`Recording`] judge.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{BadEvent, Call};
use super::{History, Model, Options, Value};
use crate::recording::replicas::{self, Round};
use crate::recording::{
    Cause, Completion, Failure, Function, Moment, Notification, Numbers, Recording, Reply, Request, Scale,
    Subscription, versions, watches,
};
use crate::{Findings, Outcome, Violation};

/// Whether an operation only observes the objects, and so is none of its model.
pub(super) fn is_observation(call: &Call<'_>, model: Model) -> bool {
    matches!(model, Model::Register | Model::Set) && matches!(call.f(), "watch" | "poll" | "dump")
}

/// Checks the numbers of some operations, and the observations. The result is `None` if there are neither.
pub(super) fn check(
    history: &History,
    calls: &[Call<'_>],
    observations: &[Call<'_>],
    options: Options,
) -> Result<Option<Findings>, BadEvent> {
    let has_numbers = |call: &Call<'_>| Scale::ALL.iter().any(|scale| call.field(scale.name()).is_some());
    let has_model = matches!(options.model, Some(Model::Register | Model::Set));
    if !has_model || (observations.is_empty() && !calls.iter().any(has_numbers)) {
        return Ok(None);
    }

    let mut reader = Reader { history, recording: Recording::new(options), watch_of: BTreeMap::new() };
    let mut written = BTreeSet::new();
    let read = calls.iter().try_for_each(|call| {
        let request = reader.request(call)?;
        if let Some(value) = request.written().filter(|value| !written.insert((request.key.clone(), (*value).clone())))
        {
            return Err(call.bad_input(value.is_not("a new value, which versions and watches can refer to")));
        }
        reader.recording.requests.push(request);
        Ok(())
    });
    match read {
        // Without observations, the fields may well have another meaning. A note then says that they are ignored.
        Err(_) if observations.is_empty() => return Ok(None),
        read => read?,
    }
    for call in observations {
        reader.observe(call).map_err(|why| call.bad_output(why))?;
    }

    let mut all = Findings::default();
    let recording = &reader.recording;
    for (name, found) in [
        ("version", versions::check(recording)),
        ("watch", watches::check(recording)),
        ("replicas", replicas::check(recording)),
    ] {
        // The times of a judgement are positions in the file.
        let named = |it: Violation| Violation { about: format!("{name}:{}", it.about), at_ns: None, ..it };
        all.violations.extend(found.violations.into_iter().map(named));
        all.undecided = all.undecided.or(found.undecided);
    }
    Ok(Some(all))
}

struct Reader<'h> {
    history: &'h History,
    recording: Recording,
    /// The index of each process's latest subscription.
    watch_of: BTreeMap<u32, usize>,
}

impl Reader<'_> {
    fn moment(&self, position: u64) -> Moment {
        let number = self.history.index(position).map_or(0, |index| index as u64 + 1);
        Moment { position: number, ns: self.history.mark(position).and_then(|mark| mark.time).unwrap_or(0) }
    }

    fn request(&self, call: &Call<'_>) -> Result<Request, BadEvent> {
        let function = match call.f() {
            _ if self.recording.options.initial.is_some() => Err("expected no initial value".to_owned()),
            "read" if call.input.is_nil() => Ok(Function::Read),
            "write" if call.argument().is_nil() => Ok(Function::Delete),
            "write" => Ok(Function::Write),
            "cas" => Ok(Function::Cas),
            "add" => Ok(Function::Add),
            _ => Err(call.is_not("`:read` without a value, `:write`, `:cas` or `:add`")),
        };
        let function = function.map_err(|why| call.bad_input(why))?;
        let completion = |at, result| Some(Completion { at: self.moment(at), result, fault_free_since: None });
        let completion = match call.outcome() {
            Outcome::Ok { at, .. } => {
                let numbers = numbers(&|name| call.field(name)).map_err(|why| call.bad_output(why))?;
                completion(at, Ok(Reply { value: call.output.clone(), numbers }))
            }
            Outcome::Failed { at } => {
                completion(at, Err(Failure { cause: Cause::Refusal, may_take_effect: false, text: String::new() }))
            }
            Outcome::Unknown => None,
        };
        let client = self.history.process(call.pair.process);
        let key = text(call.key());
        let request = Request::new(&client, function, &key, call.argument().clone(), self.moment(call.pair.invoked));
        Ok(Request { completion, ..request })
    }

    fn observe(&mut self, call: &Call<'_>) -> Result<(), String> {
        let process = call.pair.process;
        let invoked = self.moment(call.pair.invoked);
        let Some(at) = call.ok().map(|at| self.moment(at)) else {
            // A poll without a reply may have taken changes with it, so nothing more is known about its subscription.
            if call.outcome() == Outcome::Unknown {
                self.watch_of.remove(&process);
            }
            return Ok(());
        };
        let is_set = |name| call.field(name) == Some(&Value::Bool(true));
        match call.f() {
            "watch" => {
                self.watch_of.insert(process, self.recording.subscriptions.len());
                self.recording.subscriptions.push(Subscription {
                    client: self.history.process(process),
                    key: call.key().map(|key| text(Some(key))),
                    from: numbers(&|name| call.input.field(name))?.iter().last(),
                    allows_duplicates: is_set("duplicates?"),
                    confirmed: Some(at),
                    ..Subscription::default()
                });
            }
            "poll" => {
                let index =
                    self.watch_of.get(&process).ok_or("expected a `:watch` of this process before a `:poll`")?;
                let subscription = &mut self.recording.subscriptions[*index];
                subscription.due = is_set("final?").then_some(invoked).or(subscription.due);
                for change in call.output.list()? {
                    let Value::Map(_) = change else { return Err(change.is_not("a change: a map with `:value`")) };
                    let value = change.field("value").filter(|value| !value.is_nil()).cloned();
                    let key = text(change.field("key"));
                    let numbers = numbers(&|name| change.field(name))?;
                    subscription.notifications.push(Notification { at, key, value, numbers });
                }
            }
            _ => {
                let Value::Map(replicas) = call.output else { return Err(call.output.is_not("a map of replicas")) };
                let lines = |data: &Value| data.elements().map(|lines| lines.iter().map(Value::to_string).collect());
                let dumps = replicas.iter().map(|(name, data)| Ok((text(Some(name)), Ok(Some(lines(data)?)))));
                self.recording.comparisons.push(vec![Round { at, dumps: dumps.collect::<Result<_, String>>()? }]);
            }
        }
        Ok(())
    }
}

fn text(value: Option<&Value>) -> String {
    value.map(Value::to_string).unwrap_or_default()
}

fn numbers<'v>(field: &dyn Fn(&str) -> Option<&'v Value>) -> Result<Numbers, String> {
    let number = |scale: Scale| field(scale.name()).filter(|it| !it.is_nil()).map(Value::natural).transpose();
    Ok(Numbers { version: number(Scale::Version)?, revision: number(Scale::Revision)? })
}
