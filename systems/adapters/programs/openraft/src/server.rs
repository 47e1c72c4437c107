//! A key/value store on openraft. It keeps its files in the working directory, and its settings are variables of the
//! environment: `voters`, `workers`, `save_committed`, `durable_machine`, and each field of openraft's `Config`.
//!
//! ```sh
//! all=127.0.0.1:7000,127.0.0.1:7001,127.0.0.1:7002
//! for id in 0 1 2; do (mkdir -p $id && cd $id && openraft $id $all) & done
//! timeout 10 openraft-client $all >history.jsonl
//! ```

mod api;
mod machine;
mod protocol;
mod wal;

use std::collections::BTreeSet;
use std::{env, io, sync::Arc, time::Duration};

use openraft::{ChangeMembers, Config, EmptyNode, ServerState};
use tokio::signal::unix::{SignalKind, signal};
use wire::{Peer, json, log, setting};

use machine::Machine;
use protocol::{Call, Failure, Read, Reply, Request};

const PATIENCE: Duration = Duration::from_millis(400);

/// The address of each id.
struct Network(Vec<String>);

/// The way to another server.
struct Link(Peer);

struct Node {
    raft: api::Raft,
    machine: Machine,
    servers: Vec<String>,
}

fn unknown(error: impl ToString) -> Failure {
    log!("error: {}", error.to_string());
    Failure::Unknown(None)
}

impl Node {
    async fn answer(&self, request: Request<api::Rpc>) -> Option<String> {
        match request {
            Request::Raft(rpc) => api::answer(&self.raft, rpc).await,
            Request::Client(call) => Some(json(self.call(call).await)),
        }
    }

    async fn call(&self, call: Call) -> Reply {
        let (raft, trigger) = (&self.raft, self.raft.trigger());
        if !matches!(call, Call::Write(_) | Call::Get(..) | Call::ReadIndex) {
            log!("asked {}", json(&call));
        }
        match call {
            Call::Write(command) => api::write(raft, command).await?,
            Call::Get(key, read) => return self.barrier(read).await.map(|()| self.machine.get(&key)),
            Call::ReadIndex => return Ok(json(raft.get_read_log_id().await.map_err(unknown)?.0.map(|id| id.index))),
            Call::Members => return Ok(json(self.members())),
            Call::SetVoters { mut voters, retain } => {
                voters.insert(api::metrics(raft).id);
                for &id in voters.difference(&self.members()) {
                    raft.add_learner(id, EmptyNode {}, false).await.map_err(self.redirect())?;
                }
                raft.change_membership(voters, retain).await.map_err(self.redirect())?;
            }
            Call::AddLearner(id) => drop(raft.add_learner(id, EmptyNode {}, true).await.map_err(self.redirect())?),
            Call::RemoveLearner(id) => {
                raft.change_membership(ChangeMembers::RemoveNodes([id].into()), false)
                    .await
                    .map_err(self.redirect())?;
            }
            Call::Elect => trigger.elect().await.map_err(unknown)?,
            Call::Heartbeat => trigger.heartbeat().await.map_err(unknown)?,
            Call::Snapshot => trigger.snapshot().await.map_err(unknown)?,
            Call::Purge => trigger.purge_log(api::metrics(raft).last_log_index.unwrap_or(0)).await.map_err(unknown)?,
        }
        Ok(String::new())
    }

    fn redirect<E>(&self) -> impl Fn(E) -> Failure {
        |_| Failure::Unknown(api::metrics(&self.raft).current_leader)
    }

    fn members(&self) -> BTreeSet<u64> {
        api::metrics(&self.raft).membership_config.membership().nodes().map(|(id, _)| *id).collect()
    }

    async fn barrier(&self, read: Read) -> Result<(), Failure> {
        match read {
            Read::Local => Ok(()),
            Read::Index => self.raft.ensure_linearizable().await.map(drop).map_err(self.redirect()),
            Read::Follower => {
                let leader = self.raft.current_leader().await.ok_or(Failure::Refused(None))?;
                let mut leader = Peer::new(&self.servers[leader as usize]);
                let index = leader.call::<Reply>(Request::<()>::Client(Call::ReadIndex), PATIENCE).await;
                let (index, wait) = (index.map_err(unknown)??.parse().ok(), self.raft.wait(Some(PATIENCE)));
                wait.applied_index_at_least(index, "read").await.map(drop).map_err(unknown)
            }
        }
    }

    /// Logs each change of the role, until openraft stops.
    async fn watch(&self) -> io::Result<()> {
        let (wait, mut last) = (self.raft.wait(None), None);
        while let Ok(now) = wait.metrics(|now| Some((now.state, now.current_term)) != last, "role").await
            && now.state != ServerState::Shutdown
        {
            log!("became {:?} in term {}", now.state, now.current_term);
            last = Some((now.state, now.current_term));
        }
        Err(io::Error::other(format!("openraft has stopped: {:?}", api::metrics(&self.raft).running_state)))
    }
}

/// A release ignores the settings that it does not have.
fn config() -> io::Result<Config> {
    let mut fields = serde_json::to_value(Config::default())?;
    for (name, value) in fields.as_object_mut().unwrap() {
        // openraft has durations as numbers of milliseconds.
        let is_duration = name.contains("timeout") || name.contains("interval");
        *value = match value.as_u64() {
            Some(default) if is_duration => {
                (wire::duration(name, Duration::from_millis(default)).as_millis() as u64).into()
            }
            _ => setting(name, value.take()),
        };
    }
    serde_json::from_value::<Config>(fields)?.validate().map_err(io::Error::other)
}

async fn serve() -> io::Result<()> {
    let [_, id, servers] = &env::args().collect::<Vec<_>>()[..] else { panic!("expected an id and all servers") };
    let (id, servers) = (id.parse().expect("an id"), wire::resolve(servers));
    let (wal, machine) = (wal::Wal::open()?, Machine::open()?);
    let raft = api::Raft::new(id, Arc::new(config()?), Network(servers.clone()), wal, machine.clone()).await;
    let node = &*Box::leak(Box::new(Node { raft: raft.map_err(io::Error::other)?, machine, servers }));
    let voters: BTreeSet<u64> = (0..setting("voters", 3)).collect();
    // It refuses all but a new voter.
    let _ = node.raft.initialize(voters).await;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        end = wire::serve(&node.servers[id as usize], |request| node.answer(request)) => end,
        end = node.watch() => end,
        _ = terminate.recv() => node.raft.shutdown().await.map_err(io::Error::other),
    }
}

fn main() -> io::Result<()> {
    wire::run(serve())
}
