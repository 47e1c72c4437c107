//! Calls to the engine, which runs as a program.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use seedbed::sync::{mpsc, oneshot};
use seedbed::task;
use seedbed_programs::program::Program;
use shell::protocol::{Call, Line, Outcome};

use crate::Params;

/// What happens when the call of each writer returns.
type Pending = BTreeMap<u64, Box<dyn FnOnce(Outcome)>>;

/// Passes calls to the program, which runs until this is dropped.
pub struct EngineHandle {
    input: mpsc::UnboundedSender<String>,
    pending: Rc<RefCell<Pending>>,
}

impl EngineHandle {
    pub fn spawn(params: &Params) -> EngineHandle {
        let mut settings = params.settings.clone();
        if let Some(version) = &params.version {
            settings.insert("version".to_owned(), version.as_str().into());
        }
        let settings = serde_json::to_string(&settings).expect("the settings are JSON values");
        let mut child = Program::new(&params.bin).args(["/data", &settings]).spawn();
        let pending = Rc::new(RefCell::new(Pending::new()));
        let last = Rc::new(RefCell::new(String::new()));
        let waiting = pending.clone();
        let other = last.clone();
        let events = params.events.clone();
        child.watch(move |line, _| match serde_json::from_str(line) {
            Ok(Line::Done(writer, outcome)) => {
                let done = waiting.borrow_mut().remove(&writer);
                done.expect("a reply follows a call")(outcome);
            }
            Ok(Line::Event(name)) if !events.contains(&name) => {}
            Ok(Line::Event(name)) => seedbed::event::observe_named(&format!("engine.{name}"), toml::Table::new()),
            Err(_) => *other.borrow_mut() = line.to_owned(),
        });
        let (input, mut lines) = mpsc::unbounded_channel::<String>();
        task::spawn(async move {
            loop {
                let line = seedbed::select! {
                    line = lines.recv() => line,
                    code = child.wait() => panic!("the program has exited with code {code}: {}", last.borrow()),
                };
                let Some(line) = line else { return };
                child.write_line(&line);
            }
        });
        EngineHandle { input, pending }
    }

    /// A writer makes one call at a time. `at_once` runs within the program's `write` of the reply, so that no fault
    /// comes between the two.
    pub async fn call(&self, writer: u64, call: &Call, at_once: impl FnOnce(&Outcome) + 'static) -> Outcome {
        let (sender, reply) = oneshot::channel();
        let done = move |outcome| {
            at_once(&outcome);
            _ = sender.send(outcome);
        };
        self.pending.borrow_mut().insert(writer, Box::new(done));
        _ = self.input.send(serde_json::to_string(&(writer, call)).expect("numbers can be encoded"));
        reply.await.expect("the sender is pending")
    }
}
