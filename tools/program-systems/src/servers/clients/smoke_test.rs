//! The smoke test at the end of the setup, which checks that the scenario's requests and patterns, or its client
//! program, are right.
//!
//! Under faults, a reply that no pattern matches is only an unknown outcome, and a reply without a value is a lost
//! write. A wrong template would thus test nothing, or report a bug. So each operation must first work without faults.
//! The smoke test blames an operation only if that never works. Its operations are recorded like all others, so
//! whatever else goes wrong is left to the checks.

use std::rc::Rc;

use check::jepsen::{Model, Value};
use check::recording::Function;
use seedbed::OpError;
use seedbed::scenario::Diagnostic;
use seedbed::system::time_out_setup;
use seedbed::time::{self, Instant};

use super::drivers::{Answer, Unsuccessful};
use super::invoker::Invoker;
use super::keys::key;
use super::survey;
use super::values::names_in;
use crate::servers::base::PAUSE;
use crate::servers::base::template::CLIENT;
use crate::servers::config::operations::Kind;
use crate::servers::config::params::Params;
use crate::servers::setup::{self, MORE_TIME};
use crate::servers::wire::{Problem, quoted};

/// How often a read is repeated before a write counts as invisible. A replica may lag.
const READS: usize = 10;

/// The number of keys among which the attempts at a write take turns.
const KEYS: u64 = 2;

/// Why an attempt has not shown that an operation works.
enum Setback {
    /// The operation is tried again, and is blamed if this goes on.
    Retry(Unsuccessful),
    /// Operations that have worked before have gone wrong. The scenario is not to blame, so the smoke test
    /// ends without an error, and leaves the verdict to the checks.
    ServersBroken,
}

impl From<Unsuccessful> for Setback {
    fn from(unsuccessful: Unsuccessful) -> Setback {
        Setback::Retry(unsuccessful)
    }
}

fn wrong(kind: Kind, why: String) -> Setback {
    Setback::Retry(Unsuccessful::unknown(kind, Problem::Wrong(why)))
}

/// Tries each operation until it works. If one does not by the end of the phase, the run fails like one whose servers
/// do not start, which is an error in the scenario if it happens with other seeds too.
pub(crate) async fn run(params: &Rc<Params>) {
    params.has_smoke_test_begun.set(true);
    let mut client = Invoker::for_smoke_test(params);
    match try_each(&mut client).await {
        Ok(()) => {
            try_custom(&mut client).await;
            _ = time::timeout_at(setup::deadline(), survey::run(&mut client)).await;
        }
        Err(Setback::Retry(Unsuccessful { kind, problem, .. })) => {
            blame(&client, &kind.to_string(), client.driver.operations.key(kind), &problem);
        }
        Err(Setback::ServersBroken) => {}
    }
}

/// Fails the setup because of the operation `name`, which the scenario defines at `key`.
fn blame(client: &Invoker<'_>, name: &str, key: String, problem: &Problem) {
    let mut help = match problem {
        Problem::Unmatched(_) | Problem::Wrong(_) => "`replay --kind log` shows each request and reply".to_owned(),
        _ => format!("`replay --kind log` shows each request and the servers' output\n{MORE_TIME}"),
    };
    if client.shared.values.borrow().has_varied() && !client.driver.operations.are_calls() {
        help += "\nvalues have different lengths; if the server or a pattern needs one, set `value_bytes = 8`";
    }
    let title = format!("`{name}` does not work, although no fault has been injected yet");
    let error = Diagnostic::error(title).key(key).help(format!("{problem}\n{help}"));
    time_out_setup(client.params.with_last_output(error));
}

/// Tries each operation of the model until it works.
async fn try_each(client: &mut Invoker<'_>) -> Result<(), Setback> {
    let key = &key(0);
    let deadline = setup::deadline();
    if client.model == Model::Lock {
        let rival = &mut Invoker::for_smoke_test(client.params);
        retry_until(deadline, Kind::Acquire, async || try_lock(client, rival, key).await).await?;
        // If the other client can take the lock now, the release has worked.
        return retry_until(deadline, Kind::Release, async || Ok(rival.take_and_release(key).await?)).await;
    }

    // The first read precedes all writes, because an object that does not exist often has a reply of its own.
    retry_until(deadline, client.kind_of(Function::Read), async || try_read(client, key).await).await?;
    for function in client.writes() {
        let mut written = Vec::new();
        let kind = client.kind_of(function);
        retry_until(deadline, kind, async || try_write(client, function, &mut written).await).await?;
    }
    if client.has(Kind::Cas) {
        retry_until(deadline, Kind::Cas, async || try_cas(client, key).await).await?;
    }
    if client.has(Kind::Delete) {
        retry_until(deadline, Kind::Delete, async || try_delete(client, key).await).await?;
    }
    if client.has(Kind::Watch) {
        retry_until(deadline, Kind::Watch, async || Ok(client.try_watch(key).await?)).await?;
    }
    Ok(())
}

/// Tries each custom operation until it works, and blames the first that does not.
async fn try_custom(client: &mut Invoker<'_>) {
    let deadline = setup::deadline();
    for name in &client.params.roles[CLIENT].custom {
        let mut last = Problem::NoReply("the setup phase ended during the first attempt".into());
        let attempts = async {
            while let Err(problem) = client.custom(name, None).await {
                last = problem;
                time::sleep(PAUSE).await;
            }
        };
        if time::timeout_at(deadline, attempts).await.is_err() {
            blame(client, name, "roles.client.custom".to_owned(), &last);
            return;
        }
    }
}

/// Repeats an attempt until it succeeds. At the deadline, a server's last reply is reported in preference to a timeout.
async fn retry_until(
    deadline: Instant,
    kind: Kind,
    mut attempt: impl AsyncFnMut() -> Result<(), Setback>,
) -> Result<(), Setback> {
    let mut last =
        Unsuccessful::unknown(kind, Problem::NoReply("the setup phase ended during the first attempt".into()));
    let attempts = async {
        loop {
            match attempt().await {
                Err(Setback::Retry(new)) => {
                    let would_hide_reply = last.problem.is_an_answer() && !new.problem.is_an_answer();
                    if !would_hide_reply {
                        last = new;
                    }
                }
                result => return result,
            }
            time::sleep(PAUSE).await;
        }
    };
    time::timeout_at(deadline, attempts).await.unwrap_or(Err(Setback::Retry(last)))
}

async fn try_read(client: &mut Invoker<'_>, key: &str) -> Result<(), Setback> {
    client.read(key).await?;
    Ok(())
}

/// Writes until a read shows a value, and then once more. One write would not expose a pattern that stops at the first
/// of several values.
///
/// A server may be slow, or fail on one key. So each attempt takes the next key, and any of the values that the
/// attempts have `written` will do.
async fn try_write(client: &mut Invoker<'_>, function: Function, written: &mut Vec<Value>) -> Result<(), Setback> {
    let kind = client.kind_of(function);
    let read = client.kind_of(Function::Read);
    let key_count = client.params.keys().min(KEYS);
    let key = &key(written.len() as u64 % key_count);

    let first = write_and_predict(client, function, key).await?;
    written.push(first.clone());
    let reading = read_until(client, key, |found| written.iter().any(|value| shows(found, value))).await?;
    if let Reading::Unexpected(reply) = reading {
        return Err(wrong(read, describe_missing(&first, kind, &reply.text)));
    }
    if client.model == Model::Counter {
        return Ok(());
    }

    // The operation has worked once, so it is not blamed if the second write fails.
    let Ok(second) = client.write(function, key).await else { return Ok(()) };
    let keeps_first = matches!(function, Function::Append | Function::Add);
    let is_expected = |found: &Value| shows(found, &second) && (!keeps_first || shows(found, &first));
    let reading = read_until(client, key, is_expected).await?;
    let Reading::Unexpected(reply) = reading else { return Ok(()) };

    // A value is missing. Two mistakes in the scenario can explain that, and otherwise the servers have lost it.
    if shows(&reply.value, &second) {
        // The write replaces the values instead of adding to them.
        return Err(wrong(read, describe_missing(&first, kind, &reply.text)));
    }
    if names_in(&reply.text).any(|name| Some(name) == second.name()) {
        // The server has sent the value, so the template has missed it.
        return Err(wrong(read, describe_missing(&second, kind, &reply.text)));
    }
    Err(Setback::ServersBroken)
}

/// Performs a write, and returns what a read should show afterwards: the new value, or the new total of a counter.
async fn write_and_predict(client: &mut Invoker<'_>, function: Function, key: &str) -> Result<Value, Unsuccessful> {
    let mut before = Value::Nil;
    if client.model == Model::Counter {
        before = client.read(key).await?.value;
    }
    let written = client.write(function, key).await?;
    match (before, written) {
        (Value::Int(total), Value::Int(amount)) => Ok(Value::Int(total.saturating_add(amount))),
        (_, value) => Ok(value),
    }
}

/// Whether the result of a read is this value, or a list that contains it.
fn shows(found: &Value, value: &Value) -> bool {
    found.items().map_or(found == value, |all| all.contains(value))
}

fn describe_missing(value: &Value, after: Kind, reply: &str) -> String {
    let value = value.name().map_or_else(|| value.to_string(), str::to_owned);
    format!("expected {value} after `{after}` succeeded, found the reply {}", quoted(reply))
}

/// The result of [`read_until`].
enum Reading {
    Expected,
    /// No read has had the expected result. This is the last answer.
    Unexpected(Answer),
}

/// Reads until a result is as expected, or [`READS`] results have not been.
async fn read_until(
    client: &mut Invoker<'_>,
    key: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Result<Reading, Unsuccessful> {
    let mut attempts = 0;
    loop {
        let answer = client.read(key).await?;
        if is_expected(&answer.value) {
            return Ok(Reading::Expected);
        }
        // A dequeue that has returned an element has made progress.
        if client.model == Model::Queue && answer.value != Value::Nil {
            continue;
        }
        attempts += 1;
        if attempts == READS {
            return Ok(Reading::Unexpected(answer));
        }
        // At the level `eventual` the attempts take about four seconds, and so fit twice into the default setup phase.
        time::sleep(if client.is_eventual() { PAUSE * 4 } else { PAUSE / 4 }).await;
    }
}

/// Writes a value in a way that has worked before, and reads it back.
async fn write_and_confirm(client: &mut Invoker<'_>, key: &str) -> Result<Value, Setback> {
    let value = client.write(client.writes()[0], key).await?;
    match read_until(client, key, |found| shows(found, &value)).await? {
        Reading::Expected => Ok(value),
        Reading::Unexpected(_) => Err(Setback::ServersBroken),
    }
}

/// A compare-and-set must succeed with the current value, and then certainly fail with the same one.
async fn try_cas(client: &mut Invoker<'_>, key: &str) -> Result<(), Setback> {
    let old = write_and_confirm(client, key).await?;
    let new = client.after_own_write(async |client| client.cas(key, &old).await).await?.value;
    let reading = read_until(client, key, |found| shows(found, &new)).await?;
    if let Reading::Unexpected(reply) = reading {
        return Err(wrong(Kind::Cas, describe_missing(&new, Kind::Cas, &reply.text)));
    }

    // The key no longer has the value `old`, so the same request must now fail.
    match client.cas(key, &old).await {
        Err(Unsuccessful { problem, outcome: OpError::Failed, .. }) if problem.is_an_answer() => Ok(()),
        Err(Unsuccessful { problem, .. }) if problem.is_an_answer() => {
            Err(wrong(Kind::Cas, format!("`fail` must match the reply to a wrong old value: {problem}")))
        }
        Err(unsuccessful) => Err(Setback::Retry(unsuccessful)),
        Ok(Answer { text, .. }) => {
            Err(wrong(Kind::Cas, format!("with a wrong old value, `ok` still matches the reply {}", quoted(&text))))
        }
    }
}

/// A deletion must remove the value, and must also succeed if there is none.
async fn try_delete(client: &mut Invoker<'_>, key: &str) -> Result<(), Setback> {
    write_and_confirm(client, key).await?;
    for _ in 0..2 {
        client.after_own_write(async |client| client.delete(key).await).await?;
    }
    let Answer { text, .. } = client.read(key).await?;
    match names_in(&text).next() {
        Some(_) => Err(wrong(Kind::Delete, format!("expected no value afterwards, found {}", quoted(&text)))),
        None => Ok(()),
    }
}

/// While one client holds the lock, another must not get it.
async fn try_lock(holder: &mut Invoker<'_>, rival: &mut Invoker<'_>, key: &str) -> Result<(), Setback> {
    let (hold, acquired) = holder.acquire(key).await;
    let Some(hold) = hold else {
        // The release of an earlier attempt may have been refused.
        holder.release_leftovers(key).await;
        return acquired.map_err(Setback::Retry);
    };

    let mut is_held_twice = false;
    if acquired.is_ok() {
        let (second_hold, second_acquired) = rival.acquire(key).await;
        is_held_twice = second_acquired.is_ok() && !holder.has_outlasted_lease(&hold);
        if let Some(second_hold) = second_hold {
            _ = rival.release(second_hold).await;
        }
    }

    // The lock is released before any error is returned, so that the next attempt finds it free.
    let released = holder.release(hold).await;
    acquired?;
    if is_held_twice {
        return Err(wrong(Kind::Acquire, "`ok` matches although another client holds the lock".to_owned()));
    }
    released.map_err(Setback::Retry)
}
