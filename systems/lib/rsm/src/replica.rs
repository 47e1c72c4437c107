//! A replica: it applies committed entries, completes waiting requests, answers queries, and makes snapshots.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use raft::driver::{Applies, Apply, Raft, StartError};
use raft::leader::ProposeError;
use raft::notes::{Settled, SnapshotState};
use raft::waiting::{Decided, Waiting};
use raft::{Id, Index, Term, events};
use seedbed::event::note_of;
use seedbed::sync::{Notify, oneshot};
use seedbed::task::{self, JoinHandle};
use seedbed::time::Instant;
use seedbed::{always, buggify, codec, observe, planted, reachable, sometimes, time};
use storage::StorageError;
use storage::snapshot::Snapshot;

use crate::events::{CommandDeferred, QueryWaiting};
use crate::monitor::SnapshotMonitor;
use crate::notes::{After, Loaded, OutcomeKind, Proposed, RequestKind, Step};
use crate::session::{Limits, Outcome, Request, Sessions, Stamped};
use crate::{Leadership, Options, Reads, StateMachine, notes, watchdog};

/// The greatest length of an entry in bytes.
const MAX_ENTRY_BYTES: usize = 1 << 20;

/// The greatest length of an encoded command of a session. Its entry also has a time, a tag and two numbers.
pub const MAX_COMMAND_BYTES: usize = MAX_ENTRY_BYTES - 28;

/// The longest time that a request waits for its entry, or a query for the log. The client has then tried another
/// server.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before a leader proposes a command again that was not executed.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// Why a request has no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// This server is not the leader, or accepts no requests at present. The request is not executed.
    #[error("not the leader")]
    NotLeader {
        /// The leader, as far as the server knows.
        leader: Option<Id>,
    },
    /// The request is not executed, and no server would accept it.
    #[error("the request is larger than {MAX_ENTRY_BYTES} bytes")]
    TooLarge,
    /// An entry of another leader replaced the entry of the request. The request is not executed.
    #[error("entry overwritten by another leader")]
    Overwritten,
    /// The request may have been executed, or may be executed later, or never.
    #[error("outcome unknown")]
    Unknown,
}

type Answer<S> = oneshot::Sender<Result<Outcome<S>, SubmitError>>;

/// A running replica. Clones are the same replica.
pub struct Replica<S: StateMachine>(Rc<Inner<S>>);

impl<S: StateMachine> Clone for Replica<S> {
    fn clone(&self) -> Self {
        Replica(self.0.clone())
    }
}

struct Inner<S: StateMachine> {
    raft: Raft,
    reads: Reads,
    snapshot_bytes: usize,
    expansion_percent: usize,
    /// The state before the first entry.
    initial: S,
    limits: Limits,
    state: RefCell<Sessions<S>>,
    /// The last applied entry, and its term.
    applied: Cell<Index>,
    applied_term: Cell<Term>,
    /// Whether a snapshot is being read, so that `state` is incomplete.
    loading: Cell<bool>,
    /// The last entry of the newest snapshot, including one that is being written.
    compacting: Cell<Index>,
    monitor: SnapshotMonitor,
    waiting: RefCell<Waiting<Answer<S>>>,
    progress: Notify,
    applies: RefCell<Option<JoinHandle<()>>>,
    /// A term that this replica led, a moment of its own clock in that term, and the log time at that moment.
    clock: Cell<(Term, Instant, u64)>,
}

impl<S: StateMachine> Replica<S> {
    /// Starts a replica from its disk. `initial` is the state before the first command, the same at all replicas.
    ///
    /// # Errors
    ///
    /// As [`Raft::start`].
    pub async fn start(mut options: Options, initial: S) -> Result<Self, StartError> {
        options.raft.config.forward = false;
        options.raft.config.lease_reads = options.reads == Reads::Lease;
        let monitor = SnapshotMonitor::new(&options);
        let (raft, applies) = Raft::start(options.raft).await?;
        let replica = Replica(Rc::new(Inner {
            raft,
            reads: options.reads,
            snapshot_bytes: options.snapshot_bytes,
            expansion_percent: options.expansion_percent,
            state: RefCell::new(Sessions::new(initial.clone(), options.limits)),
            initial,
            limits: options.limits,
            applied: Cell::new(0),
            applied_term: Cell::new(0),
            loading: Cell::new(false),
            compacting: Cell::new(0),
            monitor,
            waiting: RefCell::default(),
            progress: Notify::new(),
            applies: RefCell::default(),
            clock: Cell::new((0, time::now(), 0)),
        }));
        let task = task::spawn(replica.clone().apply_all(applies));
        *replica.0.applies.borrow_mut() = Some(task);
        Ok(replica)
    }

    /// The Raft server of the replica.
    pub fn raft(&self) -> &Raft {
        &self.0.raft
    }

    /// The last applied entry.
    pub fn applied(&self) -> Index {
        self.0.applied.get()
    }

    /// The term of the last applied entry.
    pub fn applied_term(&self) -> Term {
        self.0.applied_term.get()
    }

    /// How queries are answered.
    pub fn reads(&self) -> Reads {
        self.0.reads
    }

    /// The limits of sessions.
    pub fn limits(&self) -> Limits {
        self.0.limits
    }

    /// Watches whether this replica leads.
    pub fn leadership(&self) -> Leadership<S> {
        Leadership::new(self.clone())
    }

    /// Waits until an entry of `term` is applied.
    pub(super) async fn has_applied_term(self, term: Term) {
        while self.0.applied_term.get() < term {
            self.0.progress.notified().await;
        }
    }

    /// Reads the present state of this replica, which may be stale. While a snapshot is being loaded, it is the initial
    /// state.
    pub fn peek<R>(&self, f: impl FnOnce(&Sessions<S>) -> R) -> R {
        f(&self.0.state.borrow())
    }

    /// Stops the replica, and frees its port and its disk. The outcome of waiting requests is unknown.
    pub fn close(&self) {
        if let Some(task) = self.0.applies.borrow_mut().take() {
            task.abort();
        }
        self.0.raft.close();
        self.0.waiting.borrow_mut().clear();
        self.0.progress.notify_waiters();
    }

    /// Proposes a request as an entry of the log, and waits until the entry is applied or overwritten. Gives up after
    /// ten seconds without a quorum.
    ///
    /// A query is answered at its place in the log, whatever [`Reads`] is.
    ///
    /// # Errors
    ///
    /// See [`SubmitError`].
    pub async fn submit(&self, request: Request<S>) -> Result<Outcome<S>, SubmitError> {
        if self.0.raft.stopped().is_some() {
            return Err(SubmitError::NotLeader { leader: None });
        }
        if !self.0.raft.status().1 {
            return Err(SubmitError::NotLeader { leader: self.0.raft.leader() });
        }
        if buggify!("rsm.needless-refusal") {
            return Err(SubmitError::NotLeader { leader: None });
        }
        if let Request::Command(command) = &request
            && let Some(reply) = self.peek(|state| state.state().refuses(command))
        {
            return Ok(Outcome::Executed(reply));
        }
        // The outcome if no other entry came first. The id of a session is known only after its entry is in the log.
        let speculated = (planted!("rsm.reply-before-commit") && !matches!(request, Request::Open)).then(|| {
            self.peek(Sessions::clone).apply(self.applied() + 1, Stamped { at: 0, request: request.clone() }, &[])
        });
        let entry = Stamped { at: self.log_time(), request };
        let group = self.0.raft.group();
        note_of(
            group,
            Proposed {
                term: self.0.raft.status().0,
                stamp: Duration::from_nanos(entry.at),
                applied: self.peek(Sessions::now),
            },
        );
        let bytes =
            codec::encode(&entry).ok().filter(|bytes| bytes.len() <= MAX_ENTRY_BYTES).ok_or(SubmitError::TooLarge)?;
        let (index, term) = self.0.raft.propose(bytes.into()).map_err(|error| match error {
            ProposeError::NotLeader { leader } => SubmitError::NotLeader { leader },
            ProposeError::Transferring | ProposeError::Full => SubmitError::NotLeader { leader: None },
            ProposeError::Forwarded => SubmitError::Unknown,
        })?;
        if let Some(outcome) = speculated {
            return Ok(outcome);
        }
        let (answer, answered) = oneshot::channel();
        if let Some(before) = self.0.waiting.borrow_mut().insert(index, term, answer) {
            reachable!("rsm: a request takes the index of a waiting request");
            let _ = before.send(Err(SubmitError::Unknown));
        }
        let result = match time::timeout(REQUEST_TIMEOUT, answered).await {
            Ok(answer) => answer.unwrap_or(Err(SubmitError::Unknown)),
            Err(_) => {
                reachable!("rsm: a request times out before its entry is applied");
                self.0.waiting.borrow_mut().remove(index, term);
                Err(SubmitError::Unknown)
            }
        };
        if !matches!(result, Err(SubmitError::Unknown)) {
            note_of(group, Settled { index, term, is_applied: result.is_ok() });
        }
        result
    }

    /// Executes a command without a session, at least once: for a task on the leader. `None` if this replica does not
    /// lead any more, or the command is too large; then it may have been executed.
    pub async fn execute(&self, command: S::Command) -> Option<S::Reply> {
        let mut is_deferred = false;
        while self.0.raft.leads().is_some() {
            match self.submit(Request::Command(command.clone())).await {
                Ok(Outcome::Executed(reply)) => return Some(reply),
                Err(SubmitError::TooLarge) => return None,
                Err(SubmitError::NotLeader { .. }) if planted!("rsm.leader-gives-up-when-busy") => return None,
                _ => {}
            }
            if !std::mem::replace(&mut is_deferred, true) {
                observe!(group: self.0.raft.group(), CommandDeferred { term: self.0.raft.status().0 });
            }
            time::sleep(RETRY_PAUSE).await;
        }
        None
    }

    /// The log time for the next entry: the time at the leader's first proposal in its term, plus the time on its own
    /// clock since then.
    fn log_time(&self) -> u64 {
        let inner = &*self.0;
        let term = inner.raft.status().0;
        let now = time::now();
        let applied = inner.state.borrow().now().as_nanos() as u64;
        if planted!("rsm.log-time-is-uptime") {
            // The log then has readings of a clock that starts again at each boot.
            return now.as_nanos();
        }
        let (of, since, at) = inner.clock.get();
        let counted = at + now.duration_since(since).as_nanos() as u64;
        if of == term && counted >= applied {
            return counted;
        }
        inner.clock.set((term, now, applied));
        applied
    }

    /// Answers a query from a state that includes everything that was executed before the call.
    ///
    /// # Errors
    ///
    /// There is no answer. A query has no effect, so it can be repeated, here or at another server.
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, SubmitError> {
        if planted!("rsm.any-replica-answers") || self.0.raft.status().1 && planted!("rsm.leader-skips-read-index") {
            return Ok(self.0.state.borrow().state().query(&query));
        }
        if self.0.reads == Reads::Log {
            return match self.submit(Request::Query(query)).await? {
                Outcome::Answered(answer) => Ok(answer),
                other => {
                    always!(false, "rsm.queries-are-answered", "{other:?} is no answer to a query");
                    Err(SubmitError::Unknown)
                }
            };
        }
        let index = self.0.raft.read_index().await;
        let index = index.map_err(|_| SubmitError::NotLeader { leader: self.0.raft.leader() })?;
        sometimes!(self.applied() < index, "rsm: a query waits until its read index is applied");
        sometimes!(self.0.loading.get() && self.applied() >= index, "rsm: a query waits until a snapshot is loaded");
        let behind = || self.0.loading.get() || self.applied() < index;
        if behind() {
            observe!(group: self.0.raft.group(), QueryWaiting { index });
        }
        while behind() {
            if planted!("rsm.answers-before-it-has-applied") {
                break;
            }
            if self.0.raft.stopped().is_some() {
                return Err(SubmitError::NotLeader { leader: None });
            }
            if time::timeout(REQUEST_TIMEOUT, self.0.progress.notified()).await.is_err() {
                reachable!("rsm: a query times out before its read index is applied");
                return Err(SubmitError::Unknown);
            }
        }
        always!(
            self.applied() >= index && !self.0.loading.get(),
            "rsm.reads-at-its-index",
            index,
            "answers a query before its state has reached the read index {index}: it has applied entry {}",
            self.applied()
        );
        Ok(self.0.state.borrow().state().query(&query))
    }

    async fn apply_all(self, mut applies: Applies) {
        let mut result = self.apply_until_it_fails(&mut applies).await;
        if planted!("rsm.disk-error-ends-applying") {
            result = Ok(());
        }
        if let Err(error) = result {
            self.0.raft.fail(error);
        }
        always!(
            self.0.raft.stopped().is_some(),
            "rsm.applies-while-raft-runs",
            index = self.applied(),
            "stops applying entries, although Raft still runs"
        );
    }

    async fn apply_until_it_fails(&self, applies: &mut Applies) -> Result<(), StorageError> {
        while let Some(apply) = applies.recv().await {
            let older = planted!("rsm.stale-snapshot-state").then(|| self.0.state.borrow().clone());
            self.apply(apply).await?;
            while let Ok(apply) = applies.try_recv() {
                self.apply(apply).await?;
            }
            self.0.progress.notify_waiters();
            self.0.monitor.applied(&self.0.raft, self.applied());
            if self.is_snapshot_due() {
                watchdog::watch(&self.0.raft, self.make_snapshot(older)).await?;
            }
        }
        Ok(())
    }

    async fn apply(&self, apply: Apply) -> Result<(), StorageError> {
        let inner = &*self.0;
        let mut command_of = None;
        let (index, term, outcome) = match apply {
            Apply::Snapshot { index, term, mut state } => {
                if inner.applied.get() > 0 && planted!("rsm.installed-state-ignored") {
                    state = None;
                }
                if let Some(mut snapshot) = state {
                    watchdog::watch(&inner.raft, self.load(&mut snapshot)).await?;
                }
                note_of(inner.raft.group(), self.peek(|state| Loaded::new(index, state)));
                if index > 0 {
                    self.note_state(index, true);
                }
                for answer in inner.waiting.borrow_mut().skipped(index) {
                    reachable!("rsm: an installed snapshot skips the entry of a waiting request");
                    let _ = answer.send(Err(SubmitError::Unknown));
                }
                (index, term, None)
            }
            Apply::Command { index, term, command } => {
                let entry: Stamped<S> = codec::decode(&command).expect("an entry is what was encoded");
                let of = entry.command_of();
                let outcome = self.apply_request(index, entry, &command);
                command_of = of.filter(|_| matches!(outcome, Outcome::Executed(_)));
                (index, term, Some(outcome))
            }
            Apply::Noop { index, term } => {
                if planted!("rsm.new-leader-forgets-replies") {
                    inner.state.borrow_mut().forget_replies();
                }
                (index, term, None)
            }
        };
        let before = inner.applied.replace(index);
        always!(
            index > before || index == 0,
            "rsm.applied-in-order",
            index,
            "applies entry {index} after entry {before}"
        );
        let (count, hash) = inner.state.borrow().digest();
        observe!(group: inner.raft.group(), events::State { index, count, hash });
        notes::executed(inner.raft.group(), index, command_of);
        inner.applied_term.set(term);
        self.complete(index, term, outcome);
        inner.waiting.borrow().check_decided(index);
        Ok(())
    }

    fn apply_request(&self, index: Index, entry: Stamped<S>, encoded: &[u8]) -> Outcome<S> {
        let stamp = Duration::from_nanos(entry.at);
        let asked = RequestKind::of(&entry.request);
        let mut state = self.0.state.borrow_mut();
        let outcome = state.apply(index, entry, encoded);
        let after = After {
            got: OutcomeKind::of(&outcome),
            now: state.now(),
            sessions: state.len(),
            executed: state.executed(),
        };
        note_of(self.0.raft.group(), Step { index, stamp, asked, limits: self.0.limits, after });
        outcome
    }

    /// Replaces the state by that of a snapshot. Only one of the two states is in memory at a time.
    async fn load(&self, snapshot: &mut Snapshot) -> Result<(), StorageError> {
        let inner = &*self.0;
        inner.loading.set(true);
        if !planted!("rsm.old-state-kept-while-loading") {
            inner.state.replace(Sessions::new(inner.initial.clone(), inner.limits));
        }
        let loaded = Sessions::load(snapshot).await?;
        inner.state.replace(loaded);
        inner.loading.set(false);
        Ok(())
    }

    fn note_state(&self, index: Index, is_loaded: bool) {
        note_of(self.0.raft.group(), SnapshotState { index, hash: self.peek(Sessions::fingerprint), is_loaded });
    }

    /// Completes the requests whose outcome an applied entry decides. An entry without a request has no outcome.
    fn complete(&self, index: Index, term: Term, outcome: Option<Outcome<S>>) {
        let is_same = |of: Term, term: Term| {
            if planted!("rsm.replies-by-index") {
                return true;
            }
            of == term
        };
        let Decided { applied, overwritten } = self.0.waiting.borrow_mut().applied(index, term, is_same);
        sometimes!(
            !overwritten.is_empty() || applied.is_some() && outcome.is_none(),
            "rsm: a request's entry is overwritten by another leader's"
        );
        if let Some(answer) = applied {
            let _ = answer.send(outcome.ok_or(SubmitError::Overwritten));
        }
        for answer in overwritten {
            let _ = answer.send(Err(SubmitError::Overwritten));
        }
    }

    fn is_snapshot_due(&self) -> bool {
        let inner = &*self.0;
        let (log, snapshot) = inner.raft.size();
        let in_progress = inner.compacting.get() > inner.raft.snapshot_index();
        if inner.compacting.get() < inner.raft.snapshot_index() && planted!("rsm.loaded-snapshot-is-under-way") {
            return false;
        }
        let due = inner.snapshot_bytes.max(snapshot * inner.expansion_percent / 100);
        inner.snapshot_bytes > 0
            && !in_progress
            && inner.applied.get() > inner.raft.snapshot_index()
            && (log > due || log > due / 4 && buggify!("rsm.early-snapshot"))
    }

    /// Writes the state into a snapshot. No entry is applied in the meantime; queries are answered.
    #[allow(clippy::await_holding_refcell_ref, reason = "only the caller changes the state, and it waits")]
    async fn make_snapshot(&self, older: Option<Sessions<S>>) -> Result<(), StorageError> {
        let inner = &*self.0;
        let Some(mut new) = inner.raft.begin_snapshot(inner.applied.get()).await? else { return Ok(()) };
        inner.compacting.set(inner.applied.get());
        self.note_state(inner.applied.get(), false);
        let without_replies = planted!("rsm.snapshot-without-replies").then(|| {
            let mut state = inner.state.borrow().clone();
            state.forget_replies();
            state
        });
        match older.or(without_replies) {
            Some(wrong) => wrong.save(&mut new.state).await?,
            None => inner.state.borrow().save(&mut new.state).await?,
        }
        inner.monitor.wrote(inner.applied.get());
        inner.raft.compact(new);
        Ok(())
    }
}
