//! Converts the requests of a recording into Jepsen's events, which the checkers of the models read.
//!
//! Each request becomes an invocation and a completion:
//!
//! ```text
//! {:f :read, :key "x", :process 0, :type :invoke, :value nil}
//! {:f :read, :key "x", :process 0, :type :ok, :value 7}
//! ```

use super::{Cause, Function, Moment, Purpose, Recording, Request};
use crate::jepsen::{Model, Recorder, Value};
use crate::sort;

/// The invocation or the completion of a request.
struct TimedEvent<'r> {
    at: Moment,
    request: &'r Request,
    event: Value,
}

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
            events.push(TimedEvent { at: request.invoked, request, event: request.invocation(model) });
            // An abandoned request ends at once, with an unknown outcome, so that it does not keep its process busy.
            let ended = request.completion.as_ref().map_or(request.invoked, |completion| completion.at);
            events.push(TimedEvent { at: ended, request, event: request.completion_event(model) });
        }

        // The sort is stable, so an abandoned request is still invoked before it ends.
        sort::by_key(&mut events, |event| event.at);
        for TimedEvent { at, request, event } in events {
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
        let (_, reply) = self.success()?;
        let value = &reply.value;
        match (self.function, value.items()) {
            // In the model `kv`, the contents of a key are the concatenation of its values.
            (Function::Read, Some(values)) if model == Some(Model::Kv) => {
                let contents: String = values.iter().filter_map(Value::name).collect();
                Some(Value::String(contents.into()))
            }
            (Function::Read | Function::Dequeue | Function::Drain | Function::Transaction, _) => Some(value.clone()),
            _ => None,
        }
    }

    fn completion_event(&self, model: Option<Model>) -> Value {
        // To the model, a condition that does not hold is a success with the result `false`.
        if self.is_checkable_mismatch() {
            return self.event(model, "ok", Value::Bool(false));
        }

        let kind = match self.completion.as_ref().map(|completion| &completion.result) {
            Some(Ok(_)) => "ok",
            Some(Err(failure)) if !failure.may_take_effect => "fail",
            Some(Err(_)) | None => "info",
        };
        self.event(model, kind, self.result(model).unwrap_or_default())
    }

    /// Whether a server has answered that the request's condition does not hold, and the model can check that answer.
    fn is_checkable_mismatch(&self) -> bool {
        self.function != Function::Release && self.failure().is_some_and(|failure| failure.cause == Cause::Mismatch)
    }

    /// An event of the request, whose `:type` is `kind`.
    fn event(&self, model: Option<Model>, kind: &str, value: Value) -> Value {
        // The keys of a map must be in ascending order.
        let mut fields = vec![(keyword("f"), keyword(&self.function_name(model)))];
        if self.purpose == Purpose::FinalRead {
            fields.push((keyword("final?"), Value::Bool(true)));
        }
        if !self.key.is_empty() {
            fields.push((keyword("key"), Value::String(self.key.as_str().into())));
        }
        // The recorder tells processes apart by the client and the session, for which it gets `self.process`.
        fields.push((keyword("process"), Value::Int(0)));
        fields.push((keyword("type"), keyword(kind)));
        fields.push((keyword("value"), value));
        Value::Map(fields.into())
    }

    /// The name that a model has for the request's function. A deletion is a write of `nil`.
    fn function_name(&self, model: Option<Model>) -> String {
        match (self.function, model) {
            (Function::Read, Some(Model::Kv)) => "get".to_owned(),
            (Function::Write | Function::Delete, Some(Model::Kv)) => "put".to_owned(),
            (Function::Delete, _) => "write".to_owned(),
            (Function::Transaction, _) => "txn".to_owned(),
            (Function::Acquire, _) if self.is_checkable_mismatch() => "try-acquire".to_owned(),
            (function, _) => function.to_string(),
        }
    }
}

fn keyword(name: &str) -> Value {
    Value::Keyword(name.into())
}
