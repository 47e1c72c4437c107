//! A client: it asks the cache first, and the database if there is nothing.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use raft::Index;
use rsm::Clients;
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{Addr, GroupId, OpError, always, group, observe, planted, rand, reachable, rpc, sometimes, time};

use super::database::Database;
use super::events::{FillWait, GutterAsked, ServerSuspected};
use super::messages::{CacheServer, Copied, PORT, Reply, Request, Token};
use super::{DATABASE, GUTTER};
use crate::{LineId, Params};

/// How often a client asks for a line that another one is filling, before it asks the database.
const TRIES: usize = 5;

/// See the module.
pub struct Client {
    params: Rc<Params>,
    database: Clients<Database>,
    cluster: GroupId,
    /// Another cluster, which may have what this one has not.
    other: Option<GroupId>,
    gutter: Option<GroupId>,
    /// The entry of the last write.
    written: Cell<Index>,
    /// Servers that have not answered, and until when they are left alone.
    silent: RefCell<Map<Addr, Instant>>,
}

seedbed::node_local! {
    static CLIENT: OnceCell<Rc<Client>> = OnceCell::new();
}

impl Client {
    /// The running client, which is the `index`-th and belongs to a cluster.
    pub fn here(params: &Rc<Params>, index: usize) -> Rc<Client> {
        CLIENT.with(|here| {
            let start = || {
                let nth = index % params.clusters;
                let clusters = params.clusters;
                let database = group::lookup(DATABASE).expect("the protocol has a database");
                Rc::new(Client {
                    params: params.clone(),
                    database: Clients::new(database, params.timeouts()),
                    cluster: super::cluster(nth),
                    other: (clusters > 1).then(|| super::cluster((nth + 1) % clusters)),
                    gutter: group::lookup(GUTTER),
                    written: Cell::new(0),
                    silent: RefCell::default(),
                })
            };
            here.get_or_init(start).clone()
        })
    }

    /// Writes a line to the database, and drops it from the cluster's cache.
    ///
    /// # Errors
    ///
    /// As [`Clients::execute`], after `within`.
    pub async fn write(&self, line: LineId, value: u64, within: Duration) -> Result<(), OpError> {
        let index = self.database.execute((line, value), time::now() + within).await?;
        self.written.set(index.max(self.written.get()));
        // If the server does not answer, the invalidation that follows does it.
        let mut hashed = line;
        if planted!("cache.delete-at-another-server") {
            hashed = line + 1;
        }
        let _ = self.call(server_of(self.cluster, hashed), &Request::Delete { line }).await;
        Ok(())
    }

    /// Reads a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`.
    pub async fn read(&self, line: LineId, within: Duration) -> Result<u64, OpError> {
        let deadline = time::now() + within;
        for tries in 1..=TRIES {
            let Some((server, reply)) = self.ask(line).await else { break };
            match reply {
                Reply::Hit(value, _) => return Ok(value),
                Reply::Miss { token: Some(token), is_cold } => {
                    return self.fill(line, server, token, is_cold, deadline).await;
                }
                // Another client fills it.
                _ => {
                    observe!(FillWait { line });
                    time::sleep(rand::duration(Duration::ZERO, self.params.cache_attempt() / 4)).await;
                    sometimes!(tries == TRIES, "cache: a client gives up waiting for a fill");
                }
            }
        }
        self.database.query(line, deadline).await
    }

    /// Waits until all cache servers have the invalidations of the client's writes.
    pub async fn settle(&self) {
        for server in (0..self.params.clusters).flat_map(|nth| super::cluster(nth).addrs(PORT)) {
            let position = async || match self.call(server, &Request::Position).await {
                Some(Reply::Position(position)) => position,
                _ => 0,
            };
            while position().await < self.written.get() {
                time::sleep(self.params.cache_attempt()).await;
            }
        }
    }

    /// Asks the server of a line, or the gutter if that is silent.
    async fn ask(&self, line: LineId) -> Option<(Addr, Reply)> {
        let server = server_of(self.cluster, line);
        if let Some(reply) = self.call(server, &Request::Get { line }).await {
            return Some((server, reply));
        }
        observe!(GutterAsked { line });
        let server = server_of(self.gutter?, line);
        let reply = self.call(server, &Request::Get { line }).await?;
        if let Reply::Hit(_, Copied { left, .. }) = reply {
            let most = self.params.gutter_ttl();
            always!(
                left <= most,
                "cache.gutter-expires-soon",
                line,
                "the gutter keeps line {line} for {left:?}, and may for {most:?} at most"
            );
        }
        Some((server, reply))
    }

    /// Reads a line elsewhere, and fills it.
    async fn fill(
        &self,
        line: LineId,
        server: Addr,
        token: Token,
        is_cold: bool,
        deadline: Instant,
    ) -> Result<u64, OpError> {
        let copy = if is_cold { self.copy(line).await } else { None };
        let (value, copied) = match copy {
            Some((value, copied)) => (value, Some(copied)),
            None => (self.database.query(line, deadline).await?, None),
        };
        let _ = rpc::send::<CacheServer>(server, &Request::Fill { line, token, value, copied });
        Ok(value)
    }

    /// What the other cluster has.
    async fn copy(&self, line: LineId) -> Option<(u64, Copied)> {
        match self.call(server_of(self.other?, line), &Request::Copy { line }).await {
            Some(Reply::Hit(value, copied)) => Some((value, copied)),
            _ => None,
        }
    }

    /// Asks a server, unless it was silent a moment ago.
    async fn call(&self, server: Addr, request: &Request) -> Option<Reply> {
        if self.silent.borrow().get(&server).is_some_and(|until| time::now() < *until) {
            return None;
        }
        sometimes!(self.silent.borrow().contains_key(&server), "cache: the suspicion of a server expires");
        let reply = rpc::call::<CacheServer>(server, request, self.params.cache_attempt()).await.ok();
        if reply.is_none() {
            reachable!("cache: a request to a cache server times out");
            observe!(ServerSuspected { server: server.node });
            self.silent.borrow_mut().insert(server, time::now() + 10 * self.params.cache_attempt());
        }
        reply
    }
}

/// The server that has a line: that with the greatest hash of both (rendezvous hashing: Thaler and Ravishankar, 1998).
fn server_of(group: GroupId, line: LineId) -> Addr {
    let weight = |server: &Addr| kit::hash::with_seed(server.node.index() as u64, &line.to_le_bytes());
    group.addrs(PORT).into_iter().max_by_key(weight).expect("a cluster has servers")
}
