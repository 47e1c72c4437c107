//! A second process of the test executable, which makes isolated runs for one test.
//!
//! The test's own process cannot serve as the template for forks, since other tests share it. So the executable is
//! started again with the name of the test. There the test finds the variable [`SUBJECT`], and instead of searching its
//! seeds it answers requests on standard input, each in a fork.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};
use std::sync::{Mutex, PoisonError};

use seedbed_core::boundary::isolation::{self, Diagnosis, End};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{RunResult, Test};

/// Marks a template, and has its [`Subject`].
const SUBJECT: &str = "SEEDBED_TEMPLATE_FOR";

/// Identifies one search of a test in each process. A test may run several scenarios, or one with several systems.
pub(super) struct Subject(String);

impl Subject {
    /// The subject of the test's next search. `what` is the file of its scenario, if it has one.
    pub(super) fn next(test: &Test, what: &str) -> Subject {
        static SEARCHES: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());
        let name = format!("{} {what}", test.name);
        let mut searches = SEARCHES.lock().unwrap_or_else(PoisonError::into_inner);
        let count = searches.entry(name.clone()).or_default();
        *count += 1;
        Subject(format!("{name} {count}"))
    }
}

#[derive(Serialize, Deserialize)]
struct Request {
    seed: u64,
    wants_diagnosis: bool,
}

/// An isolated run.
#[derive(Serialize, Deserialize)]
pub(super) struct Reply {
    pub result: RunResult,
    /// It is missing if it was not requested, or if the run has ended its process.
    pub diagnosis: Option<Diagnosis>,
    /// What the run has printed.
    #[serde(skip)]
    pub output: String,
}

/// Where a template has its code and its statics.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Addresses {
    Fixed,
    Random,
}

/// The handle of a template. Dropping it ends that process.
pub(super) struct Template {
    process: Child,
    stream: UnixStream,
    /// The standard output and standard error of the template and its forks.
    output: File,
    /// The number of bytes of `output` that have been taken.
    taken: u64,
}

impl Template {
    /// Starts the test in a new process, and waits until it has reached its `subject`.
    pub(super) fn start(test: &Test, subject: &Subject, addresses: Addresses) -> io::Result<Template> {
        let (stream, theirs) = UnixStream::pair()?;
        let output = isolation::anonymous_file()?;
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["--include-ignored", "--nocapture", "--test-threads=1"]);
        command.args(test.is_exact().then_some("--exact")).arg(&test.name).env(SUBJECT, &subject.0);
        command.stdin(OwnedFd::from(theirs)).stdout(output.try_clone()?).stderr(output.try_clone()?);
        if addresses == Addresses::Fixed {
            isolation::fix_addresses(&mut command);
        }
        let process = command.spawn()?;
        // The command holds the other end of the socket, which would prevent EOF.
        drop(command);

        let mut template = Template { process, stream, output, taken: 0 };
        let not_found = |_| io::Error::other(format!("the executable did not start the test `{}`", test.name));
        receive::<Ready>(&template.stream).map_err(not_found)?;
        template.take_output()?;
        Ok(template)
    }

    /// Makes an isolated run.
    pub(super) fn run(&mut self, seed: u64, wants_diagnosis: bool) -> io::Result<Reply> {
        send(&self.stream, &Request { seed, wants_diagnosis })?;
        let reply: Reply = receive(&self.stream)?;
        Ok(Reply { output: self.take_output()?, ..reply })
    }

    fn take_output(&mut self) -> io::Result<String> {
        let mut bytes = vec![0; self.output.metadata()?.len().saturating_sub(self.taken) as usize];
        self.output.read_exact_at(&mut bytes, self.taken)?;
        self.taken += bytes.len() as u64;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl Drop for Template {
    fn drop(&mut self) {
        _ = self.stream.shutdown(Shutdown::Both);
        _ = self.process.wait();
    }
}

/// The first message of a template. It must not be empty, or the end of the stream would pass for it.
type Ready = bool;

/// Whether this process is a template. A test must then make no run itself.
///
/// If the template is the one for this `subject`, the function serves its requests with `run`, and never returns.
pub(super) fn serve_if_template(subject: &Subject, run: &dyn Fn(u64) -> RunResult) -> bool {
    let Some(wanted) = std::env::var_os(SUBJECT) else { return false };
    if wanted == *subject.0 {
        // The end of the requests is an error too, and the test that is waiting explains any other.
        _ = serve(run);
        std::process::exit(0);
    }
    true
}

fn serve(run: &dyn Fn(u64) -> RunResult) -> io::Result<()> {
    let stream = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    isolation::die_with_parent();
    isolation::begin();
    let answer = |result, diagnosis| {
        io::stdout().flush()?;
        send(&stream, &Reply { result, diagnosis, output: String::new() })
    };

    io::stdout().flush()?;
    send::<Ready>(&stream, &true)?;
    loop {
        let Request { seed, wants_diagnosis } = receive(&stream)?;
        let end = isolation::fork(|| {
            let (result, diagnosis) = Diagnosis::of(wants_diagnosis, || run(seed));
            _ = answer(result, diagnosis);
        })?;
        if let End::Died(status) = end {
            answer(RunResult::error(format!("the run has ended its process with {status}")), None)?;
        }
    }
}

fn send<T: Serialize>(mut stream: &UnixStream, message: &T) -> io::Result<()> {
    stream.write_all(&bincode::serialize(message).map_err(io::Error::other)?)
}

/// A message is sent only in answer to another, so the buffer cannot swallow the start of the next one.
fn receive<T: DeserializeOwned>(stream: &UnixStream) -> io::Result<T> {
    bincode::deserialize_from(io::BufReader::new(stream)).map_err(io::Error::other)
}
