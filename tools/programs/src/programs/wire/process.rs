//! The processes of a client program, and the sessions that they serve.
//!
//! A task on the client's node owns each process. It writes the requests, and hands each line of the output to the
//! [`Channel`] of its session. A process lives as long as its only channel, or if it is concurrent, as long as its
//! node.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use seedbed::history::note_reply;
use seedbed::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use seedbed::trace::OutputStream;
use seedbed::{NodeId, node, select, task};
use seedbed_linux::program::{Child, Program};
use serde::Deserialize;

use super::program::{CLOSE, Call, Kind, Message, bad_line};
use super::{Problem, Unmatched, readable};

/// How many lines of standard error explain an exit. The end of a stack trace has the cause.
const LAST_LINES: usize = 4;

thread_local! {
    // Each run has a thread of its own.
    static CONCURRENT: RefCell<BTreeMap<NodeId, Weak<Process>>> = RefCell::default();
}

/// What a process has done.
#[derive(Clone)]
enum Output {
    Line(String),
    /// It has exited with this code, after these lines of standard error.
    Exit(i32, Vec<String>),
}

/// The receivers of a process's output, by session.
type Sessions = RefCell<BTreeMap<Option<u64>, UnboundedSender<Output>>>;

struct Process {
    input: UnboundedSender<String>,
    sessions: Rc<Sessions>,
    /// The number of its last session, if it is concurrent.
    last_session: Cell<Option<u64>>,
    has_had_request: Cell<bool>,
}

impl Process {
    fn spawn(program: Program, is_concurrent: bool, observe: impl Fn(&str) + 'static) -> Rc<Process> {
        // The program is not under test, so its crash does not fail the node.
        let mut child = program.allow_crashes().spawn();
        let errors = Rc::new(RefCell::new(VecDeque::new()));
        let last_lines = errors.clone();
        child.watch(move |line, stream| {
            observe(line);
            if stream == OutputStream::Stderr {
                let mut lines = last_lines.borrow_mut();
                lines.push_back(line.to_owned());
                if lines.len() > LAST_LINES {
                    lines.pop_front();
                }
            }
        });

        let (input, requests) = mpsc::unbounded_channel();
        let sessions = Rc::<Sessions>::default();
        let last_session = Cell::new(is_concurrent.then_some(0));
        let process =
            Rc::new(Process { input, sessions: sessions.clone(), last_session, has_had_request: Cell::new(false) });
        let keeper = is_concurrent.then(|| process.clone());
        task::spawn(async move {
            let _keeper = keeper;
            if let Some(code) = relay(child, requests, &sessions).await {
                let exit = Output::Exit(code, errors.take().into());
                sessions.take().values().for_each(|session| _ = session.send(exit.clone()));
            }
        });
        process
    }
}

/// Passes lines in both directions. Returns the exit code of the process, or `None` if it is no longer needed.
async fn relay(mut child: Child, mut requests: UnboundedReceiver<String>, sessions: &Sessions) -> Option<i32> {
    #[derive(Deserialize)]
    struct Addressed {
        session: u64,
    }
    loop {
        let line = select! {
            request = requests.recv() => Err(request?),
            line = child.next_line() => Ok(line),
        };
        match line {
            Err(request) => child.write_line(&request),
            Ok(None) => return Some(child.wait().await),
            Ok(Some(line)) => {
                // A line that names no session concerns all, and a late one of a closed session concerns none.
                let session = serde_json::from_str(&line).ok().map(|Addressed { session }| session);
                let is_concerned = |other: &Option<u64>| session.is_none() || other.is_none() || *other == session;
                for (_, receiver) in sessions.borrow().iter().filter(|(other, _)| is_concerned(other)) {
                    _ = receiver.send(Output::Line(line.clone()));
                }
            }
        }
    }
}

/// One session of a client program. Dropping it ends the session.
pub(crate) struct Channel {
    process: Rc<Process>,
    session: Option<u64>,
    output: UnboundedReceiver<Output>,
}

impl Channel {
    /// Opens a session on the running node. Unless that has a concurrent process already, this starts the program, and
    /// `observe` gets each line that it prints.
    pub(crate) fn open(
        program: impl FnOnce() -> Program,
        is_concurrent: bool,
        observe: impl Fn(&str) + 'static,
    ) -> Channel {
        let running = CONCURRENT.with_borrow(|all| all.get(&node::this())?.upgrade());
        let process = running.filter(|process| !process.input.is_closed());
        let process = process.unwrap_or_else(|| Process::spawn(program(), is_concurrent, observe));
        if is_concurrent {
            CONCURRENT.with_borrow_mut(|all| all.insert(node::this(), Rc::downgrade(&process)));
        }

        process.last_session.update(|last| last.map(|last| last + 1));
        let session = process.last_session.get();
        let (sender, output) = mpsc::unbounded_channel();
        process.sessions.borrow_mut().insert(session, sender);
        Channel { process, session, output }
    }

    /// Whether the session is still waiting for a request. A line that it has printed meanwhile is an error, since that
    /// would pass for the next reply.
    pub(crate) fn is_waiting(&mut self) -> Result<bool, Problem> {
        match self.output.try_recv() {
            Ok(Output::Line(line)) => Err(bad_line("expected one line for each request", &line)),
            Ok(Output::Exit(..)) => Ok(false),
            Err(_) => Ok(!self.process.input.is_closed()),
        }
    }

    /// Whether its process has had no request yet.
    pub(crate) fn is_unused(&self) -> bool {
        !self.process.has_had_request.get()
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
            Some(Output::Exit(code, errors)) => {
                let lines: String = errors.iter().map(|line| format!("\n    {}", readable(line))).collect();
                let why = format!("the client program exited with code {code}{lines}");
                Err(Problem::Unmatched(Unmatched::new(why, errors.last().map_or("(no output)", String::as_str))))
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
