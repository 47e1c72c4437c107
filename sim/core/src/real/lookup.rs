//! Looks up the host names of servers.
//!
//! A lookup blocks its thread, may take half a minute, and cannot be cancelled. Tokio would make it on one of the
//! threads that sync files, and repeated attempts to connect would soon occupy all of them. So each lookup gets a
//! thread of its own, and all attempts to reach a server share one lookup.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};

use tokio::sync::watch;

use super::world;

/// The addresses that a lookup has found, or the text of its error.
type Outcome = Result<Vec<SocketAddr>, String>;

/// A lookup, which holds `None` until it has ended.
type Lookup = watch::Receiver<Option<Outcome>>;

/// The lookups whose outcome nobody has taken yet, by their `HOST:PORT`.
pub(super) type Lookups = BTreeMap<String, Lookup>;

/// Returns the socket addresses for a `HOST:PORT`.
///
/// If the call is cancelled, the next one continues its lookup. A lookup that outlasts the timeout of a connection
/// therefore still leads to one.
pub(super) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(literal) = address.parse() {
        return Ok(vec![literal]);
    }
    let mut lookup = match world::with(|world| world.lookups.get(address).cloned()) {
        Some(lookup) => lookup,
        None => start(address)?,
    };
    let outcome = lookup.wait_for(Option::is_some).await.map_err(io::Error::other)?.clone();
    // The next connection asks again, since the server may have moved.
    world::with(|world| world.lookups.retain(|_, other| !other.same_channel(&lookup)));
    outcome.expect("the lookup has ended").map_err(io::Error::other)
}

fn start(address: &str) -> io::Result<Lookup> {
    let (sender, lookup) = watch::channel(None);
    let name = address.to_owned();
    std::thread::Builder::new().spawn(move || {
        let outcome = name.to_socket_addrs().map(Vec::from_iter).map_err(|error| error.to_string());
        sender.send_replace(Some(outcome));
    })?;
    world::with(|world| world.lookups.insert(address.to_owned(), lookup.clone()));
    Ok(lookup)
}
