//! A pool of clients of one group, for concurrent requests.

use std::cell::RefCell;

use seedbed::time::Instant;
use seedbed::{GroupId, OpError};

use crate::{Client, StateMachine, Timeouts};

/// Clients of one group of replicas. A request takes an idle one, or a new one if there is none.
pub struct Clients<S: StateMachine> {
    group: GroupId,
    timeouts: Timeouts,
    idle: RefCell<Vec<Client<S>>>,
}

impl<S: StateMachine> Clients<S> {
    /// Clients of the replicas of that group.
    pub fn new(group: GroupId, timeouts: Timeouts) -> Self {
        Clients { group, timeouts, idle: RefCell::default() }
    }

    /// As [`Client::execute`].
    ///
    /// # Errors
    ///
    /// Those of [`Client::execute`].
    pub async fn execute(&self, command: S::Command, deadline: Instant) -> Result<S::Reply, OpError> {
        self.with(async |client| client.execute(command, deadline).await).await
    }

    /// As [`Client::command`].
    ///
    /// # Errors
    ///
    /// Those of [`Client::command`].
    pub async fn command(&self, command: S::Command, deadline: Instant) -> Result<S::Reply, OpError> {
        self.with(async |client| client.command(command, deadline).await).await
    }

    /// As [`Client::query`].
    ///
    /// # Errors
    ///
    /// Those of [`Client::query`].
    pub async fn query(&self, query: S::Query, deadline: Instant) -> Result<S::Answer, OpError> {
        self.with(async |client| client.query(query, deadline).await).await
    }

    async fn with<T>(&self, request: impl AsyncFnOnce(&mut Client<S>) -> T) -> T {
        let idle = self.idle.borrow_mut().pop();
        let mut client = idle.unwrap_or_else(|| Client::new(self.group, self.timeouts));
        let result = request(&mut client).await;
        self.idle.borrow_mut().push(client);
        result
    }
}
