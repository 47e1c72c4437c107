//! One execution of the suite, from its command to its exit code and the tests in its report.

use std::rc::Rc;
use std::time::Duration;

use seedbed::history::{self, Op};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::system::{ObligationKind, note_attempts, note_effects, quiet_time_left, setup_time_left};
use seedbed::{Addr, fs, select, task, time};
use seedbed_linux::program::Child;
use serde::Serialize;

use super::junit::{self, Test};
use super::marks::Marks;
use super::{suite, traffic};
use crate::servers::base::PAUSE;
use crate::servers::base::template::CLIENT;
use crate::servers::clients::read_all::within_quiet;
use crate::servers::config::params::Params;
use crate::servers::setup;
use crate::servers::wire::LastLines;

/// How many lines of output explain a suite that has no proper result.
const LAST_LINES: usize = 16;

/// The kind of an [`Incomplete`] execution that was killed at its time limit.
pub(super) const TIMEOUT: &str = "timeout";

/// The name of the only test of a suite without a report.
pub(super) const WHOLE_SUITE: &str = "the suite";

/// One execution of the suite, as an operation. It succeeds if any test passes, and its result says how many have.
#[derive(Clone, Debug, Hash, Serialize)]
pub(crate) struct Tests;

impl Op for Tests {
    type Ret = String;
    const KINDS: &'static [&'static str] = &["tests"];
}

/// Why an execution has not passed, although no test is known to have failed.
pub(super) struct Incomplete {
    /// The last part of the failure's signature, such as `timeout`.
    pub kind: &'static str,
    pub why: String,
}

/// The tests that an execution has run. There is at least one.
pub(super) type Executed = Result<Vec<Test>, Incomplete>;

/// Runs the suite once. Without a `limit`, that of the current phase applies.
pub(super) async fn execute(params: &Rc<Params>, args: &[String], limit: Option<Duration>) -> Executed {
    seedbed::attempt::note_progress();
    // The report of an earlier execution must not pass for that of this one.
    let report = suite(params).report.as_deref();
    if let Some(path) = report {
        _ = fs::remove_file(path).await;
    }
    let call = history::invoke(Tests);
    note_attempts(ObligationKind::ClientProgram, CLIENT, 1);

    for (role, ports) in &suite(params).forward {
        for port in ports {
            task::spawn(forward(port.local(), params.named(role)[0].id.port(port.remote())));
        }
    }
    let marks = Marks::listen();

    // The runner reports the panics and crashes of its tests itself.
    let mut child = marks.install_plugin(params.program()).args(args).allow_crashes().spawn();
    let last_lines = LastLines::new(LAST_LINES);
    let watched_lines = last_lines.clone();
    let shared = params.clone();
    child.close_stdin();
    child.watch(move |line, _| {
        shared.observe(line);
        watched_lines.push(line);
    });

    let exit = select! {
        exit = await_exit(child, limit) => exit,
        () = marks.serve() => unreachable!("the listener stays open"),
    };
    let mut result = match (exit, report) {
        (Ok(code), Some(path)) => read_report(path, code).await,
        (Ok(0), None) => Ok(vec![Test { name: WHOLE_SUITE.to_owned(), failure: None }]),
        (Ok(code), None) => Err(Incomplete { kind: "exit", why: format!("the command exited with code {code}") }),
        (Err(limit), _) => Err(Incomplete { kind: TIMEOUT, why: format!("the command did not end within {limit}") }),
    };

    let tests = result.as_deref().unwrap_or_default();
    match tests.iter().filter(|test| test.failure.is_none()).count() {
        0 => {
            // The rules for suites decide whether these failures are the application's fault.
            call.expect_failure();
            call.unknown();
        }
        passed => {
            note_effects(ObligationKind::ClientProgram, CLIENT, 1);
            call.ok(format!("{passed} of {} passed", tests.len()));
        }
    }
    if let Err(incomplete) = &mut result {
        for line in last_lines.take() {
            incomplete.why += &format!("\n    {line}");
        }
    }
    result
}

/// Returns the exit code of the suite. Its time limit is `limit` in an attempt, and otherwise that of the setup or of
/// the quiet phase. After a timeout, this kills the suite, and the error names the limit for a message.
async fn await_exit(mut child: Child, limit: Option<Duration>) -> Result<i32, &'static str> {
    if let Some(limit) = limit {
        loop {
            if let Ok(code) = time::timeout(limit, child.wait()).await {
                return Ok(code);
            }
            // A suite that has been held has not had its time.
            if !traffic::with(|traffic| std::mem::replace(&mut traffic.was_held, traffic.is_held)) {
                return Err("twice its usual time and four times `recovery`");
            }
        }
    }
    if setup_time_left().is_some() {
        return time::timeout_at(setup::deadline(), child.wait()).await.map_err(|_| "`setup_timeout` of [run]");
    }
    // During the faults there is no limit. It begins with the heal.
    while quiet_time_left().is_none() {
        if let Ok(code) = time::timeout(PAUSE, child.wait()).await {
            return Ok(code);
        }
    }
    within_quiet(child.wait()).await.ok_or("`quiet` of [run]")
}

/// Reads the report of a suite that has exited with `code`.
async fn read_report(path: &str, code: i32) -> Executed {
    let incomplete = |kind, what: &str| Incomplete {
        kind,
        why: format!("the command exited with code {code}, and its report {path} {what}"),
    };
    let bytes = fs::read(path).await.map_err(|error| incomplete("no-report", &format!("cannot be read: {error}")))?;
    let tests = junit::parse(&String::from_utf8_lossy(&bytes))
        .map_err(|error| incomplete("bad-report", &format!("is invalid: {error}")))?;
    if tests.is_empty() {
        return Err(incomplete("no-tests", "has no test that was run"));
    }
    // Runners leave out some failures, such as that of a file which does not load.
    if code != 0 && tests.iter().all(|test| test.failure.is_none()) {
        return Err(incomplete("exit", "has no failure"));
    }
    Ok(tests)
}

/// Passes the connections to a port of this node on to a server.
async fn forward(port: u16, to: Addr) {
    // An earlier execution may still be listening.
    let Ok(listener) = TcpListener::bind(port) else { return };
    while let Ok((mut test, _)) = listener.accept().await {
        task::spawn(async move {
            let mut server = TcpStream::connect(to).await?;
            server.set_nodelay(true)?;
            test.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut test, &mut server).await
        });
    }
}
