//! The final workload of the built-in client. Its stages are, in order:
//!
//! 1. It reads every key. This comes first, because a write could repair what a read would show. At the level
//!    `eventual`, it reads from each server, since all must have converged.
//! 2. It writes, since a server that has stayed read-only answers all reads correctly.
//! 3. It asks each server, since the clients simply leave one that rejects them. One that has taken writes must still
//!    do so.
//! 4. It repeats the operations that have had unmatched replies, to see whether these outlast the faults.
//!
//! The first two stages go on until they succeed, so the run fails with `liveness:final` if they do not.

use std::time::Duration;

use check::jepsen::{Model, Value};
use schemars::JsonSchema;
use seedbed::system::quiet_time_left;
use seedbed::{Client, OpError, Time, history, time};
use serde::{Deserialize, Serialize};

use super::locks::Leftovers;
use super::operations::Kind;
use super::performer::{Performer, Unsuccessful, key};
use crate::programs::params::Params;
use crate::programs::requests::Problem;
use crate::programs::setup::PAUSE;
use crate::programs::template::Node;

/// The most keys that are written, or read from each server. These stages must fit into the quiet phase with any number
/// of keys.
const SAMPLED_KEYS: usize = 10;

/// How often an operation with unmatched replies is repeated. A defect in a third of the replies then shows its three
/// relapses in most runs.
const REPETITIONS: usize = 20;

/// The arguments of the workload `read-all`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(in crate::programs) struct ReadAll {
    /// How long to wait before reading, so that the replicas can converge. The default is 5s at the level `eventual`,
    /// and zero otherwise.
    settle: Option<Time>,
}

/// Reads each key until that succeeds, and then requires that writes succeed and that each server serves.
pub(in crate::programs) async fn run(cx: Client<Params>, ReadAll { settle }: ReadAll) {
    let (params, began) = (&*cx.params, history::now_ns());
    let mut client = Performer::new(params);
    let log = client.log.clone();
    log.final_readers.update(|readers| readers + 1);
    let default = Duration::from_secs(if client.is_eventual() { 5 } else { 0 });
    time::sleep(settle.map_or(default, Time::duration)).await;
    client.is_final = client.is_eventual() && client.repertoire.model != Model::Queue;
    for key in (0..params.keys()).map(key) {
        while !read_to_the_end(&mut client, &key).await {
            time::sleep(PAUSE).await;
        }
    }
    if client.is_final && !params.connect().leader_only {
        read_from_each_server(&mut client, params).await;
    }
    client.is_final = false;
    log.final_readers.update(|readers| readers - 1);
    // If several clients run this workload, the last one goes on alone. Before the heal, nothing more is promised.
    if log.final_readers.get() > 0 || quiet_time_left().is_none() {
        return;
    }

    for key in keys_to_write(&client, params) {
        for kind in client.write_kinds() {
            while write(&mut client, kind, &key).await.is_err() {
                time::sleep(PAUSE).await;
            }
        }
    }

    // The remaining stages have checks of their own, so they must end before the phase does.
    let further = async {
        if !params.connect().leader_only {
            ask_each_server(&mut client, params, began).await;
        }
        repeat_unmatched(&mut client).await;
    };
    _ = time::timeout(quiet_time_left().unwrap_or_default().saturating_sub(PAUSE), further).await;
}

/// Reads a key, empties a queue, or asks for a lock. Returns whether the servers have answered.
async fn read_to_the_end(client: &mut Performer<'_>, key: &str) -> bool {
    match client.repertoire.model {
        Model::Lock => client.take_and_release(key).await.err().is_none_or(|it| is_refusal(&it)),
        Model::Queue => drain(client, key).await.is_ok(),
        _ => client.read(key).await.is_ok(),
    }
}

/// Lets the checker compare the replicas. A server that does not answer is left to a later stage.
async fn read_from_each_server<'a>(client: &mut Performer<'a>, params: &'a Params) {
    let servers = params.surviving_servers();
    for server in servers.iter().filter(|_| servers.len() > 1) {
        client.session.choose(server);
        for key in (0..params.keys()).take(SAMPLED_KEYS).map(key) {
            if client.read(&key).await.is_err() {
                break;
            }
        }
    }
}

fn is_refusal(unsuccessful: &Unsuccessful) -> bool {
    unsuccessful.kind == Kind::Acquire && unsuccessful.outcome == OpError::Failed && unsuccessful.problem.is_an_answer()
}

async fn drain(client: &mut Performer<'_>, key: &str) -> Result<(), Unsuccessful> {
    while client.read(key).await?.value != Value::Nil {}
    if client.is_eventual() {
        client.note_drained(key);
    }
    Ok(())
}

/// Some of the keys that the clients have tried to write since the setup. Those whose last write did not succeed come
/// first.
fn keys_to_write(client: &Performer<'_>, params: &Params) -> Vec<String> {
    let written = client.log.written.borrow();
    let mut keys: Vec<String> = (0..params.keys()).map(key).filter(|key| written.contains_key(key)).collect();
    keys.sort_by_key(|key| written[key]);
    keys.truncate(SAMPLED_KEYS);
    keys
}

/// Performs a write of this kind, with what must precede it and what shows its effect.
async fn write(client: &mut Performer<'_>, kind: Kind, key: &str) -> Result<(), Unsuccessful> {
    match kind {
        Kind::Acquire => match client.take_and_release(key).await {
            Err(refusal) if is_refusal(&refusal) => match (client.release_leftovers(key).await, &refusal.problem) {
                // Only the acquire's own `fail` says that the lock is held.
                (Leftovers::Unreleasable, Problem::Failed(_)) => Ok(()),
                _ => Err(refusal),
            },
            result => result,
        },
        Kind::Enqueue => {
            let value = client.write(kind, key).await?;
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
        Kind::Cas => {
            let old = client.write(Kind::Write, key).await?;
            loop {
                match client.cas(key, old.name().expect("a value is a string")).await {
                    // The register is unchanged, so the write need not be repeated.
                    Err(Unsuccessful { problem: Problem::Rejected(_), .. }) => time::sleep(PAUSE).await,
                    result => return result.map(drop),
                }
            }
        }
        // A transaction that runs alone has no reason to abort, however many steps it has.
        Kind::Append if client.operations.has(Kind::Begin) => {
            let steps = [Some(client.new_value()), None].map(|value| (key.to_owned(), value));
            client.transaction(&steps).await?;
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

/// Asks the servers in turn, until each has completed an operation that began at `since` or later. That must be a write
/// if the server has taken one before.
async fn ask_each_server<'a>(client: &mut Performer<'a>, params: &'a Params, since: u64) {
    let (log, writes) = (client.log.clone(), client.write_kinds());
    let any = [client.repertoire.read, writes[0]];
    let mut waiting: Vec<(&Node, &[Kind])> = Vec::new();
    for server in params.surviving_servers() {
        let service = log.service.borrow();
        let takes_writes = !log.written.borrow().is_empty() && service.has_served(server.id, &writes, 0);
        let kinds = if takes_writes { &writes[..1] } else { &any[..] };
        waiting.extend((!service.has_served(server.id, kinds, since)).then_some((server, kinds)));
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
                Ok(()) => _ = idle.remove(&server.name),
                Err(it) => _ = idle.insert(server.name.clone(), format!("for `{}`, {}", it.kind.name(), it.problem)),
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
async fn probe(client: &mut Performer<'_>, kind: Kind) -> Result<(), Unsuccessful> {
    let (key, writes) = (key(0), client.write_kinds());
    match client.repertoire.model {
        Model::Lock => write(client, Kind::Acquire, &key).await,
        _ if kind == client.repertoire.read => client.read(&key).await.map(drop),
        _ => write(client, if writes.contains(&kind) { kind } else { writes[0] }, &key).await,
    }
}

async fn repeat_unmatched(client: &mut Performer<'_>) {
    let log = client.log.clone();
    let kinds = log.service.borrow().unmatched.clone();
    for kind in kinds {
        for _ in (0..REPETITIONS).take_while(|_| log.service.borrow().too_many_relapses.is_none()) {
            _ = probe(client, kind).await;
        }
    }
}
