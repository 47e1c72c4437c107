//! A key/value store on openraft. It keeps its files in the working directory. Its settings are `voters`, `workers`,
//! `save_committed`, `durable_machine`, and each field of openraft's `Config`.

use std::collections::BTreeSet;
use std::{io, sync::Arc, time::Duration};

use openraft::{ChangeMembers, Config, EmptyNode, ServerState};
use tokio::signal::unix::{SignalKind, signal};
use wire::{Peer, json, setting};

use crate::machine::Machine;
use crate::protocol::{Call, Failure, Read, Reply, Request};
use crate::{api, wal};

const PATIENCE: Duration = Duration::from_millis(400);

/// The address of each id.
pub struct Network(pub Vec<String>);

/// The way to another server.
pub struct Link(pub Peer);

struct Node {
    raft: api::Raft,
    machine: Machine,
    servers: Vec<String>,
}

pub fn unknown(error: impl ToString) -> Failure {
    println!("error: {}", error.to_string());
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
        let raft = &self.raft;
        let trigger = self.raft.trigger();
        if !matches!(call, Call::Write(_) | Call::Get(..) | Call::ReadIndex) {
            println!("asked {}", json(&call));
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
                let index = index.map_err(unknown)??.parse().ok();
                let wait = self.raft.wait(Some(PATIENCE));
                wait.applied_index_at_least(index, "read").await.map(drop).map_err(unknown)
            }
        }
    }

    /// Logs each change of the role, until openraft stops.
    async fn watch(&self) -> io::Result<()> {
        let wait = self.raft.wait(None);
        let mut last = None;
        while let Ok(now) = wait.metrics(|now| Some((now.state, now.current_term)) != last, "role").await
            && now.state != ServerState::Shutdown
        {
            println!("became {:?} in term {}", now.state, now.current_term);
            last = Some((now.state, now.current_term));
        }
        Err(io::Error::other(format!("openraft has stopped: {:?}", api::metrics(&self.raft).running_state)))
    }
}

/// A release ignores the settings that it does not have.
fn config() -> io::Result<Config> {
    let mut fields = serde_json::to_value(Config::default())?;
    for (name, value) in fields.as_object_mut().unwrap() {
        *value = setting(name, value.take());
    }
    serde_json::from_value::<Config>(fields)?.validate().map_err(io::Error::other)
}

pub async fn serve(id: u64) -> io::Result<()> {
    let servers = wire::addresses();
    let wal = wal::Wal::open()?;
    let machine = Machine::open()?;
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
