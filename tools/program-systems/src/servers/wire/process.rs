//! The processes of a client program, and the sessions that they serve.
//!
//! An ordinary client program serves one session, and its process ends with that session. A *concurrent* program serves
//! all sessions of its node in one process, which lives as long as the node. Its requests and replies carry the number
//! of their session, as in `{"f": "read", "session": 3, ..}`.
//!
//! A task on the client's node owns each process. It writes the requests, and hands each line of the output to the
//! [`Channel`] of its session.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use seedbed::history::note_reply;
use seedbed::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use seedbed::trace::OutputStream;
use seedbed::{NodeId, node, select, task};
use seedbed_linux::program::{Child, Program};
use serde::Deserialize;

use super::program::{CLOSE, Call, Kind, Message, bad_line};
use super::{LastLines, Problem, Unmatched, readable};

/// How many lines of standard error explain an exit. The end of a stack trace has the cause.
const LAST_LINES: usize = 4;

thread_local! {
    /// The concurrent process of each node. Each run has a thread of its own.
    static CONCURRENT: RefCell<BTreeMap<NodeId, Weak<Process>>> = RefCell::default();
}

/// An event that a process reports to a session.
#[derive(Clone)]
enum Output {
    /// A line of standard output.
    Line(String),
    /// The process has exited, after these lines of standard error.
    Exit { code: i32, errors: Vec<String> },
}

/// The number of a session of a concurrent process, or `None` for the only session of an ordinary process.
type SessionId = Option<u64>;

/// The open sessions of a process, each with the sender that reaches its [`Channel`].
type Sessions = RefCell<BTreeMap<SessionId, UnboundedSender<Output>>>;

/// A handle to a running client program. Dropping it kills the process.
struct Process {
    /// Sends lines to the standard input. It is closed when the process has exited.
    input: UnboundedSender<String>,
    sessions: Rc<Sessions>,
    is_concurrent: bool,
    /// The number of sessions so far, including the closed ones.
    session_count: Cell<u64>,
    has_had_request: Cell<bool>,
    /// Whether a request has brought it further variables.
    has_late_variables: Cell<bool>,
}

impl Process {
    /// Returns the concurrent process of the running node, unless there is none or it has exited.
    fn find_concurrent() -> Option<Rc<Process>> {
        let weak = CONCURRENT.with_borrow(|all| all.get(&node::this()).cloned())?;
        weak.upgrade().filter(|process| !process.input.is_closed())
    }

    /// Starts the program, and the task that owns its process.
    fn spawn(program: Program, is_concurrent: bool, observe: impl Fn(&str) + 'static) -> Rc<Process> {
        // The program is not under test, so its crash does not fail the node.
        let mut child = program.allow_crashes().spawn();
        let errors = LastLines::new(LAST_LINES);
        let watched_errors = errors.clone();
        child.watch(move |line, stream| {
            observe(line);
            if stream == OutputStream::Stderr {
                watched_errors.push(line);
            }
        });

        let (input, requests) = mpsc::unbounded_channel();
        let sessions = Rc::<Sessions>::default();
        let process = Rc::new(Process {
            input,
            sessions: sessions.clone(),
            is_concurrent,
            session_count: Cell::new(0),
            has_had_request: Cell::new(false),
            has_late_variables: Cell::new(false),
        });

        // A concurrent process must outlive its sessions, so its task holds a handle too.
        let mut keep_alive = None;
        if is_concurrent {
            keep_alive = Some(process.clone());
            CONCURRENT.with_borrow_mut(|all| all.insert(node::this(), Rc::downgrade(&process)));
        }
        task::spawn(async move {
            let _keep_alive = keep_alive;
            if let Some(code) = relay(child, requests, &sessions).await {
                let exit = Output::Exit { code, errors: errors.take() };
                for session in sessions.take().values() {
                    _ = session.send(exit.clone());
                }
            }
        });
        process
    }

    fn next_session_id(&self) -> SessionId {
        self.session_count.update(|count| count + 1);
        if self.is_concurrent { Some(self.session_count.get()) } else { None }
    }
}

/// The events for which [`relay`] waits.
enum Event {
    Request(String),
    HandleDropped,
    Line(String),
    OutputClosed,
}

/// Passes lines in both directions. Returns the exit code of the process, or `None` if it is no longer needed.
async fn relay(mut child: Child, mut requests: UnboundedReceiver<String>, sessions: &Sessions) -> Option<i32> {
    loop {
        let event = select! {
            request = requests.recv() => request.map_or(Event::HandleDropped, Event::Request),
            line = child.next_line() => line.map_or(Event::OutputClosed, Event::Line),
        };
        match event {
            Event::Request(request) => child.write_line(&request),
            Event::HandleDropped => return None,
            Event::Line(line) => deliver(&line, sessions),
            Event::OutputClosed => return Some(child.wait().await),
        }
    }
}

/// Hands a line to the session that it names. A late line for a closed session is dropped.
fn deliver(line: &str, sessions: &Sessions) {
    #[derive(Deserialize)]
    struct Addressed {
        session: u64,
    }
    let addressee = serde_json::from_str::<Addressed>(line).ok();

    for (id, sender) in sessions.borrow().iter() {
        let is_recipient = match (id, &addressee) {
            (Some(number), Some(addressee)) => *number == addressee.session,
            // The session of an ordinary process gets all lines, and a line that names no session goes to all sessions.
            _ => true,
        };
        if is_recipient {
            _ = sender.send(Output::Line(line.to_owned()));
        }
    }
}

/// One session of a client program. Dropping it ends the session.
pub(crate) struct Channel {
    process: Rc<Process>,
    session: SessionId,
    output: UnboundedReceiver<Output>,
}

impl Channel {
    /// Opens a session on the running node. Unless the node has a concurrent process already, this starts the program,
    /// and `observe` gets each line that it prints.
    pub(crate) fn open(
        program: impl FnOnce() -> Program,
        is_concurrent: bool,
        observe: impl Fn(&str) + 'static,
    ) -> Channel {
        let process = match Process::find_concurrent() {
            Some(process) => process,
            None => Process::spawn(program(), is_concurrent, observe),
        };
        let session = process.next_session_id();
        let (sender, output) = mpsc::unbounded_channel();
        process.sessions.borrow_mut().insert(session, sender);
        Channel { process, session, output }
    }

    /// Whether the session is still waiting for a request. A line that it has printed meanwhile is an error, since that
    /// would pass for the next reply.
    pub(crate) fn is_waiting(&mut self) -> Result<bool, Problem> {
        match self.output.try_recv() {
            Ok(Output::Line(line)) => Err(bad_line("expected one line for each request", &line)),
            Ok(Output::Exit { .. }) => Ok(false),
            Err(_) => Ok(!self.process.input.is_closed()),
        }
    }

    /// Whether its process has had no request yet.
    pub(crate) fn is_unused(&self) -> bool {
        !self.process.has_had_request.get()
    }

    /// Notes that its process receives the variables that follow the setup. Returns false if it has them already.
    pub(crate) fn claim_late_variables(&self) -> bool {
        !self.process.has_late_variables.replace(true)
    }

    /// Sends a request, and returns its line.
    pub(crate) fn send(&self, call: Call<'_>) -> String {
        self.process.has_had_request.set(true);
        let line = serde_json::to_string(&Call { session: self.session, ..call }).expect("it has only plain data");
        _ = self.process.input.send(line.clone());
        line
    }

    /// Receives the next message, which must be `ok` or `change` as `expected`, or else report a problem. Cancel-safe.
    pub(crate) async fn receive(&mut self, expected: Kind) -> Result<Message, Problem> {
        match self.output.recv().await {
            Some(Output::Line(line)) => {
                note_reply(|| readable(&line));
                Message::parse(&line, self.session, expected)
            }
            Some(Output::Exit { code, errors }) => {
                let lines: String = errors.iter().map(|line| format!("\n    {}", readable(line))).collect();
                let why = format!("the client program exited with code {code}{lines}");
                let last_error = errors.last().map_or("(no output)", String::as_str);
                Err(Problem::Unmatched(Unmatched::new(why, last_error)))
            }
            None => Err(Problem::NoReply("the client program has exited".to_owned())),
        }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.process.sessions.borrow_mut().remove(&self.session);
        if self.session.is_some() {
            self.send(Call { f: CLOSE, ..Call::default() });
        }
    }
}
