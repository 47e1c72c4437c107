//! Asks each server for the work that it still owes after the heal.
//!
//! A [`Duty`] is an operation that has succeeded on a server before, and must therefore succeed there again. The check
//! `servers` derives the remaining duties and steps from the recording. This file uses the same functions to find out
//! what to ask for, and what to wait for.

use std::collections::{BTreeMap, BTreeSet};

use check::recording::service::{self, Duty};
use check::recording::{Function, Step};
use seedbed::time;

use super::rounds::successes_since;
use super::{Access, Examination, extend_quiet_on_success, within_quiet};
use crate::servers::base::template::Node;
use crate::servers::base::{Backoff, PAUSE, record};
use crate::servers::clients::drivers::Unsuccessful;
use crate::servers::clients::keys::key;
use crate::servers::server;

/// Duties by the name of their server. The key is `None` if any server may perform them.
type DutiesByServer = BTreeMap<Option<String>, BTreeSet<Duty>>;

impl<'a> Examination<'a> {
    /// Notes which servers must serve. More may be lost as time goes on.
    pub(super) fn update_servers(&mut self) {
        let params = self.client.params;
        if !params.connect().leader_only {
            self.recovery.servers = server::surviving(params).iter().map(|server| server.name.clone()).collect();
        }
        let lost = params.nodes().iter().filter(|node| server::is_lost(node.id));
        self.recovery.lost = lost.map(|node| node.name.clone()).collect();
    }

    /// Whether each server has answered the reads that it owes, and has completed its steps.
    pub(super) fn have_all_recovered(&mut self) -> bool {
        self.remaining_duties(&Duty::is_read).is_empty() && !self.has_unfinished_steps()
    }

    /// Asks the servers for some kinds of duty, until none is left or the time is up.
    pub(super) async fn await_duties(&mut self, is_wanted: impl Fn(&Duty) -> bool) {
        let backoff = Backoff::begin();
        let attempts = async {
            loop {
                self.attempt_duties(&is_wanted).await;
                if self.remaining_duties(&is_wanted).is_empty() {
                    break;
                }
                backoff.wait().await;
            }
        };
        within_quiet(attempts).await;
    }

    fn remaining_duties(&mut self, is_wanted: &dyn Fn(&Duty) -> bool) -> DutiesByServer {
        self.update_servers();
        let mut remaining = DutiesByServer::new();
        for (server, mut duties) in record::with(|recording| service::duties(recording, &self.recovery)) {
            duties.retain(is_wanted);
            if !duties.is_empty() {
                remaining.insert(server.map(str::to_owned), duties);
            }
        }
        remaining
    }

    /// Asks each server once for its duties.
    pub(super) async fn attempt_duties(&mut self, is_wanted: &dyn Fn(&Duty) -> bool) {
        let params = self.client.params;
        for (name, duties) in self.remaining_duties(is_wanted) {
            let server = name.map(|name| params.named(&name)[0]);
            _ = self.perform_duties(server, &duties).await;
        }
    }

    /// Performs the duties of one server in order, until one of them fails.
    async fn perform_duties(&mut self, server: Option<&'a Node>, duties: &BTreeSet<Duty>) -> Result<(), Unsuccessful> {
        // One transaction may append to several keys, and so meet several duties.
        let mut done = BTreeSet::<Access>::new();
        for duty in duties {
            let began = record::now();
            if let Duty::Operation(key, Function::Append) = duty
                && done.contains(&Access::new(Function::Append, key))
            {
                continue;
            }
            extend_quiet_on_success(self.perform_duty(server, duty)).await?;
            done.extend(successes_since(began));
        }
        Ok(())
    }

    async fn perform_duty(&mut self, server: Option<&'a Node>, duty: &Duty) -> Result<(), Unsuccessful> {
        if let Some(server) = server {
            self.client.driver.session.return_to(server);
        }
        match duty {
            Duty::Operation(key, function) => self.exercise(*function, key).await,
            Duty::Watch(Some(key)) => self.client.try_watch(key).await,
            // This duty is met by a change of any key.
            Duty::Watch(None) => self.client.try_watch(&key(0)).await,
            Duty::AnyOperation => self.read_or_write(server).await,
        }
    }

    /// Tries a read, and then a write if that fails. A server may be meant to serve only one of the two.
    async fn read_or_write(&mut self, server: Option<&'a Node>) -> Result<(), Unsuccessful> {
        let read = self.exercise(Function::Read, &key(0)).await;
        if read.is_ok() {
            return Ok(());
        }
        if let Some(server) = server {
            self.client.driver.session.choose(server);
        }
        self.exercise(self.client.writes()[0], &key(0)).await
    }

    /// If a step is being retried, sleeps long enough for its current attempt to end. An action counts as unfinished
    /// only once it has failed after the heal, so [`Self::await_unfinished_steps`] would overlook it until then.
    pub(super) async fn sleep_through_current_retries(&self) {
        // The `setback` of a step is its latest failed attempt.
        let is_being_repeated = |step: &Step| step.completion.is_none() && step.setback.is_some();
        if record::with(|recording| recording.steps.iter().any(is_being_repeated)) {
            time::sleep(self.client.params.connect().timeout.duration() + 2 * PAUSE).await;
        }
    }

    /// Waits until no step is left that the check `servers` would report.
    pub(super) async fn await_unfinished_steps(&mut self) {
        let backoff = Backoff::begin();
        while self.has_unfinished_steps() {
            backoff.wait().await;
            self.update_servers();
        }
    }

    fn has_unfinished_steps(&self) -> bool {
        record::with(|recording| !service::unfinished_steps(recording, &self.recovery).is_empty())
    }
}
