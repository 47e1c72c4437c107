//! The servers: those of the cache, and those of the database, of which the leader sends invalidations.

use std::cell::Cell;
use std::rc::Rc;

use kit::tasks::Tasks;
use raft::Index;
use rsm::{Replica, service};
use seedbed::rpc::{Incoming, Server};
use seedbed::{Addr, buggify, group, node, observe, planted, reachable, rpc, sometimes, task, time};

use super::GUTTER;
use super::database::Database;
use super::events::InvalidatedEverywhere;
use super::lines::{Limits, Lines};
use super::messages::{CacheServer, PORT, Reply, Request};
use crate::Params;
use crate::notes::Asked;

/// The leader asks a cache server for its position after this many polls without a change.
const IDLE: u32 = 20;

/// Runs a cache server. It begins empty.
pub async fn boot(params: Rc<Params>) {
    let mut server = Server::<CacheServer>::bind(PORT).expect("the port is free");
    let is_gutter = group::home().name() == GUTTER;
    let ttl = if is_gutter { params.gutter_ttl() } else { params.ttl() };
    let limits = Limits { capacity: params.capacity, ttl, token: params.token() };
    // A token of an earlier boot must not be valid, so each boot counts from a random number.
    let mut tokens = node::boot_id() / 2;
    if planted!("cache.tokens-repeat") {
        tokens = 0;
    }
    let mut lines = Lines::new(limits, tokens);
    let warm_at = time::now() + params.cold();
    loop {
        let Incoming { request, responder, .. } = server.recv().await;
        let now = time::now();
        if let Request::Get { line } | Request::Copy { line } | Request::Fill { line, .. } | Request::Delete { line } =
            request
        {
            seedbed::event::note(Asked(line));
        }
        let reply = match request {
            Request::Get { line } => lines.get(line, now).unwrap_or_else(|| {
                sometimes!(now >= warm_at && !is_gutter, "cache: a server misses after its warmup has ended");
                Reply::Miss { token: lines.token(line, now), is_cold: now < warm_at && !is_gutter }
            }),
            Request::Copy { line } => lines.get(line, now).unwrap_or(Reply::Miss { token: None, is_cold: false }),
            Request::Fill { line, token, value, copied } => {
                lines.fill(line, token, value, copied, now);
                Reply::Done
            }
            Request::Delete { line } => {
                lines.drop(line);
                Reply::Done
            }
            Request::Position => Reply::Position(lines.position()),
            Request::Invalidate { since, upto, lines: changed } => {
                Reply::Position(lines.invalidate(since, upto, changed))
            }
        };
        if !buggify!("cache.server-reply-dropped") {
            responder.send(&reply);
        }
    }
}

/// Runs a server of the database.
pub async fn boot_database(params: Rc<Params>) {
    let started = |replica: &Replica<Database>| {
        task::spawn(invalidate(params.clone(), replica.clone()));
    };
    service::run(params.options("database"), Database::default(), rsm::PORT, started).await;
}

/// Streams invalidations to all cache servers, whenever this replica leads.
async fn invalidate(params: Rc<Params>, replica: Replica<Database>) {
    let servers: Vec<Addr> = (0..params.clusters).flat_map(|nth| super::cluster(nth).addrs(PORT)).collect();
    let stream_all = async || {
        let positions: Rc<[Cell<Index>]> = servers.iter().map(|_| Cell::new(0)).collect();
        let mut tasks = Tasks::default();
        for (nth, server) in servers.iter().enumerate() {
            let params = params.clone();
            let replica = replica.clone();
            let positions = positions.clone();
            tasks.spawn(stream(params, replica, *server, nth, positions));
        }
        tasks.join().await;
    };
    replica.while_leading(stream_all).await;
}

/// Streams invalidations to a cache server, from its position on. A new leader, or a server that has restarted, begins
/// with all lines. A server does not announce a restart, so the leader also sends empty batches, whose replies have the
/// position.
async fn stream(
    params: Rc<Params>,
    replica: Replica<Database>,
    server: Addr,
    nth: usize,
    positions: Rc<[Cell<Index>]>,
) {
    let slowest = |positions: &[Cell<Index>]| positions.iter().map(Cell::get).min().expect("there are servers");
    let mut idle = 0;
    loop {
        let since = positions[nth].get();
        let (upto, lines) = replica.peek(|state| (replica.applied(), state.state().changed_since(since)));
        let mut asks_position = idle >= IDLE;
        if asks_position && planted!("cache.restart-unnoticed") {
            asks_position = false;
        }
        if lines.is_empty() && !asks_position {
            idle += 1;
            time::sleep(params.stream()).await;
            continue;
        }
        idle = 0;
        let request = Request::Invalidate { since, upto, lines };
        if let Ok(Reply::Position(position)) = rpc::call::<CacheServer>(server, &request, params.cache_attempt()).await
        {
            let before = slowest(&positions);
            positions[nth].set(position);
            if slowest(&positions) > before {
                observe!(InvalidatedEverywhere { index: slowest(&positions) });
            }
        } else {
            reachable!("cache: a batch of invalidations times out");
        }
    }
}
