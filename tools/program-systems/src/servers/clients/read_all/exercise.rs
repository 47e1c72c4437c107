//! Performs one kind of operation after the heal, with whatever must precede it, and reads its effect back.
//!
//! The functions here only produce evidence. All operations are recorded, and the checkers judge them after the run,
//! which is why some results are ignored. An error means that the caller should try again.
//!
//! The first write of each kind through each server is examined more closely than the rest: it is read back from all
//! servers or, for a lock or a queue, a *rival* client competes for it at another server.

use check::jepsen::{Model, Value};
use check::recording::{Function, Request};
use seedbed::{OpError, time};

use super::{Access, Examination, compare_replicas, extend_quiet_on_success};
use crate::servers::base::template::CLIENT;
use crate::servers::base::{Backoff, PAUSE, record};
use crate::servers::clients::drivers::{Step, Unsuccessful};
use crate::servers::clients::invoker::Invoker;
use crate::servers::clients::locks::Leftovers;
use crate::servers::config::operations::Kind;
use crate::servers::server;
use crate::servers::wire::Problem;

impl<'a> Examination<'a> {
    pub(super) async fn exercise_until_success(&mut self, function: Function, key: &str) {
        let backoff = Backoff::begin();
        while extend_quiet_on_success(self.exercise(function, key)).await.is_err() {
            backoff.wait().await;
        }
    }

    /// Makes one attempt to show that an operation works on a key.
    pub(super) async fn exercise(&mut self, function: Function, key: &str) -> Result<(), Unsuccessful> {
        if self.client.model == Model::Lock {
            return self.acquire(function, key).await;
        }
        match function {
            Function::Read | Function::Dequeue => self.client.read(key).await.map(drop),
            Function::Enqueue | Function::Ack => self.enqueue(key).await,
            _ => self.write_and_read_back(function, key).await,
        }
    }

    async fn write_and_read_back(&mut self, function: Function, key: &str) -> Result<(), Unsuccessful> {
        let client = &mut self.client;
        match function {
            Function::Cas => self.cas(key).await?,
            Function::Delete => {
                // A deletion has a visible effect only if the key has a value.
                client.write(client.writes()[0], key).await?;
                client.after_own_write(async |client| client.delete(key).await).await?;
            }
            Function::Append if client.model == Model::ListAppend => {
                // Prefer a transaction that the servers are known to accept.
                let worked = self.shortest_transaction(|steps| steps.contains(&(function, key)));
                let steps = worked.unwrap_or_else(|| vec![Access::new(function, key)]);
                self.transact(&steps).await?;
            }
            Function::Append => self.append_within_limit(key).await?,
            _ => _ = client.write(function, key).await?,
        }

        // At the level `eventual`, a read would not have to show the write yet.
        if !self.client.is_eventual() {
            self.read_back(function, key).await;
        }
        Ok(())
    }

    /// Appends to a key. If that could exceed the scenario's `size_limit`, the contents are replaced first.
    async fn append_within_limit(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let client = &mut self.client;
        if let Some(limit) = client.params.roles[CLIENT].size_limit {
            let contents = client.read(key).await?.value;
            let names = contents.items().unwrap_or_default().iter().filter_map(Value::name);
            let used: usize = names.map(|name| client.shared.padded(name).len()).sum();
            let longest = client.shared.values.borrow().longest();
            if used + longest > limit {
                client.write(Function::Write, key).await?;
            }
        }
        client.write(Function::Append, key).await.map(drop)
    }

    /// Notes the last operation, and returns whether it is the first of its kind through its server.
    fn mark_examined(&mut self, function: Function) -> bool {
        let server = self.client.driver.session.entry().map(|server| server.id);
        self.examined.insert((server, function))
    }

    /// Returns a second client, which uses the next server, if the last operation was the first of its kind through its
    /// server. A split brain shows only if two servers are asked about the same key.
    fn rival(&mut self, function: Function) -> Option<Invoker<'a>> {
        let own = self.client.driver.session.entry()?.id;
        let servers = server::surviving(self.client.params);
        let next = servers.iter().find(|server| server.id > own).or(servers.first())?;
        let is_first = self.mark_examined(function);
        if !is_first {
            return None;
        }

        let mut rival = Invoker::new(self.client.params);
        rival.driver.session.choose(next);
        Some(rival)
    }

    /// Reads a key until that succeeds. The first write of its kind through a server is read from all servers, and the
    /// later ones from each server in turn.
    async fn read_back(&mut self, function: Function, key: &str) {
        let is_first = self.mark_examined(function);
        let mut is_read = false;
        for _ in 0..self.readers.len() {
            // The rotation persists, so the next call begins with the next server.
            self.readers.rotate_left(1);
            let (server, reader) = &mut self.readers[0];
            reader.driver.session.return_to(server);
            is_read |= reader.read(key).await.is_ok();
            if is_read && !is_first {
                break;
            }
        }
        if is_read {
            return;
        }

        // No reader has answered, or there is none, so any server will do.
        let backoff = Backoff::begin();
        while self.client.read(key).await.is_err() {
            backoff.wait().await;
        }
    }

    /// The steps of the shortest transaction of some form that has succeeded before the heal.
    pub(super) fn shortest_transaction(&self, is_wanted: impl Fn(&[(Function, &str)]) -> bool) -> Option<Vec<Access>> {
        record::with(|recording| {
            let earlier = recording.requests.iter().take_while(|request| request.invoked < self.recovery.began);
            let worked = earlier.filter(|request| request.success().is_some()).map(Request::accesses);
            let shortest = worked.filter(|steps| is_wanted(steps)).min_by_key(Vec::len)?;
            Some(shortest.into_iter().map(|(function, key)| Access::new(function, key)).collect())
        })
    }

    /// Runs a transaction with these steps, and new values.
    pub(super) async fn transact(&mut self, accesses: &[Access]) -> Result<(), Unsuccessful> {
        let mut steps = Vec::new();
        for access in accesses {
            let key = access.key.clone();
            let step = match access.function {
                Function::Append => Step::Append { key, name: self.client.new_value() },
                _ => Step::Read { key },
            };
            steps.push(step);
        }
        self.client.transaction(&steps).await.map(drop)
    }

    /// Reads a key, empties a queue, or asks for a lock. It is enough that the servers answer.
    pub(super) async fn read_to_the_end(&mut self, key: &str) -> Result<(), Unsuccessful> {
        match self.client.model {
            Model::Lock => match self.client.take_and_release(key).await {
                Err(unsuccessful) if is_refusal(&unsuccessful) => Ok(()),
                Err(unsuccessful) if may_have_waited(&unsuccessful) => {
                    // A former owner may still hold the lock. Free it, so that the next attempt gets an answer.
                    self.client.release_leftovers(key).await;
                    Err(unsuccessful)
                }
                result => result,
            },
            Model::Queue => self.drain(key).await,
            _ => self.client.read(key).await.map(drop),
        }
    }

    /// Dequeues until the queue is empty.
    async fn drain(&mut self, key: &str) -> Result<(), Unsuccessful> {
        while self.client.read(key).await?.value != Value::Nil {}
        if self.client.is_eventual() {
            self.client.note_drained(key);
        }
        Ok(())
    }

    /// Acquires and releases a lock. If it is refused, this releases it for its former owners, for the next attempt.
    async fn acquire(&mut self, function: Function, key: &str) -> Result<(), Unsuccessful> {
        let Err(unsuccessful) = self.hold_against_rival(function, key).await else { return Ok(()) };
        if !is_refusal(&unsuccessful) && !may_have_waited(&unsuccessful) {
            return Err(unsuccessful);
        }

        // If a former owner has lost the token that its release needs, the lock rightly stays held, and retrying is
        // futile. That excuse needs a reply that matches the acquire's `fail`, since silence could also be an outage.
        let leftovers = self.client.release_leftovers(key).await;
        if matches!(leftovers, Leftovers::Unreleasable) && matches!(unsuccessful.problem, Problem::Failed(_)) {
            self.recovery.stuck_locks.insert(key.to_owned());
            return Ok(());
        }
        Err(unsuccessful)
    }

    /// Acquires a lock, lets a rival ask for it too, and releases it. The checker notices if both have got it.
    async fn hold_against_rival(&mut self, function: Function, key: &str) -> Result<(), Unsuccessful> {
        let (hold, acquired) = self.client.acquire(key).await;
        let Some(hold) = hold else { return acquired };
        if acquired.is_ok()
            && let Some(mut rival) = self.rival(Function::Acquire)
        {
            _ = rival.take_and_release(key).await;
            // The replicas are compared now, since they agree trivially without any lock. A lease might end meanwhile.
            if self.client.params.roles[CLIENT].leases.is_never() {
                compare_replicas(self.client.params).await;
            }
        }
        // A redirect of the acquire has moved the link away from the server that owes the release.
        if function == Function::Release
            && let Some(server) = self.client.driver.session.entry()
        {
            self.client.driver.session.return_to(server);
        }
        let released = self.client.release(hold).await;
        acquired.and(released)
    }

    /// Enqueues an element, dequeues until it appears, and then empties the queue.
    async fn enqueue(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let mut value = self.client.write(Function::Enqueue, key).await?;
        if let Some(mut rival) = self.rival(Function::Enqueue) {
            // Only a second element shows the order.
            value = self.client.write(Function::Enqueue, key).await.unwrap_or(value);
            // The replicas are compared now, since empty queues agree trivially.
            compare_replicas(self.client.params).await;
            let rival_may_have_it = match rival.read(key).await {
                Ok(found) => found.value == value,
                Err(unsuccessful) => unsuccessful.outcome == OpError::Unknown,
            };
            if rival_may_have_it {
                return self.drain(key).await;
            }
        }

        // An element may take time to appear, and one that remains after the last drain would count as lost.
        let result = loop {
            match self.client.read(key).await {
                Ok(found) if found.value == value => break Ok(()),
                // That dequeue may have taken the element.
                Err(unsuccessful) if unsuccessful.outcome == OpError::Unknown => break Err(unsuccessful),
                _ => time::sleep(PAUSE).await,
            }
        };
        while self.drain(key).await.is_err() {
            time::sleep(PAUSE).await;
        }
        result
    }

    /// Replaces the value of a key with a compare-and-set. A second one with the same old value must have no effect.
    async fn cas(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let old = match self.client.read(key).await?.value {
            Value::Nil => self.client.write(Function::Write, key).await?,
            recovered => recovered,
        };
        self.client.after_own_write(async |client| client.cas(key, &old).await).await?;
        _ = self.client.cas(key, &old).await;
        Ok(())
    }
}

/// Whether a server has answered an acquire, and has not granted the lock.
fn is_refusal(unsuccessful: &Unsuccessful) -> bool {
    unsuccessful.kind == Kind::Acquire && unsuccessful.outcome == OpError::Failed && unsuccessful.problem.is_an_answer()
}

/// Whether an acquire has had no reply, as happens if the servers let it wait for the lock.
fn may_have_waited(unsuccessful: &Unsuccessful) -> bool {
    unsuccessful.kind == Kind::Acquire && matches!(unsuccessful.problem, Problem::NoReply(_))
}
