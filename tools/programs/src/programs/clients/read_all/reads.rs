//! The reads of all keys, before and after the writes of the final workload.

use check::jepsen::Model;
use check::recording::service::Duty;
use check::recording::{Purpose, durability};
use seedbed::system::extend_quiet;
use seedbed::time;

use super::{Examination, SETTLE, unhurried, within_quiet};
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
        let keys = self.client.log.keys.borrow().all();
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
        let is_stale = record::with(|recording| !durability::lost(recording, |read| read.invoked > began).is_empty());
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
        let owing = || record::with(|recording| queues::unacknowledged(recording));
        let backoff = Backoff::begin();
        let drains = async {
            while !owing().is_empty() {
                backoff.wait().await;
                for key in owing() {
                    _ = self.read_to_the_end(&key).await;
                }
            }
        };
        if !owing().is_empty() {
            within_quiet(drains).await;
        }
    }

    /// Whether only the reads after a pause must show all writes. A queue has its drains instead.
    fn needs_final_reads(&self) -> bool {
        self.client.is_eventual() && self.client.model != Model::Queue
    }

    async fn read_each(&mut self, keys: &[String]) {
        for key in keys {
            let backoff = Backoff::begin();
            while unhurried(self.read_to_the_end(key)).await.is_err() {
                backoff.wait().await;
            }
        }
    }

    /// Reads a sample of the keys from each server, so that the checker of the history can compare the replicas.
    /// Returns the servers that have answered.
    async fn read_from_each_server(&mut self, keys: &[String]) -> Vec<&'a Node> {
        let params = self.client.params;
        let mut answering = Vec::new();
        let servers = server::surviving(params);
        // A read of a lock or of a queue changes it.
        if servers.len() < 2 || matches!(self.client.model, Model::Lock | Model::Queue) {
            return answering;
        }
        for server in servers {
            // A server that is behind must get the time to catch up, since it is the likeliest to differ. One that need
            // not serve at all is not worth the wait.
            let mut failures_left = if params.connect().leader_only { 1 } else { ATTEMPTS_PER_SERVER };
            self.client.driver.session.choose(server);
            for key in keys.iter().step_by(keys.len().div_ceil(COMPARED_KEYS)) {
                while failures_left > 0 && unhurried(self.client.read(key)).await.is_err() {
                    failures_left -= 1;
                    time::sleep(PAUSE).await;
                    self.client.driver.session.choose(server);
                }
            }
            answering.extend((failures_left > 0).then_some(server));
        }
        answering
    }
}
