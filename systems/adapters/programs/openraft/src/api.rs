//! openraft's traits for the network, the log and the state machine.

use std::io::{self, Cursor};
use std::{error::Error, ops::RangeBounds};

use openraft::error::{Infallible, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::{EmptyNode, RaftMetrics, StorageError, StorageIOError, raft::*, storage::*};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use wire::{Peer, json};

use crate::machine::{Builder, Contents, Machine};
use crate::protocol::{Failure, Request};
use crate::server::{Link, Network, unknown};
use crate::wal::{Change, Wal};

openraft::declare_raft_types!(pub Types: R = (), Node = EmptyNode);

pub type Raft = openraft::Raft<Types>;
pub type Entry = openraft::Entry<Types>;
pub type LogId = openraft::LogId<u64>;
pub type Vote = openraft::Vote<u64>;
pub type Members = openraft::StoredMembership<u64, EmptyNode>;
type Bytes = Box<Cursor<Vec<u8>>>;
type Sent<T, E = Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;
type Stored<T> = Result<T, StorageError<u64>>;

pub fn metrics(raft: &Raft) -> RaftMetrics<u64, EmptyNode> {
    raft.metrics().borrow().clone()
}

/// `ForwardToLeader` does not promise that a write has no effect, so only the server's own refusal does.
pub async fn write(raft: &Raft, command: String) -> Result<(), Failure> {
    match metrics(raft) {
        now if now.state.is_leader() => raft.client_write(command).await.map(drop).map_err(unknown),
        now => Err(Failure::Refused(now.current_leader)),
    }
}

#[derive(Serialize, Deserialize)]
pub enum Rpc {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Chunk(InstallSnapshotRequest<Types>),
}

pub async fn answer(raft: &Raft, rpc: Rpc) -> Option<String> {
    Some(match rpc {
        Rpc::Append(request) => json(raft.append_entries(request).await.ok()?),
        Rpc::Vote(request) => json(raft.vote(request).await.ok()?),
        Rpc::Chunk(request) => json(raft.install_snapshot(request).await.map_err(|error| (metrics(raft).id, error))),
    })
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Link {
        Link(Peer::new(&self.0[target as usize]))
    }
}

impl Link {
    async fn send<T: DeserializeOwned, E: Error>(&mut self, rpc: Rpc, option: RPCOption) -> Sent<T, E> {
        self.0.call(Request::Raft(rpc), option.hard_ttl()).await.map_err(|error| match error.kind() {
            io::ErrorKind::TimedOut => NetworkError::new(&error).into(),
            _ => Unreachable::new(&error).into(),
        })
    }
}

impl RaftNetwork<Types> for Link {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Sent<AppendEntriesResponse<u64>> {
        self.send(Rpc::Append(request), option).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, option: RPCOption) -> Sent<VoteResponse<u64>> {
        self.send(Rpc::Vote(request), option).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Sent<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        let reply: Result<_, _> = self.send(Rpc::Chunk(request), option).await?;
        reply.map_err(|(id, error)| RemoteError::new(id, error).into())
    }
}

fn failed(error: impl Error + 'static) -> StorageError<u64> {
    StorageIOError::write(&error).into()
}

impl RaftLogReader<Types> for Wal {
    async fn try_get_log_entries<R: RangeBounds<u64>>(&mut self, range: R) -> Stored<Vec<Entry>> {
        Ok(self.state().read(range))
    }
}

impl RaftLogStorage<Types> for Wal {
    type LogReader = Wal;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let state = self.state();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last() })
    }

    async fn get_log_reader(&mut self) -> Wal {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.vote(*vote).await.map_err(failed)
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.state().vote)
    }

    async fn save_committed(&mut self, id: Option<LogId>) -> Stored<()> {
        self.commit(id).await.map_err(failed)
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        Ok(self.state().committed)
    }

    async fn append<I: IntoIterator<Item = Entry>>(&mut self, entries: I, done: LogFlushed<Types>) -> Stored<()> {
        self.append_then(Vec::from_iter(entries), |result| done.log_io_completed(result));
        Ok(())
    }

    async fn truncate(&mut self, id: LogId) -> Stored<()> {
        self.save(Change::Truncate(id.index)).await.map_err(failed)
    }

    async fn purge(&mut self, id: LogId) -> Stored<()> {
        self.save(Change::Purge(id)).await.map_err(failed)
    }
}

/// Snapshots up to the same entry have the same bytes, so they may share an id.
fn snapshot(contents: Contents) -> Snapshot<Types> {
    let snapshot = Box::new(Cursor::new(json(&contents).into()));
    let snapshot_id = json(contents.applied);
    Snapshot {
        meta: SnapshotMeta { last_log_id: contents.applied, last_membership: contents.members, snapshot_id },
        snapshot,
    }
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        self.0.keep(&self.1).await.map(|()| snapshot(self.1.clone())).map_err(failed)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Stored<(Option<LogId>, Members)> {
        let contents = self.contents();
        Ok((contents.applied, contents.members))
    }

    async fn apply<I: IntoIterator<Item = Entry, IntoIter: Send>>(&mut self, entries: I) -> Stored<Vec<()>> {
        let mut replies = vec![];
        for entry in entries {
            self.execute(entry).await.map(|reply| replies.push(reply)).map_err(failed)?;
        }
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(self.clone(), self.contents())
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Bytes> {
        Ok(Bytes::default())
    }

    async fn install_snapshot(&mut self, _: &SnapshotMeta<u64, EmptyNode>, bytes: Bytes) -> Stored<()> {
        self.install(serde_json::from_slice(bytes.get_ref()).map_err(failed)?).await.map_err(failed)
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.snapshot().await.map(snapshot))
    }
}
