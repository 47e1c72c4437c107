//! The cache of a client.

use std::cell::{OnceCell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::{Backoff, Pause, never};
use kit::session::Requests;
use seedbed::collections::Map;
use seedbed::rpc::{Incoming, Server};
use seedbed::sync::Notify;
use seedbed::time::Instant;
use seedbed::{NodeId, OpError, always, buggify, node, observe, planted, rand, reachable, rpc, sometimes, task, time};

use super::events::{Lapsed, Read, Step, Wrote};
use super::messages::{Answer, CACHE_PORT, DIRECTORY_PORT, Directory, Grant, GrantId, Recall, Reply, Request};
use super::table::{Action, Input, State};
use super::{DIRECTORY, table};
use crate::events::Holds;
use crate::{LineId, Params};

/// A copy of a line.
struct Copy {
    state: State,
    value: u64,
    /// The number of the last grant; the default before the first one.
    epoch: GrantId,
    /// The end of the lease.
    until: Instant,
    /// The last recall from each boot of the directory: the number up to which grants are recalled, and the answer.
    recalled: Map<u64, (u64, Answer)>,
    requests: Requests,
}

impl Copy {
    fn new() -> Copy {
        let now = time::now();
        let requests = Requests::begin();
        Copy { state: State::Invalid, value: 0, epoch: GrantId::default(), until: now, recalled: Map::new(), requests }
    }

    fn is_recalled(&self, grant: GrantId) -> bool {
        self.recalled.get(&grant.boot).is_some_and(|(number, _)| *number >= grant.number)
    }

    fn is_held(&self) -> bool {
        matches!(self.state, State::Shared | State::Exclusive | State::Modified)
    }
}

/// See the module.
pub struct Cache {
    params: Rc<Params>,
    directory: NodeId,
    backoff: Backoff,
    copies: RefCell<Map<LineId, Copy>>,
    /// Some copy has another state.
    changed: Notify,
}

seedbed::node_local! {
    static CACHE: OnceCell<Rc<Cache>> = OnceCell::new();
}

impl Cache {
    /// The cache of the running client. It begins empty after each start of the node.
    pub fn here(params: &Rc<Params>) -> Rc<Cache> {
        CACHE.with(|here| {
            let start = || {
                let cache = Rc::new(Cache {
                    params: params.clone(),
                    directory: node::of_role(DIRECTORY)[0],
                    backoff: Backoff::new(params.cache_attempt(), 8),
                    copies: RefCell::default(),
                    changed: Notify::new(),
                });
                task::spawn(cache.clone().answer());
                task::spawn(cache.clone().renew());
                cache
            };
            here.get_or_init(start).clone()
        })
    }

    /// Reads a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`.
    pub async fn read(self: &Rc<Self>, line: LineId, within: Duration) -> Result<u64, OpError> {
        let value = self.access(line, Input::Read, within, |copy| copy.value).await?;
        observe!(Read { line, value });
        Ok(value)
    }

    /// Writes a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`: nothing was written.
    pub async fn write(self: &Rc<Self>, line: LineId, value: u64, within: Duration) -> Result<(), OpError> {
        self.access(line, Input::Write, within, |copy| copy.value = value).await?;
        observe!(Wrote { line, value });
        Ok(())
    }

    async fn access<T>(
        self: &Rc<Self>,
        line: LineId,
        input: Input,
        within: Duration,
        mut hit: impl FnMut(&mut Copy) -> T,
    ) -> Result<T, OpError> {
        let deadline = time::now() + within;
        while time::now() < deadline {
            self.expire(line);
            let is_absent = self.copies.borrow().get(&line).is_none_or(|copy| copy.state == State::Invalid);
            if is_absent {
                self.evict_if_full();
            }
            match self.step(line, input) {
                Action::Hit => return Ok(hit(self.copies.borrow_mut().get_mut(&line).expect("it is there"))),
                Action::Ask => drop(task::spawn(self.clone().ask(line, input == Input::Write))),
                _ => {}
            }
            let _ = time::timeout_at(deadline, self.changed.notified()).await;
        }
        reachable!("cache: an operation times out waiting for the directory");
        Err(OpError::Failed)
    }

    /// Applies the table to a copy.
    fn step(&self, line: LineId, input: Input) -> Action {
        let mut copies = self.copies.borrow_mut();
        let copy = copies.entry(line).or_insert_with(Copy::new);
        let state = copy.state;
        observe!(Step { line, state, input });
        let Some((action, next)) = table::step(state, input) else {
            always!(false, "cache.step-is-possible", line, "line {line} has no step for {input:?} in state {state:?}");
            return Action::Ignore;
        };
        copy.state = next;
        if copy.state != state {
            if !copy.is_held() && copy.state != State::Upgrades {
                observe!(Holds { line, left_ns: 0 });
            }
            self.changed.notify_waiters();
            let held = copies.values().filter(|copy| copy.is_held()).count();
            always!(
                held <= self.params.capacity,
                "cache.capacity-is-kept",
                line,
                "holds {held} lines after a step of line {line}, and has room for {}",
                self.params.capacity
            );
        }
        action
    }

    /// Ends a lease that is over.
    fn expire(self: &Rc<Self>, line: LineId) {
        let is_over = |copy: &Copy| {
            let has_lease = copy.is_held() || copy.state == State::Upgrades;
            has_lease && copy.until <= time::now()
        };
        let mut expires = self.copies.borrow().get(&line).is_some_and(is_over);
        if expires && planted!("cache.lease-ignored") {
            expires = false;
        }
        if expires {
            reachable!("cache: the lease of a copy expires");
            if self.copies.borrow()[&line].state == State::Modified {
                reachable!("cache: the lease of a dirty copy expires");
                observe!(Lapsed { line });
            }
            self.drop_copy(line, Input::Expire);
        }
    }

    /// Makes room for one more line.
    fn evict_if_full(self: &Rc<Self>) {
        let held: Vec<LineId> =
            self.copies.borrow().iter().filter(|(_, copy)| copy.is_held()).map(|(line, _)| *line).collect();
        if held.len() < self.params.capacity {
            return;
        }
        let evicted = held[rand::below(held.len() as u64) as usize];
        self.expire(evicted);
        let is_held = self.copies.borrow().get(&evicted).is_some_and(Copy::is_held);
        if is_held {
            self.drop_copy(evicted, Input::Evict);
        }
    }

    /// Drops a copy. A dirty one is written back to the directory.
    fn drop_copy(self: &Rc<Self>, line: LineId, why: Input) {
        if self.step(line, why) == Action::WriteBack {
            task::spawn(self.clone().write_back(line));
        }
    }

    /// Asks the directory until it has granted a line.
    async fn ask(self: Rc<Self>, line: LineId, writes: bool) {
        loop {
            let sent = time::now();
            let request = {
                let mut copies = self.copies.borrow_mut();
                let id = copies.get_mut(&line).expect("it is there").requests.next_id();
                Request::Get { line, id, writes }
            };
            if let Some(Reply::Granted(grant)) = self.call(&request).await
                && self.take(line, grant, sent)
            {
                return;
            }
        }
    }

    /// Repeats a request until the directory replies.
    async fn call(&self, request: &Request) -> Option<Reply> {
        let reply = self.backoff.retry(never(), Pause::Fixed(Duration::ZERO), async |attempt| {
            let reply = attempt.call::<Directory>(self.directory.port(DIRECTORY_PORT), request).await;
            reply.map_or(ControlFlow::Continue(()), |reply| ControlFlow::Break(Ok::<_, ()>(reply)))
        });
        reply.await?.ok()
    }

    /// Installs a grant that was requested at `sent`. False if it is recalled or expired by now.
    fn take(self: &Rc<Self>, line: LineId, grant: Grant, sent: Instant) -> bool {
        let mut from = sent;
        if planted!("cache.lease-from-reply") {
            from = time::now();
        }
        let until = from + self.params.client_lease();
        self.expire(line);
        let mut is_recalled = self.copies.borrow()[&line].is_recalled(grant.epoch);
        if is_recalled && planted!("cache.recalled-grant-taken") {
            is_recalled = false;
        }
        sometimes!(is_recalled, "cache: a recall overtakes its grant");
        sometimes!(until <= time::now(), "cache: a grant arrives after its lease");
        if is_recalled || until <= time::now() {
            return false;
        }
        // Other grants may have filled the cache since the request.
        if !planted!("cache.room-made-only-at-request") {
            self.evict_if_full();
        }
        self.step(line, grant.kind);
        let mut copies = self.copies.borrow_mut();
        let copy = copies.get_mut(&line).expect("it is there");
        copy.value = grant.value;
        copy.epoch = grant.epoch;
        copy.until = until;
        observe!(Holds { line, left_ns: (until - time::now()).as_nanos() as u64 });
        true
    }

    /// Writes a dirty value back.
    async fn write_back(self: Rc<Self>, line: LineId) {
        let request = {
            let copies = self.copies.borrow();
            Request::Put { line, epoch: copies[&line].epoch, value: copies[&line].value }
        };
        if !planted!("cache.dirty-line-dropped") {
            self.call(&request).await;
        }
        self.step(line, Input::Done);
    }

    /// Answers the recalls of the directory.
    async fn answer(self: Rc<Self>) {
        let mut server = Server::<super::messages::Cache>::bind(CACHE_PORT).expect("the port is free");
        loop {
            let Incoming { request, responder, .. } = server.recv().await;
            let answer = self.recall(request);
            if !buggify!("cache.answer-dropped") {
                responder.send(&answer);
            }
        }
    }

    fn recall(self: &Rc<Self>, Recall { line, epoch, owned, may_share }: Recall) -> Answer {
        self.expire(line);
        let input = {
            let mut copies = self.copies.borrow_mut();
            let copy = copies.entry(line).or_insert_with(Copy::new);
            let (recalled, answer) = copy.recalled.get(&epoch.boot).copied().unwrap_or((0, Answer::Clean));
            let mut is_repeated = epoch.number == recalled;
            if is_repeated && planted!("cache.duplicate-recall-not-detected") {
                is_repeated = false;
            }
            if is_repeated {
                reachable!("cache: a repeated recall gets the first answer");
                return answer;
            }
            if epoch.number < recalled {
                return Answer::Clean;
            }
            if epoch.boot != copy.epoch.boot {
                // Either the recall is late, or the directory has restarted and has waited for this copy to expire.
                let answer = if copy.epoch == GrantId::default() { Answer::Unknown } else { Answer::Clean };
                copy.recalled.insert(epoch.boot, (epoch.number, answer));
                return answer;
            }
            if epoch.number < copy.epoch.number {
                return Answer::Clean;
            }
            // After a crash the directory may repeat a grant for which nobody waits. Then there is nothing to
            // downgrade.
            match copy.state {
                State::Shared | State::GaveBack => Input::Invalidate,
                _ if may_share => Input::Downgrade,
                _ => Input::Invalidate,
            }
        };
        let action = self.step(line, input);
        let mut copies = self.copies.borrow_mut();
        let copy = copies.get_mut(&line).expect("it is there");
        let answer = match action {
            Action::AckWithData if owned == Some(copy.epoch) => Answer::Changed(copy.value),
            _ => Answer::Clean,
        };
        copy.recalled.insert(epoch.boot, (epoch.number, answer));
        answer
    }

    /// Renews the leases of exclusive and modified lines, whose writes would be lost otherwise.
    async fn renew(self: Rc<Self>) {
        loop {
            time::sleep(self.params.client_lease() / 4).await;
            let own = |(line, copy): (&LineId, &Copy)| {
                let is_own = matches!(copy.state, State::Exclusive | State::Modified);
                (is_own && copy.until < time::now() + self.params.client_lease() / 2).then_some((*line, copy.epoch))
            };
            let own: Vec<(LineId, GrantId)> = self.copies.borrow().iter().filter_map(own).collect();
            // Concurrently: the renewal of a recalled line gets no answer, and must not delay the others.
            for (line, epoch) in own {
                task::spawn(self.clone().renew_line(line, epoch));
            }
        }
    }

    async fn renew_line(self: Rc<Self>, line: LineId, epoch: GrantId) {
        let sent = time::now();
        // Sent once: the renewal of a recalled line gets no reply.
        let directory = self.directory.port(DIRECTORY_PORT);
        let request = Request::Renew { line, epoch };
        let is_renewed = rpc::call::<Directory>(directory, &request, self.backoff.timeout()).await.is_ok();
        sometimes!(!is_renewed, "cache: the renewal of a copy times out");
        self.expire(line);
        let mut copies = self.copies.borrow_mut();
        let copy = copies.get_mut(&line).filter(|copy| copy.is_held() && copy.epoch == epoch);
        if let Some(copy) = copy.filter(|_| is_renewed) {
            copy.until = copy.until.max(sent + self.params.client_lease());
            observe!(Holds { line, left_ns: (copy.until - time::now()).as_nanos() as u64 });
        }
    }
}
