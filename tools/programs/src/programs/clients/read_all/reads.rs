//! The reads of all keys, before and after the writes of the final workload.
//!
//! At a weak consistency level, an ordinary read may be stale. A read with [`Purpose::FinalRead`] follows a pause in
//! which the replicas can converge, and the checkers require it to show all writes.

use check::jepsen::Model;
use check::recording::service::Duty;
use check::recording::{Purpose, durability};
use seedbed::system::extend_quiet;
use seedbed::time;

use super::{Examination, SETTLE, extend_quiet_on_success, within_quiet};
use crate::programs::base::template::Node;
use crate::programs::base::{Backoff, PAUSE, record};
use crate::programs::clients::invoker::Invoker;
use crate::programs::clients::queues;
use crate::programs::server;

/// The number of keys that are read from every server, whether or not it has served them before.
const COMPARED_KEYS: usize = 50;

/// How many of these reads may fail on one server before its remaining keys are skipped.
const ATTEMPTS_PER_SERVER: usize = 5;

impl<'a> Examination<'a> {
    /// Reads each key from some server, and from each that has served it before.
    pub(super) async fn read_before_writes(&mut self, is_healed: bool) {
        let keys = self.client.shared.keys.borrow().all();
        if self.needs_final_reads() {
            self.client.purpose = Purpose::FinalRead;
        }
        self.read_each(&keys).await;
        if is_healed {
            self.await_duties(Duty::is_read).await;
            self.await_redeliveries().await;
        }

        let params = self.client.params;
        for server in self.read_from_each_server(&keys).await {
            self.readers.push((server, Invoker::new(params)));
        }
        self.client.purpose = Purpose::Test;
    }

    /// Reads the keys again, since a write may have damaged another key, or may not have reached all servers.
    pub(super) async fn read_after_writes(&mut self, keys: &[String]) {
        let began = record::now();
        if !self.needs_final_reads() {
            self.read_each(keys).await;
            self.read_from_each_server(keys).await;
        }
        self.await_redeliveries().await;

        // A weak isolation level allows stale reads, but not for ever.
        let is_stale = record::with(|recording| !durability::check(recording, |read| read.invoked > began).is_empty());
        if is_stale || self.needs_final_reads() {
            let settle = if is_stale { self.settle.max(SETTLE) } else { self.settle };
            extend_quiet(settle);
            time::sleep(settle).await;
            self.client.purpose = Purpose::FinalRead;
            self.read_each(keys).await;
            self.read_from_each_server(keys).await;
        }
    }

    /// Drains the queues until each message has been acknowledged, or the time is up. A broker withholds a message
    /// until it gives up on the consumer that has it.
    async fn await_redeliveries(&mut self) {
        let unacknowledged = || record::with(|recording| queues::unacknowledged(recording));
        let backoff = Backoff::begin();
        let drains = async {
            while !unacknowledged().is_empty() {
                backoff.wait().await;
                for key in unacknowledged() {
                    _ = self.read_to_the_end(&key).await;
                }
            }
        };
        if !unacknowledged().is_empty() {
            within_quiet(drains).await;
        }
    }

    /// Whether only the reads after a pause must show all writes. A queue has its drains instead.
    fn needs_final_reads(&self) -> bool {
        self.client.is_eventual() && self.client.model != Model::Queue
    }

    /// Reads each key from any server, until that succeeds.
    async fn read_each(&mut self, keys: &[String]) {
        for key in keys {
            let backoff = Backoff::begin();
            while extend_quiet_on_success(self.read_to_the_end(key)).await.is_err() {
                backoff.wait().await;
            }
        }
    }

    /// Reads a sample of the keys from each server, so that the checker of the history can compare the replicas.
    /// Returns the servers that have answered.
    async fn read_from_each_server(&mut self, keys: &[String]) -> Vec<&'a Node> {
        let params = self.client.params;
        let servers = server::surviving(params);
        // A read of a lock or of a queue changes it.
        if servers.len() < 2 || matches!(self.client.model, Model::Lock | Model::Queue) {
            return Vec::new();
        }

        let mut answering = Vec::new();
        for server in servers {
            let has_answered = self.read_sample(server, keys).await;
            if has_answered {
                answering.push(server);
            }
        }
        answering
    }

    /// Reads at most [`COMPARED_KEYS`] evenly spaced keys from one server. Returns whether it has answered for all.
    async fn read_sample(&mut self, server: &'a Node, keys: &[String]) -> bool {
        // A server that is behind must get the time to catch up, since it is the likeliest to differ. One that need not
        // serve at all is not worth the wait.
        let mut failures_left = if self.client.params.connect().leader_only { 1 } else { ATTEMPTS_PER_SERVER };
        self.client.driver.session.choose(server);
        for key in keys.iter().step_by(keys.len().div_ceil(COMPARED_KEYS)) {
            while extend_quiet_on_success(self.client.read(key)).await.is_err() {
                time::sleep(PAUSE).await;
                self.client.driver.session.choose(server);
                failures_left -= 1;
                if failures_left == 0 {
                    return false;
                }
            }
        }
        true
    }
}
