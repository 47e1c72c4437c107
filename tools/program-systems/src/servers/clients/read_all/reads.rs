//! The reads of all keys, before and after the writes of the final workload.
//!
//! Each read is recorded with a [`Purpose`], which tells the checkers how strictly to judge it:
//!
//! - [`Purpose::Test`] is an ordinary read. It may be as stale as the consistency level allows.
//! - [`Purpose::FinalRead`] follows a pause in which the replicas can converge. It must show all writes at any level.
//!
//! The client records its operations with the value of its field `purpose`. The functions here that set this field
//! restore `Test` before they return.

use std::time::Duration;

use check::jepsen::Model;
use check::recording::service::Duty;
use check::recording::{Purpose, durability};
use seedbed::system::extend_quiet;
use seedbed::time;

use super::{Examination, SETTLE, extend_quiet_on_success, within_quiet};
use crate::servers::base::template::Node;
use crate::servers::base::{Backoff, PAUSE, record};
use crate::servers::clients::invoker::Invoker;
use crate::servers::clients::queues;
use crate::servers::server;

/// The number of keys that are read from every server, whether or not it has served them before.
const COMPARED_KEYS: usize = 50;

/// How many of these reads may fail on one server before its remaining keys are skipped.
const ATTEMPTS_PER_SERVER: usize = 5;

impl<'a> Examination<'a> {
    /// Reads each key from some server, and from each server that has served it before. The caller has already paused
    /// for the replicas to converge.
    pub(super) async fn read_before_writes(&mut self, is_healed: bool) {
        let keys = self.client.shared.keys.borrow().all();
        let purpose = if self.needs_time_to_converge() { Purpose::FinalRead } else { Purpose::Test };
        self.read_from_any_server(&keys, purpose).await;
        if is_healed {
            self.await_read_duties(purpose).await;
            self.await_redeliveries().await;
        }

        // The later writes are read back from the servers that answer now.
        let answering = self.sample_each_server(&keys, purpose).await;
        for server in answering {
            self.readers.push((server, Invoker::new(self.client.params)));
        }
    }

    /// Reads the keys again, since a write may have damaged another key, or may not have reached all servers. Returns
    /// the purpose for any further reads, which is `FinalRead` if the replicas have had a pause to converge.
    pub(super) async fn read_after_writes(&mut self, keys: &[String]) -> Purpose {
        let began = record::now();
        if self.needs_time_to_converge() {
            self.read_after_pause(keys, self.settle).await;
            return Purpose::FinalRead;
        }

        self.read_from_any_server(keys, Purpose::Test).await;
        self.sample_each_server(keys, Purpose::Test).await;
        self.await_redeliveries().await;
        let missed_writes = record::with(|recording| durability::check(recording, |read| read.invoked > began));
        if missed_writes.is_empty() {
            return Purpose::Test;
        }

        // A weak isolation level allows stale reads, but the writes must appear in the end.
        self.read_after_pause(keys, self.settle.max(SETTLE)).await;
        Purpose::FinalRead
    }

    /// Lets the replicas converge, and then performs final reads. The pause does not count towards the limit `quiet`.
    async fn read_after_pause(&mut self, keys: &[String], pause: Duration) {
        extend_quiet(pause);
        time::sleep(pause).await;
        self.read_from_any_server(keys, Purpose::FinalRead).await;
        self.sample_each_server(keys, Purpose::FinalRead).await;
    }

    /// Asks each server for the keys that it has served before, until it has answered or the time is up.
    pub(super) async fn await_read_duties(&mut self, purpose: Purpose) {
        self.client.purpose = purpose;
        self.await_duties(Duty::is_read).await;
        self.client.purpose = Purpose::Test;
    }

    /// Drains the queues until each message has been acknowledged, or the time is up. A broker withholds a message
    /// until it gives up on the consumer that has it.
    async fn await_redeliveries(&mut self) {
        let unacknowledged = || record::with(|recording| queues::unacknowledged(recording));
        if unacknowledged().is_empty() {
            return;
        }

        let backoff = Backoff::begin();
        let drains = async {
            while !unacknowledged().is_empty() {
                backoff.wait().await;
                for key in unacknowledged() {
                    _ = self.read_to_the_end(&key).await;
                }
            }
        };
        within_quiet(drains).await;
    }

    /// Whether a read proves nothing until the replicas have had a pause. A queue needs no pause, because it is
    /// drained instead.
    fn needs_time_to_converge(&self) -> bool {
        self.client.is_eventual() && self.client.model != Model::Queue
    }

    /// Reads each key from any server, until that succeeds.
    async fn read_from_any_server(&mut self, keys: &[String], purpose: Purpose) {
        self.client.purpose = purpose;
        for key in keys {
            let backoff = Backoff::begin();
            while extend_quiet_on_success(self.read_to_the_end(key)).await.is_err() {
                backoff.wait().await;
            }
        }
        self.client.purpose = Purpose::Test;
    }

    /// Reads a sample of the keys from each server, so that the checker of the history can compare the replicas.
    /// Returns the servers that have answered.
    async fn sample_each_server(&mut self, keys: &[String], purpose: Purpose) -> Vec<&'a Node> {
        let params = self.client.params;
        let servers = server::surviving(params);
        // A read of a lock or of a queue changes it.
        if servers.len() < 2 || matches!(self.client.model, Model::Lock | Model::Queue) {
            return Vec::new();
        }

        self.client.purpose = purpose;
        let mut answering = Vec::new();
        for server in servers {
            let has_answered = self.read_sample(server, keys).await;
            if has_answered {
                answering.push(server);
            }
        }
        self.client.purpose = Purpose::Test;
        answering
    }

    /// Reads at most [`COMPARED_KEYS`] evenly spaced keys from one server. Returns whether it has answered for all.
    async fn read_sample(&mut self, server: &'a Node, keys: &[String]) -> bool {
        // A server that is behind must get the time to catch up, since it is the likeliest to differ. With
        // `leader_only`, however, a follower may never answer, so it gets only one attempt.
        let mut failures_left = if self.client.params.connect().leader_only { 1 } else { ATTEMPTS_PER_SERVER };
        self.client.driver.session.choose(server);
        let stride = keys.len().div_ceil(COMPARED_KEYS);
        for key in keys.iter().step_by(stride) {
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
