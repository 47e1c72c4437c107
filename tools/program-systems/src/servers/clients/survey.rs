//! Sends each kind of operation through each server once, at the end of the smoke test.
//!
//! After the heal, a server must repeat only what it did before, because it may be a read-only replica. Clients stay
//! with one server, and with the leader after a redirect, so the main phase alone may never show what a follower does.

use check::jepsen::{Model, Value};

use super::drivers::Unsuccessful;
use super::invoker::Invoker;
use super::keys::key;
use crate::servers::base::template::Node;
use crate::servers::config::operations::Kind;

/// A server has not replied. It gets no further requests, since each would cost another timeout.
struct Silent;

/// Records the operations, and requires none of them to succeed.
pub(super) async fn run(client: &mut Invoker<'_>) {
    let params = client.params;
    let servers = params.servers();
    if servers.len() == 1 || params.connect().leader_only {
        return;
    }
    for server in servers {
        _ = try_server(client, server).await;
    }
}

async fn try_server<'a>(client: &mut Invoker<'a>, server: &'a Node) -> Result<(), Silent> {
    let key = &key(0);
    if client.model == Model::Lock {
        client.driver.session.choose(server);
        return answered(client.take_and_release(key).await).map(drop);
    }

    let mut written: Option<Value> = None;
    for function in client.writes() {
        client.driver.session.choose(server);
        written = answered(client.write(function, key).await)?;
    }
    if let Some(old) = written
        && client.has(Kind::Cas)
    {
        client.driver.session.choose(server);
        answered(client.cas(key, &old).await)?;
    }
    if client.has(Kind::Delete) {
        client.driver.session.choose(server);
        answered(client.delete(key).await)?;
    }
    client.driver.session.choose(server);
    answered(client.read(key).await).map(drop)
}

/// Returns the result of an operation, or `None` if the server has replied with an error.
fn answered<T>(result: Result<T, Unsuccessful>) -> Result<Option<T>, Silent> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(unsuccessful) if unsuccessful.problem.is_an_answer() => Ok(None),
        Err(_) => Err(Silent),
    }
}
