//! The trial at the end of the setup, which checks that the scenario's requests and patterns, or its client program,
//! are right.
//!
//! Under faults, a reply that no pattern matches is only an unknown outcome, and a reply without a value is a lost
//! write. A wrong template would thus test nothing, or report a bug. So each operation must first work without faults.
//! The trial blames an operation only if that never works. Its operations are recorded like all others, so whatever
//! else goes wrong is left to the checks.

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
use super::values::names_in;
use crate::programs::base::PAUSE;
use crate::programs::base::template::CLIENT;
use crate::programs::config::operations::Kind;
use crate::programs::config::params::Params;
use crate::programs::setup::{self, MORE_TIME};
use crate::programs::wire::{Problem, quoted};

/// How often a read is repeated before a write counts as invisible. A replica may lag.
const READS: usize = 10;

/// The number of keys among which the attempts at a write take turns.
const KEYS: u64 = 2;

/// Why an attempt has not shown that an operation works.
enum Stop {
    /// The operation is tried again, and is blamed if this goes on.
    Retry(Unsuccessful),
    /// Operations that have worked before have gone wrong. Nothing more can be learnt from such servers.
    Broken,
}

impl From<Unsuccessful> for Stop {
    fn from(unsuccessful: Unsuccessful) -> Stop {
        Stop::Retry(unsuccessful)
    }
}

fn wrong(kind: Kind, why: String) -> Stop {
    Stop::Retry(Unsuccessful::unknown(kind, Problem::Wrong(why)))
}

/// Tries each operation until it works. If one does not by the end of the phase, the run fails like one whose servers
/// do not start, which is an error in the scenario if it happens with other seeds too.
pub(crate) async fn run(params: &Rc<Params>) {
    params.has_tried.set(true);
    let mut client = Invoker::for_trial(params);
    let (name, key, problem) = match try_each(&mut client).await {
        Err(Stop::Retry(Unsuccessful { kind, problem, .. })) => {
            (kind.to_string(), client.driver.operations.key(kind), problem)
        }
        Err(Stop::Broken) => return,
        Ok(()) => match try_custom(&mut client).await {
            Err((name, problem)) => (name.to_owned(), "roles.client.custom".to_owned(), problem),
            Ok(()) => return,
        },
    };

    let mut help = match problem {
        Problem::Unmatched(_) | Problem::Wrong(_) => "`replay --kind log` shows each request and reply".to_owned(),
        _ => format!("`replay --kind log` shows each request and the servers' output\n{MORE_TIME}"),
    };
    if client.log.values.borrow().has_varied() && !client.driver.operations.are_calls() {
        help += "\nvalues have different lengths; if the server or a pattern needs one, set `value_bytes = 8`";
    }
    let title = format!("`{name}` does not work, although no fault has been injected yet");
    let error = Diagnostic::error(title).key(key).help(format!("{problem}\n{help}"));
    time_out_setup(params.with_last_output(error));
}

async fn try_each(client: &mut Invoker<'_>) -> Result<(), Stop> {
    let key = &key(0);
    let deadline = setup::deadline();
    if client.model == Model::Lock {
        let rival = &mut Invoker::for_trial(client.params);
        retry_until(deadline, Kind::Acquire, async || lock(client, rival, key).await).await?;
        // If the other client can take the lock now, the release has worked.
        return retry_until(deadline, Kind::Release, async || Ok(rival.take_and_release(key).await?)).await;
    }

    // The first read precedes all writes, because an object that does not exist often has a reply of its own.
    retry_until(deadline, client.kind_of(Function::Read), async || Ok(client.read(key).await.map(drop)?)).await?;
    for function in client.writes() {
        let mut written = Vec::new();
        retry_until(deadline, client.kind_of(function), async || write(client, function, &mut written).await).await?;
    }
    if client.has(Kind::Cas) {
        retry_until(deadline, Kind::Cas, async || cas(client, key).await).await?;
    }
    if client.has(Kind::Delete) {
        retry_until(deadline, Kind::Delete, async || delete(client, key).await).await?;
    }
    if client.has(Kind::Watch) {
        retry_until(deadline, Kind::Watch, async || Ok(client.try_watch(key).await?)).await?;
    }
    Ok(())
}

/// Tries each custom operation until it works. An error has the name and the last problem of one that has not.
async fn try_custom<'a>(client: &mut Invoker<'a>) -> Result<(), (&'a str, Problem)> {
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
            return Err((name, last));
        }
    }
    Ok(())
}

/// Repeats an attempt until it succeeds. At the deadline, a server's last reply is reported in preference to a timeout.
async fn retry_until(
    deadline: Instant,
    kind: Kind,
    mut attempt: impl AsyncFnMut() -> Result<(), Stop>,
) -> Result<(), Stop> {
    let mut last =
        Unsuccessful::unknown(kind, Problem::NoReply("the setup phase ended during the first attempt".into()));
    let attempts = async {
        loop {
            match attempt().await {
                Err(Stop::Retry(new)) if new.problem.is_an_answer() || !last.problem.is_an_answer() => last = new,
                Err(Stop::Retry(_)) => {}
                result => return result,
            }
            time::sleep(PAUSE).await;
        }
    };
    time::timeout_at(deadline, attempts).await.unwrap_or(Err(Stop::Retry(last)))
}

/// Writes until a read shows a value, and then once more. One write would not expose a pattern that stops at the first
/// of several values.
///
/// A server may be slow, or fail on one key. So each attempt takes the next key, and any of the values that the
/// attempts have `written` will do.
async fn write(client: &mut Invoker<'_>, function: Function, written: &mut Vec<Value>) -> Result<(), Stop> {
    let kind = client.kind_of(function);
    let read = client.kind_of(Function::Read);
    let key = &key(written.len() as u64 % client.params.keys().min(KEYS));
    let before = if client.model == Model::Counter { client.read(key).await?.value } else { Value::Nil };
    let first = match (before, client.write(function, key).await?) {
        (Value::Int(before), Value::Int(amount)) => Value::Int(before.saturating_add(amount)),
        (_, value) => value,
    };
    written.push(first.clone());
    if let Some(reply) = read_until(client, key, |found| written.iter().any(|value| shows(found, value))).await? {
        return Err(wrong(read, unseen(&first, kind, &reply.text)));
    }
    if client.model == Model::Counter {
        return Ok(());
    }

    let Ok(second) = client.write(function, key).await else { return Ok(()) };
    let keeps_first = matches!(function, Function::Append | Function::Add);
    match read_until(client, key, |found| shows(found, &second) && (!keeps_first || shows(found, &first))).await? {
        None => Ok(()),
        // The write replaces the values instead of adding to them.
        Some(reply) if shows(&reply.value, &second) => Err(wrong(read, unseen(&first, kind, &reply.text))),
        // The server has sent the value, so the template has missed it.
        Some(reply) if names_in(&reply.text).any(|name| Some(name) == second.name()) => {
            Err(wrong(read, unseen(&second, kind, &reply.text)))
        }
        Some(_) => Err(Stop::Broken),
    }
}

fn shows(found: &Value, value: &Value) -> bool {
    found.items().map_or(found == value, |all| all.contains(value))
}

fn unseen(value: &Value, after: Kind, reply: &str) -> String {
    let value = value.name().map_or_else(|| value.to_string(), str::to_owned);
    format!("expected {value} after `{after}` succeeded, found the reply {}", quoted(reply))
}

/// Reads until a result is as expected. Returns the last answer if none is.
async fn read_until(
    client: &mut Invoker<'_>,
    key: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Result<Option<Answer>, Unsuccessful> {
    let mut attempts = 0;
    loop {
        let answer = client.read(key).await?;
        if is_expected(&answer.value) {
            return Ok(None);
        }
        // A dequeue that has returned an element has made progress.
        if client.model == Model::Queue && answer.value != Value::Nil {
            continue;
        }
        attempts += 1;
        if attempts == READS {
            return Ok(Some(answer));
        }
        // At the level `eventual` the attempts take about four seconds, and so fit twice into the default setup phase.
        time::sleep(if client.is_eventual() { PAUSE * 4 } else { PAUSE / 4 }).await;
    }
}

/// Writes a value in a way that has worked before, and reads it back.
async fn prepare(client: &mut Invoker<'_>, key: &str) -> Result<Value, Stop> {
    let value = client.write(client.writes()[0], key).await?;
    match read_until(client, key, |found| shows(found, &value)).await? {
        None => Ok(value),
        Some(_) => Err(Stop::Broken),
    }
}

/// A compare-and-set must succeed with the current value, and then certainly fail with the same one.
async fn cas(client: &mut Invoker<'_>, key: &str) -> Result<(), Stop> {
    let old = prepare(client, key).await?;
    let new = client.after_own_write(async |client| client.cas(key, &old).await).await?.value;
    if let Some(reply) = read_until(client, key, |found| shows(found, &new)).await? {
        return Err(wrong(Kind::Cas, unseen(&new, Kind::Cas, &reply.text)));
    }
    match client.cas(key, &old).await {
        Err(Unsuccessful { problem, outcome: OpError::Failed, .. }) if problem.is_an_answer() => Ok(()),
        Err(Unsuccessful { problem, .. }) if problem.is_an_answer() => {
            Err(wrong(Kind::Cas, format!("`fail` must match the reply to a wrong old value: {problem}")))
        }
        Err(unsuccessful) => Err(Stop::Retry(unsuccessful)),
        Ok(Answer { text, .. }) => {
            Err(wrong(Kind::Cas, format!("with a wrong old value, `ok` still matches the reply {}", quoted(&text))))
        }
    }
}

/// A deletion must remove the value, and must also succeed if there is none.
async fn delete(client: &mut Invoker<'_>, key: &str) -> Result<(), Stop> {
    prepare(client, key).await?;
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
async fn lock(holder: &mut Invoker<'_>, rival: &mut Invoker<'_>, key: &str) -> Result<(), Stop> {
    let (hold, acquired) = holder.acquire(key).await;
    let Some(hold) = hold else {
        // The release of an earlier attempt may have been refused.
        holder.release_leftovers(key).await;
        return Ok(acquired?);
    };
    let mut excluded = Ok(());
    if acquired.is_ok()
        && let (Some(second), result) = rival.acquire(key).await
    {
        if result.is_ok() {
            excluded = Err(wrong(Kind::Acquire, "`ok` matches although another client holds the lock".to_owned()));
        }
        _ = rival.release(second).await;
    }
    let released = holder.release(hold).await;
    acquired?;
    excluded?;
    Ok(released?)
}
