//! TiKV's Raft under the simulator. Each `Ready` is one step and one record, and is persisted by the crate's
//! asynchronous interface.

mod store;

use std::mem::take;
use std::process::ExitCode;
use std::rc::Rc;

use consensus_kit::{Admin, Command, Contents, Decided, Input, Params, Replica, ServerId, State, Step};
use protobuf::Message as _;
use raft::prelude::{
    ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, Entry, EntryType, Message, MessageType,
};
use raft::{GetEntriesContext, NO_LIMIT, RawNode, SnapshotStatus, StateRole, Storage};
use seedbed::{codec, rand, reachable, sometimes};
use serde::{Deserialize, Serialize};

use store::{Proto, Store, Write};

/// The settings of Raft, and choices that the crate leaves to its user.
#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Config {
    /// A leader without a quorum steps down.
    #[schemars(extend("chance" = 0.5))]
    check_quorum: bool,
    /// A new commit index is piggybacked on the next message.
    #[schemars(extend("chance" = 0.3))]
    skip_bcast_commit: bool,
    /// The ticks without a leader after which a server campaigns, at the least. A heartbeat takes two.
    #[schemars(range(min = 3), extend("limits" = [4, 15]))]
    election_ticks: usize,
    /// The bytes of entries in one message and in one `Ready`. Each has at least one entry.
    #[schemars(extend("limits" = [0, 2000]))]
    batch_bytes: u64,
    /// The number of messages with entries that may be in flight to one follower.
    #[schemars(range(min = 1), extend("limits" = [1, 8]))]
    in_flight: usize,
    /// Whether a leader drops proposals while `batch_bytes` of its entries are uncommitted.
    #[schemars(extend("chance" = 0.2))]
    limit_uncommitted: bool,
    /// The most bytes by which a proposal is padded. Each order of magnitude is equally likely.
    #[schemars(extend("limits" = [16, 8192]))]
    padding: u64,
    /// Reads use `read_index` instead of the log.
    #[schemars(extend("chance" = 0.6))]
    read_index: bool,
    /// A leader that is no longer a voter is left to the crate, instead of being made to step down.
    removed_leader_stays: bool,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            check_quorum: false,
            skip_bcast_commit: false,
            election_ticks: 5,
            batch_bytes: 1 << 20,
            in_flight: 256,
            limit_uncommitted: false,
            padding: 0,
            read_index: false,
            removed_leader_stays: false,
        }
    }
}

struct Server {
    config: Config,
    node: RawNode<Store>,
    /// The number of the last durable `Ready`.
    persisted: u64,
    /// Whether the next step delivers the whole state machine.
    restored: bool,
    /// Whether the next step compacts the log.
    compacts: bool,
    /// The receivers of snapshots since the last tick. The crate wants a report on each snapshot.
    snapshots: Vec<ServerId>,
}

impl Server {
    /// Several changes at once go through a joint configuration. Some of the leaving voters stay as learners.
    fn change_members(&mut self, voters: &[ServerId]) {
        let mut change = ConfChangeV2::default();
        let mut add =
            |node_id, change_type| change.changes.push(ConfChangeSingle { node_id, change_type, ..Default::default() });
        for &id in voters.iter().filter(|id| !self.node.store().members.voters.contains(id)) {
            add(id, ConfChangeType::AddNode);
        }
        for id in self.members().into_iter().filter(|id| !voters.contains(id)) {
            add(id, if rand::chance(0.3) { ConfChangeType::AddLearnerNode } else { ConfChangeType::RemoveNode });
        }
        if !change.changes.is_empty() {
            change.context = self.fingerprint().into();
            _ = self.node.propose_conf_change(Vec::new(), change);
        }
    }

    /// The voters. A change is a difference, so it is rejected if the voters have changed since its proposal.
    fn fingerprint(&self) -> Vec<u8> {
        self.node.store().members.voters.iter().map(|id| 1u32 << id).sum::<u32>().to_le_bytes().into()
    }

    fn apply(&mut self, entry: &Entry) {
        if entry.entry_type == EntryType::EntryConfChangeV2 {
            let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("the crate has encoded it");
            if change.leave_joint() || change.context == self.fingerprint() {
                sometimes!(change.leave_joint(), "raft.left-joint-configuration");
                self.node.mut_store().members = self.node.apply_conf_change(&change).expect("the change is valid");
            }
            let raft = &mut self.node.raft;
            if raft.state != StateRole::Follower && !raft.promotable() && !self.config.removed_leader_stays {
                raft.become_follower(raft.term, raft::INVALID_ID);
            }
        }
        self.node.mut_store().applied.push(command_of(entry));
    }

    /// Reports the applied index once it is durable.
    fn report_applied(&mut self) {
        if self.node.store().applied.len() as u64 <= self.node.raft.raft_log.persisted {
            self.node.advance_apply();
        }
    }

    fn address(&mut self, messages: Vec<Message>) -> Vec<(ServerId, Proto<Message>)> {
        let snapshots = messages.iter().filter(|message| message.msg_type == MessageType::MsgSnapshot);
        self.snapshots.extend(snapshots.map(|message| message.to));
        messages.into_iter().map(|message| (message.to, Proto(message))).collect()
    }

    fn state(&self) -> State {
        let raft = &self.node.raft;
        let log = &self.node.raft.raft_log;
        State {
            promise: (0, raft.term, 0),
            vote: raft.vote,
            round: (0, log.last_term(), 0),
            accepted: log.last_index(),
            decided: log.committed,
            compacted: log.first_index() - 1,
            is_leader: raft.state == StateRole::Leader,
        }
    }
}

impl Replica for Server {
    const NAME: &'static str = "raft";
    const DOC: &'static str = "The Raft of TiKV";
    type Config = Config;
    type Message = Proto<Message>;
    type Record = Vec<Write>;

    fn start(id: ServerId, params: Rc<Params<Config>>, records: Vec<Vec<Write>>) -> Server {
        let config = params.config.clone();
        let mut store = Store::default();
        store.members.voters = (1..=params.servers).collect();
        records.iter().flatten().for_each(|write| store.apply(write));
        let settings = raft::Config {
            id,
            election_tick: config.election_ticks,
            heartbeat_tick: 2,
            applied: store.applied.len() as u64,
            pre_vote: true,
            check_quorum: config.check_quorum,
            skip_bcast_commit: config.skip_bcast_commit,
            max_size_per_msg: config.batch_bytes,
            max_committed_size_per_ready: config.batch_bytes,
            max_uncommitted_size: if config.limit_uncommitted { config.batch_bytes } else { NO_LIMIT },
            max_inflight_msgs: config.in_flight,
            ..raft::Config::default()
        };
        let node =
            RawNode::new(&settings, store, &slog::Logger::root(slog::Discard, slog::o!())).expect("they are valid");
        Server { config, node, persisted: 0, restored: true, compacts: false, snapshots: Vec::new() }
    }

    fn handle(&mut self, input: Input<Proto<Message>>) {
        let node = &mut self.node;
        let installing = node.raft.raft_log.applied + 1 < node.raft.raft_log.first_index();
        match input {
            Input::Persisted => {
                self.persisted += 1;
                node.on_persist_ready(self.persisted);
                self.report_applied();
            }
            _ if installing => {}
            Input::Tick => {
                self.snapshots.drain(..).for_each(|to| node.report_snapshot(to, SnapshotStatus::Finish));
                node.tick();
            }
            Input::Message(_, Proto(message)) => _ = node.step(message),
            Input::Propose(read @ Command::Read(_)) if self.config.read_index => node.read_index(encode(read)),
            Input::Propose(command) => _ = node.propose(padding(self.config.padding), encode(command)),
            Input::Admin(Admin::Compact) => self.compacts = true,
            Input::Admin(Admin::TransferLeader) => node.transfer_leader(node.raft.id),
            Input::Admin(Admin::RequestSnapshot) => _ = node.request_snapshot(),
            Input::Admin(Admin::Reconfigure(voters)) => self.change_members(&voters),
            Input::Disconnected(peer) => node.report_unreachable(peer),
            Input::Reconnected(_) => {}
        }
    }

    fn step(&mut self) -> Option<Step<Proto<Message>, Vec<Write>>> {
        let mut ready = self.node.has_ready().then(|| self.node.ready())?;
        let state = self.state();
        let mut writes = Vec::new();
        if !ready.snapshot().is_empty() {
            reachable!("raft.installed-snapshot");
            writes.push(Write::Install(Proto(ready.snapshot().clone())));
            self.restored = true;
        } else if take(&mut self.compacts) {
            writes.push(Write::Compact(Proto(self.node.store().capture())));
        }
        writes.extend(ready.take_entries().into_iter().map(|entry| Write::Append(Proto(entry))));
        writes.extend(ready.hs().map(|hard| Write::Hard(Proto(hard.clone()))));
        writes.iter().for_each(|write| self.node.mut_store().apply(write));
        let early = self.address(ready.take_messages());
        let messages = self.address(ready.take_persisted_messages());
        let reads = ready.read_states().iter().map(|read| (decode(&read.request_ctx), read.index)).collect();
        let committed = ready.take_committed_entries();
        self.node.advance_append_async(ready);

        let from = if take(&mut self.restored) { 0 } else { self.node.store().applied.len() };
        committed.iter().for_each(|entry| self.apply(entry));
        self.report_applied();
        let commands = self.node.store().applied[from..].to_vec();
        let decided = Vec::from_iter((!commands.is_empty()).then_some(Decided { from: from as u64, commands }));
        let records = Vec::from_iter((!writes.is_empty()).then_some(writes));
        Some(Step { early, records, messages, decided, reads, state })
    }

    fn contents(&self, from: u64) -> Option<[Contents; 2]> {
        if self.node.has_ready() {
            return None;
        }
        let raft = &self.node.raft;
        let store = self.node.store();
        let State { promise, vote, accepted, decided, compacted, .. } = self.state();
        let commands = |entries: Vec<Entry>| entries.iter().map(command_of).collect();
        let entries = raft.raft_log.entries(from.max(compacted) + 1, None, GetEntriesContext::empty(false));
        let entries = commands(entries.unwrap_or_default());
        let members = sets(raft.prs().conf().to_conf_state());
        let held = Contents { promise, vote, accepted, decided, compacted, entries, members };
        let first = store.first_index().ok()?;
        let last = store.last_index().ok()?;
        let entries = store.entries(first.max(from.min(last) + 1), last + 1, None, GetEntriesContext::empty(false));
        let stored = Contents {
            promise: (0, store.hard.term, 0),
            vote: store.hard.vote,
            accepted: last,
            decided: store.hard.commit,
            compacted: first - 1,
            entries: commands(entries.unwrap_or_default()),
            members: sets(store.members.clone()),
        };
        Some([held, stored])
    }

    fn members(&self) -> Vec<ServerId> {
        let members = &self.node.store().members;
        [&members.voters[..], &members.learners].concat()
    }
}

fn command_of(entry: &Entry) -> Command {
    let is_proposal = entry.entry_type == EntryType::EntryNormal && !entry.data.is_empty();
    if is_proposal { decode(&entry.data) } else { Command::Internal(entry.term) }
}

fn sets(members: ConfState) -> Vec<Vec<ServerId>> {
    let mut sets = vec![members.voters, members.voters_outgoing, members.learners, members.learners_next];
    sets.iter_mut().for_each(|set| set.sort_unstable());
    sets
}

/// The context of a proposal, which counts towards the size of its entry.
fn padding(max: u64) -> Vec<u8> {
    let length = max.checked_ilog2().map_or(0, |bits| max >> rand::between(0, bits.into()));
    vec![0; length as usize]
}

fn encode(command: Command) -> Vec<u8> {
    codec::encode(&command).expect("commands are small")
}

fn decode(bytes: &[u8]) -> Command {
    codec::decode(bytes).expect("only commands are proposed")
}

fn main() -> ExitCode {
    tools::main(vec![Box::new(consensus_kit::Log::<Server>::default())])
}
