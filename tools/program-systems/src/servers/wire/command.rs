//! The transport `run`: the request is a command that runs on a node, and its output is the reply.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::slice;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use seedbed::time;
use seedbed_linux::program::Program;
use serde::{Deserialize, Serialize};

use super::{Problem, Unmatched, quoted};
use crate::servers::base::template::{Scope, Template};

/// The name of the executable that runs shell lines.
pub(crate) const SHELL: &str = "sh";

/// A command line for `sh -c`, or a list of an executable and its arguments.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a shell line, or a list of an executable and its arguments")]
pub(crate) enum Command {
    Shell(Template),
    Direct(Vec<Template>),
}

impl Command {
    pub(crate) fn words(&self) -> &[Template] {
        match self {
            Command::Shell(line) => slice::from_ref(line),
            Command::Direct(words) => words,
        }
    }

    /// The executable, as the scenario names it.
    pub(crate) fn executable(&self) -> &str {
        match self {
            Command::Shell(_) => SHELL,
            Command::Direct(words) => words.first().map_or("", Template::as_str),
        }
    }

    pub(crate) fn validate(&self, scope: Scope<'_>) -> Result<(), Diagnostic> {
        if matches!(self, Command::Direct(words) if !words.first().is_some_and(Template::is_constant)) {
            return Err(Diagnostic::error("expected an executable without placeholders as the first element"));
        }
        self.words().iter().try_for_each(|word| word.validate(scope))
    }

    /// The command line, for traces and messages.
    pub(crate) fn line(&self, scope: Scope<'_>) -> String {
        self.words().iter().map(|word| word.fill(scope)).collect::<Vec<_>>().join(" ")
    }

    /// The program that runs the command, without the environment of a role. The command is not under test, so its
    /// crash does not fail the node.
    pub(crate) fn program(&self, scope: Scope<'_>) -> Program {
        let program = Program::new(self.executable()).allow_crashes();
        match self {
            Command::Shell(line) => program.arg("-c").arg(line.fill(scope)),
            Command::Direct(words) => program.args(words[1..].iter().map(|word| word.fill(scope))),
        }
    }
}

/// The last few lines that a program has printed, for error messages. Clones share the lines.
#[derive(Clone)]
pub(crate) struct LastLines {
    lines: Rc<RefCell<VecDeque<String>>>,
    limit: usize,
}

impl LastLines {
    pub(crate) fn new(limit: usize) -> LastLines {
        LastLines { lines: Rc::default(), limit }
    }

    pub(crate) fn push(&self, line: &str) {
        let mut lines = self.lines.borrow_mut();
        lines.push_back(line.to_owned());
        if lines.len() > self.limit {
            lines.pop_front();
        }
    }

    pub(crate) fn take(&self) -> Vec<String> {
        self.lines.take().into()
    }
}

/// How a command has ended.
pub(crate) struct Ended {
    /// The exit code, or `None` if the command was killed at its timeout.
    code: Option<i32>,
    /// The lines of its standard output and standard error.
    pub output: String,
    /// The names of the processes that it has left running. They have been killed.
    orphans: Vec<String>,
}

/// Runs a program on the calling node, until it has exited and its output is closed.
pub(crate) async fn execute(program: Program, timeout: Duration) -> Ended {
    let mut child = program.spawn();
    let output = Rc::new(RefCell::new(String::new()));
    let lines = output.clone();
    child.watch(move |line, _| lines.borrow_mut().extend([line, "\n"]));
    child.close_stdin();

    let end = async {
        while child.next_line().await.is_some() {}
        child.wait().await
    };
    let code = time::timeout(timeout, end).await.ok();
    Ended { code, output: output.take(), orphans: child.orphans() }
}

impl Ended {
    /// Classifies the command by how it has ended, without any pattern. Only the exit code 0 is a success.
    pub(crate) fn judge(&self) -> Result<(), Problem> {
        let output = &self.output;
        let shown = if output.is_empty() { "no output".to_owned() } else { format!("the output {}", quoted(output)) };
        match self.code {
            Some(0) => Ok(()),
            Some(code) => {
                let why = format!("the command exited with code {code} and {shown}");
                Err(Problem::Unmatched(Unmatched::new(why, if output.is_empty() { "(no output)" } else { output })))
            }
            None => Err(Problem::NoReply(format!("the command timed out with {shown}"))),
        }
    }

    /// If the command has left a daemon running, returns a hint that later steps cannot use that daemon.
    pub(crate) fn killed_daemon(&self) -> Option<String> {
        let daemon = self.orphans.first()?;
        Some(format!(
            "a step left the daemon `{daemon}` running, and the end of that step has killed it: start and stop it \
             within one step, or give it a role"
        ))
    }
}
