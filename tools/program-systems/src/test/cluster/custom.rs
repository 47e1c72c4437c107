//! Checks a history against a model that the test has defined.
//!
//! Only the test's executable has the code of that model. So the [epilogue](set_epilogue) of the run starts it once
//! more, as the *checker*, which asks for the history and reports its finding.

use std::cell::RefCell;
use std::rc::Rc;

use check::linearizable::Explanation;
use seedbed::check::{Details, Finished, Verdict, Violation};
use seedbed::control::set_epilogue;
use seedbed::history::{self, Op};
use seedbed::node;
use seedbed_linux::program::{Program, handle_requests};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::TestCluster;
use super::history::{SECOND_MODEL, has_built_in_model};
use super::protocol::CustomModel;
use crate::servers::Printed;

thread_local! {
    // Each run has a thread of its own.
    static HISTORY: RefCell<Option<CustomHistory>> = const { RefCell::new(None) };
}

struct CustomHistory {
    /// The name of the model's type.
    model: String,
    budget: u64,
    /// The shared recording has these too, but as EDN, which may not preserve each value of the user's types.
    events: Vec<Event>,
    finding: Finding,
}

/// An invocation or a completion, as the checker gets it.
#[derive(Serialize)]
struct Event {
    /// The node that has recorded it.
    client: String,
    /// With the `process` of `fields`, it identifies the operation.
    boot: i64,
    /// The process that the latest operation has in the history of the run. For an invocation, that is its own.
    process: u32,
    at_ns: u64,
    /// The event as the test has sent it.
    fields: Value,
}

/// A request of the checker.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// The reply has the events.
    History,
    Finding(Finding),
    // The model may call code of the service that has one of these.
    Notice(IgnoredAny),
    Failpoint(IgnoredAny),
    Knob(IgnoredAny),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Finding {
    Linearizable,
    Violation {
        explanation: String,
        data: Box<Explanation>,
    },
    Undecided(String),
    /// The checker has ended without a finding, for example because the model has panicked.
    Error(String),
}

impl TestCluster {
    /// Lets the history be checked against this model at the end of the run. Each node that records repeats the choice.
    pub(super) fn choose_custom_model(&self, CustomModel { name, budget, checker }: CustomModel) -> Result<(), String> {
        let is_repeated = HISTORY.with_borrow(|known| known.as_ref().map(|it| it.model == name && it.budget == budget));
        match is_repeated {
            Some(true) => return Ok(()),
            None if !has_built_in_model() => {}
            _ => return Err(SECOND_MODEL.to_owned()),
        }

        let finding = Finding::Undecided("the run has not ended".to_owned());
        HISTORY.set(Some(CustomHistory { model: name, budget, events: Vec::new(), finding }));
        let checker = self.program(checker).allow_panics().allow_crashes();
        set_epilogue(run_checker(checker), |finding| {
            let lost = || Finding::Undecided("the checker is stuck, or has exceeded a limit of the run".to_owned());
            with_history(|history| history.finding = finding.unwrap_or_else(lost));
        });
        Ok(())
    }
}

pub(super) fn is_chosen() -> bool {
    HISTORY.with_borrow(Option::is_some)
}

fn with_history<T>(work: impl FnOnce(&mut CustomHistory) -> T) -> T {
    HISTORY.with_borrow_mut(|history| work(history.as_mut().expect("the test has chosen a custom model")))
}

/// Keeps an event that the history of the run has just got from the running node, if the model is a custom one.
pub(super) fn record(boot: i64, fields: Value) {
    if !is_chosen() {
        return;
    }
    let latest = history::peek(|history| {
        history.entries().iter().rfind(|entry| Printed::KINDS.contains(&entry.kind)).map(|entry| entry.process)
    });
    let process = latest.unwrap_or_default();
    let event = Event { client: node::this().name(), boot, process, at_ns: history::now_ns(), fields };
    with_history(|history| history.events.push(event));
}

async fn run_checker(checker: Program) -> Finding {
    let reported = Rc::new(RefCell::new(None));
    let shared = reported.clone();
    handle_requests(move |line, _, replies| match serde_json::from_str(line) {
        Ok(Request::History) => replies.send(&with_history(|history| json!({ "Ok": history.events })).to_string()),
        Ok(Request::Finding(finding)) => {
            shared.replace(Some(finding));
            replies.send(&json!({ "Ok": null }).to_string());
        }
        Ok(Request::Notice(_)) => {}
        Ok(Request::Failpoint(_) | Request::Knob(_)) => replies.send("null"),
        Err(error) => replies.send(&json!({ "Err": format!("a model cannot make this request: {error}") }).to_string()),
    });

    let mut child = checker.spawn();
    child.close_stdin();
    let code = child.wait().await;
    reported.take().unwrap_or_else(|| {
        let model = with_history(|history| history.model.clone());
        Finding::Error(format!("the checker of `{model}` exited with code {code}{}", child.last_output()))
    })
}

/// The verdict on a history with a custom model.
pub(super) fn verdict(run: &Finished) -> Result<Verdict, String> {
    if let Some(verdict) = run.without_a_success::<Printed>() {
        return Ok(verdict);
    }
    match with_history(|history| history.finding.clone()) {
        Finding::Linearizable => Ok(Verdict::Pass),
        Finding::Violation { explanation, data } => {
            let mut violation = Violation::new(explanation).at(data.at_ns);
            violation.details = Some(Box::new(Details::Linearization(*data)));
            Ok(violation.into())
        }
        Finding::Undecided(why) => Ok(Verdict::Unknown(why)),
        Finding::Error(error) => Err(error),
    }
}
