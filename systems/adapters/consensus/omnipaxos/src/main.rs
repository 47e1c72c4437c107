//! OmniPaxos under the simulator.
//!
//! A stop sign ends an instance, and the crate leaves it to its user to carry the log to the members of the next
//! instance: here a server sends its `Epoch` to each server that sends a message of an older epoch.

mod store;

use std::mem::take;
use std::process::ExitCode;
use std::rc::Rc;

use consensus_kit::{Admin, Command, Contents, Decided, Input, Log, Params, Replica, ServerId, State, Step};
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::StopSign;
use omnipaxos::util::{FlexibleQuorum, LogEntry};
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use seedbed::{Manifest, always, planted, rand, reachable};
use serde::{Deserialize, Serialize};

use store::{Entry, SNAPSHOTS, Store, Write};

/// The settings of OmniPaxos.
#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Config {
    /// The ticks of a round of heartbeats.
    #[schemars(range(min = 1), extend("limits" = [3, 8]))]
    election_ticks: u64,
    /// The ticks after which a message is sent again.
    #[schemars(range(min = 1), extend("limits" = [1, 10]))]
    resend_ticks: u64,
    /// The number of entries that are accepted together.
    #[schemars(range(min = 1), extend("limits" = [2, 20]))]
    batch: usize,
    /// Whether two members are a write quorum, from four members on.
    #[schemars(extend("chance" = 0.3))]
    flexible_quorum: bool,
    /// Whether entries have snapshots. Otherwise the action `compact` trims.
    #[schemars(extend("chance" = 0.15))]
    snapshots: bool,
}

impl Default for Config {
    fn default() -> Self {
        Config { election_ticks: 3, resend_ticks: 5, batch: 1, flexible_quorum: false, snapshots: false }
    }
}

impl Config {
    fn cluster(&self, configuration_id: u32, nodes: Vec<ServerId>) -> ClusterConfig {
        let quorum = FlexibleQuorum { read_quorum_size: nodes.len() - 1, write_quorum_size: 2 };
        ClusterConfig {
            configuration_id,
            flexible_quorum: (self.flexible_quorum && nodes.len() >= 4).then_some(quorum),
            nodes,
        }
    }
}

/// A configuration, and the log of all configurations before it.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Epoch {
    cluster: ClusterConfig,
    before: Vec<Command>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Paxos(u32, omnipaxos::messages::Message<Entry>),
    /// The sender is no member of this epoch, and asks for a later epoch.
    Poll(u32),
    Epoch(Epoch),
}

#[derive(Clone, Serialize, Deserialize)]
enum Record {
    Writes(Vec<Write>),
    Learned(Vec<Command>),
    Epoch(Epoch),
}

struct Server {
    id: ServerId,
    params: Rc<Params<Config>>,
    epoch: Epoch,
    store: Store,
    /// Absent on a server that is no member, and before the first tick.
    paxos: Option<OmniPaxos<Entry, Store>>,
    /// The decided log of all epochs: the application's state, which outlives trimming.
    log: Vec<Command>,
    /// The compacted and the decided index of the instance when its log was last read.
    read: (usize, usize),
    records: Vec<Record>,
    messages: Vec<(ServerId, Message)>,
    decided: Vec<Decided>,
}

impl Server {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Writes(writes) => writes.into_iter().for_each(|write| self.store.0.borrow_mut().apply(write)),
            Record::Learned(commands) => self.log.extend(commands),
            Record::Epoch(epoch) => {
                self.log = epoch.before.clone();
                self.store = Store::default();
                self.paxos = None;
                self.epoch = epoch;
            }
        }
    }

    /// Moves the crate's writes to the records of the step.
    fn save(&mut self) {
        self.records.extend(self.store.0.borrow_mut().unsaved.drain(..).map(Record::Writes));
    }

    fn record(&mut self, record: Record) {
        self.save();
        self.records.push(record.clone());
        self.apply(record);
    }

    fn collect_messages(&mut self) {
        let epoch = self.epoch.cluster.configuration_id;
        let mut outgoing = Vec::new();
        self.paxos.iter_mut().for_each(|paxos| paxos.take_outgoing_messages(&mut outgoing));
        self.messages
            .extend(outgoing.into_iter().map(|message| (message.get_receiver(), Message::Paxos(epoch, message))));
    }

    fn enter(&mut self, epoch: Epoch) {
        reachable!("omnipaxos.reconfigured");
        self.collect_messages();
        self.decided.push(Decided { from: 0, commands: epoch.before.clone() });
        self.record(Record::Epoch(epoch));
    }

    fn build(&mut self) {
        let config = ServerConfig {
            pid: self.id,
            election_tick_timeout: self.params.config.election_ticks,
            resend_message_tick_timeout: self.params.config.resend_ticks,
            batch_size: self.params.config.batch,
            flush_batch_tick_timeout: 2,
            buffer_size: 16,
            ..ServerConfig::default()
        };
        let mut paxos = self.epoch.cluster.clone().build_for_server(config, self.store.clone()).expect("it is valid");
        if paxos.get_promise().pid == self.id {
            paxos.try_become_leader();
        }
        self.paxos = Some(paxos);
        self.read = (0, 0);
    }

    fn dispatch(&mut self, input: Input<Message>) {
        let epoch = self.epoch.cluster.configuration_id;
        let config = &self.params.config;
        let is_member = |id| self.epoch.cluster.nodes.contains(&id);
        match (input, &mut self.paxos) {
            (Input::Message(from, Message::Paxos(theirs, _) | Message::Poll(theirs)), _) if theirs < epoch => {
                self.messages.push((from, Message::Epoch(self.epoch.clone())));
            }
            (Input::Message(_, Message::Epoch(next)), _) if next.cluster.configuration_id > epoch => self.enter(next),
            (Input::Tick, None) if is_member(self.id) => self.build(),
            (Input::Tick, None) => {
                self.messages.push((rand::between(1, self.params.servers + self.params.spares), Message::Poll(epoch)));
            }
            (Input::Tick, Some(paxos)) => paxos.tick(),
            (Input::Message(_, Message::Paxos(theirs, message)), Some(paxos)) if theirs == epoch => {
                paxos.handle_incoming(message)
            }
            (Input::Reconnected(peer), Some(paxos)) if is_member(peer) => paxos.reconnected(peer),
            (Input::Propose(command), Some(paxos)) => _ = paxos.append(Entry(command)),
            (Input::Admin(command), Some(paxos)) => match command {
                Admin::Compact if config.snapshots => _ = paxos.snapshot(None, rand::chance(0.5)),
                Admin::Compact => _ = paxos.trim(None),
                Admin::TransferLeader => paxos.try_become_leader(),
                Admin::Reconfigure(nodes) => _ = paxos.reconfigure(config.cluster(epoch + 1, nodes), None),
                // The crate has no call for it.
                Admin::RequestSnapshot => {}
            },
            _ => {}
        }
    }

    /// Reads the newly decided entries, and after a compaction all entries, so that the checks see each snapshot.
    fn learn(&mut self) {
        let Some(paxos) = &self.paxos else { return };
        let start = if paxos.get_compacted_idx() == self.read.0 { self.read.1 } else { 0 };
        let Some(entries) = paxos.read_decided_suffix(start) else { return };
        self.read = (paxos.get_compacted_idx(), paxos.get_decided_idx());
        let mut from = self.epoch.before.len() + start;
        let mut commands = Vec::new();
        let mut next = None;
        for entry in entries {
            match entry {
                LogEntry::Decided(Entry(command)) => commands.push(command),
                LogEntry::Trimmed(index) => from += index,
                LogEntry::Snapshotted(entry) => {
                    let has = entry.snapshot.0.len();
                    let covers = entry.trimmed_idx;
                    always!(
                        has == covers,
                        "omnipaxos.snapshot-is-complete",
                        "{has} commands in a snapshot of {covers}"
                    );
                    commands.extend(entry.snapshot.0);
                }
                LogEntry::StopSign(stop, true) => {
                    commands.push(command_of(&stop));
                    next = Some(stop.next_config);
                }
                LogEntry::Undecided(_) | LogEntry::StopSign(_, false) => {}
            }
        }
        let complete = from <= self.log.len() && from + commands.len() == self.epoch.before.len() + self.read.1;
        always!(complete, "omnipaxos.decided-is-readable", "{} commands in {start}..{}", commands.len(), self.read.1);
        self.record(Record::Learned(commands.iter().skip(self.log.len().saturating_sub(from)).copied().collect()));
        self.decided.push(Decided { from: from as u64, commands });
        if let Some(cluster) = next {
            self.enter(Epoch { cluster, before: self.log.clone() });
        }
    }

    fn state(&self) -> State {
        let epoch = self.epoch.cluster.configuration_id.into();
        let base = self.epoch.before.len() as u64;
        let round = |ballot: Ballot| (epoch, ballot.n.into(), ballot.pid);
        let paxos = self.paxos.as_ref();
        let promise = paxos.map(OmniPaxos::get_promise).unwrap_or_default();
        State {
            promise: round(promise),
            vote: promise.pid,
            round: round(self.store.0.borrow().round.unwrap_or_default()),
            accepted: base + paxos.map_or(0, OmniPaxos::get_accepted_idx) as u64,
            decided: base + paxos.map_or(0, OmniPaxos::get_decided_idx) as u64,
            compacted: base + paxos.map_or(0, OmniPaxos::get_compacted_idx) as u64,
            is_leader: paxos.and_then(OmniPaxos::get_current_leader) == Some((self.id, true)),
        }
    }
}

impl Replica for Server {
    const NAME: &'static str = "omnipaxos";
    const DOC: &'static str = "OmniPaxos: Sequence Paxos with ballot leader election";
    const MIN_SERVERS: u64 = 2;
    type Config = Config;
    type Message = Message;
    type Record = Record;

    fn start(id: ServerId, params: Rc<Params<Config>>, saved: Vec<Record>) -> Server {
        SNAPSHOTS.with(|snapshots| snapshots.set(params.config.snapshots));
        let epoch = Epoch { cluster: params.config.cluster(1, (1..=params.servers).collect()), before: Vec::new() };
        let mut server = Server {
            id,
            params,
            epoch,
            store: Store::default(),
            paxos: None,
            log: Vec::new(),
            read: (0, 0),
            records: Vec::new(),
            messages: Vec::new(),
            decided: Vec::new(),
        };
        saved.into_iter().for_each(|record| server.apply(record));
        server.decided.push(Decided { from: 0, commands: server.log.clone() });
        server
    }

    fn handle(&mut self, input: Input<Message>) {
        self.dispatch(input);
        self.learn();
    }

    fn step(&mut self) -> Option<Step<Message, Record>> {
        self.save();
        self.collect_messages();
        let starting = self.paxos.is_none() && self.epoch.cluster.nodes.contains(&self.id);
        if starting || (self.records.is_empty() && self.messages.is_empty()) {
            return None;
        }
        let records = take(&mut self.records);
        let messages = take(&mut self.messages);
        let decided = take(&mut self.decided);
        Some(Step { early: Vec::new(), records, messages, decided, reads: Vec::new(), state: self.state() })
    }

    fn contents(&self, from: u64) -> Option<[Contents; 2]> {
        let paxos = self.paxos.as_ref()?;
        let base = self.epoch.before.len();
        let State { promise, vote, accepted, decided, compacted, .. } = self.state();
        let memory = self.store.0.borrow();
        let from = (from.max(compacted) as usize).saturating_sub(base);
        let read = (from < paxos.get_accepted_idx()).then(|| paxos.read_entries(from..)).flatten();
        let entries = read.into_iter().flatten().filter_map(|entry| match entry {
            LogEntry::Decided(Entry(command)) | LogEntry::Undecided(Entry(command)) => Some(command),
            LogEntry::StopSign(stop, _) => Some(command_of(&stop)),
            LogEntry::Trimmed(_) | LogEntry::Snapshotted(_) => None,
        });
        let held =
            Contents { promise, vote, accepted, decided, compacted, entries: entries.collect(), members: Vec::new() };
        let log = memory.log.iter().map(|entry| entry.0).chain(memory.stop.as_ref().map(command_of));
        let ballot = memory.promise.unwrap_or_default();
        let stored = Contents {
            promise: (promise.0, ballot.n.into(), ballot.pid),
            vote: ballot.pid,
            accepted: (base + memory.trimmed + memory.log.len()) as u64 + u64::from(memory.stop.is_some()),
            decided: (base + memory.decided) as u64,
            compacted: (base + memory.compacted) as u64,
            entries: log.skip(from.saturating_sub(memory.trimmed)).collect(),
            members: Vec::new(),
        };
        Some([held, stored])
    }

    fn members(&self) -> Vec<ServerId> {
        self.epoch.cluster.nodes.clone()
    }

    fn describe(m: &mut Manifest<Log<Self>>) {
        m.planted("log.no-sync").breaks(["monotonic"]).found_by("swarm", 20);
        m.planted("log.sends-before-sync").breaks(["agreement", "one-leader", "monotonic"]).found_by("swarm", 500);
    }

    fn syncs() -> bool {
        !planted!("log.no-sync")
    }

    fn waits_for_sync() -> bool {
        !planted!("log.sends-before-sync")
    }
}

fn command_of(stop: &StopSign) -> Command {
    Command::Internal(stop.next_config.nodes.iter().map(|id| 1 << id).sum())
}

fn main() -> ExitCode {
    tools::main(vec![Box::new(Log::<Server>::default())])
}
