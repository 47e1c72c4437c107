//! The requests of a recording as the events of a history, which the checkers of the models read.

use super::{Cause, Completion, Function, Moment, Purpose, Recording, Request};
use crate::jepsen::{Model, Recorder, Value};
use crate::sort;

impl Recording {
    /// Returns the history of the requests, for the check of their model. Its n-th invocation is the n-th request.
    ///
    /// # Errors
    ///
    /// Fails if a process has begun a request before its previous one was completed, or a printed event is malformed.
    pub fn recorder(&self) -> Result<Recorder, String> {
        let mut recorder = Recorder::default();
        if !self.printed.is_empty() {
            for printed in &self.printed {
                recorder.add(&printed.client, printed.session, printed.at_ns, printed.event.clone())?;
            }
            return Ok(recorder);
        }

        let model = self.options.model;
        let mut events = Vec::new();
        for request in &self.requests {
            events.push((request.invoked, request, request.invocation(model)));
            if let Some(at) = request.mismatch() {
                events.push((at, request, request.event(model, "ok", Value::Bool(false))));
                continue;
            }
            // A request that was abandoned must not keep its process busy.
            let (at, kind) = match &request.completion {
                None => (request.invoked, "info"),
                Some(Completion { at, result: Ok(_), .. }) => (*at, "ok"),
                Some(Completion { at, result: Err(it), .. }) => (*at, if it.may_take_effect { "info" } else { "fail" }),
            };
            events.push((at, request, request.event(model, kind, request.result(model).unwrap_or_default())));
        }
        sort::by_key(&mut events, |(at, ..)| *at);
        for (at, request, event) in events {
            recorder.add(&request.client, request.process, at.ns, event)?;
        }
        Ok(recorder)
    }
}

impl Request {
    /// The event of its invocation in the history of a model.
    pub fn invocation(&self, model: Option<Model>) -> Value {
        self.event(model, "invoke", self.argument.clone())
    }

    /// The result as the history of a model has it, if the request has succeeded and its function has one.
    pub fn result(&self, model: Option<Model>) -> Option<Value> {
        let value = &self.success()?.1.value;
        match (self.function, value.items()) {
            // The contents of a key are one string there.
            (Function::Read, Some(values)) if model == Some(Model::Kv) => {
                Some(Value::String(values.iter().filter_map(Value::name).collect::<String>().into()))
            }
            (Function::Read | Function::Dequeue | Function::Drain | Function::Transaction, _) => Some(value.clone()),
            _ => None,
        }
    }

    /// When it has found that its condition does not hold, if its model can check that.
    fn mismatch(&self) -> Option<Moment> {
        let is_mismatch = self.failure()?.cause == Cause::Mismatch && self.function != Function::Release;
        self.completion.as_ref().filter(|_| is_mismatch).map(|completion| completion.at)
    }

    fn event(&self, model: Option<Model>, kind: &str, value: Value) -> Value {
        // A deletion is the write of no value.
        let f = match (self.function, model) {
            (Function::Read, Some(Model::Kv)) => "get".to_owned(),
            (Function::Write | Function::Delete, Some(Model::Kv)) => "put".to_owned(),
            (Function::Delete, _) => "write".to_owned(),
            (Function::Transaction, _) => "txn".to_owned(),
            (Function::Acquire, _) if self.mismatch().is_some() => "try-acquire".to_owned(),
            (function, _) => function.to_string(),
        };
        let keyword = |name: &str| Value::Keyword(name.into());
        // A map has its keys in ascending order.
        let fields = [
            Some(("f", keyword(&f))),
            (self.purpose == Purpose::FinalRead).then_some(("final?", Value::Bool(true))),
            (!self.key.is_empty()).then(|| ("key", Value::String(self.key.as_str().into()))),
            Some(("process", Value::Int(0))),
            Some(("type", keyword(kind))),
            Some(("value", value)),
        ];
        Value::Map(fields.into_iter().flatten().map(|(name, value)| (keyword(name), value)).collect())
    }
}
