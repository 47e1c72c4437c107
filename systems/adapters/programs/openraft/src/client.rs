//! Reads, writes and administers the cluster. The settings are `sessions`, `think`, `reads`, `admin` and `admin_pause`.
//!
//! A write is the text `KEY=VALUE` for a put, or `KEY+VALUE` for an append. Only the leader serves a [`Read::Index`],
//! whereas any member that has caught up serves a [`Read::Follower`].

use std::time::Duration;

use seedbed_test::{History, Model, Operation, model};
use serde::Serialize;
use tokio::{task::JoinSet, time::sleep};
use wire::{Peer, duration, rng, setting};

use crate::protocol::{Call, Failure, Read, Reply, Request};

const KEYS: [&str; 3] = ["a", "b", "c"];

const CALL_TIMEOUT: Duration = Duration::from_millis(400);

/// How often [`finish`] tests the cluster before it gives up.
const RECOVERY_ATTEMPTS: usize = 100;

async fn sleep_up_to(longest: Duration) {
    sleep(longest.mul_f64(rng().f64())).await
}

/// A client that makes one call at a time.
struct Session {
    history: History<model::Kv>,
    servers: Vec<Peer>,
    /// The index of the server that gets the next call.
    target: usize,
}

impl Session {
    fn new() -> Session {
        let servers = wire::addresses().iter().map(|to| Peer::new(to)).collect();
        Session { history: History::new(Model::Kv), servers, target: 0 }
    }

    /// Calls the target. After a failure, the new target is the leader if the reply names one, or else a random server.
    async fn call(&mut self, call: Call) -> Reply {
        let reply = self.servers[self.target].call(Request::<()>::Client(call), CALL_TIMEOUT).await;
        // After a timeout or a broken connection, the outcome is unknown, and there is no hint about the leader.
        let reply = reply.unwrap_or(Err(Failure::Unknown(None)));
        match reply {
            Ok(_) => {}
            Err(Failure::Refused(Some(leader)) | Failure::Unknown(Some(leader))) => self.target = leader as usize,
            Err(_) => self.switch_server(),
        }
        reply
    }

    fn random_server(&self) -> u64 {
        rng().u64(..self.servers.len() as u64)
    }

    fn switch_server(&mut self) {
        self.target = self.random_server() as usize;
    }

    /// Makes a call, and ends its operation with the result that `convert` takes from the reply. Returns whether the
    /// call has succeeded.
    async fn record<R: Serialize>(&mut self, operation: Operation<R>, call: Call, convert: fn(String) -> R) -> bool {
        let reply = self.call(call).await;
        let has_succeeded = reply.is_ok();
        match reply {
            Ok(value) => operation.ok(convert(value)),
            // An operation that is dropped has an unknown outcome.
            Err(Failure::Unknown(_)) => drop(operation),
            Err(Failure::Refused(_)) => operation.fail(),
        }
        has_succeeded
    }

    async fn get(&mut self, key: &str, read: Read) -> bool {
        self.record(self.history.get(key), Call::Get(key.into(), read), |value| value).await
    }

    async fn put(&mut self, key: &str, value: &str) -> bool {
        self.record(self.history.put(key, value), Call::Write(format!("{key}={value}")), drop).await
    }

    async fn append(&mut self, key: &str, value: &str) -> bool {
        self.record(self.history.append(key, value), Call::Write(format!("{key}+{value}")), drop).await
    }

    /// Reads and writes random keys for ever. `process` is the number of the session, and makes its values unique.
    async fn work(mut self, process: usize) {
        let reads = setting("reads", vec![Read::Index, Read::Follower]);
        for n in 0.. {
            let key = wire::one_of(KEYS);
            let value = format!("{process}.{n};");
            if rng().u8(..8) == 0 {
                self.switch_server();
            }
            // Process 0 only reads, so it stays with a deposed leader for as long as that leader answers.
            match rng().u8(..8) {
                0 if process > 0 => self.put(key, &value).await,
                1..6 if process > 0 => self.append(key, &value).await,
                _ => self.get(key, *rng().choice(&reads).unwrap()).await,
            };
            sleep_up_to(duration("think", "100ms")).await;
        }
    }

    /// Draws a call of one of the kinds that the setting `admin` can list.
    fn random_admin_call(&self, kind: &str) -> Call {
        // Draw at least two servers as voters. The set is smaller if a server is drawn twice.
        let draws = self.random_server() + 2;
        let voters = (0..draws).map(|_| self.random_server()).collect();
        match (kind, rng().u8(..4)) {
            ("members", 0) => Call::AddLearner(self.random_server()),
            ("members", 1) => Call::RemoveLearner(self.random_server()),
            ("members", n) => Call::SetVoters { voters, retain: n == 2 },
            ("elect", 0) => Call::Heartbeat,
            ("elect", _) => Call::Elect,
            ("compact", 0 | 1) => Call::Snapshot,
            ("compact", _) => Call::Purge,
            _ => panic!("expected members, elect or compact in `admin`, found {kind}"),
        }
    }

    /// Makes random administrative calls for ever. Returns at once if the setting `admin` is empty.
    async fn administer(mut self) {
        let kinds: Vec<String> = setting("admin", vec![]);
        while let Some(kind) = rng().choice(&kinds) {
            sleep_up_to(duration("admin_pause", "400ms")).await;
            let call = self.random_admin_call(kind);
            self.switch_server();
            let reply = self.call(call.clone()).await;
            // The first attempt may only have found the leader.
            if reply.is_err() {
                let _ = self.call(call).await;
            }
        }
    }

    /// Whether the cluster serves reads and commits a write. The reads come first, because a write could repair a
    /// member.
    async fn has_recovered(&mut self) -> bool {
        self.can_read_everywhere().await && self.can_write().await && self.can_read_everywhere().await
    }

    /// Makes up to two attempts, since the first may be redirected to the leader.
    async fn can_write(&mut self) -> bool {
        self.put("end", "end").await || self.put("end", "end").await
    }

    /// Whether each voter and learner has caught up, and serves reads of all keys.
    async fn can_read_everywhere(&mut self) -> bool {
        // The leader knows the current members. Any other server redirects the first of these reads.
        let has_found_leader = self.get(KEYS[0], Read::Index).await || self.get(KEYS[0], Read::Index).await;
        if !has_found_leader {
            return false;
        }
        let Ok(members) = self.call(Call::Members).await else { return false };
        let members: Vec<usize> = serde_json::from_str(&members).unwrap();

        for member in members {
            self.target = member;
            for key in KEYS {
                let has_answered = self.get(key, Read::Follower).await;
                if !has_answered {
                    return false;
                }
            }
        }
        true
    }
}

/// Runs the sessions and the administrator for this long.
pub async fn work(length: Duration) {
    let mut sessions = JoinSet::new();
    sessions.spawn(Session::new().administer());
    for process in 0..setting("sessions", 4) {
        sessions.spawn(Session::new().work(process));
    }
    _ = tokio::time::timeout(length, sessions.join_all()).await;
}

/// Reads all keys on each member, before and after one write.
pub async fn finish() {
    let mut session = Session::new();
    for _ in 0..RECOVERY_ATTEMPTS {
        if session.has_recovered().await {
            return;
        }
        // A removed server may name a wrong leader for ever.
        session.switch_server();
        sleep(Duration::from_millis(100)).await;
    }
    panic!("the cluster has not recovered");
}
