//! A client that chooses its own operations, and prints them as the events of a history, as `dst check-history` reads
//! them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use check::jepsen::{Recorder, Value};
use check::recording::PrintedEvent;
use schemars::JsonSchema;
use seedbed::history::{self, Call, Meaning};
use seedbed::system::{Excuse, ObligationKind, note_attempts, note_effects, note_excuse, refuse};
use seedbed::trace::OutputStream;
use seedbed::{Client, node};
use seedbed_linux::program::Child;
use serde::{Deserialize, Deserializer, Serialize};
use twox_hash::XxHash3_64;

use super::history::{Answer, Printed};
use super::read_all::within_quiet;
use super::shared::SharedState;
use crate::servers::base::record;
use crate::servers::base::template::{CLIENT, Template, Values};
use crate::servers::config::params::Params;
use crate::violations::report_violation;

/// How many characters of an invalid line an error quotes.
const QUOTED_CHARS: usize = 400;

/// The arguments of the workload `program`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClientArgs {
    /// Additional command-line arguments, which follow the role's `args`.
    args: Vec<Argument>,
}

/// A command-line argument that may contain placeholders.
#[derive(Serialize, JsonSchema)]
#[serde(transparent)]
struct Argument(Template);

impl<'de> Deserialize<'de> for Argument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Argument, D::Error> {
        let template = Template::deserialize(deserializer)?;
        match template.unknown_word() {
            Some(error) => Err(error.into_serde()),
            None => Ok(Argument(template)),
        }
    }
}

/// Runs the program of the role `client` until it exits, or until it is cut off after the end of its phase.
pub(crate) async fn run(cx: Client<Params>, ClientArgs { args }: ClientArgs) {
    let params = cx.params.clone();
    if !params.is_set_up() {
        return;
    }

    let values = Values::new();
    let args = args.iter().map(|arg| arg.0.try_fill(params.scope(params.this(), &values), str::to_owned));
    let mut child = match args.collect::<Result<Vec<_>, _>>() {
        Ok(args) => params.program().args(args).spawn(),
        Err(error) => return refuse(error.label("in the arguments of the workload `program`")),
    };

    let session = Session::new(SharedState::current(&params).begin_session());
    let session = Rc::new(RefCell::new(session));
    let watched = session.clone();
    note_attempts(ObligationKind::ClientProgram, CLIENT, 1);
    child.close_stdin();
    child.watch(move |line, stream| {
        if stream == OutputStream::Stdout
            && let Err(expected) = watched.borrow_mut().record(line)
        {
            let line = line.chars().take(QUOTED_CHARS).collect::<String>();
            let help = "print all other output to standard error, or set `history.model = \"none\"`";
            report_violation("bad-history", format!("{expected}\n  in the line: {line}\n  {help}"));
        }
        params.observe(line);
    });

    match await_exit(&cx, &mut child, &session).await {
        // A program counts once as having worked: at its first operation, or else here.
        Ending::Exited(0) => {
            note_effects(ObligationKind::ClientProgram, CLIENT, (session.borrow().operations == 0).into())
        }
        Ending::Exited(code) => {
            report_violation("client-exit", format!("its program exited with code {code}{}", child.last_output()))
        }
        Ending::CutOff => note_excuse(Excuse::ClientCutOff),
    }
}

/// How the wait for a client program has ended.
enum Ending {
    /// The program has exited with this code.
    Exited(i32),
    /// The program has outlasted its phase, and is to be killed.
    CutOff,
}

/// Waits until the program exits. Whether its phase has ended is checked each time that it prints a line.
async fn await_exit(cx: &Client<Params>, child: &mut Child, session: &RefCell<Session>) -> Ending {
    let mut operations_in_phase = 0;
    while child.next_line().await.is_some() {
        if !cx.running() {
            let ending = within_quiet(await_exit_after_phase(child, session, operations_in_phase)).await;
            return ending.unwrap_or(Ending::CutOff);
        }
        operations_in_phase = session.borrow().operations;
    }
    Ending::Exited(child.wait().await)
}

/// As [`await_exit`], for a client whose phase has ended.
async fn await_exit_after_phase(child: &mut Child, session: &RefCell<Session>, operations_in_phase: u64) -> Ending {
    loop {
        // A partial history can be checked, so its client is cut off as soon as it begins another operation. Without a
        // model, the exit code is the only result, so the program may run on.
        if has_model() && session.borrow().operations > operations_in_phase {
            return Ending::CutOff;
        }
        if child.next_line().await.is_none() {
            return Ending::Exited(child.wait().await);
        }
    }
}

fn has_model() -> bool {
    record::with(|recording| recording.options.model.is_some())
}

/// One execution of a client program.
pub(crate) struct Session {
    /// Validates each event as it is printed, so that an error can quote the line.
    recorder: Recorder,
    number: i64,
    /// The operation that each process has invoked, and not completed.
    pending: BTreeMap<Value, Call<Printed>>,
    /// The number of operations that it has begun.
    operations: u64,
}

impl Session {
    /// A session whose number no other has in this run.
    pub(crate) fn new(number: i64) -> Session {
        Session { recorder: Recorder::default(), number, pending: BTreeMap::new(), operations: 0 }
    }

    pub(crate) fn number(&self) -> i64 {
        self.number
    }

    /// `caller` tells apart the threads or processes of the client.
    fn begin(&mut self, caller: u64, operation: Printed) -> Call<Printed> {
        self.operations += 1;
        note_effects(ObligationKind::ClientProgram, CLIENT, (self.operations == 1).into());
        history::invoke_in_session(caller, operation)
    }

    /// Records an invocation or a completion. An error says what was expected.
    pub(crate) fn record(&mut self, line: &str) -> Result<(), String> {
        if !has_model() {
            self.begin(0, Printed::line(line)).ok(Answer(None));
            return Ok(());
        }
        self.record_from(None, line)
    }

    /// Records an event. `caller` is the thread or task that has written it, for which its `process` stands by default.
    pub(crate) fn record_from(&mut self, caller: Option<u64>, line: &str) -> Result<(), String> {
        if line.trim().is_empty() {
            return Ok(());
        }

        let Ok(event @ Value::Map(_)) = line.parse::<Value>() else {
            return Err("expected a history event: a JSON object or an EDN map".to_owned());
        };
        let process = event.field("process").cloned().ok_or("expected a `process` field")?;
        let event_type = event.field("type").and_then(Value::name).unwrap_or_default();

        let call = self.pending.remove(&process);
        if call.is_none() && ["ok", "fail", "info"].contains(&event_type) {
            return Err("expected an invocation of this process before a completion".to_owned());
        }

        let client = node::this().name();
        let at_ns = history::now_ns();
        self.recorder.add(&client, self.number, at_ns, event.clone())?;

        record::with(|recording| {
            recording.printed.push(PrintedEvent { client, session: self.number, at_ns, event: event.clone() })
        });

        // Traces and reports are made from the history of the run, so the event is added there too.
        let Some(call) = call else {
            let caller = caller.unwrap_or_else(|| XxHash3_64::oneshot(process.to_string().as_bytes()));
            let call = self.begin(caller, Printed::from_invocation(&event));
            self.pending.insert(process, call);
            return Ok(());
        };
        if let Some(error) = event.field("error") {
            call.note_error(error);
        }
        match event_type {
            "ok" => call.ok(Answer(event.field("value").cloned())),
            "fail" if is_refusal(&event) => call.refuse(),
            "fail" => call.fail(),
            _ => call.unknown(),
        }
        Ok(())
    }
}

/// Whether a completion of the type `fail` is an answer that a healthy system may give.
fn is_refusal(event: &Value) -> bool {
    let meaning = event.field("f").and_then(Value::name).and_then(Meaning::named);
    let is_conditional = meaning.is_some_and(Meaning::is_conditional);
    event.field("refused") == Some(&Value::Bool(true)) || (is_conditional && event.field("error").is_none())
}
