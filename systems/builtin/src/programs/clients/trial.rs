//! The trial of the templates at the end of the setup.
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
    let (mut client, key, deadline) = (Invoker::new(params), key(0), setup::deadline());
    client.session.is_trial = true;
    params.has_tried.set(true);
    let trial = async {
        if client.of_model.model == Model::Lock {
            let mut clients = [client, Invoker::new(params)];
            clients[1].session.is_trial = true;
            persist(deadline, Kind::Acquire, async || lock(&mut clients, &key).await).await?;
            // This shows that the release has worked.
            let again = async || clients[1].take_and_release(&key).await;
            return persist(deadline, Kind::Release, again).await;
        }
        // An object that does not exist yet often has a reply of its own.
        persist(deadline, client.of_model.read, async || client.read(&key).await.map(drop)).await?;
        for kind in client.of_model.writes.iter().filter(|kind| client.operations.has(**kind)) {
            persist(deadline, *kind, async || write(&mut client, *kind, &key).await).await?;
        }
        if client.operations.has(Kind::Cas) {
            persist(deadline, Kind::Cas, async || cas(&mut client, &key).await).await?;
        }
        if client.operations.has(Kind::Delete) {
            persist(deadline, Kind::Delete, async || delete(&mut client, &key).await).await?;
        }
        if client.operations.has(Kind::Watch) {
            persist(deadline, Kind::Watch, async || client.try_watch(params, None, &key).await).await?;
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
        let title = format!("`{}` does not work, although no fault has been injected yet", kind.name());
        params.refuse_setup(Diagnostic::error(title).key(kind.key()).help(format!("{problem}\n{help}")));
    }
}

/// Repeats an attempt until it succeeds. At the deadline, a server's last reply is reported in preference to a timeout.
async fn persist(
    deadline: Instant,
    kind: Kind,
    mut attempt: impl AsyncFnMut() -> Result<(), Unsuccessful>,
) -> Result<(), Unsuccessful> {
    let mut last = None;
    let attempts = async {
        while let Err(unsuccessful) = attempt().await {
            if unsuccessful.problem.is_an_answer()
                || !last.as_ref().is_some_and(|it: &Unsuccessful| it.problem.is_an_answer())
            {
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

/// Writes twice, and reads until the writes show. A pattern may stop at the first of several values.
async fn write(client: &mut Invoker<'_>, kind: Kind, key: &str) -> Result<(), Unsuccessful> {
    let before = if client.of_model.model == Model::Counter { client.read(key).await?.value } else { Value::Nil };
    let written = [client.write(kind, key).await?, client.write(kind, key).await?];
    let expected = match (kind, before, &written) {
        (_, Value::Int(before), [Value::Int(one), Value::Int(other)]) => vec![Value::Int(before + one + other)],
        (Kind::Put | Kind::Write, ..) => written[1..].to_vec(),
        _ => written.to_vec(),
    };
    see(client, kind, key, expected).await
}

/// Reads until the results have had each of the values.
async fn see(client: &mut Invoker<'_>, after: Kind, key: &str, mut missing: Vec<Value>) -> Result<(), Unsuccessful> {
    let (kind, mut attempts) = (client.of_model.read, 0);
    loop {
        let Found { value: found, reply } = client.read(key).await?;
        let unseen = |value: &Value| match (&found, value) {
            (Value::Seq(all), _) => !all.contains(value),
            (Value::String(all), Value::String(one)) => !all.contains(&**one),
            _ => found != *value,
        };
        // A queue returns one value at a time, and any other object must have all at once.
        if kind == Kind::Dequeue {
            missing.retain(unseen);
        }
        let Some(value) = missing.iter().find(|value| kind == Kind::Dequeue || unseen(value)) else { return Ok(()) };
        attempts += usize::from(kind != Kind::Dequeue || found == Value::Nil);
        if attempts == READS {
            let value = value.name().map_or_else(|| value.to_string(), str::to_owned);
            let why =
                format!("expected {value} after `{}` succeeded, found the reply {}", after.name(), quoted(&reply));
            return Err(wrong(kind, why));
        } else if attempts > 0 {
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
    see(client, Kind::Cas, key, vec![new]).await?;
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
async fn lock(clients: &mut [Invoker<'_>; 2], key: &str) -> Result<(), Unsuccessful> {
    let [holder, rival] = clients;
    let (hold, acquired) = holder.acquire(key).await;
    let Some(hold) = hold else { return acquired };
    let mut excluded = Ok(());
    if acquired.is_ok()
        && let (Some(second), result) = rival.acquire(key).await
    {
        excluded = match result {
            Ok(()) => Err(wrong(Kind::Acquire, "`ok` matches although another client holds the lock".to_owned())),
            Err(_) => Ok(()),
        };
        _ = rival.release(second).await;
    }
    let released = holder.release(hold).await;
    acquired.and(excluded).and(released)
}
