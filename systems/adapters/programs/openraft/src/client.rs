//! Reads, writes and administers the cluster. The settings are `sessions`, `think`, `reads`, `admin` and `admin_pause`.

use std::time::Duration;

use seedbed_test::{History, Model};
use tokio::{task::JoinSet, time::sleep};
use wire::{Peer, duration, rng, setting};

use crate::protocol::{Call, Failure, Read, Reply, Request};

const KEYS: [&str; 3] = ["a", "b", "c"];

async fn sleep_up_to(longest: Duration) {
    sleep(longest.mul_f64(rng().f64())).await
}

struct Session {
    history: History,
    servers: Vec<Peer>,
    target: usize,
}

impl Session {
    fn new() -> Session {
        let servers = wire::addresses().iter().map(|to| Peer::new(to)).collect();
        Session { history: History::new(Model::Kv), servers, target: 0 }
    }

    async fn call(&mut self, call: Call) -> Reply {
        let reply = self.servers[self.target].call(Request::<()>::Client(call), Duration::from_millis(400)).await;
        let reply = reply.unwrap_or(Err(Failure::Unknown(None)));
        match reply {
            Ok(_) => {}
            Err(Failure::Refused(Some(leader)) | Failure::Unknown(Some(leader))) => self.target = leader as usize,
            Err(_) => self.target = self.any() as usize,
        }
        reply
    }

    fn any(&self) -> u64 {
        rng().u64(..self.servers.len() as u64)
    }

    async fn record(&mut self, f: &str, key: &str, value: &str, call: Call) -> bool {
        let operation = self.history.invoke(f, key, value);
        let reply = self.call(call).await;
        match &reply {
            Ok(read) if f == "get" => operation.ok(read),
            Ok(_) => operation.ok(()),
            Err(Failure::Unknown(_)) => drop(operation),
            Err(Failure::Refused(_)) => operation.fail(),
        }
        reply.is_ok()
    }

    async fn get(&mut self, key: &str, read: Read) -> bool {
        self.record("get", key, "", Call::Get(key.into(), read)).await
    }

    async fn work(mut self, process: usize) {
        let reads = setting("reads", vec![Read::Index, Read::Follower]);
        for n in 0.. {
            let key = wire::one_of(KEYS);
            let value = format!("{process}.{n};");
            if rng().u8(..8) == 0 {
                self.target = self.any() as usize;
            }
            // A session that only reads stays with a deposed leader for as long as that answers.
            match rng().u8(..8) {
                0 if process > 0 => self.record("put", key, &value, Call::Write(format!("{key}={value}"))).await,
                1..6 if process > 0 => self.record("append", key, &value, Call::Write(format!("{key}+{value}"))).await,
                _ => self.get(key, *rng().choice(&reads).unwrap()).await,
            };
            sleep_up_to(duration("think", "100ms")).await;
        }
    }

    async fn administer(mut self) {
        let kinds: Vec<String> = setting("admin", vec![]);
        while let Some(kind) = rng().choice(&kinds) {
            sleep_up_to(duration("admin_pause", "400ms")).await;
            let voters = (0..=self.any() + 1).map(|_| self.any()).collect();
            let call = match (kind.as_str(), rng().u8(..4)) {
                ("members", 0) => Call::AddLearner(self.any()),
                ("members", 1) => Call::RemoveLearner(self.any()),
                ("members", n) => Call::SetVoters { voters, retain: n == 2 },
                ("elect", 0) => Call::Heartbeat,
                ("elect", _) => Call::Elect,
                ("compact", 0 | 1) => Call::Snapshot,
                ("compact", _) => Call::Purge,
                _ => panic!("expected members, elect or compact in `admin`, found {kind}"),
            };
            self.target = self.any() as usize;
            if self.call(call.clone()).await.is_err() {
                let _ = self.call(call).await;
            }
        }
    }

    /// Succeeds if the cluster serves reads and commits a write. It reads first, because a write could repair a member.
    async fn finish(&mut self) -> Option<()> {
        self.read_all().await?;
        let write = Call::Write("end=end".into());
        if !self.record("put", "end", "end", write.clone()).await {
            self.record("put", "end", "end", write).await.then_some(())?;
        }
        self.read_all().await
    }

    /// Succeeds if each voter and learner has caught up.
    async fn read_all(&mut self) -> Option<()> {
        // The leader knows the current members. A server that is not the leader redirects this read.
        if !self.get(KEYS[0], Read::Index).await {
            self.get(KEYS[0], Read::Index).await.then_some(())?;
        }
        for member in serde_json::from_str::<Vec<usize>>(&self.call(Call::Members).await.ok()?).unwrap() {
            self.target = member;
            for key in KEYS {
                self.get(key, Read::Follower).await.then_some(())?;
            }
        }
        Some(())
    }
}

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
    for _ in 0..100 {
        if session.finish().await.is_some() {
            return;
        }
        // A removed server may name a wrong leader for ever.
        session.target = session.any() as usize;
        sleep(Duration::from_millis(100)).await;
    }
    panic!("the cluster has not recovered");
}
