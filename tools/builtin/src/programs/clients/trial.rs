//! The trial at the end of the setup, which checks that the scenario's requests and patterns are right.
//!
//! Under faults, a reply that no pattern matches is only an unknown outcome, and a reply without a value is a lost
//! write. A wrong template would thus test nothing, or report a bug. So each operation must first work without faults.

use check::jepsen::{Model, Value};
use seedbed::OpError;
use seedbed::scenario::Diagnostic;
use seedbed::time::{self, Instant};

use super::invoker::{Found, Invoker, Unsuccessful};
use super::keys::key;
use super::log::Log;
use super::values::names_in;
use crate::programs::base::PAUSE;
use crate::programs::config::operations::Kind;
use crate::programs::config::params::Params;
use crate::programs::setup::{self, MORE_TIME};
use crate::programs::wire::{Problem, quoted};

/// How often a read is repeated before a write counts as invisible. A replica may lag.
const READS: usize = 10;

/// Tries each operation until it works. If one does not by the end of the phase, that is an error in the scenario.
pub(crate) async fn run(params: &Params) {
    let mut client = Invoker::new(params);
    let key = key(0);
    let deadline = setup::deadline();
    client.session.is_trial = true;
    params.has_tried.set(true);

    let trial = async {
        if client.of_model.model == Model::Lock {
            let mut clients = [client, Invoker::new(params)];
            let [holder, rival] = &mut clients;
            rival.session.is_trial = true;
            retry_until(deadline, Kind::Acquire, async || lock(holder, rival, &key).await).await?;
            // If the other client can take the lock now, the release has worked.
            return retry_until(deadline, Kind::Release, async || rival.take_and_release(&key).await).await;
        }
        // The first read precedes all writes, because an object that does not exist often has a reply of its own.
        retry_until(deadline, client.of_model.read, async || client.read(&key).await.map(drop)).await?;
        for kind in client.of_model.writes.iter().filter(|kind| client.operations.has(**kind)) {
            retry_until(deadline, *kind, async || write(&mut client, *kind, &key).await).await?;
        }
        if client.operations.has(Kind::Cas) {
            retry_until(deadline, Kind::Cas, async || cas(&mut client, &key).await).await?;
        }
        if client.operations.has(Kind::Delete) {
            retry_until(deadline, Kind::Delete, async || delete(&mut client, &key).await).await?;
        }
        if client.operations.has(Kind::Watch) {
            retry_until(deadline, Kind::Watch, async || client.try_watch(params, None, &key).await).await?;
        }
        Ok(())
    };

    if let Err(Unsuccessful { kind, problem, .. }) = trial.await {
        let mut help = match problem {
            Problem::Unmatched(_) | Problem::Wrong(_) => "`replay --kind log` shows each request and reply".to_owned(),
            _ => format!("`replay --kind log` shows each request and the servers' output\n{MORE_TIME}"),
        };
        if Log::shared(params).values.borrow().has_varied() {
            help += "\nvalues have different lengths; if the server or a pattern needs one, set `value_bytes = 8`";
        }
        let title = format!("`{kind}` does not work, although no fault has been injected yet");
        params.refuse_setup(Diagnostic::error(title).key(kind.key()).help(format!("{problem}\n{help}")));
    }
}

/// Repeats an attempt until it succeeds. At the deadline, a server's last reply is reported in preference to a timeout.
async fn retry_until(
    deadline: Instant,
    kind: Kind,
    mut attempt: impl AsyncFnMut() -> Result<(), Unsuccessful>,
) -> Result<(), Unsuccessful> {
    let mut last: Option<Unsuccessful> = None;
    let attempts = async {
        while let Err(unsuccessful) = attempt().await {
            let had_answer = last.as_ref().is_some_and(|last| last.problem.is_an_answer());
            if unsuccessful.problem.is_an_answer() || !had_answer {
                last = Some(unsuccessful);
            }
            time::sleep(PAUSE).await;
        }
    };
    match time::timeout_at(deadline, attempts).await {
        Ok(()) => Ok(()),
        Err(_) => Err(last.unwrap_or_else(|| Unsuccessful {
            kind,
            problem: Problem::NoReply("the setup phase ended during the first attempt".to_owned()),
            outcome: OpError::Unknown,
        })),
    }
}

fn wrong(kind: Kind, why: String) -> Unsuccessful {
    Unsuccessful { kind, problem: Problem::Wrong(why), outcome: OpError::Unknown }
}

/// Writes twice, and reads until the writes are visible. One write would not expose a pattern that stops at the first
/// of several values.
async fn write(client: &mut Invoker<'_>, kind: Kind, key: &str) -> Result<(), Unsuccessful> {
    let before = if client.of_model.model == Model::Counter { client.read(key).await?.value } else { Value::Nil };
    let first = client.write(kind, key).await?;
    let second = client.write(kind, key).await?;
    let expected = match (before, first, second) {
        (Value::Int(before), Value::Int(first), Value::Int(second)) => vec![Value::Int(before + first + second)],
        (_, _, second) if matches!(kind, Kind::Put | Kind::Write) => vec![second],
        (_, first, second) => vec![first, second],
    };
    read_until_seen(client, kind, key, expected).await
}

/// Reads until the results have shown each of the values, which operations of the kind `after` have written.
async fn read_until_seen(
    client: &mut Invoker<'_>,
    after: Kind,
    key: &str,
    mut missing: Vec<Value>,
) -> Result<(), Unsuccessful> {
    let kind = client.of_model.read;
    let is_queue = kind == Kind::Dequeue;
    let mut attempts = 0;
    loop {
        let Found { value: found, reply } = client.read(key).await?;
        let unseen = |value: &Value| match (&found, value) {
            (Value::Seq(all), _) => !all.contains(value),
            (Value::String(all), Value::String(one)) => !all.contains(&**one),
            _ => found != *value,
        };
        // A queue returns one value at a time, whereas any other object must show all values at once.
        let first_missing = if is_queue {
            missing.retain(unseen);
            missing.first()
        } else {
            missing.iter().find(|value| unseen(value))
        };
        let Some(value) = first_missing else { return Ok(()) };

        // A dequeue that has returned an element has made progress.
        if !is_queue || found == Value::Nil {
            attempts += 1;
        }
        if attempts == READS {
            let value = value.name().map_or_else(|| value.to_string(), str::to_owned);
            let why = format!("expected {value} after `{after}` succeeded, found the reply {}", quoted(&reply));
            return Err(wrong(kind, why));
        }
        if attempts > 0 {
            // At the level `eventual` the attempts take four seconds, and so fit twice into the default setup phase.
            time::sleep(if client.is_eventual() { PAUSE * 4 } else { PAUSE / 4 }).await;
        }
    }
}

/// A compare-and-set must succeed with the current value, and then certainly fail with the same one.
async fn cas(client: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    let written = client.write(Kind::Write, key).await?;
    let old = written.name().expect("a value is a string");
    let new = client.cas(key, old).await?.value;
    read_until_seen(client, Kind::Cas, key, vec![new]).await?;
    match client.cas(key, old).await {
        Err(Unsuccessful { problem: Problem::Failed(_) | Problem::Rejected(_), .. }) => Ok(()),
        Err(Unsuccessful { problem: problem @ (Problem::Unmatched(_) | Problem::Ambiguous(_)), .. }) => {
            Err(wrong(Kind::Cas, format!("`fail` must match the reply to a wrong old value: {problem}")))
        }
        Err(unsuccessful) => Err(unsuccessful),
        Ok(Found { reply, .. }) => {
            Err(wrong(Kind::Cas, format!("with a wrong old value, `ok` still matches the reply {}", quoted(&reply))))
        }
    }
}

/// A deletion must remove the value, and must also succeed if there is none.
async fn delete(client: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    client.write(client.write_kinds()[0], key).await?;
    client.delete(key).await?;
    client.delete(key).await?;
    let Found { reply, .. } = client.read(key).await?;
    match names_in(&reply).next() {
        Some(_) => Err(wrong(Kind::Delete, format!("expected no value afterwards, found {}", quoted(&reply)))),
        None => Ok(()),
    }
}

/// While one client holds the lock, another must not get it.
async fn lock(holder: &mut Invoker<'_>, rival: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    let (hold, acquired) = holder.acquire(key).await;
    let Some(hold) = hold else { return acquired };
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
    acquired.and(excluded).and(released)
}
