//! The workload `read-all` of the built-in client, which checks the servers after the heal. Its stages are, in order:
//!
//! 1. It reads every key, and then some keys from each server, since all must agree. This comes first, because a write
//!    could repair the damage that a read would show.
//! 2. It writes, since a server that has stayed read-only answers all reads correctly.
//! 3. It requires an operation from each server, since the clients otherwise just avoid a server that rejects them. A
//!    server that has accepted writes must still accept them.
//! 4. It requires that a new subscription at each server delivers a write, and that the open ones catch up.
//! 5. It waits until the servers that have a `dump` print the same data.
//! 6. It repeats the operations that have had unmatched replies, to see whether such replies outlast the faults.
//!
//! The first two stages go on until they succeed, so the run fails with `liveness:final` if they do not. The
//! workload gives up only if so many servers refuse to start after disk faults that the others need not serve.

use std::rc::Rc;
use std::time::Duration;

use check::jepsen::{Model, Value};
use schemars::JsonSchema;
use seedbed::system::quiet_time_left;
use seedbed::{Client, OpError, Time, history, select, time};
use serde::{Deserialize, Serialize};

use super::invoker::{Invoker, Unsuccessful};
use super::keys::key;
use super::locks::Leftovers;
use super::log::Log;
use super::{replicas, watch};
use crate::programs::base::PAUSE;
use crate::programs::base::template::Node;
use crate::programs::config::operations::Kind;
use crate::programs::config::params::Params;
use crate::programs::server;
use crate::programs::wire::Problem;

/// The maximum number of keys that are written. The stages must fit into the quiet phase with any number of keys.
const WRITTEN_KEYS: usize = 10;

/// The maximum number of keys that are read from each server.
const COMPARED_KEYS: usize = 50;

/// How many of these reads may fail on one server before its remaining keys are skipped.
const ATTEMPTS_PER_SERVER: usize = 5;

/// How often an operation with unmatched replies is repeated. If a third of its replies are unmatched, most runs then
/// see the three relapses that [`service`](super::service) requires.
const REPETITIONS: usize = 20;

/// The arguments of the workload `read-all`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ReadAll {
    /// How long to wait before reading, so that the replicas can converge. The default is 5s at the level `eventual`,
    /// and zero otherwise.
    settle: Option<Time>,
}

/// Reads each key until that succeeds, and then requires that writes succeed and that each server serves.
pub(crate) async fn run(cx: Client<Params>, args: ReadAll) {
    select! {
        () = stages(&cx.params, args) => {}
        () = server::too_many_refuse(&cx.params) => {}
    }
}

async fn stages(params: &Rc<Params>, ReadAll { settle }: ReadAll) {
    let began = history::now_ns();
    let mut client = Invoker::new(params);
    let log = client.log.clone();
    log.final_readers.update(|readers| readers + 1);
    let default = if client.is_eventual() { Duration::from_secs(5) } else { Duration::ZERO };
    time::sleep(settle.map_or(default, Time::duration)).await;

    client.is_final = client.is_eventual() && client.of_model.model != Model::Queue;
    let keys = log.keys.borrow().all();
    for key in &keys {
        while !read_to_the_end(&mut client, key).await {
            back_off(&log, began).await;
        }
    }
    // A read of a lock or of a queue changes it.
    if !matches!(client.of_model.model, Model::Lock | Model::Queue) {
        read_from_each_server(&mut client, params, &keys).await;
    }
    client.is_final = false;
    log.final_readers.update(|readers| readers - 1);
    // If several clients run this workload, the last one goes on alone. Before the heal, nothing more is promised.
    if log.final_readers.get() > 0 || quiet_time_left().is_none() {
        return;
    }

    for key in keys_to_write(&client) {
        for kind in client.write_kinds() {
            while write(&mut client, kind, &key).await.is_err() {
                back_off(&log, began).await;
            }
        }
    }

    // The remaining stages have checks of their own, so they must end before the phase does.
    let remaining_stages = async {
        if !params.connect().leader_only {
            ask_each_server(&mut client, params, began).await;
        }
        if client.operations.has(Kind::Watch) {
            watch_each_server(&mut client, params).await;
        }
        replicas::await_agreement(params).await;
        repeat_unmatched(&mut client).await;
    };
    let time_left = quiet_time_left().unwrap_or_default().saturating_sub(PAUSE);
    _ = time::timeout(time_left, remaining_stages).await;
}

/// Waits before another attempt. The pause grows with the time since the last success, because a server that never
/// recovers would otherwise cost hundreds of attempts, each of which may start a process.
async fn back_off(log: &Log, began_ns: u64) {
    let since = log.service.borrow().last_success().max(began_ns);
    time::sleep(PAUSE.max(Duration::from_nanos(history::now_ns() - since) / 10)).await;
}

/// Reads a key, empties a queue, or asks for a lock. Returns whether the servers have answered.
async fn read_to_the_end(client: &mut Invoker<'_>, key: &str) -> bool {
    match client.of_model.model {
        Model::Lock => match client.take_and_release(key).await {
            Ok(()) => true,
            Err(unsuccessful) => is_refusal(&unsuccessful),
        },
        Model::Queue => drain(client, key).await.is_ok(),
        _ => client.read(key).await.is_ok(),
    }
}

/// Reads a sample of the keys from each server, so that the checker of the history can compare the replicas. A server
/// that does not answer is left to a later stage.
async fn read_from_each_server<'a>(client: &mut Invoker<'a>, params: &'a Params, keys: &[String]) {
    let servers = server::surviving(params);
    if servers.len() < 2 {
        return;
    }
    for server in servers {
        // A server that is behind must get the time to catch up, since it is the likeliest to differ. One that need not
        // serve at all is not worth the wait.
        let mut failures_left = if params.connect().leader_only { 1 } else { ATTEMPTS_PER_SERVER };
        client.session.choose(server);
        for key in keys.iter().step_by(keys.len().div_ceil(COMPARED_KEYS)) {
            while failures_left > 0 && client.read(key).await.is_err() {
                failures_left -= 1;
                time::sleep(PAUSE).await;
                client.session.choose(server);
            }
        }
        // A redirect may have led elsewhere, and a write on that connection would count as served by this server.
        client.session.close();
    }
}

/// Requires a notification from each server, or from any one if only some of them serve.
async fn watch_each_server<'a>(client: &mut Invoker<'a>, params: &'a Params) {
    let log = client.log.clone();
    let leader_only = params.connect().leader_only;
    let servers = if leader_only { vec![None] } else { server::surviving(params).into_iter().map(Some).collect() };
    for server in servers {
        let name = server.map_or("the cluster", |server| &server.name);
        let note_idle = |problem: String| {
            log.service.borrow_mut().idle_servers.insert(name.to_owned(), problem);
        };
        // If the phase ends during an attempt, this entry remains.
        note_idle("it has not replied to `watch`".to_owned());
        while !server.is_some_and(|server| server::is_lost(server.id))
            && let Err(unsuccessful) = client.try_watch(params, server, &key(0)).await
        {
            note_idle(describe(&unsuccessful));
            time::sleep(PAUSE).await;
        }
        log.service.borrow_mut().idle_servers.remove(name);
    }
    if !leader_only {
        watch::await_delivery(params).await;
    }
}

/// The reason why a server counts as idle.
fn describe(Unsuccessful { kind, problem, .. }: &Unsuccessful) -> String {
    format!("for `{kind}`, {problem}")
}

/// Whether a server has answered an acquire, and has not granted the lock.
fn is_refusal(unsuccessful: &Unsuccessful) -> bool {
    unsuccessful.kind == Kind::Acquire && unsuccessful.outcome == OpError::Failed && unsuccessful.problem.is_an_answer()
}

/// Dequeues until the queue is empty.
async fn drain(client: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    while client.read(key).await?.value != Value::Nil {}
    if client.is_eventual() {
        client.note_drained(key);
    }
    Ok(())
}

/// Some of the keys that the clients have tried to write since the setup. Those whose last write did not succeed come
/// first.
fn keys_to_write(client: &Invoker<'_>) -> Vec<String> {
    let written = client.log.written.borrow();
    let mut keys: Vec<String> = written.keys().cloned().collect();
    keys.sort_by_key(|key| written[key]);
    keys.truncate(WRITTEN_KEYS);
    keys
}

/// Performs a write of this kind, together with any operation that must precede it, and any read that shows its effect.
async fn write(client: &mut Invoker<'_>, kind: Kind, key: &str) -> Result<(), Unsuccessful> {
    match kind {
        Kind::Acquire => acquire(client, key).await,
        Kind::Enqueue => enqueue(client, key).await,
        Kind::Cas => cas(client, key).await,
        // A transaction that runs alone has no reason to abort, however many steps it has.
        Kind::Append if client.operations.has(Kind::Begin) => {
            let append = (key.to_owned(), Some(client.new_value()));
            let read = (key.to_owned(), None);
            client.transaction(&[append, read]).await?;
            _ = client.read(key).await;
            Ok(())
        }
        _ => {
            client.write(kind, key).await?;
            if !client.is_eventual() {
                _ = client.read(key).await;
            }
            Ok(())
        }
    }
}

/// Acquires and releases a lock. If it is refused, this releases it for its former owners, for the next attempt.
async fn acquire(client: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    let refusal = match client.take_and_release(key).await {
        Err(refusal) if is_refusal(&refusal) => refusal,
        result => return result,
    };
    let leftovers = client.release_leftovers(key).await;
    // A lock that nobody can release may stay held. Only the acquire's own `fail` says that it is held.
    match (leftovers, &refusal.problem) {
        (Leftovers::Unreleasable, Problem::Failed(_)) => Ok(()),
        _ => Err(refusal),
    }
}

/// Enqueues an element, dequeues until it appears, and then empties the queue.
async fn enqueue(client: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    let value = client.write(Kind::Enqueue, key).await?;
    // An element may take time to appear, and one that remains after the last drain would count as lost.
    loop {
        match client.read(key).await {
            Ok(found) if found.value == value => break,
            // That dequeue may have taken the element.
            Err(unsuccessful) if unsuccessful.outcome == OpError::Unknown => return Err(unsuccessful),
            _ => time::sleep(PAUSE).await,
        }
    }
    while drain(client, key).await.is_err() {
        time::sleep(PAUSE).await;
    }
    Ok(())
}

/// Writes a value, and replaces it with a compare-and-set.
async fn cas(client: &mut Invoker<'_>, key: &str) -> Result<(), Unsuccessful> {
    let old = client.write(Kind::Write, key).await?;
    loop {
        match client.cas(key, old.name().expect("a value is a string")).await {
            // The register is unchanged, so the write need not be repeated.
            Err(Unsuccessful { problem: Problem::Rejected(_), .. }) => time::sleep(PAUSE).await,
            result => return result.map(drop),
        }
    }
}

/// Asks the servers in turn, until each has completed an operation that began at `since` or later. That must be a write
/// if the server has taken one before.
async fn ask_each_server<'a>(client: &mut Invoker<'a>, params: &'a Params, since: u64) {
    let log = client.log.clone();
    let writes = client.write_kinds();
    let read_or_write = [client.of_model.read, writes[0]];
    let mut waiting: Vec<(&Node, &[Kind])> = Vec::new();
    for server in server::surviving(params) {
        let service = log.service.borrow();
        let takes_writes = !log.written.borrow().is_empty() && service.has_served(server.id, &writes, 0);
        let kinds = if takes_writes { &writes[..1] } else { &read_or_write[..] };
        if !service.has_served(server.id, kinds, since) {
            waiting.push((server, kinds));
        }
    }

    // If the phase ends during a request, this entry remains.
    let unanswered = waiting.iter().map(|(server, _)| (server.name.clone(), "it has not replied".to_owned()));
    log.service.borrow_mut().idle_servers.extend(unanswered);
    for round in 0.. {
        for (server, kinds) in &waiting {
            client.session.choose(server);
            let kind = kinds[round % kinds.len()];
            let result = probe(client, kind).await;
            let idle = &mut log.service.borrow_mut().idle_servers;
            match result {
                Err(unsuccessful) if !server::is_lost(server.id) => {
                    idle.insert(server.name.clone(), describe(&unsuccessful));
                }
                _ => {
                    idle.remove(&server.name);
                }
            }
        }
        waiting.retain(|(server, _)| log.service.borrow().idle_servers.contains_key(&server.name));
        if waiting.is_empty() {
            return;
        }
        time::sleep(PAUSE).await;
    }
}

/// Performs one operation on the first key, which is of this kind if the model and the scenario allow that.
async fn probe(client: &mut Invoker<'_>, kind: Kind) -> Result<(), Unsuccessful> {
    let key = key(0);
    let writes = client.write_kinds();
    match client.of_model.model {
        Model::Lock => write(client, Kind::Acquire, &key).await,
        _ if kind == client.of_model.read => client.read(&key).await.map(drop),
        _ => write(client, if writes.contains(&kind) { kind } else { writes[0] }, &key).await,
    }
}

/// Repeats each kind of operation that has had an unmatched reply, until the run has had too many relapses.
async fn repeat_unmatched(client: &mut Invoker<'_>) {
    let log = client.log.clone();
    let kinds = log.service.borrow().unmatched.clone();
    for kind in kinds {
        for _ in 0..REPETITIONS {
            if log.service.borrow().too_many_relapses.is_some() {
                return;
            }
            _ = probe(client, kind).await;
        }
    }
}
