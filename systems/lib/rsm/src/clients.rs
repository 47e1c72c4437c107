//! A pool of clients of one group, for concurrent requests.

use std::cell::RefCell;

use kit::retry::Route;
use seedbed::time::Instant;
use seedbed::{GroupId, OpError};

use crate::{Client, StateMachine, Timeouts};

/// Clients of one group of replicas. A request takes an idle one, or a new one if there is none. The clients share
/// what they know of the servers, so that they do not run into a dead one in turn.
pub struct Clients<S: StateMachine> {
    group: GroupId,
    timeouts: Timeouts,
    idle: RefCell<Vec<Client<S>>>,
    /// The route of the request that ended last.
    route: RefCell<Option<Route>>,
}

impl<S: StateMachine> Clients<S> {
    /// Clients of the replicas of that group.
    pub fn new(group: GroupId, timeouts: Timeouts) -> Self {
        Clients { group, timeouts, idle: RefCell::default(), route: RefCell::default() }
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
        if let Some(route) = &*self.route.borrow() {
            client.route.learn_from(route);
        }
        let result = request(&mut client).await;
        self.route.borrow_mut().get_or_insert_with(|| client.route.clone()).learn_from(&client.route);
        self.idle.borrow_mut().push(client);
        result
    }
}
