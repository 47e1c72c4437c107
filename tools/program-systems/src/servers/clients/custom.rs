//! The custom operations of a client program, which are not a part of the model.
//!
//! The program makes their choices from a seed, and checks their results with assertions. Seedbed decides when they
//! happen, and requires that each works before the faults and after them.

use std::fmt::{self, Debug};

use seedbed::history::{self, Op};
use seedbed::system::{ObligationKind, note_attempts, note_effects};
use serde::Serialize;
use serde_json::Value;

use super::invoker::Invoker;
use crate::servers::base::record;
use crate::servers::wire::Problem;
use crate::servers::wire::program::{Call, Message};

/// A custom operation may take this many times as long as one of the model, since it often has several requests.
const TIMEOUT_FACTOR: u32 = 4;

/// A custom operation in traces and reports.
#[derive(Clone, Hash, Serialize)]
pub(crate) struct Custom {
    name: String,
}

impl Debug for Custom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Op for Custom {
    /// The program's description of what it has done: a string as it is, and any other value as JSON.
    type Ret = String;
    const KINDS: &'static [&'static str] = &["custom"];
}

impl Invoker<'_> {
    /// Performs a custom operation, by default with a random seed. Returns the program's description of it.
    pub(super) async fn custom(&mut self, name: &str, seed: Option<u32>) -> Result<String, Problem> {
        let index = record::begin_step(format!("the operation `{name}`"), None);
        let call = history::invoke(Custom { name: name.to_owned() });
        let timeout = self.params.connect().timeout.duration() * TIMEOUT_FACTOR;

        note_attempts(ObligationKind::Operation, name, 1);
        let result = self.driver.session.call(Call { f: name, seed, ..Call::default() }, timeout).await;
        note_effects(ObligationKind::Operation, name, result.is_ok().into());

        let outcome = match &result {
            Ok(_) => Ok(()),
            Err(problem) => Err(problem.failure(problem.outcome())),
        };
        let completion = record::completion(outcome);
        record::with(|recording| recording.steps[index].completion = completion);

        match result {
            Ok(Message { value, .. }) => {
                let description = match value.unwrap_or_default() {
                    Value::String(text) => text,
                    other => other.to_string(),
                };
                call.ok(description.clone());
                Ok(description)
            }
            Err(problem) => {
                call.note_error(&problem);
                call.end_with(Err(problem.outcome()));
                Err(problem)
            }
        }
    }
}
