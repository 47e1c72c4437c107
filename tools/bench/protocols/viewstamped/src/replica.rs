//! A replica, in the order of the paper's sections. Each `if bug(..)` block is wrong, and a reader can skip it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedbed::models::KvRet;
use seedbed::{NodeId, node, observe, rand, time};

use crate::bugs::bug;
use crate::events::{BecameBackup, BecamePrimary, CaughtUp, Executed, Joined, ViewChangeStarted};
use crate::messages::{Message, Request, State};
use crate::store::Store;

/// The shortest time for which a replica waits for the primary, or for a view change to end.
pub const TIMEOUT: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq)]
enum Status {
    Normal,
    ViewChange,
    Recovering,
}

/// A row of the client table.
#[derive(Default)]
struct ClientRow {
    /// The number of the client's latest request in the log.
    logged: u64,
    /// The number and the result of its latest request that has been executed.
    executed: Option<(u64, KvRet)>,
}

/// The state of figure 2 in the paper, followed by what each part of the protocol has to remember.
pub struct Replica {
    configuration: Vec<NodeId>,
    me: usize,
    pub view: u64,
    status: Status,
    /// The op-number is the length of the log.
    log: Vec<Request>,
    /// Entries are executed as soon as they are known to be committed, so this also counts the executed ones.
    commit: usize,
    client_table: BTreeMap<usize, ClientRow>,
    store: Store,

    /// The highest op-number that each backup has acknowledged to this primary.
    acknowledged: BTreeMap<usize, usize>,
    /// The time at which this replica gives up on the current view.
    deadline: time::Instant,
    /// The latest view in which the status was normal.
    last_normal: u64,
    /// The other replicas that have sent `StartViewChange` for the current view.
    view_changers: BTreeSet<usize>,
    /// The `DoViewChange` messages for the current view: each sender's `last_normal` and state.
    votes: BTreeMap<usize, (u64, State)>,
    nonce: u64,
    /// The `RecoveryResponse` messages with that nonce: each sender's view and state.
    responses: BTreeMap<usize, (u64, Option<State>)>,
    /// The messages to send once the view-number is durable.
    pub outbox: Vec<(NodeId, Message)>,
}

impl Replica {
    pub fn new() -> Replica {
        let configuration = node::of_role("server");
        Replica {
            me: configuration.iter().position(|&server| server == node::this()).expect("replicas run on servers"),
            configuration,
            view: 0,
            status: Status::Recovering,
            log: Vec::new(),
            commit: 0,
            client_table: BTreeMap::new(),
            store: Store::default(),
            acknowledged: BTreeMap::new(),
            deadline: time::now(),
            last_normal: 0,
            view_changers: BTreeSet::new(),
            votes: BTreeMap::new(),
            nonce: 0,
            responses: BTreeMap::new(),
            outbox: Vec::new(),
        }
    }

    /// Starts as a member of a new group, which has nothing to recover.
    pub fn found_group(&mut self) {
        self.enter_view(0, Vec::new());
        observe!(Joined { view: 0, op: 0, quorum: self.f() + 1 });
        if self.is_primary() {
            observe!(BecamePrimary { view: 0, op: 0 });
        }
    }

    pub fn on_message(&mut self, message: Message) {
        // A recovering replica has forgotten what it acknowledged, so it must not be part of any quorum.
        if self.status == Status::Recovering {
            if let Message::RecoveryResponse { view, nonce, replica, state } = message {
                return self.on_recovery_response(view, nonce, replica, state);
            }
            if bug("recovering-replica-votes")
                && let Message::StartViewChange { view, .. } = message
                && view >= self.view
            {
                let vote = Message::DoViewChange { view, last_normal: 0, replica: self.me, state: self.state() };
                self.send(self.primary_of(view), vote);
            }
            return;
        }
        match message {
            Message::Request(request) => self.on_request(request),
            Message::Prepare { view, op, commit, request } => self.on_prepare(view, op, commit, request),
            Message::PrepareOk { view, op, replica } => self.on_prepare_ok(view, op, replica),
            Message::Commit { view, commit } => self.on_commit(view, commit),
            Message::StartViewChange { view, replica } => self.on_start_view_change(view, replica),
            Message::DoViewChange { view, last_normal, replica, state } => {
                self.on_do_view_change(view, last_normal, replica, state)
            }
            Message::StartView { view, state } => self.on_start_view(view, state),
            Message::Recovery { view, nonce, replica } => self.on_recovery(view, nonce, replica),
            Message::GetState { view, after, replica } => self.on_get_state(view, after, replica),
            Message::NewState { view, after, commit, entries } => self.on_new_state(view, after, commit, entries),
            Message::Reply { .. } | Message::RecoveryResponse { .. } => {}
        }
    }

    /// Notices timeouts, and repeats the messages that may have been lost, which the paper leaves implicit.
    pub fn on_tick(&mut self) {
        let view = self.view;
        let commit = self.commit;
        let replica = self.me;
        match self.status {
            Status::Recovering => self.broadcast(Message::Recovery { view, nonce: self.nonce, replica }),
            // The last entry is enough, because a backup that lacks earlier ones asks for them.
            Status::Normal if self.is_primary() && commit < self.log.len() => self.prepare_last(),
            Status::Normal if self.is_primary() => self.broadcast(Message::Commit { view, commit }),
            _ if time::now() >= self.deadline => self.start_view_change(view + 1),
            Status::Normal => {}
            Status::ViewChange => {
                self.broadcast(Message::StartViewChange { view, replica });
                self.vote_if_ready();
            }
        }
    }

    // ---- Normal operation (section 4.1) -----------------------------------------------------------------------------

    fn on_request(&mut self, request: Request) {
        if self.status != Status::Normal || !self.is_primary() {
            return;
        }
        let row = self.client_table.entry(request.client).or_default();
        if request.number > row.logged {
            self.append(request);
            self.prepare_last();
        } else if let Some((number, result)) = row.executed.clone()
            && number == request.number
        {
            self.reply(request.client, number, result);
        }
    }

    fn prepare_last(&mut self) {
        let request = self.log.last().expect("there is an uncommitted entry").clone();
        self.broadcast(Message::Prepare { view: self.view, op: self.log.len(), commit: self.commit, request });
    }

    fn on_prepare(&mut self, view: u64, op: usize, commit: usize, request: Request) {
        if !self.follow_primary(view, op - 1) {
            return;
        }
        if op > self.log.len() {
            self.append(request);
        }
        self.acknowledge(commit);
    }

    fn on_prepare_ok(&mut self, view: u64, op: usize, replica: usize) {
        // An acknowledgement from an earlier view may be for a different entry at the same op-number.
        if view != self.view || self.status != Status::Normal || !self.is_primary() {
            return;
        }
        let highest = self.acknowledged.entry(replica).or_default();
        *highest = op.max(*highest);
        // Backups accept entries in order, so an acknowledgement covers all earlier entries too.
        let mut ops: Vec<usize> = self.acknowledged.values().copied().collect();
        ops.sort_unstable();
        if let Some(&on_f_backups) = ops.iter().rev().nth(self.f() - 1) {
            self.execute_up_to(on_f_backups);
        }
    }

    fn on_commit(&mut self, view: u64, commit: usize) {
        if self.follow_primary(view, commit) {
            self.execute_up_to(commit);
        }
    }

    /// Executes what the primary has committed, and tells it how much of its log this backup has.
    fn acknowledge(&mut self, commit: usize) {
        self.execute_up_to(commit);
        let message = Message::PrepareOk { view: self.view, op: self.log.len(), replica: self.me };
        self.send(self.primary_of(self.view), message);
    }

    fn append(&mut self, request: Request) {
        self.client_table.entry(request.client).or_default().logged = request.number;
        self.log.push(request);
    }

    fn execute_up_to(&mut self, commit: usize) {
        while self.commit < commit.min(self.log.len()) {
            let Request { client, number, ref op } = self.log[self.commit];
            let result = self.store.execute(op);
            self.commit += 1;
            observe!(Executed { op: self.commit, client, number });
            let row = self.client_table.entry(client).or_default();
            row.executed = Some((number, result.clone()));
            if self.is_primary() {
                self.reply(client, number, result);
            }
        }
    }

    // ---- View changes (section 4.2) ---------------------------------------------------------------------------------

    fn start_view_change(&mut self, view: u64) {
        self.view = view;
        self.status = Status::ViewChange;
        self.view_changers.clear();
        // A vote is a promise about one view. Its sender may since have accepted entries in another.
        self.votes.clear();
        self.reset_deadline();
        observe!(ViewChangeStarted { view });
        self.broadcast(Message::StartViewChange { view, replica: self.me });
    }

    /// Joins the change to `view` if that view is new, and returns whether the change is in progress here.
    fn join_view_change(&mut self, view: u64) -> bool {
        if view > self.view {
            self.start_view_change(view);
        }
        view == self.view && self.status == Status::ViewChange
    }

    fn on_start_view_change(&mut self, view: u64, replica: usize) {
        if self.join_view_change(view) && self.view_changers.insert(replica) {
            self.vote_if_ready();
        }
    }

    fn vote_if_ready(&mut self) {
        if self.view_changers.len() < self.f() {
            return;
        }
        let view = self.view;
        let last_normal = self.last_normal;
        let replica = self.me;
        let state = self.state();
        if self.is_primary() {
            self.on_do_view_change(view, last_normal, replica, state);
        } else {
            self.send(self.primary_of(view), Message::DoViewChange { view, last_normal, replica, state });
        }
    }

    fn on_do_view_change(&mut self, view: u64, last_normal: u64, replica: usize, state: State) {
        if !self.join_view_change(view) {
            return;
        }
        self.votes.insert(replica, (last_normal, state));
        if self.votes.len() <= self.f() || !self.votes.contains_key(&self.me) {
            return;
        }
        let votes = std::mem::take(&mut self.votes);
        // A log from a later view wins even if it is shorter, because that view has replaced the older entries.
        let mut best = votes.values().max_by_key(|(last_normal, state)| (*last_normal, state.log.len()));
        if bug("longest-log-wins") {
            best = votes.values().max_by_key(|(last_normal, state)| (state.log.len(), *last_normal));
        }
        let log = best.expect("a quorum is not empty").1.log.clone();
        let commit = votes.values().map(|(_, state)| state.commit).max().expect("a quorum is not empty");
        self.enter_view(view, log);
        observe!(BecamePrimary { view, op: self.log.len() });
        self.execute_up_to(commit);
        self.broadcast(Message::StartView { view, state: self.state() });
    }

    fn on_start_view(&mut self, view: u64, state: State) {
        // Once the view has started here, a late copy would remove entries that this backup has acknowledged.
        let mut is_news = self.has_yet_to_enter(view);
        if bug("start-view-applied-twice") {
            is_news = view >= self.view;
        }
        if is_news {
            self.enter_view(view, state.log);
            observe!(BecameBackup { view, op: self.log.len() });
            self.acknowledge(state.commit);
        }
    }

    /// Begins normal operation in `view`, with a log that includes all entries with which that view started.
    fn enter_view(&mut self, view: u64, log: Vec<Request>) {
        (self.view, self.last_normal, self.status) = (view, view, Status::Normal);
        self.reset_deadline();
        // Acknowledgements refer to the log that is replaced here.
        self.acknowledged.clear();
        // The client table must match the new log: a retry is new exactly if the log does not contain it.
        for row in self.client_table.values_mut() {
            let old_logged = std::mem::replace(&mut row.logged, 0);
            if bug("client-table-keeps-dropped-request") {
                row.logged = old_logged;
            }
        }
        for request in &log {
            let row = self.client_table.entry(request.client).or_default();
            row.logged = row.logged.max(request.number);
        }
        if bug("client-table-omits-uncommitted") {
            for row in self.client_table.values_mut() {
                row.logged = row.executed.as_ref().map_or(0, |&(number, _)| number);
            }
        }
        self.log = log;
    }

    // ---- Recovery (section 4.3) -------------------------------------------------------------------------------------

    /// Starts after a crash, with nothing but the view-number from the disk.
    pub fn start_recovery(&mut self, view: u64) {
        self.view = view;
        // The nonce tells the responses to this recovery from those to an earlier one, which lack later entries.
        self.nonce = rand::below(u64::MAX);
    }

    fn on_recovery(&mut self, view: u64, nonce: u64, replica: usize) {
        // The sender cannot return to a view before its own, so the group has to move on.
        self.join_view_change(view);
        if self.status == Status::Normal {
            let state = self.is_primary().then(|| self.state());
            self.send(replica, Message::RecoveryResponse { view: self.view, nonce, replica: self.me, state });
        }
    }

    fn on_recovery_response(&mut self, view: u64, nonce: u64, replica: usize, state: Option<State>) {
        if nonce != self.nonce || view < self.view {
            return;
        }
        self.responses.insert(replica, (view, state));
        let latest = self.responses.values().map(|&(view, _)| view).max().unwrap_or(view);
        // Only the primary of the latest view is sure to have every entry that this replica has acknowledged.
        if self.responses.len() > self.f()
            && let Some((view, Some(state))) = self.responses.get(&self.primary_of(latest))
            && *view == latest
        {
            self.finish_recovery(latest, state.clone());
        }
    }

    fn finish_recovery(&mut self, view: u64, state: State) {
        self.responses.clear();
        self.enter_view(view, state.log);
        observe!(Joined { view, op: self.log.len(), quorum: self.f() + 1 });
        self.acknowledge(state.commit);
    }

    // ---- State transfer (section 5.2) -------------------------------------------------------------------------------

    /// Returns whether this backup can act on a message from the primary of `view` that builds on `needed` entries.
    /// If the backup is behind, it asks for what it lacks.
    fn follow_primary(&mut self, view: u64, needed: usize) -> bool {
        if view < self.view {
            return false;
        }
        self.reset_deadline();
        let after = if self.has_yet_to_enter(view) {
            // The new view may have replaced the uncommitted entries. Unlike in the paper, they stay until `NewState`
            // arrives, because another view change may need them before then.
            if bug("truncates-before-transfer") {
                self.enter_view(view, self.log[..self.commit.min(self.log.len())].to_vec());
            }
            self.commit
        } else if needed > self.log.len() {
            self.log.len()
        } else {
            return true;
        };
        self.send(self.primary_of(view), Message::GetState { view, after, replica: self.me });
        false
    }

    fn on_get_state(&mut self, view: u64, after: usize, replica: usize) {
        if self.status == Status::Normal
            && view == self.view
            && let Some(entries) = self.log.get(after..)
        {
            self.send(replica, Message::NewState { view, after, commit: self.commit, entries: entries.to_vec() });
        }
    }

    fn on_new_state(&mut self, view: u64, after: usize, commit: usize, entries: Vec<Request>) {
        if after > self.log.len() {
            return;
        }
        if self.has_yet_to_enter(view) && after <= self.commit {
            // Only committed entries are sure to be the same in the new view.
            let mut log = [&self.log[..after], &entries].concat();
            if bug("transfer-keeps-old-suffix") {
                log = self.log.iter().chain(log.iter().skip(self.log.len())).cloned().collect();
            }
            let old_last_normal = self.last_normal;
            self.enter_view(view, log);
            if bug("transfer-keeps-last-normal") {
                self.last_normal = old_last_normal;
            }
        } else if view == self.view && self.status == Status::Normal {
            // Within a view, the log only grows, and some of the entries may have arrived in the meantime.
            let known = self.log.len() - after;
            entries.into_iter().skip(known).for_each(|request| self.append(request));
        } else {
            return;
        }
        observe!(CaughtUp { view, op: self.log.len() });
        self.acknowledge(commit);
    }

    // ---- Helpers ----------------------------------------------------------------------------------------------------

    fn f(&self) -> usize {
        self.configuration.len() / 2
    }

    fn primary_of(&self, view: u64) -> usize {
        view as usize % self.configuration.len()
    }

    fn is_primary(&self) -> bool {
        self.primary_of(self.view) == self.me
    }

    fn has_yet_to_enter(&self, view: u64) -> bool {
        view > self.view || (view == self.view && self.status == Status::ViewChange)
    }

    fn state(&self) -> State {
        State { log: self.log.clone(), commit: self.commit }
    }

    fn reset_deadline(&mut self) {
        self.deadline = time::now() + rand::duration(TIMEOUT, TIMEOUT * 3 / 2);
    }

    fn send(&mut self, replica: usize, message: Message) {
        self.outbox.push((self.configuration[replica], message));
    }

    fn broadcast(&mut self, message: Message) {
        let me = self.me;
        for replica in (0..self.configuration.len()).filter(|&replica| replica != me) {
            self.send(replica, message.clone());
        }
    }

    fn reply(&mut self, client: usize, number: u64, result: KvRet) {
        self.outbox.push((node::of_role("client")[client], Message::Reply { view: self.view, number, result }));
    }
}
